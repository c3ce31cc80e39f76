package state

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/lbconfig"
)

// CheckIsolation returns an error if next, as the spec of this view's project, would use a name,
// storage, hostname or port of another project. Previews give way to a permanent project; see PreviewsInTheWay.
func (c Cluster) CheckIsolation(next Spec) error {
	if c.view == nil && c.Projects.Len() == 0 {
		return nil
	}
	if err := c.checkNames(next); err != nil {
		return err
	}
	if err := checkBackupNames(next); err != nil && c.view != nil {
		return err
	}
	wanted := claimsOf(next)
	displaces := c.displacesPreviews()
	wanted.sparesSideDirs = c.Supports(stateformat.Maintenance)
	own, _ := c.Projects.Get(c.Scope())
	strict := own.IsPreview() && c.Supports(stateformat.Maintenance)
	if name := c.coveredDomain(next); strict && name != "" {
		return fmt.Errorf("the hostname %s includes a customer's domain, which the main project serves", name)
	}
	for other := range c.Views() {
		if other.Scope() == c.Scope() {
			continue
		}
		owner := cmp.Or(other.Scope(), other.Spec.Project)
		if next.Project == owner {
			return fmt.Errorf("another project already has the name %s", owner)
		}
		theirs, _ := c.Projects.Get(other.Scope())
		if displaces && theirs.IsPreview() {
			continue
		}
		if what := wanted.conflict(other.claims(), strict && !theirs.IsPreview()); what != "" {
			return fmt.Errorf("%s belongs to project %s; "+
				"give each project its own, for example with ${COMPOSE_PROJECT_NAME} or another variable", what, owner)
		}
	}
	return nil
}

// checkNames keeps ProjectOf unambiguous, although the main project's names may have dots.
func (c Cluster) checkNames(next Spec) error {
	// A name such as php8.2 is the main project's, but its instances would be in a project named php8.
	ownsInstances := func(service string) bool { return c.Owns(InstanceID(service, 1, 1)) }
	for _, name := range next.subjects() {
		switch {
		case name == statusSite && c.view != nil:
			return fmt.Errorf("the name %s is reserved for the status page", name)
		case c.Owns(name) && ownsInstances(name):
		case c.view == nil:
			return fmt.Errorf("the name %s belongs to project %s", name, c.ProjectOf(InstanceID(name, 1, 1)))
		default:
			return fmt.Errorf("%s is not a valid service name in project %s", name, c.Scope())
		}
	}
	if c.view == nil || c.Spec.Revision > 0 {
		return nil
	}
	own := c.Only(c.Scope())
	taken := own.Instances.Len()+own.Storage.Len()+own.Homes.Len()+own.Backups.Len()+own.Archives.Len() > 0
	for _, spec := range c.Main().RetainedSpecs() {
		taken = taken || slices.ContainsFunc(spec.subjects(), ownsInstances)
	}
	if taken {
		return fmt.Errorf("the main project has a service whose name starts with %q; choose another project name", Qualify(c.Scope(), ""))
	}
	return nil
}

// subjects returns the names of the services and external databases.
func (s Spec) subjects() []string {
	names := slices.Sorted(maps.Keys(s.Services))
	for _, d := range s.Databases {
		names = append(names, d.Name)
	}
	return names
}

// claims holds the resources that only one project may use.
type claims struct {
	hostnames []string
	// calls holds the addresses at which nginx accepts the calls of internal services.
	calls    []netip.Addr
	networks []string
	ports    []Port
	mounts   []Mount
	// domains is set if a site serves customers' domains. Like the host "_", it gets all other names.
	domains bool
	// fixed holds what permanent projects may share with each other, but not with a preview.
	fixed []fixedClaim
	// sparesSideDirs lets a mount of the main project's directory contain the directories of side projects.
	sparesSideDirs bool
}

const hostNetworkClaim = "network_mode host"

// fixedClaim is a resource with a description that has no secret.
type fixedClaim struct{ id, description string }

func (c *claims) fix(description string, details ...string) {
	c.fixed = append(c.fixed, fixedClaim{description + " " + strings.Join(details, " "), description})
}

// addFixed adds the resources that a spec reaches through other means than their names.
func (c *claims) addFixed(spec Spec) {
	for _, key := range slices.Sorted(maps.Keys(spec.Volumes)) {
		v := spec.Volumes[key]
		// Equal options lead to the same data if they name a location, and not only a size or the like.
		options := fmt.Sprint(v.Options)
		isLocation := func(value string) bool { return strings.ContainsAny(value, "/:") }
		if device := v.Options["device"]; strings.Contains(device, "/") {
			c.fix("volume device", path.Clean(device))
		} else if slices.ContainsFunc(slices.Collect(maps.Values(v.Options)), isLocation) {
			c.fix("storage of the volume driver "+cmp.Or(v.Driver, "local"), options)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(spec.Networks)) {
		n := spec.Networks[key]
		for _, pool := range n.Pools {
			if pool.Subnet != "" {
				c.fix("subnet " + pool.Subnet)
			}
		}
		if bridge := n.Options["com.docker.network.bridge.name"]; bridge != "" {
			c.fix("bridge " + bridge)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		for _, a := range spec.Services[name].Container.Networks {
			if a.Network == "host" {
				c.fix(hostNetworkClaim)
			}
			for _, address := range []string{a.IPv4, a.IPv6} {
				if address != "" {
					c.fix("address "+address, a.Network)
				}
			}
		}
	}
}

// claims returns the resources of this view's project: those of the specs that may be running or
// that an automatic rollback needs, and its recorded storage.
func (c Cluster) claims() claims {
	good, _ := c.Releases.Get(ReleaseKey(c.Rollout.Good))
	specs := []Spec{c.Spec, good.Spec}
	if c.Canary.Active() {
		specs = append(specs, c.Canary.Spec)
	}
	all := claimsOf(specs...)
	for _, s := range c.Storage.Prefix(Qualify(c.Scope(), "")) {
		if c.Owns(s.Service) && !IsSystemPath(s.Mount()) {
			all.mounts = append(all.mounts, s.Mount())
		}
	}
	return all
}

func claimsOf(specs ...Spec) (all claims) {
	for _, spec := range specs {
		all.addFixed(spec)
		all.hostnames = append(all.hostnames, spec.TLS.wildcards()...)
		if spec.StatusPage != nil && spec.StatusPage.Host != "" {
			all.hostnames = append(all.hostnames, spec.StatusPage.Host)
		}
		for _, key := range slices.Sorted(maps.Keys(spec.Networks)) {
			if n := spec.Networks[key]; !n.External {
				all.networks = append(all.networks, n.Name)
			}
		}
		for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
			s := spec.Services[name]
			if s.Ingress != nil {
				all.hostnames = append(all.hostnames, s.Ingress.Hosts...)
				all.domains = all.domains || (s.Project == "" && s.Ingress.Domains != nil)
			}
			if s.IsInternal() {
				all.calls = append(all.calls, lbconfig.CallAddress(name))
			}
			all.ports = append(all.ports, s.Container.Ports...)
			for _, m := range s.Container.Mounts {
				if m.Source != "" && m.Type != "tmpfs" && m.Copy.ID == "" && !IsSystemPath(m) {
					all.mounts = append(all.mounts, m)
				}
			}
		}
	}
	return all
}

// conflict describes a resource that both have, or returns "". The fixed resources count only if strict is set.
func (c *claims) conflict(b claims, strict bool) string {
	for _, f := range c.fixed {
		if strict && slices.Contains(b.fixed, f) {
			return f.description
		}
	}
	for _, name := range c.hostnames {
		if slices.ContainsFunc(b.hostnames, func(other string) bool { return strings.EqualFold(name, other) }) {
			return "hostname " + name
		}
	}
	if (c.domains && slices.Contains(b.hostnames, lbconfig.AnyHost)) || (b.domains && slices.Contains(c.hostnames, lbconfig.AnyHost)) {
		return "hostname _, which x-ingress.domains also uses,"
	}
	for _, address := range c.calls {
		if slices.Contains(b.calls, address) {
			return "internal address " + address.String() + ", which follows from a service's name,"
		}
	}
	for _, name := range c.networks {
		if slices.Contains(b.networks, name) {
			return "network " + name
		}
	}
	for _, p := range c.ports {
		if slices.ContainsFunc(b.ports, p.collides) {
			return "port " + p.Published
		}
	}
	for _, m := range c.mounts {
		shares := func(other Mount) bool {
			if m.Type == "volume" {
				return sameSource(m, other)
			}
			const sideDirs = "/.projects/"
			if c.sparesSideDirs && strings.Contains(m.Source+"/", sideDirs) != strings.Contains(other.Source+"/", sideDirs) {
				return false
			}
			return m.Overlaps(other) && !(m.ReadOnly && other.ReadOnly)
		}
		if slices.ContainsFunc(b.mounts, shares) {
			return m.Place()
		}
	}
	return ""
}

// collides reports whether two published ports may need the same port of a host.
func (p Port) collides(other Port) bool {
	anywhere := func(ip string) bool { return ip == "" || ip == "0.0.0.0" || ip == "::" }
	sameAddress := p.HostIP == other.HostIP || anywhere(p.HostIP) || anywhere(other.HostIP)
	a := p.first()
	b := other.first()
	return sameAddress && p.Protocol == other.Protocol && a < b+other.Count() && b < a+p.Count()
}

// first returns the lowest published port, or 0 if Docker chooses.
func (p Port) first() int {
	text, _, _ := strings.Cut(p.Published, "-")
	if n, err := strconv.Atoi(text); err == nil {
		return n
	}
	return 0
}
