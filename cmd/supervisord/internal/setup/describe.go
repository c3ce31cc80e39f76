package setup

import (
	"fmt"
	"slices"
	"strings"
)

// Describe returns what a step does, as an imperative phrase.
func (p *Plan) Describe(s Step) string {
	h := s.Host
	switch s.Action {
	case Prepare:
		if len(h.Packages) == 0 {
			return "start Docker"
		}
		return "install " + strings.Join(h.Packages, ", ")
	case Send:
		return "upload " + p.Version
	case Validate:
		return "validate the compose file with " + p.Version
	case GrantAccess:
		return "let " + h.Outsider + " use the daemon without sudo"
	case OpenFirewall:
		allowed := p.publicPorts(h)
		if !p.alone() {
			allowed = append(allowed, "the other hosts")
		}
		return "allow " + strings.Join(allowed, ", ") + " in " + h.Firewall
	case CreateKey:
		return "prepare WireGuard and its key"
	case StartTunnel:
		return "configure the tunnel at " + p.Addresses[h].Addr().String()
	case TestTunnel:
		return "test the tunnel"
	case Install:
		return "install the daemon"
	case Verify:
		return "check health after an earlier restart"
	case Upgrade:
		if sameVersion(h.running(), p.Version) {
			return "reinstall and restart the daemon"
		}
		return "upgrade from " + h.running()
	case Advertise:
		if h.Advertise.IsValid() {
			return fmt.Sprintf("move from %s to %s", h.Advertise.Addr(), p.Addresses[h].Addr())
		}
		return "create the cluster at " + p.Addresses[h].Addr().String()
	case Join:
		return "join the cluster at " + p.Addresses[h].Addr().String()
	case Confirm:
		return "confirm health and connections"
	case RenewHelpers:
		return "replace outdated helper containers that are idle"
	}
	return string(s.Action)
}

// Caution returns what the user should know before a step, or "".
func (p *Plan) Caution(s Step) string {
	if s.Action != Upgrade || sameVersion(s.Host.running(), p.Version) {
		return ""
	}
	if p.copiesState(s.Host) {
		return "the state is first copied to /var/lib/supervisord.before-upgrade"
	}
	later := p.Steps[slices.Index(p.Steps, s)+1:]
	if len(p.Outdated()) == 0 && !slices.ContainsFunc(later, func(s Step) bool { return s.Action == Upgrade }) {
		return "this is the last host; after its upgrade, the cluster cannot go back to " + s.Host.running()
	}
	return ""
}

// remedy returns the user's next action after a step has failed.
func remedy(s Step) string {
	const repeat = ", and repeat this command"
	switch s.Action {
	case Prepare, CreateKey:
		return "check that apt-get update works on the host" + repeat
	case Validate:
		return "deploy a file that both versions accept" + repeat
	case TestTunnel:
		return fmt.Sprintf("allow UDP port %d between the hosts in your provider's firewall", tunnelPort) + repeat
	case Verify, Upgrade, Advertise:
		next := "see supervisord status and journalctl -u supervisord on the host" + repeat + "; the remaining hosts were not restarted"
		if s.Host.unverified() {
			next += "; to accept the services as they are, first delete " + baselineFile + " on the host"
		}
		return next
	case Join, Confirm:
		return "see supervisord status on the host, allow TCP between the hosts in your provider's firewall" + repeat +
			"; if the hosts share no network, add --wireguard"
	}
	return "fix the cause on the host" + repeat
}
