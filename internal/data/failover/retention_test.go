package failover_test

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

func (w *world) run(d time.Duration) {
	for end := w.now.Add(d); w.now.Before(end); {
		w.tick()
	}
}

func TestRetentionIsBoundedWithoutAQuorum(t *testing.T) {
	w, primary, standby := settled(2)
	if limit := primary.disk.slotLimit; limit < walSpace/2 || limit > walSpace*6/10 {
		t.Errorf("max_slot_wal_keep_size is %d", limit)
	}
	standby.off, standby.server = true, nil
	w.run(time.Minute)
	primary.server.retained = walSpace * 6 / 10
	w.until(t, "the slot is dropped", 5*time.Second, func() bool { return len(primary.disk.slots) == 0 })
	if w.leader != nil {
		t.Error("the cluster has a quorum")
	}
	primary.server.retained = 0
	w.heal(standby)
	w.run(time.Minute)
	w.deploy(false)
	if w.settle(); w.violation != "" || primary.disk.slotLimit > 0 {
		t.Errorf("without the key, max_slot_wal_keep_size is %d; %s", primary.disk.slotLimit, w.violation)
	}
}

func TestTheUsersSlotLimitStays(t *testing.T) {
	w, primary, _ := settled(2)
	primary.disk.slotLimit = 1 << 30
	if w.run(3 * time.Minute); primary.disk.slotLimit != 1<<30 {
		t.Errorf("max_slot_wal_keep_size is %d", primary.disk.slotLimit)
	}
}

// A standby does not connect until it has replayed the WAL of its copy.
func TestOnlyAWorkingStandbyMayFallFarBehind(t *testing.T) {
	for _, lost := range []bool{false, true} {
		w, primary, standby := settled(3)
		standby.disk.attached, standby.server.receiving, primary.server.retained = "", false, 10<<30
		for range 600 {
			primary.disk.wal = append(primary.disk.wal, heartbeat)
			standby.disk.wal = append(standby.disk.wal, primary.disk.wal[len(standby.disk.wal)])
			standby.replay()
			w.tick()
		}
		if w.steps[state.StepDrop] > 0 {
			t.Fatal("a standby that replays was given up")
		}
		limit := 6 * time.Minute
		if standby.off = lost; lost {
			limit = 30 * time.Second
		}
		w.until(t, "the standby is given up", limit, func() bool { return w.steps[state.StepDrop] > 0 })
	}
}

func TestStandbyNeedsThePrimarysPlatform(t *testing.T) {
	w, primary, standby := settled(3)
	setPlatform := func(name, platform string) {
		h, _ := w.cluster.Hosts.Get(name)
		h.Platform = platform
		w.cluster.Hosts = w.cluster.Hosts.Put(name, h)
	}
	for _, h := range w.hosts {
		setPlatform(h.name, "linux/arm64")
	}
	setPlatform(primary.name, "linux/amd64")
	w.run(time.Minute)
	if p := w.pair(); p.Sync != state.SyncOff || p.Serial != 1 || !strings.Contains(p.Standby.Unfit, "architecture") {
		t.Errorf("without a suitable host: %+v", p)
	}
	for _, h := range w.hosts {
		if h != standby {
			setPlatform(h.name, "linux/amd64")
		}
	}
	w.commit(state.Note{Event: state.Event{Kind: state.EventDataKept}})
	w.until(t, "a standby on the third host", time.Minute, func() bool {
		return w.pair().Standby.Host != standby.name && w.pair().Sync == state.SyncOn
	})
}
