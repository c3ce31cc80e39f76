package setup

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/mod/semver"

	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/supervisor/api"
)

const (
	// A new host needs space for Docker and an image, and an upgrade for three copies of the binary.
	installKiB = 2 << 20
	upgradeKiB = 512 << 10
	// maxSkew is well above the error of a measurement over SSH.
	maxSkew = 30 * time.Second
)

func (p *Plan) checkHosts() {
	for _, h := range p.Hosts {
		if !h.Supported {
			p.fail(h, h.System+" lacks apt, iproute2 or systemd", "use Debian or Ubuntu, or run supervisord install on the host")
			continue
		}
		p.checkIdentity(h)
		p.checkVersion(h)
		p.checkDisk(h)
		if !h.established() {
			p.checkNewHost(h)
		}
		if h.Active && h.Status == nil {
			p.fail(h, "the daemon is running but reports no status, so a restart may not be safe",
				"move any custom directories from its unit to /etc/default/supervisord, or run systemctl stop supervisord")
		}
		if p.installs(h) && len(h.Sites) > 0 {
			p.Questions = append(p.Questions, fmt.Sprintf("nginx on %s will stop serving the sites in %s.", h.Name, strings.Join(h.Sites, ", ")))
		}
	}
}

func (p *Plan) checkIdentity(h *Host) {
	const rename = "rename the new host with hostnamectl set-hostname NAME"
	if twin := p.where(func(other *Host) bool { return other.Name == h.Name })[0]; twin != h {
		p.fail(h, fmt.Sprintf("%s is also named %s", twin.URL, h.Name), "list each host once, or "+rename)
	}
	if slices.ContainsFunc(p.Unlisted, func(member api.Host) bool { return member.Name == h.Name }) {
		p.fail(h, "the cluster already has another host named "+h.Name, "if that host is gone, run supervisord hosts remove "+h.Name+", or else "+rename)
	}
	sameCluster := h.Cluster != "" && h.Cluster == p.First.Cluster
	if h != p.First && h.established() && !sameCluster {
		p.fail(h, "the host belongs to another cluster than "+p.First.URL, "list the hosts of one cluster, and new hosts")
	}
}

func (p *Plan) checkVersion(h *Host) {
	if h.Foreign != "" {
		p.fail(h, h.Foreign+" is another program, or is damaged", "move that file away")
	}
	for _, version := range []string{h.running(), h.Version} {
		if compareVersions(version, p.Version) > 0 {
			p.fail(h, fmt.Sprintf("the host has %s, which is newer than this client's %s", version, p.Version), "upgrade the client")
			return
		}
	}
	crossesFloor := compareVersions(h.running(), stateformat.FloorVersion) < 0 && compareVersions(p.Version, stateformat.FloorVersion) > 0
	if crossesFloor && p.upgrades(h) && len(h.Status.Hosts) > 1 {
		p.fail(h, fmt.Sprintf("the host runs %s, and a rolling upgrade needs %s or later", h.running(), stateformat.FloorVersion),
			"first run setup with a client of "+stateformat.FloorVersion)
	}
	if h.established() && compareVersions(h.running(), p.Version) == 0 && !sameVersion(h.running(), p.Version) {
		p.Questions = append(p.Questions, fmt.Sprintf("%s will replace %s on %s, and may be an older build.", p.Version, h.running(), h.Name))
	}
}

func (p *Plan) checkDisk(h *Host) {
	var needed int64
	switch {
	case isNew(h):
		needed = installKiB
	case p.copiesState(h):
		needed = upgradeKiB + h.StateKiB
	case p.installs(h):
		needed = upgradeKiB
	}
	if h.FreeKiB < needed {
		p.fail(h, fmt.Sprintf("/var/lib has %d MiB free, and needs %d MiB", h.FreeKiB>>10, needed>>10), "free some space")
	}
}

func (p *Plan) checkNewHost(h *Host) {
	if h.LightNginx {
		p.fail(h, "nginx lacks the modules limit_req, limit_conn, geo and split_clients", "run apt-get install nginx-core")
	}
	if h.SnapDocker {
		p.fail(h, "Docker is a snap, which cannot mount the daemon's files", "save its volumes, and run snap remove docker")
	}
	for _, l := range slices.Compact(slices.Clone(h.Listeners)) {
		needed := l.Port == "80" || l.Port == "443" || !p.alone()
		if needed && l.Program != "nginx" {
			p.fail(h, l.Program+" listens on port "+l.Port, "stop that program so that it stays off after a reboot, as with "+
				"systemctl disable --now "+l.Program+"; for an application that docker compose runs, see supervisord adopt")
		}
	}
	if skew := (h.Ahead - p.First.Ahead).Abs(); skew > maxSkew && p.First.Supported {
		p.fail(h, fmt.Sprintf("the clock is %s away from the clock of %s", skew.Round(time.Second), p.First.Name), "run timedatectl set-ntp true on both hosts")
	}
}

// checkUnlisted checks the hosts that setup cannot change. A lost host does not prevent adding its successor.
func (p *Plan) checkUnlisted() {
	for _, member := range p.Unlisted {
		lost := member.State == api.HostLost
		restarts := slices.ContainsFunc(p.Hosts, p.upgrades) || slices.ContainsFunc(p.Hosts, p.advertises)
		switch {
		case lost && restarts:
			p.fail(p.First, member.Name+" is lost, so a restart of another daemon could cost the majority",
				"bring that host back, or run supervisord hosts remove "+member.Name)
		case !lost && p.changesAddresses():
			p.fail(p.First, member.Name+" also belongs to the cluster, and must accept the new addresses", "list all permanent hosts")
		}
	}
}

func sameVersion(a, b string) bool { return strings.TrimPrefix(a, "v") == strings.TrimPrefix(b, "v") }

// compareVersions ignores the commit. A version without a number precedes all others.
func compareVersions(a, b string) int {
	canonical := func(version string) string {
		if !strings.Contains(version, ".") {
			// A commit may consist of digits.
			return ""
		}
		return "v" + strings.TrimPrefix(version, "v")
	}
	return semver.Compare(canonical(a), canonical(b))
}
