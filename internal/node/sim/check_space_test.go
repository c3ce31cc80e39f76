package sim

import (
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// This file reports the hosts' disk space to the planner. Its invariant is:
//
//   - test-needs-space: no scheduled restore test starts on a host that has been reporting a full disk.

// reportDisk implements node.Parts.Disk.
func (m *machine) reportDisk() problems.Disk {
	m.world.guard.Lock()
	defer m.world.guard.Unlock()
	if m.host.checkSpace() == nil {
		m.fullReports = 0
		return problems.Disk{Spare: new(int64(1 << 40))}
	}
	if m.fullReports++; m.fullReports == 1 {
		m.fullSince = time.Now()
	}
	return problems.Disk{Spare: new(int64(0))}
}

// checkTestSpace checks the start of a task. The caller must hold the guard.
func (w *world) checkTestSpace(cmd state.BeginTask) {
	m := w.machines[w.hostNamed(cmd.Host)]
	// Other faults can keep the reports from the leader.
	heard := w.faults == 1 && m.fullReports > 10 && time.Since(m.fullSince) > 10*time.Second && w.harmed.Before(m.fullSince.Add(time.Second))
	if cmd.Kind == state.TaskRestoreTest && cmd.By == "schedule" && heard && m.host.checkSpace() != nil && m.host.process.Load() != nil {
		w.fail("test-needs-space", "a restore test of %s starts on %s, whose disk has been full for %s", cmd.Service, cmd.Host, time.Since(m.fullSince))
	}
}
