package state

import (
	"path"
	"slices"
)

// Overlaps reports whether two mounts have files in common on one host: they are the same
// volume, or one directory contains the other.
func (m Mount) Overlaps(other Mount) bool { return m.Contains(other) || other.Contains(m) }

// Within reports whether one of the mounts contains m.
func (m Mount) Within(mounts []Mount) bool { return slices.ContainsFunc(mounts, m.containedIn) }

// StorageGroupOf returns the sorted names of the services that must run on one host with the
// given service, including that service. Two services are in a group if one writes to
// storage that the other mounts, or if a third service connects them.
func (s Spec) StorageGroupOf(service string) []string {
	def := s.Services[service]
	def.Name = service
	return s.groupOf(def)
}

// groupOf is StorageGroupOf for a definition that may be from another revision.
func (s Spec) groupOf(def Service) []string {
	group := []string{def.Name}
	members := []Service{def}
	for n := 0; n < len(members); n++ {
		for name, other := range s.Services {
			if !slices.Contains(group, name) && s.ShareStorage(members[n], other) {
				group = append(group, name)
				members = append(members, other)
			}
		}
	}
	slices.Sort(group)
	return group
}

// ShareStorage reports whether one of two definitions writes to storage that the other
// mounts, and only one host has that storage.
func (s Spec) ShareStorage(a, b Service) bool {
	for _, m := range a.Container.Mounts {
		for _, o := range b.Container.Mounts {
			if !(m.ReadOnly && o.ReadOnly) && m.Overlaps(o) && s.ties(a, m, o) && s.ties(b, o, m) {
				return !a.Placement.excludes(b.Placement)
			}
		}
	}
	return false
}

// ties reports whether mount m ties a service to the host with the overlapping storage.
func (s Spec) ties(def Service, m, storage Mount) bool {
	// A service that reads the project's directory wants its code, not the data stored below it.
	project := m.ReadOnly && s.Inputs != nil && m.Contains(Mount{Type: "bind", Source: s.Inputs.Dir}) && !storage.Contains(m)
	return s.isHostStorage(def, m) && !project && !slices.Contains(def.MountedFiles, m.Source)
}

// isHostStorage reports whether a mount of a service has data that other hosts do not have.
func (s Spec) isHostStorage(def Service, m Mount) bool {
	// A writable mount gives its service a home unless all hosts share the storage.
	everywhere := (!m.ReadOnly && !def.HasHome()) || slices.Contains(def.SharedMounts, m.Source) || s.isNetworkVolume(m)
	persistent := m.Source != "" && m.Type != "tmpfs" && m.Copy == FileCopy{}
	return persistent && !def.Global && !everywhere && !IsSystemPath(m)
}

func (s Spec) isNetworkVolume(m Mount) bool {
	for _, v := range s.Volumes {
		if v.Name == m.Source {
			return slices.Contains([]string{"nfs", "nfs4", "cifs"}, v.Options["type"])
		}
	}
	return false
}

// IsSystemPath reports whether a mount gives access to the host itself, as monitoring agents
// need, rather than to an application's data.
func IsSystemPath(m Mount) bool {
	if m.Type != "bind" {
		return false
	}
	switch path.Clean(m.Source) {
	case "/", "/etc", "/etc/localtime", "/etc/timezone", "/run", "/run/docker.sock", "/tmp", "/usr",
		"/var", "/var/lib", "/var/lib/docker", "/var/log", "/var/run", "/var/run/docker.sock":
		return true
	}
	return within(m.Source, "/dev") || within(m.Source, "/proc") || within(m.Source, "/sys")
}

// excludes reports whether the constraints contradict each other. The operator then wants a
// copy of the storage for each service, as for the members of a replicated store.
func (p Placement) excludes(other Placement) bool {
	for _, a := range p.Constraints {
		for _, b := range other.Constraints {
			negated := a.Not != b.Not && a.Value == b.Value
			differentValues := !a.Not && !b.Not && a.Value != b.Value
			if a.Label == b.Label && (negated || differentValues) {
				return true
			}
		}
	}
	return false
}

// WrittenBy returns the storage on one host that a service writes to.
func (s Spec) WrittenBy(service string) []Mount {
	return slices.DeleteFunc(s.DataOf(service), func(m Mount) bool { return !s.isHostStorage(s.Services[service], m) })
}

// Needs reports whether a definition depends on storage: it mounts that storage, a part of it
// or a directory that contains it.
func (s Spec) Needs(def Service, storage Mount) bool {
	return slices.ContainsFunc(def.Container.Mounts, func(m Mount) bool {
		return sameSource(m, storage) || (m.Overlaps(storage) && s.ties(def, m, storage) && !IsSystemPath(storage))
	})
}

// NeededStorage returns the part of ExpectedStorage that a definition needs, including
// the storage of other services.
func (c Cluster) NeededStorage(host string, s Service) []Storage {
	c = c.For(s.Name)
	needed := slices.DeleteFunc(c.ExpectedStorage(host), func(v Storage) bool {
		// An operator may delete the directory of a removed service from a larger one.
		abandoned := !c.InUse(v) && !slices.ContainsFunc(s.Container.Mounts, v.Mount().Contains)
		return abandoned || !c.Spec.Needs(s, v.Mount())
	})
	if s.Hash != c.Spec.Services[s.Name].Hash {
		needed = append(needed, c.storageLeftBy(s, host)...)
	}
	return needed
}

// HostFor returns the host on which a definition's new instances must run: the home of its
// storage group. It returns "" if any host will do. If the group is split, each service
// stays with its own copy.
func (c Cluster) HostFor(s Service) string {
	c = c.For(s.Name)
	if home := c.HomeOf(s); home != "" {
		return home
	}
	if !slices.ContainsFunc(s.Container.Mounts, func(m Mount) bool { return c.Spec.isHostStorage(s, m) }) {
		return ""
	}
	group := c.Spec.groupOf(s)
	homes := c.homesOf(group)
	for _, home := range homes {
		for i := range c.Replicas(s.Name) {
			if i.Host == home && !c.isLost(home) {
				return home
			}
		}
	}
	// During a recovery, the storage is complete only once no part of it is left on the lost host.
	if at := slices.IndexFunc(homes, c.isLost); at >= 0 {
		return homes[at]
	}
	if len(homes) > 0 {
		return homes[0]
	}
	for _, name := range group {
		def := c.Spec.Services[name]
		if name == s.Name {
			def = s
		}
		if left := c.leftFor(def); len(left) > 0 {
			return left[0].Host
		}
	}
	return c.membersHost(group)
}

func (c Cluster) isLost(host string) bool {
	h, _ := c.Hosts.Get(host)
	return h.IsLost()
}

// homesOf returns the distinct homes of services, in the order of homedMembers.
func (c Cluster) homesOf(services []string) (hosts []string) {
	for _, m := range c.homedMembers(services) {
		if !slices.Contains(hosts, m.Host) {
			hosts = append(hosts, m.Host)
		}
	}
	return hosts
}

// homedMembers returns the services that have a home, starting with those that have backups, and
// ending with those whose copy is superseded.
func (c Cluster) homedMembers(services []string) []GroupMember {
	var backedUp, rest, superseded []GroupMember
	for _, name := range services {
		s := c.Spec.Services[name]
		home, _ := c.Homes.Get(name)
		switch member := (GroupMember{name, c.HomeOf(s)}); {
		case member.Host == "":
		case home.Superseded:
			superseded = append(superseded, member)
		case s.Backup != nil:
			backedUp = append(backedUp, member)
		default:
			rest = append(rest, member)
		}
	}
	return slices.Concat(backedUp, rest, superseded)
}

// leftFor returns the storage of removed services that a definition mounts.
func (c Cluster) leftFor(s Service) (all []Storage) {
	c = c.For(s.Name)
	for v := range c.Storage.Values() {
		if _, defined := c.Spec.Services[v.Service]; defined || !c.Owns(v.Service) || !v.Current() || IsSystemPath(v.Mount()) {
			continue
		}
		h, _ := c.Hosts.Get(v.Host)
		_, against := s.Placement.Against(h)
		uses := func(m Mount) bool { return m.Overlaps(v.Mount()) && c.Spec.ties(s, m, v.Mount()) }
		if !against && slices.ContainsFunc(s.Container.Mounts, uses) {
			all = append(all, v)
		}
	}
	return all
}

// membersHost returns a host that runs a member of a group without a home, or "". That is the
// host of a writer that awaits adoption, or else a reader's host that can take all members.
func (c Cluster) membersHost(group []string) string {
	if len(group) == 1 {
		return ""
	}
	for _, name := range group {
		if t, _ := c.Adoptions.Get(name); t.State != AdoptionWaiting || !c.Spec.Services[name].HasHome() {
			continue
		}
		if hosts, _ := c.ForeignOf(name); len(hosts) > 0 {
			return hosts[0]
		}
	}
	all := Service{Placement: c.Spec.PlacementOf(group)}
	for _, name := range group {
		for i := range c.Replicas(name) {
			if h, _ := c.Hosts.Get(i.Host); i.Active() && all.Eligible(h) && !c.InPool(h.Name) {
				return i.Host
			}
		}
	}
	return ""
}

// PlacementOf returns the constraints that a host must meet to run all of the services.
func (s Spec) PlacementOf(services []string) (all Placement) {
	for _, name := range services {
		all.Constraints = append(all.Constraints, s.Services[name].Placement.Constraints...)
	}
	return all
}

// GroupMember is a service of a storage group, with a host on which it runs.
type GroupMember struct {
	Service, Host string
}

// SplitGroup is a storage group whose services do not all see the same data.
type SplitGroup struct {
	// Homes lists the services that have a home. The first one has the backups, if any has.
	Homes []GroupMember
	// Strays lists the other services that run on a host with none of the group's data.
	Strays []GroupMember
}

// SplitGroups returns the groups that are on several hosts. It omits groups with a home on
// a lost host, which a recovery takes to their new host one service at a time.
func (c Cluster) SplitGroups() (all []SplitGroup) {
	seen := map[string]bool{}
	for home := range c.Homes.Values() {
		c := c.For(home.Service)
		if seen[home.Service] || !c.Spec.Services[home.Service].HasHome() {
			continue
		}
		group := c.Spec.StorageGroupOf(home.Service)
		homes := c.homesOf(group)
		split := SplitGroup{Homes: c.homedMembers(group)}
		for _, name := range group {
			if seen[name] = true; c.HomeOf(c.Spec.Services[name]) == "" {
				split.Strays = append(split.Strays, c.straysOf(name, homes)...)
			}
		}
		if (len(homes) > 1 || len(split.Strays) > 0) && !slices.ContainsFunc(homes, c.isLost) {
			all = append(all, split)
		}
	}
	return all
}

func (c Cluster) straysOf(service string, homes []string) (all []GroupMember) {
	for i := range c.Replicas(service) {
		stray := GroupMember{service, i.Host}
		if c.upToDate(i) && !slices.Contains(homes, i.Host) && !slices.Contains(all, stray) {
			all = append(all, stray)
		}
	}
	return all
}

// SharerOf returns another service of the same group that writes to storage that overlaps m, and
// that has this storage on a host or is recovering it there. It returns "" if there is none.
func (c Cluster) SharerOf(service string, m Mount, host string) string {
	c = c.For(service)
	for _, name := range c.Spec.StorageGroupOf(service) {
		if name != service && c.DataHostOf(name) == host && slices.ContainsFunc(c.Spec.DataOf(name), m.Overlaps) {
			return name
		}
	}
	return ""
}

// DataHostOf returns the host that has a service's data or is recovering it. It returns "" if
// there is none, or if that host is lost.
func (c Cluster) DataHostOf(service string) string {
	c = c.For(service)
	host := c.HomeOf(c.Spec.Services[service])
	if t, _ := c.Tasks.Get(service); t.Kind == TaskRecover {
		host = t.Host
	}
	if h, known := c.Hosts.Get(host); !known || h.IsLost() {
		return ""
	}
	return host
}
