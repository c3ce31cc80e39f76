package resolve

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
)

// surveyTimeout is the timeout for the hosts to report their copies of a directory.
const surveyTimeout = 20 * time.Second

// storesDirectory returns the function that decides whether a directory may become part of the next
// revision. b may be nil.
//
// Storing a directory replaces the hosts' copies and the containers that mount it. So a directory that
// containers mount from the hosts stays there, unless a client overwrites it or no host has files in it.
func (h *Host) storesDirectory(ctx context.Context, c state.Cluster, b *state.Bundle) func(path string) bool {
	return func(path string) bool {
		// A rollback needs the hosts' copy too.
		direct := slices.ContainsFunc(c.RetainedSpecs(), func(spec state.Spec) bool { return h.exposes(spec, path) })
		switch {
		case isWritable(c.Spec, path):
			return false
		case !direct, h.rootOf(directoriesOf(c.Spec), h.name(path)) != "":
			return true
		}
		return h.sendsDirectory(b, path) && (h.overwrites(b, h.name(path)) || h.emptyOnAllHosts(ctx, c, h.name(path)))
	}
}

func overlaps(m state.Mount, path string) bool {
	source := filepath.Clean(m.Source)
	return within(path, source) || within(source, path)
}

// isWritable reports whether containers or backups of a spec can write to any part of a directory.
func isWritable(spec state.Spec, path string) bool {
	return compose.HoldsData(spec, path) ||
		slices.ContainsFunc(bindMounts(spec), func(m state.Mount) bool { return !m.ReadOnly && overlaps(m, path) })
}

// holdsData reports whether the directory with a path was stored, and a later revision let containers write to it.
// A rollback stores the directory again, but must leave what they wrote.
func (h *Host) holdsData(c state.Cluster, path string) bool {
	root := h.rootOf(directoriesOf(c.Spec), h.name(path))
	stored := c.Spec.Revision
	written := uint64(0)
	for r := range c.Releases.Values() {
		if h.rootOf(directoriesOf(r.Spec), root) != "" {
			stored = min(stored, r.Revision)
		}
		if root != "" && isWritable(r.Spec, h.path(root)) {
			written = max(written, r.Revision)
		}
	}
	return written > stored
}

// exposes reports whether containers of a spec mount any part of the host's own directory. A read-only
// mount of the entire project, such as a monitoring agent's mount of /, does not count.
func (h *Host) exposes(spec state.Spec, path string) bool {
	return slices.ContainsFunc(bindMounts(spec), func(m state.Mount) bool {
		return m.Copy.ID == "" && overlaps(m, path) && !(m.ReadOnly && within(h.dir, filepath.Clean(m.Source)))
	})
}

// emptyOnAllHosts reports whether every host confirms that it has no files in a directory.
func (h *Host) emptyOnAllHosts(ctx context.Context, c state.Cluster, name string) bool {
	if compose.Fingerprint(h.path(name)).HasContent() {
		return false
	}
	if h.Survey == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	for host := range c.Hosts.Values() {
		if host.IsLost() {
			return false
		}
		// The deploy compares the directory if it stays on the hosts, and reports the error then.
		if found, err := h.Survey(ctx, host, []string{name}); err != nil || found[name].HasContent() {
			return false
		}
	}
	return true
}

// stillWritable returns a warning for each directory that a client overwrites in vain.
func (h *Host) stillWritable(active state.Spec, b *state.Bundle, in state.Inputs) (warnings []string) {
	for _, name := range in.Unstored {
		if h.sendsDirectory(b, h.path(name)) && h.overwrites(b, name) && isWritable(active, h.path(name)) {
			warnings = append(warnings, name+" is not overwritten, because running containers can write to it; "+
				"repeat the deploy after this release")
		}
	}
	return warnings
}
