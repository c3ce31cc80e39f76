package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/maintenance"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/wording"
)

// This file models systemd's part of updates and reboots. The invariants are:
//
//   - one-host-out: a round reboots a host only while it is drained and has no primary that could move.
//   - drain-survives: only an operator ends an operator's drain.
//   - update-runs-once: a round starts the update command once on each host.
//   - maintenance-progresses: a round waits only for something that is wrong or in progress.

const (
	maintenanceKind = "maintenance"
	// simRebootTime exceeds the grace period of a lost host, of a standby and of a WAL receiver in some runs.
	simRebootTime = 25 * time.Second
	failingUpdate = "/bin/false"
	// After harmfulUpdate, Docker responds, but new containers exit at their start.
	harmfulUpdate = "/bin/harm"
)

// maintenanceModel holds the operating systems of the hosts. The world's guard protects it.
type maintenanceModel struct {
	w       *world
	systems map[*simHost]*simSystem
	// drainedByOperator is a set of host names.
	drainedByOperator map[string]bool
	// rebootTime is how long a planned reboot takes.
	rebootTime time.Duration
	canceled   uint64
}

// simSystem implements maintenance.System.
type simSystem struct {
	*maintenanceModel
	host *simHost
	// rebooting is the number of the boot that is ending, plus 1.
	rebooting int
	updates   map[uint64]simUpdate
	harmed    bool
	// tried is the number of the last boot in which a test container has run, plus 1.
	tried int
}

type simUpdate struct {
	boot  int
	ends  time.Time
	fails bool
}

func (s *simSystem) boot() int { return s.w.machines[s.host].boots }

func (s *simSystem) Facts() (f problems.System) {
	s.w.locked(func() { f.Boot, f.Untried = fmt.Sprint("boot ", s.boot()), s.tried != s.boot()+1 })
	return f
}

func (s *simSystem) TryContainer(context.Context) (err error) {
	s.w.locked(func() {
		if s.harmed {
			err = errors.New("it exited immediately")
		} else {
			s.tried = s.boot() + 1
		}
	})
	return err
}

func (s *simSystem) Works() bool {
	_, err := s.host.engine.List(context.Background())
	return err == nil && !s.host.faults.nginxBroken.Load()
}

func (s *simSystem) StartUpdate(_ context.Context, round uint64, argv []string) error {
	s.w.locked(func() {
		if _, again := s.updates[round]; again {
			s.w.fail("update-runs-once", "%s is updated twice in round %d", s.host.name, round)
		}
		s.updates[round] = simUpdate{s.boot(), time.Now().Add(5 * time.Second), argv[0] == failingUpdate}
		s.harmed = argv[0] == harmfulUpdate
	})
	return nil
}

func (s *simSystem) Update(_ context.Context, round uint64) (status maintenance.Update, err error) {
	s.w.locked(func() {
		u, started := s.updates[round]
		status.Started = started && u.boot == s.boot()
		if status.Running = status.Started && time.Now().Before(u.ends); status.Started && !status.Running && u.fails {
			status.Failure = "the update command exited with code 1"
		}
	})
	return status, nil
}

func (s *simSystem) Rebooting(context.Context) (rebooting bool, err error) {
	s.w.locked(func() { rebooting = s.rebooting == s.boot()+1 })
	return rebooting, nil
}

// Reboot stops the daemon as systemd does, and then everything else. It does nothing during another fault of the host.
func (s *simSystem) Reboot(context.Context) error {
	w, h := s.w, s.host
	if !w.claim(h) {
		return nil
	}
	var lasts time.Duration
	w.locked(func() { s.rebooting, lasts = s.boot()+1, s.rebootTime })
	w.disturb(0, func() {}, func() {
		if p := h.process.Load(); p != nil {
			if err := p.node.Maintenance.Leave(p.ctx, func() {}); err != nil {
				w.tracef("%s reboots unprepared: %v", h.name, err)
			}
		}
		// A hand-over needs a server that can take the leadership.
		if others := slices.ContainsFunc(w.hosts, func(other *simHost) bool { return other != h && other.process.Load() == nil }); !others {
			h.end(nil)
		}
		w.powerOff(h, lasts)
		time.Sleep(lasts)
		w.cutOff(h, false)
		h.start()
		w.locked(func() { w.machines[h].disturbed = false })
	})
	return nil
}

func attachMaintenance(w *world) hooks {
	m := &maintenanceModel{w: w, systems: map[*simHost]*simSystem{}, drainedByOperator: map[string]bool{}, rebootTime: simRebootTime}
	for _, h := range w.hosts {
		m.systems[h] = &simSystem{maintenanceModel: m, host: h, updates: map[uint64]simUpdate{}}
	}
	return hooks{
		actions: map[string]func(step){
			"maintain":           m.maintain,
			"cancel-maintenance": func(step) { w.command(state.CancelMaintenance{By: operator}) },
			"planned-reboot": func(st step) {
				w.locked(func() { m.rebootTime = max(st.lasts, time.Second) })
				if err := m.systems[w.host(st)].Reboot(context.Background()); err != nil {
					w.fail("settles", "%v", err)
				}
			},
			"until-window": func(step) {
				w.holdsWithin(time.Hour, time.Second, func() bool { return w.state().Maintenance.Phase == "" })
				w.idle(step{lasts: time.Until(w.state().Maintenance.Next) - time.Minute})
				time.Sleep(time.Minute + 5*time.Second)
			},
		},
		parts: func(h *simHost, p *node.Parts) {
			if s := m.systems[h]; s != nil {
				p.System = s
			}
		},
		commit: m.committed, unsettled: m.unsettled, behave: m.behave,
	}
}

func (m *maintenanceModel) behave(h *simHost, _ agent.Launch, b *agenttest.Behaviour) {
	m.w.locked(func() {
		if s := m.systems[h]; s != nil && s.harmed {
			b.AnswersAfter = never
			b.EndsAfter = 2 * time.Second
			b.ExitCode = 1
		}
	})
}

// maintain mirrors the API.
func (m *maintenanceModel) maintain(st step) {
	n := m.w.node()
	if n == nil {
		return
	}
	m.w.locked(func() { m.rebootTime = max(st.lasts, simRebootTime) })
	v := n.Symptoms()
	start := maintenance.Start(v.Cluster, nil, operator)
	if why := maintenance.Obstacle(v, start.Hosts); why != "" {
		m.w.tracef("rejected: %s", why)
		return
	}
	m.w.command(start)
}

func (m *maintenanceModel) committed(before, after state.Cluster, cmd state.Command) {
	m.w.guard.Lock()
	defer m.w.guard.Unlock()
	if d, drains := cmd.(state.DrainHost); drains {
		m.drainedByOperator[d.Name] = !d.Off
	}
	for h := range after.Hosts.Values() {
		if m.drainedByOperator[h.Name] && !h.Draining {
			m.w.fail("drain-survives", "%s has ended the operator's drain of %s", state.Kind(cmd), h.Name)
		}
	}
	round := after.Maintenance
	if round.Phase != state.MaintenanceRebooting || before.Maintenance.Phase == round.Phase {
		return
	}
	for p := range after.Pairs.Values() {
		h, _ := after.Hosts.Get(round.Host())
		movable := h.Draining && p.Primary == h.Name && p.Standby.Streaming && after.Working(p.Service) > 0 && p.Unreplicated == ""
		if movable || (p.Switch.Phase != "" && p.Switch.From == h.Name) {
			m.w.fail("one-host-out", "%s reboots with the primary of %s", h.Name, p.Service)
		}
	}
	for h := range after.Hosts.Values() {
		if h.Name != round.Host() && !after.InPool(h.Name) && (h.IsLost() || h.Reboot.InProgress()) {
			m.w.fail("one-host-out", "%s reboots while %s is out", round.Host(), h.Name)
		}
	}
}

// unsettled keeps the run going during a round. An operator cancels a round that waits for long.
func (m *maintenanceModel) unsettled(c state.Cluster) string {
	const patience = 4 * time.Minute
	round, n := c.Maintenance, m.w.node()
	var calm time.Time
	var idle bool
	m.w.locked(func() {
		calm, idle = laterOf(m.w.calmSince, m.w.idleUntil), m.canceled != round.ID && len(m.w.open) == 0
	})
	for h := range c.Hosts.Values() {
		if round.Phase == "" && !h.IsLost() && (h.AutoResume || h.Reboot.InProgress()) {
			if time.Since(laterOf(calm, laterOf(h.Reboot.Began, round.Since))) > patience {
				m.w.fail("maintenance-progresses", "%s has not returned to service", h.Name)
				return ""
			}
			return h.Name + " is not back in service"
		}
	}
	if round.Phase == "" {
		return ""
	}
	if n != nil && time.Since(laterOf(round.Since, calm)) > patience {
		v := n.Symptoms()
		if idle && len(problems.Find(v)) == 0 && len(v.Pending) == 0 && c.Rollout.Revision == 0 && !c.Canary.Active() && !m.busy(c) {
			m.w.fail("maintenance-progresses", "%s has been %s for %s: %s", round.Host(), round.Phase, patience, maintenance.Waiting(v))
		}
		m.w.locked(func() { m.canceled = round.ID })
		m.w.afterward(0, func() { m.w.command(state.CancelMaintenance{By: operator}) })
	}
	return "the maintenance is at " + round.Host()
}

// busy reports whether a job or an operator's drain may hold up a round.
func (m *maintenanceModel) busy(c state.Cluster) bool {
	for i := range c.Instances.Values() {
		if i.Role == state.RoleJob && i.Active() {
			return true
		}
	}
	return slices.ContainsFunc(c.PermanentHosts(), func(h state.Host) bool { return h.Draining && !h.AutoResume })
}

// withMaintenance adds a round or a planned reboot to some scenarios. It has its own random numbers, so that
// the other steps of a seed do not depend on it.
func withMaintenance(sc scenario, g generator, forced bool) scenario {
	if g.random = rand.New(rand.NewPCG(sc.seed, 7)); !g.chance(0.1) && !forced {
		return sc
	}
	sc.project = sc.project.with(composeKeys{"x-supervisor.maintenance.exec": g.pick("", "[/bin/true]", "[/bin/true]", "["+failingUpdate+"]")})
	steps := []step{{action: "maintain", settled: true}}
	switch {
	case g.chance(0.3):
		steps = []step{{action: "planned-reboot", host: g.intn(len(sc.hosts)), lasts: g.between(time.Second, time.Minute)}}
	case g.chance(0.2):
		steps = append(steps, step{action: "cancel-maintenance", after: g.between(0, time.Minute)})
	}
	sc.steps = slices.Insert(slices.Clone(sc.steps), afterAimed(sc.steps, g.intn(len(sc.steps)+1)), steps...)
	return sc
}

// TestSimMaintenance checks what a round costs and how it ends, without other faults.
func TestSimMaintenance(t *testing.T) {
	db := dataProject(map[string]string{"db": "[data:" + postgresDirectory + "]", "files": "[uploads:/data]"})
	db["volumes.uploads"] = "{}"
	pair := db.with(composeKeys{"services.db.x-database.standby": "true", "x-supervisor.maintenance.exec": "[/bin/true]"})
	archived := withBackup(db, "db", "{last: 9}").with(composeKeys{"services.db.x-backup.continuous": "true"})
	monthly := pair.with(composeKeys{"x-supervisor.maintenance.schedule": `"0 4 1 * *"`})
	onePerHost := pair.with(composeKeys{
		"services.web.image": "web:1", "services.web.deploy.replicas": "3", "services.web.deploy.placement.max_replicas_per_node": "1",
	})
	slowServer := pair.with(composeKeys{"services.db.environment.STOPS_IN": "25s", "services.db.stop_grace_period": "1m"})
	round, slow := step{action: "maintain"}, step{action: "maintain", lasts: 4 * time.Minute}
	unlogged := step{action: "create-unlogged", service: "db"}
	var reboots, drains, elections []step
	for n := range 3 {
		reboots = append(reboots, step{action: "planned-reboot", host: n, lasts: 3 * time.Minute})
		drains = append(drains, step{action: "drain", host: n, lasts: 2 * time.Minute}, step{action: "reboot", host: n, after: 30 * time.Second, lasts: time.Minute})
	}
	for range 20 {
		elections = append(elections, step{action: "kill-leader", after: 17 * time.Second, lasts: time.Second})
	}
	year := slices.Repeat([]step{{action: "until-window"}}, 12)
	const finished, failed = state.EventMaintenanceFinished, state.EventMaintenanceStopped
	for name, c := range map[string]struct {
		scenario
		// want maps event kinds to their counts. A kind that ends the round and is missing must not occur.
		want   map[state.EventKind]int
		alerts []problems.Key
	}{
		"one host":       {inTurn(1, db, round), map[state.EventKind]int{finished: 1, state.EventHostDraining: 0}, nil},
		"two hosts":      {inTurn(2, pair, round), map[state.EventKind]int{finished: 1, state.EventPrimarySwitched: 2}, nil},
		"slow reboots":   {inTurn(3, pair, slow, slow), map[state.EventKind]int{finished: 2, state.EventPrimarySwitched: 2}, nil},
		"slow switch":    {inTurn(3, slowServer, round), map[state.EventKind]int{finished: 1}, nil},
		"one per host":   {inTurn(3, onePerHost, round), map[state.EventKind]int{finished: 1}, nil},
		"archive":        {inTurn(3, archived, slow), map[state.EventKind]int{finished: 1, state.EventBaseBackup: 1}, nil},
		"plain reboots":  {inTurn(3, pair, reboots...), map[state.EventKind]int{state.EventHostResumed: 3}, nil},
		"manual drains":  {inTurn(3, pair, drains...), map[state.EventKind]int{state.EventHostResumed: 3}, nil},
		"a year":         {inTurn(3, monthly, year...), map[state.EventKind]int{finished: 12, state.EventPrimarySwitched: 12}, nil},
		"elections":      {inTurn(3, pair, append([]step{round}, elections...)...), map[state.EventKind]int{finished: 1}, nil},
		"operator drain": {inTurn(3, db, step{action: "drain", host: 2}, round), map[state.EventKind]int{finished: 1, state.EventHostResumed: 2}, nil},
		"unlogged tables": {
			inTurn(3, pair, unlogged, round, slow, reboots[0], reboots[1], reboots[2]),
			map[state.EventKind]int{finished: 2, state.EventPrimarySwitched: 0, state.EventStandbyDropped: 0}, nil,
		},
		"unlogged tables on a late host": {
			inTurn(3, pair, unlogged, step{action: "planned-reboot", lasts: 15 * time.Minute}),
			map[state.EventKind]int{state.EventFailover: 1},
			[]problems.Key{problems.DatabaseDown, problems.HostLost, problems.ServiceDown, problems.StandbyNotReady},
		},
		"drained primary": {
			inTurn(3, pair, step{action: "drain"}, round),
			map[state.EventKind]int{finished: 1, state.EventStandbyDropped: 1, state.EventHostResumed: 2}, nil,
		},
		"failing update": {
			inTurn(3, pair.with(composeKeys{"x-supervisor.maintenance.exec": "[" + failingUpdate + "]"}), round),
			map[state.EventKind]int{failed: 1, state.EventHostRebooting: 0, state.EventHostResumed: 1}, []problems.Key{problems.MaintenanceFailed},
		},
		"late host": {
			inTurn(3, pair, step{action: "maintain", lasts: 12 * time.Minute}),
			map[state.EventKind]int{failed: 1, state.EventHostRebooting: 1, state.EventHostResumed: 1, state.EventStandbyDropped: 1},
			[]problems.Key{problems.HostLost, problems.MaintenanceFailed, problems.StandbyNotReady},
		},
	} {
		t.Run(name, func(t *testing.T) {
			inParallel(t)
			o := play(t, c.scenario, func(string) bool { return true })
			for _, v := range o.violations {
				t.Fatalf("%s%s", v, v.history())
			}
			counts := map[state.EventKind]int{}
			var alerts []problems.Key
			for _, e := range o.events {
				// The simulated hosts start before they have a compose file.
				if counts[e.Kind]++; e.Kind == state.EventProblemRaised && problems.Key(e.Alert.Key) != problems.SpecRejected {
					alerts = append(alerts, problems.Key(e.Alert.Key))
				}
			}
			for _, kind := range []state.EventKind{finished, failed, state.EventStandbyDropped, state.EventFailover} {
				c.want[kind] += 0
			}
			for kind, want := range c.want {
				if counts[kind] != want {
					t.Errorf("%d events of the kind %s, want %d", counts[kind], kind, want)
				}
			}
			for _, e := range o.events {
				if e.Kind == state.EventHostLost && e.Count > 0 {
					t.Errorf("%s rebooted with %d stateless instances", e.Host, e.Count)
				}
			}
			if slices.Sort(alerts); !slices.Equal(alerts, c.alerts) {
				t.Errorf("the alerts are %v, want %v", alerts, c.alerts)
			}
			for _, e := range o.events {
				if t.Failed() {
					t.Log(e.At.Format(time.DateTime), wording.Event(e))
				}
			}
		})
	}
}

// Nothing else would place the single instance of web on a host that has returned.
func TestSimMaintenanceProvesEachHost(t *testing.T) {
	testProofOfHosts(t, composeKeys{"services.web.expose": "[80]"}, 3, "web failed 3 times")
}

// An instance without clients stops before its replacement starts, so it does not move.
func TestSimMaintenanceProvesEachHostWithALoneWorker(t *testing.T) {
	testProofOfHosts(t, nil, 0, "a test container failed 3 times")
}

func testProofOfHosts(t *testing.T, keys composeKeys, failures int, reason string) {
	project := dataProject(map[string]string{"db": "[data:" + postgresDirectory + "]"})
	project = project.with(composeKeys{"services.web.image": "web:1", "services.web.deploy.replicas": "1"}).with(keys)
	for update, want := range map[string]map[state.EventKind]int{
		"/bin/true":   {state.EventHostRebooting: 3, state.EventHostMaintained: 3, state.EventMaintenanceFinished: 1},
		harmfulUpdate: {state.EventHostRebooting: 1, state.EventHostMaintained: 0, state.EventInstanceFailed: failures},
	} {
		t.Run(path.Base(update), func(t *testing.T) {
			inParallel(t)
			sc := inTurn(3, project.with(composeKeys{"x-supervisor.maintenance.exec": "[" + update + "]"}), step{action: "maintain"})
			o := play(t, sc, func(string) bool { return true })
			for _, v := range o.violations {
				t.Fatalf("%s%s", v, v.history())
			}
			counts := map[state.EventKind]int{}
			for _, e := range o.events {
				t.Log(e.At.Format(time.TimeOnly), wording.Event(e))
				counts[e.Kind]++
				if e.Kind == state.EventMaintenanceStopped && !strings.Contains(e.Reason, reason) {
					t.Errorf("the round has stopped for the reason %q", e.Reason)
				}
			}
			for kind, n := range want {
				if counts[kind] != n {
					t.Errorf("%d events of the kind %s, want %d", counts[kind], kind, n)
				}
			}
		})
	}
}
