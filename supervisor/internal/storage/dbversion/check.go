// Package dbversion finds the changes of a spec that would start a database server on data
// that it cannot open, such as PostgreSQL 17 on the files of PostgreSQL 16.
package dbversion

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/supervisor/state"
)

// Error is a change that gives a service an image that cannot open its data.
type Error struct {
	service  string
	from, to Server
	storage  state.Mount
	reason   string
}

func (e *Error) Error() string {
	return fmt.Sprintf("%s would start %s on the data of %s in %s, but %s", e.service, e.to, e.from, e.storage.Place(), e.reason)
}

// Hint describes how to change the version.
func (e *Error) Hint() string {
	volume := "a new volume"
	if e.to.product == postgres && e.to.series.major >= 18 && path.Clean(e.storage.Target) == "/var/lib/postgresql/data" {
		// Since 18, the official image does not start with a volume at the earlier path.
		volume += " at /var/lib/postgresql"
	}
	return fmt.Sprintf("to change the version and keep the old volume: stop the services that write to %[1]s, "+
		"run supervisord backup now %[1]s, give %[1]s %[2]s, deploy the file with --change-storage %[1]s, "+
		"and restore the last backup from before that deploy with supervisord backup restore ID; "+
		"if the image can open the data after all, pass --no-version-check", e.service, volume)
}

// Check returns an *Error if a database of next cannot open the data that it would get. It
// calls identify only for databases whose image changes.
func Check(c state.Cluster, next state.Spec, identify func(state.Container) Server) error {
	next = c.WithStorage(next)
	for _, name := range slices.Sorted(maps.Keys(next.Services)) {
		s := next.Services[name]
		if s.Once() || s.Hash == c.Spec.Services[name].Hash {
			continue
		}
		for _, m := range next.DatabaseStorage(name) {
			writer, found := lastWriter(c, next, s, m)
			if !found || writer.Container.Image == s.Container.Image || savesNothing(writer) {
				continue
			}
			from, to := identify(writer.Container), identify(s.Container)
			if reason := obstacle(from, to); reason != "" {
				return &Error{name, from, to, m, reason}
			}
		}
	}
	return nil
}

// lastWriter returns the definition that last served the data that s finds in mount m. That
// may be a service of an earlier revision, or one with another name.
func lastWriter(c state.Cluster, next state.Spec, s state.Service, m state.Mount) (writer state.Service, found bool) {
	same := func(other state.Mount) bool {
		return other.Type == m.Type && other.Source == m.Source && other.Subpath == m.Subpath
	}
	// Storage without a record is new, or an operator has given up its data.
	served := map[string]bool{}
	for record := range c.Storage.Values() {
		served[record.Service] = served[record.Service] || record.Served && same(record.Mount())
	}
	consider := func(spec state.Spec, hasRun func(state.Service) bool) {
		spec = c.WithStorage(spec)
		_, existed := spec.Services[s.Name]
		for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
			if _, stays := next.Services[name]; name != s.Name && existed && stays {
				// A service that runs alongside s is a tool, or has its own copy on another host.
				continue
			}
			old := spec.Services[name]
			sameData := slices.ContainsFunc(spec.DatabaseStorage(name), func(other state.Mount) bool {
				return same(other) && (old.DataDirectory() == s.DataDirectory() || dataPathIn(old, other) == dataPathIn(s, m))
			})
			if sameData && served[name] && hasRun(old) {
				writer, found = old, true
			}
		}
	}
	for r := range c.Releases.Values() {
		consider(r.Spec, func(state.Service) bool { return r.State == state.ReleaseHealthy })
	}
	consider(c.Spec, func(active state.Service) bool { return hasStarted(c, active) })
	return writer, found
}

// dataPathIn returns the data directory of a PostgreSQL service, relative to one of its mounts.
func dataPathIn(s state.Service, m state.Mount) string {
	return strings.TrimPrefix(s.DataDirectory(), path.Clean(m.Target))
}

// savesNothing reports whether the command of a Redis or Valkey server disables persistence.
func savesNothing(s state.Service) bool {
	args := s.Container.Command
	option := func(name string) (value string, set bool) {
		if at := slices.Index(args, name); at >= 0 && at+1 < len(args) {
			return args[at+1], true
		}
		return "", false
	}
	configured := slices.ContainsFunc(args, func(arg string) bool { return path.Ext(arg) == ".conf" })
	save, set := option("--save")
	appendOnly, _ := option("--appendonly")
	return set && save == "" && (appendOnly == "no" || appendOnly == "" && !configured)
}

// hasStarted reports whether the active definition of a service has opened its data. If an
// open release has not come that far, the way back to the previous version must stay open.
func hasStarted(c state.Cluster, s state.Service) bool {
	if progress, _ := c.Progress.Get(s.Name); !c.Rollout.Of(s.Name) || state.StageReplacement.Before(progress.Stage) {
		return true
	}
	for i := range c.Of(s.Name) {
		if i.Phase == state.Ready && i.Revision == s.Hash {
			return true
		}
	}
	return false
}
