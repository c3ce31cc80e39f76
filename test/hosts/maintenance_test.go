//go:build hosts

package hosts_test

import (
	"context"
	"flag"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

var rounds = flag.Int("hosts.rounds", 3, "the `number` of rounds in TestMaintenance")

// TestMaintenance updates and reboots three hosts under load. Each part can run alone.
func TestMaintenance(t *testing.T) {
	testenv.Release(t)
	m := startMaintained(t)
	t.Run("succeeds", func(t *testing.T) { maintainAndReboot(t, m.in(t)) })
	// This part comes last, because a host stays off.
	t.Run("fails", func(t *testing.T) { failRounds(t, m.in(t)) })
}

// maintainAndReboot runs rounds, and then reboots hosts by hand.
func maintainAndReboot(t *testing.T, m *maintainedScene) {
	plan := m.exec(m.Hosts[0], "supervisord", "hosts", "maintain", "--dry-run")
	if m.Log(plan, m.exec(m.Hosts[0], "supervisord", "hosts")); !strings.Contains(plan, "uploads is down") || strings.Contains(plan, "db is down") {
		t.Errorf("the plan must list only uploads as down")
	}
	if last := m.home("uploads").Name; !strings.Contains(plan, ", "+last+"\n") {
		t.Errorf("%s has data that cannot move, so it must come last", last)
	}
	const besideApt = `test "$NEEDRESTART_SUSPEND" && apt-config dump | grep 'Lock::Timeout "1800"'`
	m.onAll(func(ctx context.Context, h *hosts.Host) error { return h.Write(ctx, "/etc/update", besideApt) })
	copies, used := m.footprint()
	end := sync.OnceFunc(m.clients())
	defer end()
	for range *rounds {
		began := time.Now()
		if e := m.round(); e.Kind != state.EventMaintenanceFinished {
			t.Fatalf("the round has failed at %s: %s\n%s", e.Host, e.Reason, m.host(e.Host).Journal(t.Context(), 60))
		}
		switches := ofKind(m.events(began), state.EventPrimarySwitched)
		m.Logf("RESULT a round took %s, with these times without writes: %v", time.Since(began).Round(time.Second), m.writeGaps(switches))
		if len(switches) > 2 {
			t.Errorf("the round had %d switches", len(switches))
		}
		m.copiedNothing(began)
	}
	for _, h := range m.Hosts {
		if n := strings.Count(m.exec(h, "cat", "/var/log/updates"), "\n"); n != *rounds {
			t.Errorf("%s was updated %d times in %d rounds", h.Name, n, *rounds)
		}
	}
	start := time.Now()
	m.rebootByHand()
	end()
	m.Logf("RESULT by hand, the times without writes were %v", m.writeGaps(ofKind(m.events(start), state.EventPrimarySwitched)))
	m.copiedNothing(start)
	m.verify()
	copiesAfter, usedAfter := m.footprint()
	// The spool has up to two segments more, and the history and the Raft log grow.
	if m.Logf("RESULT the disks had %d MiB before and %d MiB after", used, usedAfter); copiesAfter != copies || usedAfter > used+64 {
		t.Errorf("the copies were\n%s\nand are\n%s", copies, copiesAfter)
	}
}

// rebootByHand reboots the primary's host after a drain, and the next primary's host without one.
func (m *maintainedScene) rebootByHand() {
	primary, standby, third := m.settle()
	out := m.exec(third, "supervisord", "hosts", "drain", primary.Name, "--wait")
	if strings.Contains(out, "uploads is down") != (m.home("uploads") == primary) {
		m.Errorf("uploads is on %s, and the drain of %s printed: %s", m.home("uploads").Name, primary.Name, out)
	}
	m.reboot(primary, third, api.HostDraining)
	m.exec(third, "supervisord", "hosts", "resume", primary.Name)
	m.settle()
	m.reboot(standby, third, api.HostReady)
	m.settle()
}

// reboot reboots a host, and waits until another host reports that it is back in a state.
func (m *maintainedScene) reboot(h, witness *hosts.Host, want string) {
	start := time.Now()
	// The connection may close first.
	_, _ = h.Exec(m.Context(), "systemctl", "reboot")
	m.poll(h.Name+" is back", func() string {
		status, err := witness.Status(m.Context())
		back := func(other api.Host) bool {
			return other.Name == h.Name && other.State == want && other.Maintenance == ""
		}
		if err != nil || len(ofKind(m.events(start), state.EventHostBack)) == 0 || !slices.ContainsFunc(status.Hosts, back) {
			return "not yet"
		}
		return ""
	})
}

// copiedNothing checks that no copy, base backup, failover or alert has occurred since a time.
func (m *maintainedScene) copiedNothing(since time.Time) {
	m.Helper()
	unwanted := ofKind(m.events(since), state.EventStandbyDropped, state.EventDataKept, state.EventBaseBackup, state.EventChainClosed,
		state.EventFailover, state.EventProblemRaised)
	// The hosts report the CPU usage of the machine that they share with the test.
	unwanted = slices.DeleteFunc(unwanted, func(e state.Event) bool {
		return e.Kind == state.EventProblemRaised && e.Alert.Key == "host_cpu"
	})
	for _, e := range unwanted {
		m.Errorf("%s: %s of %s on %s: %s %+v", e.At.Format(time.TimeOnly), e.Kind, e.Service, e.Host, e.Reason, e.Alert)
	}
	if len(unwanted) > 0 {
		m.Log(m.exec(m.Hosts[0], "supervisord", "events", "--limit", "150"))
	}
}

// failRounds stops rounds with an update that fails, an update that breaks Docker, and a host that never returns.
func failRounds(t *testing.T, m *maintainedScene) {
	defer m.clients()()
	fails := func(update, reason string, alerts ...string) *hosts.Host {
		m.onAll(func(ctx context.Context, h *hosts.Host) error { return h.Write(ctx, "/etc/update", update) })
		start, e := time.Now(), m.round()
		if m.Log(e.Reason); !strings.Contains(e.Reason, reason) {
			t.Fatalf("the round has ended with %s at %s: %s", e.Kind, e.Host, e.Reason)
		}
		m.poll("the alerts", func() string {
			var raised []string
			for _, e := range ofKind(m.events(start), state.EventProblemRaised) {
				raised = append(raised, e.Alert.Key)
			}
			if at := slices.IndexFunc(alerts, func(key string) bool { return !slices.Contains(raised, key) }); at >= 0 {
				return alerts[at] + " is missing"
			}
			return ""
		})
		if drained := ofKind(m.events(start), state.EventHostDraining); len(drained) != 1 {
			t.Errorf("the round has touched %d hosts", len(drained))
		}
		return m.host(e.Host)
	}
	fails("exit 100", "exited with code 100", "maintenance_failed")
	m.settle()

	broken := fails("systemctl mask --now docker.service docker.socket", "does not work after its reboot", "maintenance_failed", "engine_down")
	if out, err := broken.Exec(t.Context(), "supervisord", "hosts", "maintain"); err == nil {
		t.Errorf("a round has started on an unhealthy cluster: %s", out)
	}
	m.exec(broken, "sh", "-ec", "systemctl unmask docker.service docker.socket; systemctl start docker")
	m.settle()
	m.verify()

	m.staysOff.Store(true)
	m.awaitWrites(m.without(fails("", "has not returned", "maintenance_failed", "host_lost"))...)
}
