package rehearsal

import (
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// unprivileged returns a definition with the lowest priority, and without the settings through which
// a process could leave its container. A job can usually run programs in the database's container too.
func unprivileged(k state.Container) state.Container {
	s := k.Settings
	k.Settings = state.Settings{
		Platform: s.Platform, Runtime: s.Runtime, GroupAdd: s.GroupAdd, SharedMemory: s.SharedMemory,
		MemorySwap: s.MemorySwap, Swappiness: s.Swappiness, CPUSet: s.CPUSet, StorageOptions: s.StorageOptions,
	}
	if s.UserNS == "host" {
		// The owners of mounted files depend on it.
		k.Settings.UserNS = s.UserNS
	}
	// Entrypoints need these default capabilities back after cap_drop: [ALL].
	ordinary := []string{"CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "NET_BIND_SERVICE", "SETGID", "SETUID"}
	k.CapAdd = slices.DeleteFunc(slices.Clone(k.CapAdd), func(name string) bool {
		return !slices.Contains(ordinary, strings.TrimPrefix(strings.ToUpper(name), "CAP_"))
	})
	k.SecurityOpt = slices.DeleteFunc(slices.Clone(k.SecurityOpt), func(o string) bool { return strings.HasSuffix(o, "unconfined") })
	return state.WithLowestPriority(k)
}

// isolated returns the run of a job of spec. Volumes and host paths may hold production's data or
// sockets, so the job gets empty volumes, and of the host only the project's read-only files.
func isolated(job state.Service, spec, other state.Spec) Run {
	r := Run{Service: job.Name, Container: unprivileged(job.Container)}
	if job.Rehearsal != nil {
		r.Limits = *job.Rehearsal
	}
	r.Container.Mounts = nil
	for _, m := range job.Container.Mounts {
		switch {
		case m.Type == "tmpfs", m.Type == "volume" && m.Source == "":
		case m.ReadOnly && (m.Copy.ID != "" || (inProject(m, spec) && !written(m, spec) && !written(m, other))):
		case m.Type == "volume":
			r.Withheld = append(r.Withheld, m.Target)
			m = state.Mount{Type: m.Type, Target: m.Target}
		default:
			r.Withheld = append(r.Withheld, m.Target)
			continue
		}
		r.Container.Mounts = append(r.Container.Mounts, m)
	}
	return r
}

func inProject(m state.Mount, spec state.Spec) bool {
	return spec.Inputs != nil && state.Mount{Type: "bind", Source: spec.Inputs.Dir}.Contains(m)
}

// written reports whether a service of spec can write to any part of a mount's source.
func written(m state.Mount, spec state.Spec) bool {
	for _, s := range spec.Services {
		if slices.ContainsFunc(s.Container.Mounts, func(o state.Mount) bool { return !o.ReadOnly && o.Overlaps(m) }) {
			return true
		}
	}
	return false
}
