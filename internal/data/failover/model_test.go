package failover_test

import (
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/data/failover"
	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/helper/lease"
	"github.com/supervisord/supervisord/internal/state"
)

// This file models PostgreSQL, the lease keeper and the agent.

// recordSize exceeds the size of a checkpoint, so that a later record cannot pass for padding.
const recordSize = 1000

// walSpace is the space for WAL on every host.
const walSpace = 100 << 30

// A record is a row's number, or one of these.
const (
	heartbeat = -1 - iota
	shutdown
	// A record of parameter - N means that the primary has started with the limit N.
	parameter
)

// limits returns limits of which only one differs from zero.
func limits(n int) state.ServerLimits { return state.ServerLimits{Connections: n} }

// disk is a data directory. It survives everything but a new clone.
type disk struct {
	wal []int
	// epoch counts the promotions in the history of the data.
	epoch    int
	standby  bool
	attached string
	waitsFor string
	slots    map[string]bool
	// limit is the limit in the control file. A standby has replayed the records before replayed,
	// and repeats those from redo when it starts.
	limit, replayed, redo int
	slotLimit             int64
}

// commit is a commit that waits for the standby.
type commit struct {
	// epoch is the number of promotions when the commit was sent.
	row, end, epoch int
	sent            time.Time
}

// server is a running container.
type server struct {
	instance string
	// routed is set once clients may have a connection.
	routed bool
	// receiving is set while a standby has a WAL receiver. confirmed is the number of records
	// that a primary knows its standby to have, and sender is the name of that standby.
	receiving    bool
	confirmed    int
	replayed     int
	sender       string
	waiting      []commit
	restartpoint int
	// paused is set while a standby's replay is paused, and locked while the daemon cannot log in.
	paused, locked bool
	// limit is the limit that the server runs with.
	limit int
	// retained is the size of the WAL that each slot retains.
	retained int64
	// enforced is the setting that the checkpointer has read.
	enforced string
	// keeper is the name of the lease keeper, and lease is the end of its lease.
	keeper string
	lease  time.Time
}

type host struct {
	name          string
	off, frozen   bool
	daemon, known bool
	cluster       state.Cluster
	machine       failover.Machine
	disk          disk
	server        *server
	// cloned is the serial number of the standby that the disk was built for.
	cloned int
}

func (h *host) alive() bool { return !h.off && !h.frozen }

// acknowledge checks the invariants for a commit that is reported to a client as successful.
// The response to an earlier commit may arrive late, and checkRows then needs its row.
func (w *world) acknowledge(h *host, c commit, durable bool) {
	if h.disk.epoch < c.epoch {
		w.violate("%s acknowledged a commit after its successor was promoted", h.name)
	}
	if durable {
		w.acknowledged, w.lastWrite = append(w.acknowledged, c.row), w.now
	}
}

// write lets the lease keeper and two clients commit. One client does not wait for the standby.
func (w *world) write(h *host) {
	s := h.server
	if s == nil || !h.alive() || h.disk.standby {
		return
	}
	begin := func(row int) {
		h.disk.wal = append(h.disk.wal, row)
		s.waiting = append(s.waiting, commit{row, len(h.disk.wal), w.epoch, w.now})
	}
	open := s.routed && (s.keeper == "" || w.now.Before(s.lease))
	if s.keeper != "" && !slices.ContainsFunc(s.waiting, func(c commit) bool { return c.row == heartbeat }) {
		begin(heartbeat)
	}
	if open && w.rand.IntN(2) == 0 {
		w.rows++
		begin(w.rows)
		// A suspended kernel does not expire the lease in time.
		if !w.thawed[h.name].After(w.now.Add(-lease.Duration)) {
			w.acknowledge(h, commit{epoch: w.epoch}, false)
		}
	}
	if w.rand.IntN(4) == 0 || h.disk.waitsFor == "" {
		s.enforced = h.disk.waitsFor
	}
}

// finishCommits completes the commits that need not wait any longer.
func (w *world) finishCommits(h *host) {
	s := h.server
	if s == nil || !h.alive() {
		return
	}
	s.waiting = slices.DeleteFunc(s.waiting, func(c commit) bool {
		switch {
		case s.enforced != "" && (s.sender != h.disk.waitsFor || s.confirmed < c.end):
			return false
		case c.row == heartbeat:
			s.lease = c.sent.Add(lease.Duration)
		case s.keeper == "" || w.now.Before(s.lease):
			w.acknowledge(h, c, true)
		}
		return true
	})
}

// source returns the host whose server a standby's tunnel reaches.
func (w *world) source(h *host) *host {
	primary, _ := h.cluster.PrimaryOf(w.db)
	from := w.host(primary.Host)
	if from == nil || from == h || from.server == nil || from.server.instance != primary.ID || !w.linked(h, from) || from.disk.standby {
		return nil
	}
	return from
}

// replicate sends up to limit records to a standby.
func (w *world) replicate(h *host, limit int) {
	if h.server == nil || !h.alive() || !h.disk.standby {
		return
	}
	// A receiver notices late that its settings have changed.
	if h.server.receiving = h.disk.attached != "" || (h.server.receiving && w.rand.IntN(3) > 0); !h.server.receiving {
		return
	}
	from, have := w.source(h), len(h.disk.wal)
	if from == nil || !from.disk.slots[failover.Name(h.cloned)] || have > len(from.disk.wal) || !slices.Equal(h.disk.wal, from.disk.wal[:have]) {
		return
	}
	h.disk.wal = append(h.disk.wal, from.disk.wal[have:min(len(from.disk.wal), have+limit)]...)
	h.disk.epoch = from.disk.epoch
	h.replay()
	from.server.replayed = h.disk.replayed
	from.server.sender, from.server.confirmed = failover.Name(h.cloned), len(h.disk.wal)
}

// replay applies a standby's WAL up to the first limit that exceeds its own.
func (h *host) replay() {
	d := &h.disk
	for ; h.server != nil && !h.server.paused && d.standby && d.limit <= h.server.limit && d.replayed < len(d.wal); d.replayed++ {
		if record := d.wal[d.replayed]; record < parameter {
			d.limit = parameter - record
		}
	}
}

// stuck reports whether a standby's limit is too low for its WAL.
func (h *host) stuck() bool { return h.disk.standby && h.disk.limit > h.server.limit }

// start starts a server. A standby exits if its limit is too low for the WAL that it repeats.
func (w *world) start(h *host, i state.Instance) {
	h.server = &server{instance: i.ID, enforced: h.disk.waitsFor, limit: w.limit}
	if p, _ := h.cluster.Pairs.Get(w.db); i.Role == state.RoleStandby && !p.Standby.Limits.IsZero() {
		h.server.limit = p.Standby.Limits.Connections
	}
	h.disk.replayed = h.disk.redo
	if h.replay(); h.stuck() {
		h.server = nil
	} else if !h.disk.standby {
		h.logLimit()
	}
}

func (h *host) logLimit() {
	if h.disk.limit != h.server.limit {
		h.disk.limit, h.disk.wal = h.server.limit, append(h.disk.wal, parameter-h.server.limit)
	}
}

func position(records int) uint64 { return uint64(records+1) * recordSize }

func (h *host) observe() failover.Server {
	s, d := h.server, h.disk
	if s == nil {
		return failover.Server{Error: "not running"}
	}
	if s.locked {
		return failover.Server{Error: "no pg_hba.conf entry"}
	}
	out := failover.Server{Instance: s.instance,
		Version: 150000, System: "1", User: "postgres", Directory: "/data", Commit: "on", MaxWAL: 1 << 30,
		Recovery: d.standby, Position: position(len(d.wal)), Replayed: position(d.replayed), WaitsFor: d.waitsFor,
		Attached: d.attached != "", Receiving: s.receiving && d.standby, Sessions: []string{s.keeper}, Checkpoint: 1,
		Paused: s.paused || h.stuck(), Limits: limits(s.limit)}
	out.WALSpace, out.Unlimited, out.SlotLimit = walSpace, d.slotLimit <= 0, d.slotLimit
	for _, name := range slices.Sorted(maps.Keys(d.slots)) {
		out.Slots = append(out.Slots, postgres.Slot{Name: name, Retained: s.retained})
	}
	if at := position(s.confirmed); s.sender != "" {
		out.Senders = []postgres.Sender{{Name: s.sender, Streaming: true, Sync: s.sender == d.waitsFor, Flushed: at, Replayed: position(s.replayed)}}
	}
	if s.restartpoint > 0 {
		// A checkpoint record is short.
		out.Checkpoint = position(s.restartpoint) - 100
		out.Redo = out.Checkpoint
	}
	return out
}

// execute carries out an action other than a proposal.
func (w *world) execute(h *host, a *failover.Action) {
	d := &h.disk
	switch a.Kind {
	case failover.ReadControl:
		a.Limits = limits(d.limit)
	case failover.LimitSlots:
		d.slotLimit = a.Bytes
	case failover.Require:
		d.waitsFor = a.Name
	case failover.Release:
		d.waitsFor = ""
	case failover.CreateSlot:
		d.slots[a.Name] = true
	case failover.DropSlot:
		delete(d.slots, a.Name)
	case failover.Checkpoint:
		h.server.enforced, h.server.restartpoint = d.waitsFor, 0
		for k, record := range d.wal[:d.replayed] {
			if record == shutdown {
				h.server.restartpoint = k + 1
			}
		}
	case failover.Detach:
		d.attached = ""
	case failover.Clone:
		w.clone(h)
	case failover.Promote:
		w.promote(h, a.Name)
	}
}

func (w *world) clone(h *host) {
	p, _ := h.cluster.Pairs.Get(w.db)
	from := w.source(h)
	if from == nil || h.server != nil || w.rand.IntN(2) == 0 {
		return
	}
	if p.Standby.Checkpoint != position(len(h.disk.wal))-100 {
		h.disk.wal, h.disk.limit = slices.Clone(from.disk.wal), from.disk.limit
	}
	h.disk = disk{
		wal: h.disk.wal, limit: h.disk.limit, redo: len(h.disk.wal), epoch: from.disk.epoch,
		standby: true, attached: failover.Name(p.Serial), slots: map[string]bool{},
	}
	h.cloned = p.Serial
}

func (w *world) promote(h *host, slot string) {
	if h.stuck() {
		h.server = nil
		return
	}
	h.logLimit()
	w.epoch++
	h.disk.standby, h.disk.attached, h.disk.epoch = false, "", w.epoch
	if slot != "" {
		h.disk.slots[slot] = true
	}
	// The read-only name already leads here.
	h.server.routed = true
	w.checkRows(h)
}

func (w *world) checkRows(h *host) {
	has := make([]bool, w.rows+1)
	for _, record := range h.disk.wal {
		has[max(0, record)] = true
	}
	if at := slices.IndexFunc(w.acknowledged, func(row int) bool { return !has[row] }); at >= 0 {
		w.violate("the server on %s lacks acknowledged row %d", h.name, w.acknowledged[at])
	}
}

// stop shuts down a server. A primary usually sends its last records first.
func (w *world) stop(h *host) {
	if !h.disk.standby && w.rand.IntN(10) > 0 {
		h.disk.wal = append(h.disk.wal, shutdown)
		for _, other := range w.hosts {
			w.replicate(other, 1<<20)
		}
	}
	if h.disk.standby && !h.stuck() {
		h.disk.redo = h.disk.replayed
	}
	h.server = nil
}

// agent makes a host's container match its state.
func (w *world) agent(h *host) {
	var i state.Instance
	if here := h.cluster.OnHost(h.name); len(here) > 0 {
		i = here[0]
	}
	runs := h.server != nil && h.server.instance == i.ID
	switch {
	case h.server != nil && (!runs || !i.Active()):
		w.stop(h)
	case i.ID == "":
	case !i.Active():
		w.propose(h, state.Gone{ID: i.ID})
	case i.Phase == state.Assigned:
		if !runs {
			w.start(h, i)
		}
		w.propose(h, state.Observe{ID: i.ID, Phase: state.Starting, Container: i.ID})
	case !runs:
		w.propose(h, state.Fail{ID: i.ID, Reason: "it exited"})
	case i.Phase == state.Starting:
		w.propose(h, state.Observe{ID: i.ID, Phase: state.Ready, Container: i.ID})
	}
}

// keepLease starts or lifts a primary's lease, sooner or later.
func (w *world) keepLease(h *host) {
	p, _ := h.cluster.Pairs.Get(w.db)
	if i, _ := h.cluster.PrimaryOf(w.db); h.server != nil && h.server.instance == i.ID && w.rand.IntN(3) == 0 {
		h.server.keeper = failover.LeaseName(p)
	}
}
