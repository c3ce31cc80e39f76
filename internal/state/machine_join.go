package state

import (
	"slices"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// reservesName reports whether only a machine of the pool may join under a name. A cluster that
// never had a pool reserves nothing, like the versions without pools.
func (c Cluster) reservesName(name string) bool {
	owned := c.Pool.Owns(c.ID, name) || (c.Pool.ID != "" && c.OwnsMachine(name))
	return owned && (c.Pool.Serial != 0 || c.PoolSpec().HostPool != nil)
}

// checkPoolAdmission ties a machine's name and its token to each other.
func (c Cluster) checkPoolAdmission(cmd Admit, t Token) error {
	switch {
	case t.Machine == "" && c.reservesName(cmd.Host):
		return refuse("the name %s is reserved for the host pool; choose another name (--host)", cmd.Host)
	case t.Machine != "" && t.Machine != cmd.Host:
		return refuse("token %s admits only the machine that it was created for", t.ID)
	case t.Machine != "" && (cmd.Serial == "" || cmd.Server == ""):
		return refuse("a machine's admission requires a server ID and a certificate")
	}
	return nil
}

// checkPoolRegistration ties a machine's name and the server that was admitted for it to each other.
func (c Cluster) checkPoolRegistration(cmd RegisterHost) error {
	hasPool := func(s Spec) bool { return s.HostPool != nil }
	if cmd.Format < stateformat.HostPool && c.usesProjects() {
		return refuse("host %s runs %s, which does not support side projects; upgrade it first", cmd.Name, cmd.Version)
	}
	if cmd.Format < stateformat.HostPool && slices.ContainsFunc(c.RetainedSpecs(), hasPool) {
		return refuse("host %s runs %s, which does not support host pools; upgrade it first", cmd.Name, cmd.Version)
	}
	if cmd.Format < stateformat.Billing && c.Pool.ID != "" {
		return refuse("host %s runs %s, which does not support the host pool's machine names; upgrade it first", cmd.Name, cmd.Version)
	}
	for m := range c.Machines.Values() {
		if m.Server == "" || m.Server != cmd.Server {
			continue
		}
		if m.Name != cmd.Name || m.Phase == MachineDeleting {
			return refuse("this server was admitted as machine %s, which is %s", m.Name, m.Phase)
		}
		return nil
	}
	if _, known := c.Hosts.Get(cmd.Name); !known && c.reservesName(cmd.Name) {
		return refuse("the name %s is reserved for the host pool; choose another name (--host)", cmd.Name)
	}
	return nil
}

// joinMachine records that a requested machine has registered as host h.
func (ch *change) joinMachine(m Machine, h Host) {
	ch.dropMachineToken(m.Name)
	// The new nginx never serves an earlier state, so it must not delay the drains in progress.
	h.Routes = ch.index
	ch.Hosts = ch.Hosts.Put(h.Name, h)
	m.Joined = ch.now
	if p := &ch.Pool; ch.Supports(stateformat.Billing) {
		if p.SizedAt, p.SizeRepeats = ch.now, p.SizeRepeats+1; !p.hasSizeOf(h) {
			p.SizeRepeats = 0
		}
		if m.Rehearsal {
			p.Spares = nil
		}
	}
	ch.Pool.CPUs, ch.Pool.Memory, ch.Pool.Boot = h.CPUs, h.Memory, m.Joined.Sub(m.Ordered)
	// A machine that was already booting must not end the delay after repeated losses.
	if ch.Pool.Losses < maxJoinFailures || m.Requested.After(ch.Pool.LostAt) {
		ch.Pool.clearFailures()
	}
	ch.advanceMachine(m, MachineJoined, EventMachineJoined, m.Reason)
	if m.Rehearsal {
		reason := "the rehearsal is over"
		if m.NextCheck(ch.Cluster) != "" {
			reason = "it exists only for a rehearsal"
		}
		ch.advanceMachine(m, MachineDraining, EventMachineDraining, reason)
	}
}

// hasSizeOf reports whether a host has the recorded size. The usable memory of one server type varies a little.
func (p PoolStatus) hasSizeOf(h Host) bool {
	return p.CPUs == h.CPUs && max(p.Memory-h.Memory, h.Memory-p.Memory) <= h.Memory/20
}

func (ch *change) dropMachineToken(name string) {
	for t := range ch.Tokens.Values() {
		if t.Machine == name {
			ch.Tokens = ch.Tokens.Delete(t.ID)
		}
	}
}
