package sim

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/data/locks"
	"github.com/supervisord/supervisord/internal/helper/socket"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/state"
)

// This file checks the guard of migrations.
//
//   - cancel-only-overdue: only the job's own statement is canceled, after it has waited for a table
//     for lock_wait with a queue behind it, and never a concurrent index build.
//   - overdue-canceled: such a statement is canceled, and the release fails with that reason.

const simLockWait = 2 * time.Second

// lockCases lists what a simulated migration does. Only the first case may be canceled.
var lockCases = []string{"blocked", "no queue", "concurrent", "working", "short waits", "orphan"}

// TestSimLockWait runs migrations behind a long transaction, while daemons are killed and clocks jump.
func TestSimLockWait(t *testing.T) {
	for _, seed := range seedsToRun(3, 12) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			inParallel(t)
			inBubble(t, uint64(seed), func(t *testing.T) { simulateLocks(t, uint64(seed)) })
		})
	}
}

func simulateLocks(t *testing.T, seed uint64) {
	m := &simLocks{}
	s := newSim(t, simConfig{seed: seed, hosts: 3, disturb: clustered, locks: m})
	defer s.close()
	m.sim = s
	for _, h := range s.hosts {
		h.start()
	}
	s.settle("after the first start")
	x := newChaos(s)
	for release := range 2 * len(lockCases) {
		kind := lockCases[release/2*(release%2)]
		f := s.hosts[0].current()
		f.jobImage, f.lockHost = fmt.Sprintf("migration:%d", release), x.some().name
		x.inStep(s.hosts[0])
		x.edit(s.hosts[0], f.good())
		m.start(x, kind)
		time.Sleep(x.between(0, 3*time.Second))
		killed := x.dice.Chance("killed", 0.4)
		if killed {
			x.endLeader(agenttest.ErrKilled)
		} else if x.dice.Chance("jump", 0.5) {
			x.some().ahead.Store(int64(time.Hour))
		}
		time.Sleep(30 * time.Second)
		x.onAll(func(h *simHost) { h.ahead.Store(0) })
		if canceled := m.finish(); canceled != (kind == "blocked") {
			s.violated("overdue-canceled: release %d (%s): canceled is %t", release, kind, canceled)
		}
		time.Sleep(time.Minute)
		// A daemon that is killed loses the events that it has not committed.
		c, _ := s.hosts[0].process.Load().node.Cluster.Current()
		why := ""
		for e := range c.Events.Values() {
			if e.Kind == state.EventInstanceFailed && e.Service == "job" {
				why = e.Reason
			}
		}
		if kind == "blocked" && !killed && !strings.Contains(why, "(x-deploy.lock_wait) for a lock on the table «notes» in db, blocked by") {
			s.violated("overdue-canceled: release %d failed with %q", release, why)
		}
	}
	s.verdict()
}

// simLocks is the PostgreSQL server of db, with the session of one migration at a time.
type simLocks struct {
	sim *sim

	mu sync.Mutex
	// kind is empty while no migration runs.
	kind     string
	since    time.Time
	canceled bool
	// job runs on host, and db on dbHost. hop leads from one to the other.
	job, db      agent.Container
	host, dbHost *simHost
	hop          socket.Hop
}

// start waits for the next migration's container, and connects it.
func (m *simLocks) start(x *chaos, kind string) {
	var job, db agent.Container
	var host, dbHost *simHost
	if !x.holdsWithin(5*time.Minute, 100*time.Millisecond, func() bool {
		for _, h := range x.hosts {
			for _, k := range h.engine.Own() {
				if k.Running && k.Service == "job" {
					job, host = k, h
				} else if k.Running && k.Service == "db" {
					db, dbHost = k, h
				}
			}
		}
		return host != nil && dbHost != nil
	}) {
		x.violated("overdue-canceled: the migration does not start")
		return
	}
	at := func(ip string, port uint16) netip.AddrPort { return netip.AddrPortFrom(netip.MustParseAddr(ip), port) }
	hop := socket.Hop{In: socket.Conn{at(job.IP, 40000), at(db.IP, 5432)}, Server: host.name}
	hop.Out = hop.In
	if host != dbHost {
		hop.Out[0] = at(dbHost.process.Load().node.Network.Gateways()[0], 50000)
	}
	x.tracef("%s on %s is %s in the database on %s", job.Instance, host.name, kind, dbHost.name)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.kind, m.since, m.canceled, m.job, m.db, m.host, m.dbHost, m.hop = kind, time.Now(), false, job, db, host, dbHost, hop
}

// finish ends the long transaction, and reports whether the migration was canceled.
func (m *simLocks) finish() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.kind != "" {
		m.kind = ""
		m.host.engine.Crash(m.job.ID, 0)
	}
	return m.canceled
}

func (m *simLocks) parts(h *simHost) *node.GuardParts {
	return &node.GuardParts{
		Open: func(context.Context, state.Instance, state.Service) (locks.Server, error) { return m, nil },
		Ask: func(context.Context, string, []socket.Conn) ([]socket.Hop, error) {
			m.mu.Lock()
			defer m.mu.Unlock()
			return []socket.Hop{m.hop}, nil
		},
		Sockets: func(pid int) ([]socket.Conn, error) {
			m.mu.Lock()
			defer m.mu.Unlock()
			switch {
			case h == m.dbHost && pid == m.db.PID:
				return []socket.Conn{{m.hop.Out[1], m.hop.Out[0]}}, nil
			case h == m.host && pid == m.job.PID && m.kind != "orphan":
				// An orphan is the session of an earlier container with the same address.
				return []socket.Conn{m.hop.In}, nil
			}
			return nil, nil
		},
	}
}

// Sessions implements locks.Server.
func (m *simLocks) Sessions(context.Context) ([]locks.Session, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	table := locks.Table{OID: 1}
	blocker := locks.Session{ID: "blocker", PID: 1}
	job := locks.Session{
		ID: m.job.ID, PID: 2, Client: m.hop.Out[0], Wait: m.job.ID, ForTable: true,
		Table: table, Blockers: []int{1}, Statement: "ALTER TABLE notes", Complete: true,
	}
	reader := locks.Session{ID: "reader", PID: 3, Wait: "read " + m.job.ID, ForTable: true, Table: table, Blockers: []int{2}}
	switch m.kind {
	case "":
		return nil, nil
	case "no queue":
		return []locks.Session{blocker, job}, nil
	case "concurrent":
		job.Statement = "CREATE INDEX CONCURRENTLY ON notes (id)"
	case "working":
		job.Wait, job.ForTable, job.Blockers = "", false, nil
	case "short waits":
		job.Wait += fmt.Sprint(int(time.Since(m.since) / (simLockWait - time.Millisecond)))
	}
	return []locks.Session{blocker, job, reader}, nil
}

// Cancel implements locks.Server. It checks nothing again, so that the guard's own decision is tested.
func (m *simLocks) Cancel(_ context.Context, s locks.Session) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.kind != "blocked" || s.ID != m.job.ID || time.Since(m.since) < simLockWait {
		m.sim.violated("cancel-only-overdue: %s is canceled after %s in the case %q", s.ID, time.Since(m.since), m.kind)
		return false, nil
	}
	m.kind, m.canceled = "", true
	m.host.engine.Crash(m.job.ID, 1)
	return true, nil
}

// TableName implements locks.Server.
func (*simLocks) TableName(context.Context, locks.Table) (string, error) { return "notes", nil }

// Close implements locks.Server.
func (*simLocks) Close() {}

// guardJob makes db a PostgreSQL server, and gives the job a limit and a host.
func (f simFile) guardJob(services map[string]state.Service) {
	db, job := services["db"], services["job"]
	db.Database = &state.Database{Engine: "postgres"}
	job.Update.LockWait = simLockWait
	job.Placement.Constraints = []state.Constraint{{Value: f.lockHost}}
	services["db"], services["job"] = db, job
}
