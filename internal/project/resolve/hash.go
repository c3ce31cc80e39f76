package resolve

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// Finish makes the hashes of a pinned spec cover the contents of its files, so that changed
// content replaces the instances that mount it. A service whose containers would not change
// keeps its hash, even if the active revision has no record of its files.
func (h *Host) Finish(c state.Cluster, spec state.Spec) state.Spec {
	active := declared(c.Spec)
	spec.Services = maps.Clone(spec.Services)
	spec = h.withEdits(c.Spec, spec)
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		s := spec.Services[name]
		if copies := copiesOf(s); copies != "" {
			s.Hash, spec.Hash = mix(s.Hash, copies), mix(spec.Hash, name+copies)
		}
		if old, ok := active.Services[name]; ok && h.sameContainers(active, old, spec, s) && !conflicts(c, old.Hash, s) {
			s.Hash = old.Hash
		}
		spec.Services[name] = s
	}
	if spec.Inputs != nil {
		for _, f := range spec.Inputs.Files {
			if f.Kind == state.InputKey {
				spec.Hash = mix(spec.Hash, f.Name+" "+f.ID)
			}
		}
	}
	return spec
}

func mix(hash, with string) string { return checksum([]byte(hash + " " + with))[:32] }

// copiesOf identifies the copies and edits that a service mounts, or returns "" if there are none.
func copiesOf(s state.Service) (all string) {
	for _, m := range s.Container.Mounts {
		if m.Copy.ID != "" {
			all += " " + m.Target + "=" + m.Copy.Name()
		} else if m.Edit != "" {
			all += " " + m.Target + "=" + m.Edit
		}
	}
	return all
}

// conflicts reports whether a retained revision uses a hash for other copies than those of
// s. A rollback between the two would then replace nothing.
func conflicts(c state.Cluster, hash string, s state.Service) bool {
	return slices.ContainsFunc(c.RetainedSpecs(), func(spec state.Spec) bool {
		other := spec.Services[s.Name]
		return other.Hash == hash && copiesOf(other) != "" && copiesOf(other) != copiesOf(s)
	})
}

// sameContainers reports whether two definitions give containers that cannot be told apart.
func (h *Host) sameContainers(active state.Spec, old state.Service, spec state.Spec, s state.Service) bool {
	reachedAlike := portOf(old) == portOf(s) && old.IsInternal() == s.IsInternal() && old.HasStandby() == s.HasStandby()
	if !reachedAlike || len(old.Container.Mounts) != len(s.Container.Mounts) {
		return false
	}
	was := old.Container
	was.Mounts = slices.Clone(was.Mounts)
	for n, m := range s.Container.Mounts {
		was.Mounts[n].MustExist = m.MustExist
		if active.Inputs == nil && m.Copy.ID != "" && h.hadContent(active, spec, m) {
			was.Mounts[n].Copy = m.Copy
		}
	}
	a, errA := json.Marshal(was)
	b, errB := json.Marshal(s.Container)
	return errA == nil && errB == nil && bytes.Equal(a, b)
}

func portOf(s state.Service) int {
	if s.Ingress == nil {
		return 0
	}
	return s.Ingress.Port
}

// hadContent reports whether the host's file that the instances of a revision without inputs
// have mounted is the same as the copy that m mounts.
func (h *Host) hadContent(active, spec state.Spec, m state.Mount) bool {
	name := h.name(h.path(m.Source))
	h.mu.Lock()
	r, err := h.load()
	h.mu.Unlock()
	was, known := r.Files[name]
	if err != nil || !known || r.Revision != active.Revision {
		was.stamp = readDisk(m.Source).stamp
	}
	f, _ := spec.Inputs.File(name)
	// The owner of a file that everyone can read does not matter.
	public := was.Perm.Mode&m.Copy.Mode&0o004 != 0 && was.Perm.Mode&0o100 == m.Copy.Mode&0o100
	return was.Sum == checksum(f.Data) && (public || was.Perm == permissions{m.Copy.Mode, m.Copy.UID, m.Copy.GID})
}
