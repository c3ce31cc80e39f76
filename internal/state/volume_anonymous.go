package state

import (
	"maps"
	"path"
	"slices"
	"strings"
)

// Docker gives each container a new volume for every VOLUME of its image. The
// state records these volumes and binds them into the active spec as named mounts,
// so that the next container, a move and a recovery treat them like any other
// volume. Binding changes no hash and therefore replaces no container.

// Declared holds what the compose file specifies for a service into which
// anonymous volumes were bound.
type Declared struct {
	Mounts   []Mount `json:"mounts,omitempty"`
	Stateful bool    `json:"stateful,omitempty"`
}

// unbound returns the service as the compose file declares it.
func (s Service) unbound() Service {
	if d := s.Declared; d != nil {
		s.Container.Mounts = d.Mounts
		s.Stateful = d.Stateful
		s.Declared = nil
	}
	return s
}

// IsAnonymous reports whether a mount's source has the form of the names that
// Docker generates for volumes.
func (m Mount) IsAnonymous() bool {
	return m.Type == "volume" && len(m.Source) == 64 && strings.Trim(m.Source, "0123456789abcdef") == ""
}

// keepsAnonymous reports whether an anonymous volume at target holds data of the
// unbound service. Jobs, and services with several instances, get a new volume for each container.
func (s Service) keepsAnonymous(target string) bool {
	several := s.Autoscale != nil || s.Replicas > 1 || s.OneHost || s.Global
	if s.Once() || several || IsScratchPath(target) {
		return false
	}
	for tmp := range s.Container.Tmpfs {
		if path.Clean(tmp) == path.Clean(target) {
			return false
		}
	}
	m, declared := mountAt(s.Container.Mounts, target)
	writableAnonymous := m.Type == "volume" && m.Source == "" && !m.ReadOnly
	return !declared || writableAnonymous
}

// KeepsAnonymous reports whether every instance of a service gets the same anonymous volume at target.
func (s Service) KeepsAnonymous(target string) bool { return s.unbound().keepsAnonymous(target) }

// DiscardsVolume reports whether each instance of a service would start with an empty anonymous volume at
// target, although neither a tmpfs nor the path marks its files as temporary.
func (s Service) DiscardsVolume(target string) bool {
	s = s.unbound()
	single := Service{Container: s.Container}
	return !s.Once() && single.keepsAnonymous(target) && !s.keepsAnonymous(target)
}

// IsScratchPath reports whether a container path holds temporary files by
// convention. A volume at node_modules hides a bind mount, and must come from the
// new image.
func IsScratchPath(target string) bool {
	for _, dir := range []string{"/tmp", "/var/tmp", "/run", "/var/run", "/var/cache", "/var/log"} {
		if within(target, dir) {
			return true
		}
	}
	return path.Base(target) == "node_modules"
}

// within reports whether p is dir or is below it.
func within(p, dir string) bool {
	return strings.HasPrefix(path.Clean(p)+"/", path.Clean(dir)+"/")
}

// KeepsVolume reports whether an anonymous volume must outlive the container of a
// service that mounts it. If in doubt, it must.
func (c Cluster) KeepsVolume(service, revision string, m Mount) bool {
	c = c.For(service)
	for s := range c.Storage.Values() {
		if sameSource(s.Mount(), m) {
			return true
		}
	}
	if c.deletesDataOf(service) {
		// The removal finds only the anonymous volumes that have records.
		return false
	}
	s, known := c.Definition(service, revision)
	if !known {
		s = c.Spec.Services[service]
	}
	scale, _ := c.Scales.Get(service)
	return s.unbound().keepsAnonymous(m.Target) && (scale.Desired <= 1 || s.isDatabase())
}

// KeepsWrites reports whether an anonymous volume that KeepsVolume does not keep must outlive its container if the
// container has written to it. The runs of a scheduled job would fill the disk, and a preview must leave nothing behind.
func (c Cluster) KeepsWrites(service, revision string, m Mount) bool {
	c = c.For(service)
	s, _ := c.Definition(service, revision)
	p, _ := c.Projects.Get(c.projectOf(service))
	// Revisions before stateformat.SafeDefaults mark a path as temporary by listing it under volumes.
	_, isListed := mountAt(s.unbound().Container.Mounts, m.Target)
	isTemporary := IsScratchPath(m.Target) || (isListed && !s.Once())
	return !c.deletesDataOf(service) && !p.IsPreview() && !s.Scheduled() && !isTemporary
}

// WithStorage returns spec with the recorded anonymous volumes bound into its
// services. A service that gets one is stateful.
func (c Cluster) WithStorage(spec Spec) Spec {
	if c.Storage.Len() == 0 && !spec.bound() {
		return spec
	}
	spec.Services = maps.Clone(spec.Services)
	for name, s := range spec.Services {
		s = s.unbound()
		if volumes := c.anonymousFor(spec.Project, s); len(volumes) > 0 {
			s.Declared = &Declared{Mounts: s.Container.Mounts, Stateful: s.Stateful}
			s.Container.Mounts = withVolumes(s.Container.Mounts, volumes)
			s.Stateful = true
		}
		spec.Services[name] = s
	}
	return spec
}

func (s Spec) bound() bool {
	for _, service := range s.Services {
		if service.Declared != nil {
			return true
		}
	}
	return false
}

// anonymousFor returns the anonymous volumes of an unbound service by target: the
// current one, or else the one that was replaced last and still exists.
func (c Cluster) anonymousFor(project string, s Service) map[string]Storage {
	home, hasHome := c.Homes.Get(s.Name)
	by := map[string]Storage{}
	for _, v := range c.storageOf(s.Name) {
		if !v.Anonymous || v.Project != project || !s.keepsAnonymous(v.Target) {
			continue
		}
		// Only a new container can return to a replaced volume.
		intact := v.Served && v.Missing == ""
		suitsHome := !hasHome || home.Host == v.Host
		returns := intact && suitsHome && s.Hash != c.Spec.Services[s.Name].Hash
		if !v.Current() && !returns {
			continue
		}
		best, has := by[v.Target]
		newer := !best.Current() && (v.Current() || v.Replaced.After(best.Replaced))
		if !has || newer {
			by[v.Target] = v
		}
	}
	return by
}

func withVolumes(mounts []Mount, volumes map[string]Storage) []Mount {
	mounts = slices.Clone(mounts)
	for _, target := range slices.Sorted(maps.Keys(volumes)) {
		if at := slices.IndexFunc(mounts, func(m Mount) bool { return path.Clean(m.Target) == target }); at >= 0 {
			mounts[at].Source = volumes[target].Source
		} else {
			mounts = append(mounts, volumes[target].Mount())
		}
	}
	return mounts
}
