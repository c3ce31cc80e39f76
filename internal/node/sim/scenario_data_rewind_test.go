package sim

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
)

// This file boots a primary's host from a snapshot of its storage, its mark or both. The Raft log stays.
//
//   - rewind-is-noticed: a primary that has gone back in time takes no write until an operator decides.
//   - current-data-runs: a primary whose data has not gone back is not held.

// The variants of the action "boot-snapshot".
const (
	promoteStandby = iota
	acceptSnapshot
	onlyMark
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
	if st.n == onlyMark {
		err = errors.Join(err, os.WriteFile(file, mark, 0o600))
		time.Sleep(time.Minute)
		if d.w.state().Working(st.service) > 0 {
			d.restartWithoutStandby(st.service)
		}
		if c := d.w.state(); err != nil || c.Working(st.service) == 0 {
			d.w.locked(func() { d.w.fail("current-data-runs", "%s; %v", d.w.describe(c, st.service), err) })
		}
		d.w.command(state.AcceptRewind{Service: st.service, By: operator})
		return
	}
	d.decideAfterRewind(st, h, snapshot, errors.Join(err, os.WriteFile(file, mark, 0o600)))
}

// restartWithoutStandby restarts a primary much later, while its standby's host is down.
func (d *dataModel) restartWithoutStandby(service string) {
	time.Sleep(6 * time.Minute)
	p, _ := d.w.state().Pairs.Get(service)
	d.w.powerCut(d.w.hostNamed(p.Standby.Host), 2*time.Minute)
	time.Sleep(time.Minute)
	d.w.command(state.RestartService{Service: service, By: operator})
	time.Sleep(3 * time.Minute)
}

// rewindVolume is bootSnapshot for a snapshot of only the storage.
func (d *dataModel) rewindVolume(st step) {
	h := d.homeOf(st.service)
	unlock := d.lock()
	snapshot := maps.Clone(h.local)
	unlock()
	time.Sleep(st.lasts)
	d.w.powerCut(h.simHost, 5*time.Second)
	d.decideAfterRewind(st, h, snapshot, nil)
}

// decideAfterRewind gives a host that is off its earlier storage, and checks that the database is held.
func (d *dataModel) decideAfterRewind(st step, h *dataHost, snapshot fileTree, err error) {
	unlock := d.lock()
	if st.n == acceptSnapshot {
		d.giveUp(h.local.contents("").without(snapshot.contents("")))
	}
	h.local = snapshot
	unlock()
	time.Sleep(time.Minute)
	unlock = d.lock()
	if taken := h.local.contents("").without(snapshot.contents("")); taken.count() > 0 {
		err = errors.Join(err, fmt.Errorf("the older data has taken %s", d.describe(taken)))
	}
	unlock()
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

// lacksWAL implements node.Parts.LacksWAL.
func (h *dataHost) lacksWAL(_ context.Context, container string, known state.KnownWAL) (bool, time.Time, error) {
	defer h.model.lock()()
	k, exists := h.model.containers[container]
	if !exists {
		return false, time.Time{}, agent.ErrNoContainer
	}
	pg := k.postgres()
	if pg.wal == nil {
		return false, time.Time{}, fs.ErrNotExist
	}
	return pg.system == known.System && !pg.standby && state.LSN(pg.wal.position) < known.End, pg.wal.dated, nil
}

func rewindScenarios() map[string]scenario {
	project := dataProject(map[string]string{"db": "[data:" + postgresDirectory + "]"}).with(composeKeys{"services.db.x-database.standby": "true"})
	boot := func(hosts, variant int) scenario {
		return inTurn(hosts, project, step{action: "reboot", after: time.Minute, lasts: 5 * time.Second},
			step{action: "boot-snapshot", service: "db", n: variant, after: time.Minute, lasts: 3 * time.Minute})
	}
	archived := withBackup(project.without("services.db.x-database"), "db", "{last: 9}").with(composeKeys{"services.db.x-backup.continuous": "true"})
	volume := func(hosts int, project composeKeys, variant int) scenario {
		return inTurn(hosts, project, step{action: "rewind-volume", service: "db", n: variant, after: 2 * time.Minute, lasts: 3 * time.Minute})
	}
	return map[string]scenario{
		"only the mark goes back":               boot(3, onlyMark),
		"only a volume goes back":               volume(3, project, promoteStandby),
		"only a volume goes back on one host":   volume(1, archived, acceptSnapshot),
		"snapshot with an asynchronous standby": boot(2, promoteStandby),
		"snapshot with a synchronous standby":   boot(3, promoteStandby),
		"snapshot that is accepted":             boot(2, acceptSnapshot),
	}
}
