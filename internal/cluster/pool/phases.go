package pool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore/pki"
)

const (
	// interruptedWait is how long a machine that an earlier term ordered may take to be listed.
	interruptedWait = 15 * time.Second
	// lateCreate is how long a machine that no list has shown still counts toward max, because the
	// provider may yet complete the order or list the machine.
	lateCreate = 2 * time.Minute
	// handOverLimit is how long a failing handover delays the deletion of a drained machine.
	handOverLimit = 10 * time.Minute
	probeTimeout  = 5 * time.Second

	poolRemoved = "the compose file no longer has a host pool"
)

var errInterrupted = errors.New("its creation was interrupted")

// progress holds the calls for one machine.
type progress struct {
	create, delete, probe call
	// ahead is the result of the probe.
	ahead bool
	// handOver belongs to the drain that started at drainAt. Its first attempt was at drainedAt.
	handOver           call
	drainAt, drainedAt time.Time
	// seen reports whether a list has shown the machine after its creation.
	seen bool
	// unprepared is the reason that the machine cannot be ordered.
	unprepared error
	presence   presence
	rehearsal
}

// track gives each machine a progress, and probes each host until it has responded once. A suspended
// pool is probed too, because the evidence disappears as the leader's Raft log grows.
func (t *term) track(ctx context.Context) {
	maps.DeleteFunc(t.machines, func(name string, _ *progress) bool { return !t.c.InPool(name) })
	for name := range t.c.Machines.All() {
		if t.machines[name] == nil {
			t.machines[name] = &progress{}
		}
		p := t.machines[name]
		if h, joined := t.c.Hosts.Get(name); joined && !p.probe.succeeded() && p.probe.due(t.now) {
			var ahead bool
			probe := func(ctx context.Context) (err error) {
				ctx, cancel := context.WithTimeout(ctx, probeTimeout)
				defer cancel()
				ahead, err = t.Probe(ctx, h)
				return err
			}
			t.start(ctx, &p.probe, "reach "+name+" at "+h.Peer, probe, func() { p.ahead = ahead })
		}
	}
}

// advance starts the call that a machine needs next, and returns its next command or nil.
func (t *term) advance(ctx context.Context, m state.Machine) state.Command {
	p := t.machines[m.Name]
	// During Create, a provider may list an attempt that it then abandons.
	p.seen = p.seen || (!p.create.running && t.isListed(m.Name) && t.listedSince(p.create.ended))
	exists := p.seen || p.create.succeeded() || errors.Is(p.create.err, ErrUnusable)
	if m.Created.IsZero() && exists {
		return state.ConfirmMachine{Name: m.Name}
	}
	if m.Rehearsal && m.Phase != state.MachineDeleting {
		return t.rehearse(ctx, m, p)
	}
	switch m.Phase {
	case state.MachineRequested:
		return t.awaitJoin(m, p)
	case state.MachineDeleting:
		return t.delete(ctx, m, p)
	}
	return t.watchHost(ctx, m, p)
}

// orderNext orders one requested machine. Its commit causes another step.
func (t *term) orderNext(ctx context.Context) error {
	var next string
	existing := len(t.unknown())
	for m := range t.c.Machines.Values() {
		if !m.Ordered.IsZero() {
			existing++
		} else if next == "" && m.Phase == state.MachineRequested && t.mayOrder(m) {
			next = m.Name
		}
	}
	// Without a list, the number of machines at the provider is unknown.
	if next == "" || t.listedAt.IsZero() || existing >= t.c.PoolSpec().HostPool.Max {
		return nil
	}
	p := t.machines[next]
	token, data, err := t.prepare(next)
	if err != nil {
		p.unprepared = fmt.Errorf("cannot prepare the user data: %w", err)
		return nil
	}
	order := state.OrderMachine{Name: next, Revision: t.c.Spec.Revision, Token: token.ID, Hash: token.Hash()}
	if err := t.Log.Propose(ctx, order); err != nil {
		return err
	}
	create := t.withProvider(func(ctx context.Context, p Provider) error { return p.Create(ctx, next, data) })
	t.start(ctx, &p.create, "create "+next, create, nil)
	return nil
}

func (t *term) prepare(name string) (token pki.Token, userData []byte, err error) {
	fingerprint, err := pki.Fingerprint([]byte(t.c.Authority.Cert))
	if err != nil {
		return token, nil, err
	}
	token = pki.NewToken(fingerprint)
	userData, err = t.UserData(t.c, name, token)
	return token, userData, err
}

// awaitJoin gives up a requested machine that will not join.
func (t *term) awaitJoin(m state.Machine, p *progress) state.Command {
	fail := func(err error) state.Command {
		// An election is no reason to back off, but a rehearsal needs an outcome.
		failed := m.Rehearsal || !errors.Is(err, errInterrupted)
		return state.DeleteMachine{Name: m.Name, Reason: text.Error(err, maxError), Failed: failed}
	}
	ordered := !m.Ordered.IsZero()
	switch {
	case t.c.Spec.HostPool == nil:
		return state.DeleteMachine{Name: m.Name, Reason: poolRemoved}
	case p.unprepared != nil:
		return fail(p.unprepared)
	case !ordered && t.listedAt.IsZero() && t.list.attempts >= reportAfter:
		return fail(t.list.err)
	case !ordered && t.now.Sub(m.Requested) >= t.c.Spec.HostPool.JoinWithin:
		return fail(errors.New("it was not ordered because the provider may already have max machines"))
	case !ordered:
		return nil
	case errors.Is(p.create.err, ErrUnusable):
		return fail(p.create.err)
	case !t.now.Before(m.JoinBy):
		late := errSilent(t.c, m)
		if p.create.err != nil {
			late = fmt.Errorf("%w: %v", late, p.create.err)
		}
		return fail(late)
	case t.vanished(m, p):
		return fail(errVanished)
	case !m.Created.IsZero() || p.create.running:
		return nil
	}
	if p.create.attempts == 0 {
		p.create = call{attempts: 1, ended: t.now.Add(interruptedWait), err: errInterrupted}
	}
	// A list that fails too leaves nothing to wait for. Deleting is safe whether or not the machine exists.
	if t.listedSince(p.create.ended) || (t.list.attempts > reportAfter && t.list.ended.After(p.create.ended)) {
		return fail(p.create.err)
	}
	return nil
}

// watchHost removes a pool host that is lost, drained or unusable.
func (t *term) watchHost(ctx context.Context, m state.Machine, p *progress) state.Command {
	h, _ := t.c.Hosts.Get(m.Name)
	if h.IsLost() {
		switch {
		case t.c.MayShareMachines():
			t.problem = fmt.Errorf("lost machine %s is not deleted because another copy of this cluster may use it", m.Name)
		case t.now.Sub(h.Lost) >= state.LostMachineAfter:
			return state.DeleteMachine{Name: m.Name, Reason: "its host has been lost for " + state.Brief(state.LostMachineAfter)}
		case t.listedSince(h.Lost) && !t.isListed(m.Name):
			return state.DeleteMachine{Name: m.Name, Reason: "its host is lost, and the provider no longer has it"}
		}
		return nil
	}
	if m.Phase == state.MachineJoined && t.c.Spec.HostPool == nil {
		return state.DrainMachine{Name: m.Name, Reason: poolRemoved}
	}
	if !t.isListed(m.Name) {
		// With the credentials of another account, a deletion would succeed and leak the machine.
		if t.listedSince(m.Joined) {
			t.problem = fmt.Errorf("the provider does not list host %s, so it cannot be deleted; check the credentials", m.Name)
		}
		return nil
	}
	if p.ahead {
		return t.dropDiverged(m, p)
	}
	if !t.c.MachineDrained(m) || !t.listedSince(t.revisedAt) || !t.listedSince(m.PhaseAt) || p.handOver.running {
		return nil
	}
	if !p.drainAt.Equal(m.PhaseAt) {
		p.handOver = call{}
		p.drainAt = m.PhaseAt
		p.drainedAt = t.now
	}
	switch {
	case m.Rehearsal || p.handOver.succeeded():
		return state.DeleteMachine{Name: m.Name, Reason: m.Reason}
	case p.handOver.err != nil && t.now.Sub(p.drainedAt) >= handOverLimit:
		return state.DeleteMachine{Name: m.Name, Reason: m.Reason + "; " + text.Error(p.handOver.err, maxError)}
	case p.handOver.due(t.now):
		handOver := func(ctx context.Context) error { return t.HandOver(ctx, m.Name) }
		t.start(ctx, &p.handOver, "save the logs and images of "+m.Name, handOver, nil)
	}
	return nil
}

// dropDiverged removes a host that has outlived a restore of the cluster's state. Raft applies each
// index only once, so the host would stay in contact, ignore the new entries and never drain.
func (t *term) dropDiverged(m state.Machine, p *progress) state.Command {
	if t.c.MayShareMachines() {
		t.problem = fmt.Errorf("machine %s has a newer state, and another copy of this cluster may use it", m.Name)
	} else if t.listedSince(p.probe.ended.Add(orphanRecheck)) {
		return state.DeleteMachine{Name: m.Name, Reason: "its state is newer than the cluster's restored state", Broken: true}
	}
	return nil
}

// delete deletes a machine until a later list no longer has it.
func (t *term) delete(ctx context.Context, m state.Machine, p *progress) state.Command {
	if m.Ordered.IsZero() {
		return state.ForgetMachine{Name: m.Name}
	}
	if p.delete.err != nil && p.delete.attempts >= reportAfter {
		t.problem = p.delete.err
	} else if p.delete.attempts >= giveUpAfter && t.isListed(m.Name) {
		t.problem = fmt.Errorf("the provider still lists machine %s after deleting it", m.Name)
	}
	creating := p.create.running || t.awaitsListing(m, p)
	if creating || (p.delete.succeeded() && !t.listedSince(p.delete.ended)) {
		return nil
	}
	if p.delete.succeeded() && !t.isListed(m.Name) {
		return state.ForgetMachine{Name: m.Name}
	}
	if p.delete.due(t.now) {
		remove := t.withProvider(func(ctx context.Context, p Provider) error { return p.Delete(ctx, m.Name) })
		t.start(ctx, &p.delete, "delete "+m.Name, remove, nil)
	}
	return nil
}

// awaitsListing reports whether a machine that no list has shown may still appear, and schedules the lists that would show it.
// Lists that keep failing do not delay the deletion.
func (t *term) awaitsListing(m state.Machine, p *progress) bool {
	by := later(cmp.Or(m.Created, m.PhaseAt), p.create.ended).Add(lateCreate)
	if p.seen || t.listedSince(by) || t.list.attempts >= giveUpAfter {
		return false
	}
	if t.listedSince(later(m.PhaseAt, p.create.ended)) {
		t.listedSince(t.listedAt.Add(orphanRecheck))
	}
	return true
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
