package sim

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/supervisord/supervisord/supervisor/state"
)

// This file boots a primary's host from a snapshot of its storage and its mark. The Raft log stays.
//
//   - rewind-is-noticed: a primary that has gone back in time does not run until an operator decides.

// The variants of the action "boot-snapshot".
const (
	promoteStandby = iota
	acceptSnapshot
)

// markFile returns node.Parts.DiskMark. Other scenarios have none, because marks would slow their idle months.
func (d *dataModel) markFile(dir, host string) string {
	if !slices.ContainsFunc(d.w.scenario.steps, func(st step) bool { return st.action == "boot-snapshot" }) {
		return ""
	}
	return filepath.Join(dir, host+".mark")
}

// bootSnapshot takes a snapshot, boots it after st.lasts, and then decides as an operator.
func (d *dataModel) bootSnapshot(dir string, st step) {
	h := d.homeOf(st.service)
	file := d.markFile(dir, h.name)
	mark, err := os.ReadFile(file)
	unlock := d.lock()
	snapshot := maps.Clone(h.local)
	unlock()
	time.Sleep(st.lasts)
	if d.w.state().HeldByRewind(st.service) {
		err = errors.Join(err, errors.New("the database is held without a rewind"))
	}

	d.w.powerCut(h.simHost, 5*time.Second)
	unlock = d.lock()
	if st.n == acceptSnapshot {
		d.giveUp(h.local.contents("").without(snapshot.contents("")))
	}
	h.local = snapshot
	unlock()
	err = errors.Join(err, os.WriteFile(file, mark, 0o600))
	time.Sleep(time.Minute)
	if i, runs := d.w.state().PrimaryOf(st.service); runs || !d.w.state().HeldByRewind(st.service) {
		err = errors.Join(err, fmt.Errorf("the database is not held, and has the instance %q", i.ID))
	}
	if err != nil {
		d.w.locked(func() { d.w.fail("rewind-is-noticed", "%v", err) })
	}
	if st.n == acceptSnapshot {
		d.w.command(state.AcceptRewind{Service: st.service, By: operator})
	} else {
		d.w.command(state.SwitchPrimary{Service: st.service, By: operator, Force: true})
	}
}

func rewindScenarios() map[string]scenario {
	project := dataProject(map[string]string{"db": "[data:" + postgresDirectory + "]"}).with(composeKeys{"services.db.x-database.standby": "true"})
	boot := func(hosts, variant int) scenario {
		return inTurn(hosts, project, step{action: "reboot", after: time.Minute, lasts: 5 * time.Second},
			step{action: "boot-snapshot", service: "db", n: variant, after: time.Minute, lasts: 3 * time.Minute})
	}
	return map[string]scenario{
		"snapshot with an asynchronous standby": boot(2, promoteStandby),
		"snapshot with a synchronous standby":   boot(3, promoteStandby),
		"snapshot that is accepted":             boot(2, acceptSnapshot),
	}
}
