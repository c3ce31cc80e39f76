package pool

import (
	"context"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// checkAttempts is the number of attempts after which a check fails a rehearsal.
	checkAttempts = 3
	// rehearsalListEvery is the interval between lists while an operator waits for a boot.
	rehearsalListEvery = 10 * time.Second
)

// rehearsal holds the calls that only the machine of a rehearsal needs.
type rehearsal struct {
	verify call
	// check belongs to the check named checking, and detail is its result.
	check    call
	checking state.MachineCheck
	detail   string
}

// mayOrder reports whether a machine needs no verification of the settings, or has passed it.
func (t *term) mayOrder(m state.Machine) bool {
	return !m.Rehearsal || t.machines[m.Name].verify.succeeded()
}

// rehearse is advance for the machine of a rehearsal, until its deletion starts.
func (t *term) rehearse(ctx context.Context, m state.Machine, p *progress) state.Command {
	var cmd state.Command
	switch {
	case m.Kept():
		return t.watchKept(ctx, m, p)
	case m.Phase != state.MachineRequested:
		cmd = t.checkHost(ctx, m, p)
	case m.Ordered.IsZero():
		t.verify(ctx, p)
		return t.awaitJoin(m, p)
	default:
		t.listedSince(t.listedAt.Add(rehearsalListEvery))
		cmd = t.awaitJoin(m, p)
	}
	exists := !m.Created.IsZero() && !t.vanished(m, p)
	end, over := cmd.(state.DeleteMachine)
	keepable := over && exists && t.mayKeep()
	if keepable && (end.Failed || m.NextCheck(t.c) == "") {
		return m.KeepOr(end)
	}
	return cmd
}

// verify checks the provider's settings once.
func (t *term) verify(ctx context.Context, p *progress) {
	if p.verify.err != nil {
		p.unprepared = p.verify.err
	}
	if p.verify.running || p.verify.attempts > 0 {
		return
	}
	permanent := t.c.PermanentHosts()
	t.start(ctx, &p.verify, "order a machine", t.withProvider(func(ctx context.Context, provider Provider) error {
		return provider.Verify(ctx, permanent)
	}), nil)
}

// checkHost runs the checks on a machine that has joined, and then removes it.
func (t *term) checkHost(ctx context.Context, m state.Machine, p *progress) state.Command {
	h, _ := t.c.Hosts.Get(m.Name)
	fail := func(err error) state.Command {
		return state.DeleteMachine{Name: m.Name, Reason: text.Error(err, maxError), Failed: true}
	}
	next := m.NextCheck(t.c)
	// Joining needs only outgoing connections, so it does not prove that the machine is reachable.
	unreachable := p.probe.err != nil && (h.IsLost() || p.probe.attempts >= giveUpAfter)
	allChecked := p.probe.succeeded() && next == ""
	switch mayFail := !t.c.MayShareMachines(); {
	case unreachable && mayFail:
		return fail(fmt.Errorf("%w; check the machine's firewall", p.probe.err))
	case h.IsLost() && next != "" && mayFail:
		return fail(fmt.Errorf("its host was lost before the %s check; it may have crashed or lost its private network", next))
	case h.IsLost() || p.ahead || allChecked:
		return t.watchHost(ctx, m, p)
	case !p.probe.succeeded():
		return nil
	}
	if p.checking != next && !p.check.running {
		p.check = call{}
		p.checking = next
	}
	switch {
	case p.check.succeeded():
		return state.PassMachineCheck{Name: m.Name, Check: next, Detail: p.detail}
	case p.check.attempts >= checkAttempts:
		return fail(p.check.err)
	case p.check.due(t.now):
		c := t.c
		detail := ""
		run := func(ctx context.Context) (err error) {
			detail, err = t.Check(ctx, c, h, next)
			return err
		}
		t.start(ctx, &p.check, "pass the "+string(next)+" check", run, func() { p.detail = detail })
	}
	return nil
}

// mayKeep reports whether the compose file still allows all machines.
func (t *term) mayKeep() bool {
	pool := t.c.Spec.HostPool
	return pool != nil && t.c.Machines.Len() <= pool.Max
}

// watchKept deletes a machine that was kept for inspection once its time is up.
func (t *term) watchKept(ctx context.Context, m state.Machine, p *progress) state.Command {
	if t.now.Before(m.KeptUntil) && t.mayKeep() && !m.Manual && !t.vanished(m, p) {
		return nil
	}
	m.Reason = "its inspection is over"
	if m.Phase == state.MachineRequested {
		return state.DeleteMachine{Name: m.Name, Reason: m.Reason}
	}
	return t.watchHost(ctx, m, p)
}
