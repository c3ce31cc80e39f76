// Package failover decides what the hosts of a PostgreSQL primary and its standby do next.
// It is pure: package standby observes the servers and carries out the actions.
//
// Four rules keep acknowledged commits, and keep two servers from acknowledging any:
//
//   - The primary is made to wait for the standby after state.SyncJoining is committed.
//     state.SyncOn is committed once the standby also has the earlier commits.
//   - The primary is released only after state.SyncOff is committed.
//   - A failover is committed only from state.SyncOn. Every step names the version of the
//     pair that it was decided on, so Raft lets a release or a failover win, never both.
//   - The standby stops replicating, and waits until the primary's lease has expired, before
//     it is promoted.
//
// A planned switch needs none of them, because the standby sees the primary's shutdown
// checkpoint.
package failover

import (
	"fmt"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/state"
)

// Server is an observation of the PostgreSQL server on this host.
type Server struct {
	// Instance is the ID of the server's instance. It is empty if the query failed, and Error
	// is then the reason.
	Instance, Error string
	postgres.Status
	// WALSpace is the free space of a primary's disk plus the WAL that its slots retain, in bytes.
	// It is 0 until it has been measured.
	WALSpace int64
}

// Input is everything that a decision depends on.
type Input struct {
	// Cluster must be at least as recent as every state that this host has acted on.
	Cluster       state.Cluster
	Service, Host string
	Server        Server
	// Now is the time on this host's monotonic clock, read after Server was observed.
	Now time.Time
	// Cloned is the serial number of the standby whose data is complete on this host, or 0.
	// CloneError is the reason why the last attempt failed.
	Cloned     int
	CloneError string
}

// Kind is the kind of an action.
type Kind string

// The kinds of actions. The zero Kind means that there is nothing to do.
const (
	// Propose commits Step.
	Propose Kind = "propose"
	// Require makes commits wait for the standby Name, and Release ends that.
	Require Kind = "require"
	Release Kind = "release"
	// CreateSlot and DropSlot change the slot Name.
	CreateSlot Kind = "create slot"
	DropSlot   Kind = "drop slot"
	// LimitSlots sets max_slot_wal_keep_size to Bytes, or resets it if Bytes is negative.
	LimitSlots Kind = "limit slots"
	// Checkpoint starts a checkpoint, or a restartpoint on a standby, unless one is in progress.
	// Done must be called only for one that started after the last Require.
	Checkpoint Kind = "checkpoint"
	// Clone starts to build the standby's data unless that is in progress.
	Clone Kind = "clone"
	// ReadControl reads the limits in the standby's control file into Action.Limits.
	ReadControl Kind = "read control file"
	// Detach durably stops a standby's replication.
	Detach Kind = "detach"
	// Promote ends recovery. If Name is set, it first creates that slot.
	Promote Kind = "promote"
)

// Action is the next thing to do.
type Action struct {
	Kind  Kind
	Name  string
	Step  state.AdvancePair
	Bytes int64
	// Limits is the result of ReadControl.
	Limits state.ServerLimits
}

// Prefix starts the names of standbys, which are also the names of their slots.
const Prefix = postgres.Prefix + "standby_"

// leasePrefix starts the application names of lease keepers.
const leasePrefix = postgres.Prefix + "lease_"

// Name returns the name of a pair's standby with the given serial number.
func Name(serial int) string { return fmt.Sprint(Prefix, serial) }

// LeaseName returns the application name of the lease keeper that a pair needs, or "" if
// the primary needs no lease.
func LeaseName(p state.Pair) string {
	if p.Sync == state.SyncOff {
		return ""
	}
	return fmt.Sprint(leasePrefix, p.Joined)
}

func ours(name string) bool { return strings.HasPrefix(name, Prefix) }

const (
	// silenceLimit is how long the other server may make no progress. Commits wait that long
	// for a standby that has died.
	silenceLimit = 8 * time.Second
	// LeaseWait is how long a standby waits between detaching and promotion. It exceeds
	// lease.Duration by a margin for differing clock rates.
	LeaseWait = 7 * time.Second
)

// Instance returns the instance that a host observes for a pair.
func Instance(c state.Cluster, p state.Pair, host string) (state.Instance, bool) {
	i, exists := c.PrimaryOf(p.Service)
	if p.Standby.Host == host {
		i, exists = c.StandbyOf(p.Service)
	}
	return i, exists && i.Host == host && i.Container != "" && i.Phase != state.Failed
}

// Machine is the memory of one host about one pair. It holds only timers and progress
// marks, so a daemon that restarts starts with the zero Machine.
type Machine struct {
	// subject is the instance and standby that the other fields are about.
	subject subject
	// heard is when the other server last made progress, and position is how far it was then.
	heard    time.Time
	position uint64
	// awaited is a position that the standby has yet to confirm, and awaitedSince is when it was the
	// end of the primary's WAL.
	awaited      uint64
	awaitedSince time.Time
	// waits holds the start of each condition that is currently timed.
	waits map[condition]time.Time
	// mark is the WAL position that the standby must reach. It is taken after a checkpoint
	// at the pair's version checkpointed.
	mark, checkpointed uint64
	// rejoin is the earliest time for the next attempt at synchronous replication, and
	// reported and complained are the times of the last report and the last error.
	rejoin, reported, complained time.Time
	// limited and limit are the time and the value of the last LimitSlots.
	limited time.Time
	limit   int64
	// started is the first WAL position that was observed on a primary, and replayed is the last
	// that was observed on a standby.
	started, replayed uint64
	// firstReplayed is the first replay position that a primary has seen of its standby.
	firstReplayed uint64
	// control holds the limits in a standby's control file, and controlRead is the time of the
	// last attempt to read them.
	control     state.ServerLimits
	controlRead time.Time
}

type subject struct {
	instance string
	serial   int
}

// condition names something that a Machine times.
type condition string

// turn is one decision.
type turn struct {
	*Machine
	Input
	pair     state.Pair
	instance state.Instance
	// up reports whether Server describes instance.
	up bool
	// before holds the waits of the previous turn.
	before map[condition]time.Time
}

// Next returns the next action of a host. The caller must carry it out before it calls Next
// again, and must call Done if it succeeds. Only Clone and Checkpoint continue in the background.
func (m *Machine) Next(in Input) Action {
	in.Cluster = in.Cluster.For(in.Service)
	p, exists := in.Cluster.Pairs.Get(in.Service)
	i, runs := Instance(in.Cluster, p, in.Host)
	if now := (subject{i.ID, p.Serial}); m.waits == nil || now != m.subject {
		*m = Machine{subject: now, heard: in.Now}
	}
	t := turn{Machine: m, Input: in, pair: p, instance: i, up: runs && in.Server.Instance == i.ID, before: m.waits}
	m.waits = map[condition]time.Time{}
	switch {
	case !exists:
	case p.Standby.Host == in.Host:
		return t.standby()
	case p.Primary == in.Host:
		return t.primary()
	}
	return Action{}
}

// Done records that an action has succeeded.
func (m *Machine) Done(a Action) {
	switch a.Kind {
	case Checkpoint:
		m.checkpointed = a.Step.Version
		m.mark = 0
	case ReadControl:
		m.control = a.Limits
	}
}

// firstOf returns the action of the first rule that has one. Every rule runs, so that its timers do.
func firstOf(rules ...func() Action) (first Action) {
	for _, rule := range rules {
		if a := rule(); first.Kind == "" {
			first = a
		}
	}
	return first
}

// heldFor reports whether a condition holds, and has held in every turn for at least d.
func (t turn) heldFor(c condition, holds bool, d time.Duration) bool {
	if !holds {
		return false
	}
	since, timed := t.before[c]
	if !timed {
		since = t.Now
	}
	t.waits[c] = since
	return t.Now.Sub(since) >= d
}

func (t turn) silent() bool { return t.Now.Sub(t.heard) >= silenceLimit }

func (t turn) step(step state.PairStep, reason string) Action {
	return Action{Kind: Propose, Step: state.AdvancePair{Service: t.Service, Version: t.pair.Version, Step: step, Reason: reason, Instance: t.instance.ID}}
}

func (t turn) recordError(reason string) Action { return t.recordFault(state.FaultOther, reason) }

// recordFault records an error unless the state already has it. It seldom replaces another
// error, because the two hosts would otherwise take turns without pause.
func (t turn) recordFault(fault state.Fault, reason string) Action {
	if t.pair.Error == reason || (t.pair.Error != "" && t.Now.Sub(t.complained) < reportEvery) {
		return Action{}
	}
	t.complained = t.Now
	a := t.step(state.StepError, reason)
	a.Step.Fault = fault
	return a
}
