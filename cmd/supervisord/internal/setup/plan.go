package setup

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"

	"github.com/supervisord/supervisord/supervisor/api"
)

// Options holds the user's choices.
type Options struct {
	// Version is the client's version, which all hosts get.
	Version   string
	WireGuard bool
	// Network, if valid, is the subnet of the hosts' cluster addresses.
	Network netip.Prefix
}

// Action is the kind of a step.
type Action string

// The actions, in the order in which a plan has them.
const (
	Prepare      Action = "prepare"
	Send         Action = "send"
	Validate     Action = "validate"
	GrantAccess  Action = "grant_access"
	OpenFirewall Action = "open_firewall"
	CreateKey    Action = "create_key"
	StartTunnel  Action = "start_tunnel"
	TestTunnel   Action = "test_tunnel"
	Install      Action = "install"
	Verify       Action = "verify"
	Upgrade      Action = "upgrade"
	Advertise    Action = "advertise"
	Join         Action = "join"
	Confirm      Action = "confirm"
	RenewHelpers Action = "renew_helpers"
)

// Step is an action on a host.
type Step struct {
	Action Action
	Host   *Host
}

// Plan is the result of the checks, and the steps that follow from it.
type Plan struct {
	Options
	Hosts []*Host
	// First is the host through which the others join.
	First *Host
	// Unlisted holds the cluster's other permanent hosts.
	Unlisted []api.Host
	// Addresses holds the cluster address of each host. It is empty for a host that runs alone.
	Addresses map[*Host]netip.AddrPort

	// Failures lists the failed checks. If there are any, there are no Steps.
	Failures []*Failure
	// Questions lists the consequences that the user must accept.
	Questions []string
	Steps     []Step
}

// Decide checks the hosts and plans the steps. There must be at least one host.
func Decide(hosts []*Host, o Options) *Plan {
	p := &Plan{Options: o, Hosts: hosts, Addresses: map[*Host]netip.AddrPort{}}
	p.findCluster()
	for _, stage := range []func(){p.checkHosts, p.assignAddresses, p.checkUnlisted, p.addSteps} {
		if stage(); len(p.Failures) > 0 {
			break
		}
	}
	return p
}

func (p *Plan) fail(h *Host, cause, next string) {
	p.Failures = append(p.Failures, &Failure{URL: h.URL, Cause: errors.New(cause), Next: next})
}

// findCluster sets First and Unlisted.
func (p *Plan) findCluster() {
	connected := p.where(func(h *Host) bool { return h.established() && h.Status != nil && h.Status.Connected })
	p.First = slices.Concat(connected, p.where((*Host).established), p.Hosts)[0]
	if p.First.Status == nil {
		return
	}
	for _, member := range p.First.Status.Hosts {
		listed := slices.ContainsFunc(p.Hosts, func(h *Host) bool { return h.Name == member.Name && !p.joins(h) })
		if !listed && !member.Pool {
			p.Unlisted = append(p.Unlisted, member)
		}
	}
}

// Members returns the hosts that belong to the cluster, if those are all of its permanent hosts. A host that
// could not be inspected is nil.
func Members(hosts []*Host) (members []*Host) {
	first := slices.IndexFunc(hosts, func(h *Host) bool { return h != nil && h.established() && h.Status != nil && h.Status.Connected })
	if first < 0 {
		return nil
	}
	missing := slices.DeleteFunc(slices.Clone(hosts[first].Status.Hosts), func(member api.Host) bool { return member.Pool })
	for _, h := range hosts {
		at := slices.IndexFunc(missing, func(member api.Host) bool { return h != nil && h.Name == member.Name })
		if at >= 0 && h.Cluster == hosts[first].Cluster {
			members, missing = append(members, h), slices.Delete(missing, at, at+1)
		}
	}
	if len(missing) > 0 {
		return nil
	}
	return members
}

func (p *Plan) where(is func(*Host) bool) []*Host {
	return slices.DeleteFunc(slices.Clone(p.Hosts), func(h *Host) bool { return !is(h) })
}

func (p *Plan) alone() bool { return len(p.Hosts) == 1 && !p.First.Advertise.IsValid() }

func (p *Plan) joins(h *Host) bool { return h != p.First && !h.established() }

// advertises reports whether a host gets its first cluster address or another one, without joining.
func (p *Plan) advertises(h *Host) bool { return !p.joins(h) && p.Addresses[h] != h.Advertise }

// changesAddresses reports whether the hosts must accept connections from a new address.
func (p *Plan) changesAddresses() bool {
	return slices.ContainsFunc(p.Hosts, p.joins) || slices.ContainsFunc(p.Hosts, p.advertises)
}

// installs reports whether a host needs the binary or a restart.
func (p *Plan) installs(h *Host) bool {
	current := sameVersion(h.running(), p.Version) && sameVersion(h.Version, p.Version)
	return h.Status == nil || !current || h.Unfinished || h.RootSocket || (h.LuaAvailable && !h.OwnNginx)
}

// upgrades reports whether the installation restarts a daemon that the cluster relies on.
func (p *Plan) upgrades(h *Host) bool { return p.installs(h) && h.established() && h.Status != nil }

// verifies reports whether the check after a host's earlier restart needs its own step. If the host is the
// next to restart, that restart may be the cure, and includes the check.
func (p *Plan) verifies(h *Host) bool {
	movesNext := p.advertises(h) && !slices.ContainsFunc(p.Hosts, p.upgrades)
	return h.unverified() && !p.upgrades(h) && !movesNext
}

// copiesState reports whether a host's state is saved first. Only a single host can ever put it back.
func (p *Plan) copiesState(h *Host) bool {
	return p.upgrades(h) && len(h.Status.Hosts) == 1 && !sameVersion(h.running(), p.Version)
}

func isNew(h *Host) bool { return !h.established() && h.Status == nil }

func (p *Plan) addSteps() {
	p.add(Prepare, p.where(isNew))
	p.add(Send, p.where(p.installs))
	p.add(Validate, p.where(func(h *Host) bool { return p.upgrades(h) && h.HasProject }))
	p.add(GrantAccess, p.where(func(h *Host) bool { return h.Outsider != "" }))
	p.add(OpenFirewall, p.where(func(h *Host) bool { return h.Firewall != "" && (isNew(h) || !p.alone()) }))
	if p.WireGuard {
		p.add(CreateKey, p.Hosts)
		p.add(StartTunnel, p.Hosts)
		p.add(TestTunnel, p.Hosts)
	}
	p.add(Install, p.where(func(h *Host) bool { return p.installs(h) && !p.upgrades(h) }))
	p.add(Verify, p.where(p.verifies))
	p.add(Upgrade, inRestartOrder(p.where(p.upgrades)))
	p.add(Advertise, inRestartOrder(p.where(p.advertises)))
	p.add(Join, p.where(p.joins))
	p.add(Confirm, p.Hosts)
	p.add(RenewHelpers, p.where(func(h *Host) bool { return h.HasProject }))
}

func (p *Plan) add(action Action, hosts []*Host) {
	for _, h := range hosts {
		p.Steps = append(p.Steps, Step{Action: action, Host: h})
	}
}

// inRestartOrder puts an unhealthy host first, because the others would wait for it and the restart
// may be its cure. An unverified host follows, so that a regression does not spread.
// The leader comes last, so that there is only one election.
func inRestartOrder(hosts []*Host) []*Host {
	rank := func(h *Host) int {
		switch {
		case h.Status == nil || checkHost(*h.Status) != nil:
			return 0
		case h.unverified():
			return 1
		case h.Status.Raft.IsLeader:
			return 3
		}
		return 2
	}
	slices.SortStableFunc(hosts, func(a, b *Host) int { return cmp.Compare(rank(a), rank(b)) })
	return hosts
}

// Outdated returns the names of the unlisted hosts, including pool hosts, that run another version.
func (p *Plan) Outdated() (names []string) {
	if p.First.Status == nil {
		return nil
	}
	for _, member := range p.First.Status.Hosts {
		listed := slices.ContainsFunc(p.Hosts, func(h *Host) bool { return h.Name == member.Name })
		if !listed && !sameVersion(member.Version, p.Version) {
			names = append(names, member.Name)
		}
	}
	return names
}
