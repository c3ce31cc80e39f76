package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// CheckIsolation returns an error if next, as the spec of this view's project, would use a name,
// storage, hostname or port of another project.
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
	for other := range c.Views() {
		if other.Scope() == c.Scope() {
			continue
		}
		owner := cmp.Or(other.Scope(), other.Spec.Project)
		if next.Project == owner {
			return fmt.Errorf("another project already has the name %s", owner)
		}
		if what := wanted.conflict(other.claims()); what != "" {
			return fmt.Errorf("%s belongs to project %s; give each project its own, for example with ${COMPOSE_PROJECT_NAME} or another variable", what, owner)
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
	networks  []string
	ports     []Port
	mounts    []Mount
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
		if c.Owns(s.Service) && !isSystemPath(s.Mount()) {
			all.mounts = append(all.mounts, s.Mount())
		}
	}
	return all
}

func claimsOf(specs ...Spec) (all claims) {
	for _, spec := range specs {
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
			}
			all.ports = append(all.ports, s.Container.Ports...)
			for _, m := range s.Container.Mounts {
				if m.Source != "" && m.Type != "tmpfs" && m.Copy.ID == "" && !isSystemPath(m) {
					all.mounts = append(all.mounts, m)
				}
			}
		}
	}
	return all
}

// conflict describes a resource that both have, or returns "".
func (a claims) conflict(b claims) string {
	for _, name := range a.hostnames {
		if slices.ContainsFunc(b.hostnames, func(other string) bool { return strings.EqualFold(name, other) }) {
			return "hostname " + name
		}
	}
	for _, name := range a.networks {
		if slices.Contains(b.networks, name) {
			return "network " + name
		}
	}
	for _, p := range a.ports {
		if slices.ContainsFunc(b.ports, p.collides) {
			return "port " + p.Published
		}
	}
	for _, m := range a.mounts {
		shares := func(other Mount) bool {
			if m.Type == "volume" {
				return sameSource(m, other)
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
	a, b := p.first(), other.first()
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
