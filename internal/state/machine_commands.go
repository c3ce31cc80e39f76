package state

import (
	"cmp"
	"strconv"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

const (
	// The delay after a failed machine doubles from firstMachineRetry to lastMachineRetry.
	firstMachineRetry = 30 * time.Second
	lastMachineRetry  = 8 * time.Minute
	// A machine that does not join is billed, so the delay is joinRetry after maxJoinFailures.
	maxJoinFailures = 3
	joinRetry       = time.Hour
	// lossMemory is how long an early loss counts if no other follows.
	lossMemory = 2 * joinRetry
)

// RequestMachine adds a machine to the pool. The state chooses its name.
type RequestMachine struct {
	Reason    string `json:"reason"`
	Rehearsal bool   `json:"rehearsal,omitempty"`
	// Keep is as in Machine.
	Keep bool `json:"keep,omitempty"`
}

// CanRequestMachine returns the reason that RequestMachine would be rejected, or nil.
func (c Cluster) CanRequestMachine(now time.Time, rehearsal bool) error {
	c = c.Main()
	for m := range c.Machines.Values() {
		if rehearsal && m.Kept() {
			return refuse("machine %[1]s is kept from an earlier rehearsal; run supervisord hosts remove %[1]s first", m.Name)
		}
		if rehearsal && m.Rehearsal && m.Phase != MachineDeleting {
			return refuse("a rehearsal is already in progress with machine %s", m.Name)
		}
	}
	switch p := c.Spec.HostPool; {
	case p == nil:
		return refuse("the compose file has no x-supervisor.host_pool")
	case c.Authority == Authority{}:
		return refuse("this cluster is not open to other hosts; run supervisord init first")
	case c.Pool.Copied != "":
		return refuse("the host pool is suspended because host %s was restored or cloned; see supervisord status", c.Pool.Copied)
	case c.Machines.Len() >= p.Max:
		return refuse("the host pool has reached its max of %d", p.Max)
	case !rehearsal && now.Before(c.Pool.Retry):
		return refuse("the host pool retries in %s: %s", Brief(c.Pool.Retry.Sub(now)), c.Pool.Error)
	}
	if at := c.Pool.BudgetAt(*c.Spec.HostPool, c.Machines.Len(), now); at.After(now) && !rehearsal && c.Supports(stateformat.Billing) {
		return refuse("deleted machines that are still paid for count toward the host pool's max of %d for another %s",
			c.Spec.HostPool.Max, Brief(at.Sub(now).Round(time.Second)))
	}
	return nil
}

func (cmd RequestMachine) apply(ch *change) error {
	if err := ch.CanRequestMachine(ch.now, cmd.Rehearsal); err != nil {
		return err
	}
	// A counter alone would repeat names after the state is restored, and the time alone after a correction.
	ch.Pool.Serial = max(ch.Pool.Serial+1, ch.now.UnixMilli())
	name := ch.MachinePrefix() + strconv.FormatInt(ch.Pool.Serial, 36)
	if ch.InPool(name) {
		return refuse("machine %s already exists", name)
	}
	m := Machine{Name: name, Requested: ch.now, Rehearsal: cmd.Rehearsal, Keep: cmd.Rehearsal && cmd.Keep}
	m.Spare = !m.Rehearsal && ch.spendSpare()
	ch.advanceMachine(m, MachineRequested, EventMachineRequested, cmd.Reason)
	return nil
}

func (ch *change) machine(name string) (Machine, error) {
	m, ok := ch.Machines.Get(name)
	if !ok {
		return m, refuse("machine %q not found", name)
	}
	return m, nil
}

// machineIn returns a machine, which must be in the given phase.
func (ch *change) machineIn(name string, phase MachinePhase) (Machine, error) {
	m, err := ch.machine(name)
	if err == nil && m.Phase != phase {
		err = refuse("machine %s is %s, not %s", name, m.Phase, phase)
	}
	return m, err
}

// advanceMachine starts a phase, and makes the machine's host drain in exactly the draining phase.
func (ch *change) advanceMachine(m Machine, phase MachinePhase, kind EventKind, reason string) {
	m.Phase = phase
	m.PhaseAt = ch.now
	m.Reason = reason
	ch.Machines = ch.Machines.Put(m.Name, m)
	if h, ok := ch.Hosts.Get(m.Name); ok {
		h.Draining = phase == MachineDraining
		ch.Hosts = ch.Hosts.Put(h.Name, h)
	}
	e := Event{Kind: kind, Host: m.Name, Reason: reason}
	if kind == EventMachineJoined {
		e.Duration = m.Joined.Sub(m.Ordered)
	}
	ch.event(e)
}

// OrderMachine records that the provider is about to be called, and adds the machine's join token.
// It succeeds only once, so two leaders cannot both create the machine.
type OrderMachine struct {
	Name string `json:"name"`
	// Revision has the settings that the machine is created with. It must be active.
	Revision uint64 `json:"revision"`
	// Token and Hash are as ID and Hash in AddToken.
	Token string `json:"token"`
	Hash  string `json:"hash"`
}

func (cmd OrderMachine) apply(ch *change) error {
	m, err := ch.machineIn(cmd.Name, MachineRequested)
	_, taken := ch.Tokens.Get(cmd.Token)
	switch {
	case err != nil:
		return err
	case !m.Ordered.IsZero():
		return refuse("machine %s is already ordered", m.Name)
	case ch.Spec.HostPool == nil || ch.Pool.Copied != "":
		return refuse("the host pool is removed or suspended")
	case cmd.Revision != ch.Spec.Revision:
		return refuse("revision %d is active, not %d", ch.Spec.Revision, cmd.Revision)
	case cmd.Token == "" || cmd.Hash == "" || taken:
		return refuse("a token requires a new ID and a hash")
	}
	m.Ordered, m.JoinBy = ch.now, ch.now.Add(ch.Spec.HostPool.JoinWithin)
	ch.Machines = ch.Machines.Put(m.Name, m)
	t := Token{ID: cmd.Token, Hash: cmd.Hash, Created: ch.now, Expires: m.JoinBy, Hosts: 1, Machine: m.Name}
	ch.Tokens = ch.Tokens.Put(t.ID, t)
	return nil
}

// ConfirmMachine records that a machine exists at the provider.
type ConfirmMachine struct {
	Name string `json:"name"`
}

func (cmd ConfirmMachine) apply(ch *change) error {
	m, err := ch.machine(cmd.Name)
	if err != nil {
		return err
	}
	late := m.Created.IsZero() && m.Phase == MachineDeleting && !m.Rehearsal
	if m = ch.confirmMachine(m); late && ch.Supports(stateformat.Billing) {
		ch.countMachineLoss(m, "machines keep appearing after their orders were given up: "+m.Reason)
	}
	return nil
}

func (ch *change) confirmMachine(m Machine) Machine {
	if m.Created.IsZero() {
		m.Created = ch.now
		ch.Machines = ch.Machines.Put(m.Name, m)
		ch.event(Event{Kind: EventMachineCreated, Host: m.Name})
	}
	return m
}

// DrainMachine moves the instances off a machine, which is then deleted.
type DrainMachine struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
	// Broken means that the machine cannot run instances, so its deletion counts as a loss.
	Broken bool `json:"broken,omitempty"`
}

func (cmd DrainMachine) apply(ch *change) error {
	m, err := ch.machineIn(cmd.Name, MachineJoined)
	if err == nil {
		m.Broken = cmd.Broken
		ch.advanceMachine(m, MachineDraining, EventMachineDraining, cmd.Reason)
	}
	return err
}

// ResumeMachine cancels a DrainMachine.
type ResumeMachine struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

func (cmd ResumeMachine) apply(ch *change) error {
	m, err := ch.machineIn(cmd.Name, MachineDraining)
	if err != nil {
		return err
	}
	if m.Manual {
		return refuse("an operator is draining machine %s", m.Name)
	}
	return ch.resumeMachine(m, cmd.Reason)
}

func (ch *change) resumeMachine(m Machine, reason string) error {
	switch {
	case m.Rehearsal:
		return refuse("machine %s exists only for a rehearsal", m.Name)
	case ch.Spec.HostPool == nil:
		return refuse("machine %s is being deleted because the compose file has no x-supervisor.host_pool", m.Name)
	}
	m.Manual = false
	m.Broken = false
	ch.advanceMachine(m, MachineJoined, EventMachineResumed, reason)
	return nil
}

// drainPoolHost applies an operator's DrainHost to a pool host.
func (ch *change) drainPoolHost(m Machine, off bool) error {
	const reason = "an operator requested it"
	if off && m.Phase == MachineDraining {
		return ch.resumeMachine(m, reason)
	}
	if !off && !m.Manual {
		m.Manual = true
		ch.advanceMachine(m, MachineDraining, EventMachineDraining, reason)
	}
	return nil
}

// DeleteMachine removes a machine's host, so that the machine can be deleted at the provider. The
// machine must be requested, lost, drained or broken.
type DeleteMachine struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
	// Failed means that the machine was not created, did not join or failed its rehearsal, which delays
	// the next request.
	Failed bool `json:"failed,omitempty"`
	// Broken means that the host is in contact but cannot drain, so its instances are dropped.
	Broken bool `json:"broken,omitempty"`
}

func (cmd DeleteMachine) apply(ch *change) error {
	m, err := ch.machine(cmd.Name)
	h, joined := ch.Hosts.Get(cmd.Name)
	unusable := h.IsLost() || (joined && cmd.Broken)
	switch {
	case err != nil:
		return err
	case m.Phase == MachineDeleting:
		return refuse("machine %s is already being deleted", m.Name)
	case joined && cmd.Failed && !m.Rehearsal:
		return refuse("machine %s has joined", m.Name)
	case joined && !unusable && !ch.MachineDrained(m):
		return refuse("machine %s is not drained", m.Name)
	case unusable && ch.MayShareMachines():
		return refuse("machine %s may be a host of another copy of this cluster", m.Name)
	}
	if cmd.Failed {
		ch.countMachineFailure(m, cmd.Reason)
	} else if unusable || m.Broken {
		ch.countMachineLoss(m, "machines keep failing soon after they join: "+cmd.Reason)
	}
	for _, i := range ch.OnHost(m.Name) {
		if i.Phase == Done {
			// The job's saved log is found through this event.
			ch.event(instanceEvent(EventInstanceGone, i))
		}
	}
	if joined {
		ch.dropHost(h, nil)
	}
	ch.retireMachine(m, cmd.Reason)
	return nil
}

func (ch *change) countMachineFailure(m Machine, reason string) {
	p := &ch.Pool
	// Machines that were in progress together are one attempt.
	if !m.Requested.Before(p.FailedAt) {
		p.Failures++
		delay := ctxtime.Backoff(p.Failures, firstMachineRetry, lastMachineRetry)
		if !m.Created.IsZero() {
			p.JoinFailures++
		}
		if p.JoinFailures >= maxJoinFailures {
			delay = joinRetry
		}
		p.FailedAt, p.Retry = ch.now, ch.now.Add(delay)
	}
	p.Error, p.ErrorSince = reason, cmp.Or(p.ErrorSince, ch.now)
	retryIn := max(0, p.Retry.Sub(ch.now))
	ch.event(Event{Kind: EventMachineFailed, Host: m.Name, Reason: reason, Failures: p.Failures, RetryIn: retryIn})
}

// countMachineLoss delays the next request if machines keep getting deleted early. Each is
// billed for a full period, so replacing them immediately would cost many times as much as max machines.
func (ch *change) countMachineLoss(m Machine, reason string) {
	p := &ch.Pool
	age := ch.now.Sub(m.Ordered)
	// A broken image needs the delay even if the provider bills by the second.
	early := ch.billed(m, ch.now) > 2*age || (m.Broken && age < joinRetry/2)
	if !early || m.Requested.Before(p.LostAt) {
		return
	}
	if ch.now.Sub(p.LostAt) > lossMemory {
		p.Losses = 0
	}
	p.Losses = p.Losses + 1
	p.LostAt = ch.now
	if p.Losses >= maxJoinFailures {
		p.JoinFailures, p.Retry = max(p.JoinFailures, maxJoinFailures), ch.now.Add(joinRetry)
		ch.countMachineFailure(m, reason)
	}
}

// retireMachine starts the deletion of a machine that is not a host, and revokes its credentials.
func (ch *change) retireMachine(m Machine, reason string) {
	ch.dropMachineToken(m.Name)
	for d := range ch.Denied.Values() {
		if !d.Expires.IsZero() && ch.now.After(d.Expires) {
			ch.Denied = ch.Denied.Delete(d.Server)
		}
	}
	if m.Server != "" {
		// The denial covers all of the server's certificates, so their records can go.
		d := Denial{Server: m.Server, Host: m.Name, At: ch.now}
		for c := range ch.HostCertificates.Values() {
			if c.Server != m.Server {
				continue
			}
			if c.Expires.After(d.Expires) {
				d.Expires = c.Expires
			}
			ch.HostCertificates = ch.HostCertificates.Delete(c.Serial)
		}
		ch.Denied = ch.Denied.Put(d.Server, d)
	}
	ch.advanceMachine(m, MachineDeleting, EventMachineDeleting, reason)
}

const removedByOperator = "an operator removed it"

// removeMachine applies an operator's RemoveHost to a machine that is not a host.
func (ch *change) removeMachine(m Machine, force bool) error {
	switch {
	case m.Phase == MachineRequested:
		ch.retireMachine(m, removedByOperator)
	case force:
		ch.forgetMachine(m, "an operator removed its record without confirmation from the provider")
	default:
		return refuse("machine %s is already being deleted; if you have deleted it at the provider, use --force", m.Name)
	}
	return nil
}

// ForgetMachine records that a machine no longer exists at the provider.
type ForgetMachine struct {
	Name string `json:"name"`
}

func (cmd ForgetMachine) apply(ch *change) error {
	m, err := ch.machineIn(cmd.Name, MachineDeleting)
	if err == nil {
		ch.forgetMachine(m, "")
	}
	return err
}

func (ch *change) forgetMachine(m Machine, reason string) {
	billed := ch.billed(m, ch.now)
	ch.Pool.Billed += billed
	ch.settleBudget(m, billed)
	ch.Machines = ch.Machines.Delete(m.Name)
	ch.event(Event{Kind: EventMachineDeleted, Host: m.Name, Duration: billed, Reason: reason})
}

// RecordOrphan starts the deletion of a machine that has one of the cluster's names but no record.
type RecordOrphan struct {
	Name string `json:"name"`
}

func (cmd RecordOrphan) apply(ch *change) error {
	_, isHost := ch.Hosts.Get(cmd.Name)
	switch {
	case !ch.Pool.Owns(ch.ID, cmd.Name) || ch.PoolSpec().HostPool == nil:
		return refuse("machine %q does not belong to this cluster's host pool", cmd.Name)
	case isHost || ch.InPool(cmd.Name):
		return refuse("machine %s is not an orphan", cmd.Name)
	case ch.MayShareMachines():
		return refuse("machine %s may be a host of another copy of this cluster", cmd.Name)
	}
	m := Machine{Name: cmd.Name, Requested: ch.now, Ordered: ch.now, Created: ch.now, Orphan: true}
	ch.advanceMachine(m, MachineDeleting, EventMachineDeleting, "the cluster has no record of it")
	return nil
}
