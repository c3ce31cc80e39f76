// Package dbversion finds the changes of a spec that would start a database server on data
// that it cannot open, such as PostgreSQL 17 on the files of PostgreSQL 16, or that it would
// damage, such as PostgreSQL on Debian on the files of PostgreSQL on Alpine. It also finds the
// changes of settings that would start Redis without its keys, and the passwords that a server would ignore.
package dbversion

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// Error is a change that gives a service an image or settings with which it cannot open its data.
type Error struct {
	service  string
	from, to Server
	storage  state.Mount
	reason   string
	// step is set for a change of persistence or of a password, and describes how to prepare the data for it.
	step string
	// variable is the source of the password that changes.
	variable string
}

func (e *Error) Error() string {
	if e.variable != "" {
		return fmt.Sprintf("the image of %s reads %s only on empty storage, and %s", e.service, e.variable, e.reason)
	}
	if e.step != "" {
		return fmt.Sprintf("%s would lose the keys in %s, because %s", e.service, e.storage.Place(), e.reason)
	}
	return fmt.Sprintf("%s would start %s on the data of %s in %s, but %s", e.service, e.to, e.from, e.storage.Place(), e.reason)
}

// Service returns the name of the database.
func (e *Error) Service() string { return e.service }

// Hint describes how to make the change safely.
func (e *Error) Hint() string {
	if e.variable != "" {
		return e.step + " and then try again, or skip the check with --no-version-check"
	}
	if e.step != "" {
		return e.step + "; then deploy or roll back with --no-version-check"
	}
	volume := "a new volume"
	if e.to.product == postgres && e.to.series.major >= 18 && path.Clean(e.storage.Target) == "/var/lib/postgresql/data" {
		// Since 18, the official image does not start with a volume at the earlier path.
		volume += " at /var/lib/postgresql"
	}
	goal := "to change the version"
	exception := "the image can open the data after all"
	if changesLibrary(e.from, e.to) {
		// The server does open the data, so a trial proves nothing.
		goal = "choose an image that is based on " + e.from.library.base() + ", or, to change the C library"
		exception = "all databases use the C locale, or you will run REINDEX before any client connects"
	}
	return fmt.Sprintf("%[3]s and keep the old volume: stop the services that write to %[1]s, "+
		"run supervisord backup now %[1]s, give %[1]s %[2]s, deploy the file with --change-storage %[1]s, "+
		"and restore the last backup from before that deploy with supervisord backup restore ID; "+
		"if %[4]s, pass --no-version-check", e.service, volume, goal, exception)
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
			w := lastWriter(c, next, s, m)
			if w.Image == "" || w.Image == s.Container.Image || w.Volatile {
				continue
			}
			from := identify(state.Container{Image: w.Image, Named: w.Named, Digest: w.Digest})
			to := identify(s.Container)
			if reason := obstacle(from, to); reason != "" {
				return &Error{service: name, from: from, to: to, storage: m, reason: reason}
			}
		}
	}
	// This comes last, because its hint recommends the flag that skips all checks.
	return checkPersistence(c, next)
}

// lastWriter returns the server that last wrote the data that s finds in mount m. That may be
// a service of an earlier revision, or one with another name. The result is zero if there is none.
func lastWriter(c state.Cluster, next state.Spec, s state.Service, m state.Mount) state.StorageWriter {
	var own, former state.Storage
	home, placed := c.Homes.Get(s.Name)
	_, exists := c.Spec.Services[s.Name]
	for record := range c.Storage.Values() {
		_, stays := next.Services[record.Service]
		switch {
		case !sameStorage(record.Mount(), m) || (placed && record.Host != home.Host):
		case record.Service == s.Name && record.Writer.Index > own.Writer.Index:
			own = record
		case record.Service != s.Name && !(exists && stays) && record.Writer.Index > former.Writer.Index:
			former = record
		}
	}
	if own.Writer.Index == 0 {
		own = former
	}
	w := own.Writer
	sameData := w.Directory == s.DataDirectory() || pathIn(w.Directory, own.Mount()) == pathIn(s.DataDirectory(), m)
	if w.Index > 0 && (w.Image == "" || sameData) {
		return w
	}
	// The storage has not been used since stateformat.DataFacts, or s selects another data directory in it.
	return lastDefinition(c, next, s, m).service.Writer()
}

func sameStorage(a, b state.Mount) bool {
	return a.Type == b.Type && a.Source == b.Source && a.Subpath == b.Subpath
}

// definition is a service with the files of its revision.
type definition struct {
	service state.Service
	inputs  *state.Inputs
}

// lastDefinition returns the last definition in the retained revisions that has run on the data that s finds in
// mount m. The result is zero if there is none.
func lastDefinition(c state.Cluster, next state.Spec, s state.Service, m state.Mount) (last definition) {
	same := func(other state.Mount) bool { return sameStorage(other, m) }
	// Storage without a record is new, or an operator has given up its data.
	served := map[string]bool{}
	for record := range c.Storage.Values() {
		served[record.Service] = served[record.Service] || (record.Served && same(record.Mount()))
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
				return same(other) && (old.DataDirectory() == s.DataDirectory() || pathIn(old.DataDirectory(), other) == pathIn(s.DataDirectory(), m))
			})
			if sameData && served[name] && hasRun(old) {
				last = definition{old, spec.Inputs}
			}
		}
	}
	for r := range c.Releases.Values() {
		consider(r.Spec, func(state.Service) bool { return r.State == state.ReleaseHealthy })
	}
	consider(c.Spec, func(active state.Service) bool { return hasStarted(c, active) })
	return last
}

// pathIn returns the data directory of a PostgreSQL service, relative to one of its mounts.
func pathIn(dir string, m state.Mount) string { return strings.TrimPrefix(dir, path.Clean(m.Target)) }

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
