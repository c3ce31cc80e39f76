package deploy

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// surveyTimeout is the timeout for a host to read the mounts that are not part of a revision.
const surveyTimeout = 20 * time.Second

// compareMounts returns an error if spec would replace a serving instance with one that has an empty directory
// in place of the project's files. It warns if a mount that is not part of the revision differs
// between the client and the hosts. b may be nil.
func (r *Releases) compareMounts(ctx context.Context, c state.Cluster, spec state.Spec, b *state.Bundle) ([]string, error) {
	if r.Survey == nil || spec.Inputs == nil || len(spec.Inputs.Unstored) == 0 {
		return nil, nil
	}
	in := spec.Inputs
	surveyed := slices.Clone(in.Unstored)
	if c.Scope() != "" {
		// Hosts resolve relative names in the main project's directory.
		for n, name := range surveyed {
			surveyed[n] = absolute(in.Dir, name)
		}
	}
	found, warnings := r.survey(ctx, c, surveyed)
	var emptied, flags []string
	for n, name := range in.Unstored {
		path := absolute(in.Dir, name)
		own := clientsCopy(b, in.Dir, path)
		var lacking, differing []string
		var alternative string
		if isSent(b, in.Dir, path) {
			alternative = "; to replace the hosts' copies with yours, add --overwrite " + name
		}
		for _, host := range slices.Sorted(maps.Keys(found)) {
			there := found[host][surveyed[n]]
			users := usersOf(c, spec, host, path)
			switch {
			case len(users) == 0, there == state.FingerprintUnknown:
			case !there.HasContent():
				if own.HasContent() || there == state.FingerprintMissing {
					lacking = append(lacking, host)
				}
				if service := losesFiles(c, users, path, own, there); service != "" {
					emptied = append(emptied, fmt.Sprintf("%s for %s on %s", name, service, host))
					flags = append(flags, alternative)
				}
			case own.HasContent() && own != state.FingerprintUnknown && own != there:
				differing = append(differing, host)
			}
		}
		if len(lacking) > 0 {
			warnings = append(warnings, fmt.Sprintf("%s is not part of the revision and is missing or empty on %s, "+
				"so containers get an empty directory; copy it to %s%s", name, strings.Join(lacking, ", "), path, alternative))
		}
		if len(differing) > 0 {
			warnings = append(warnings, fmt.Sprintf("%s is not part of the revision, and your copy differs from %s on %s; "+
				"containers get the host's copy%s", name, path, strings.Join(differing, ", "), alternative))
		}
	}
	if len(emptied) == 0 {
		return warnings, nil
	}
	return warnings, &exchange.Error{
		Status:  http.StatusConflict,
		Message: "serving instances would be replaced with ones that mount an empty directory: " + strings.Join(emptied, ", "),
		Hint: "nothing was changed; copy the files to " + in.Dir + " on those hosts, or set x-local: true on the mount " +
			"if it may be empty" + strings.Join(slices.Compact(flags), ""),
	}
}

func absolute(dir, name string) string {
	if filepath.IsAbs(name) {
		return filepath.Clean(name)
	}
	return filepath.Join(dir, name)
}

// clientsCopy returns the fingerprint of the client's copy of a path on the hosts.
func clientsCopy(b *state.Bundle, dir, path string) state.Fingerprint {
	if b != nil && b.Checkout != nil {
		for name, f := range b.Checkout.Mounts {
			if absolute(dir, name) == path {
				return f
			}
		}
	}
	return state.FingerprintMissing
}

// isSent reports whether a client has sent the directory at a path on the hosts.
func isSent(b *state.Bundle, dir, path string) bool {
	return b != nil && b.Checkout != nil &&
		slices.ContainsFunc(b.Checkout.Directories, func(d state.BundleFile) bool { return absolute(dir, d.Name) == path })
}

// survey returns the fingerprints of the named mounts by host, and a warning for each host that fails.
func (r *Releases) survey(ctx context.Context, c state.Cluster, names []string) (map[string]map[string]state.Fingerprint, []string) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	var warnings []string
	found := map[string]map[string]state.Fingerprint{}
	for h := range c.Hosts.Values() {
		if h.IsLost() {
			continue
		}
		wg.Go(func() {
			prints, err := r.Survey(ctx, h, names)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				warnings = append(warnings, fmt.Sprintf("cannot compare %s on %s: %v", strings.Join(names, ", "), h.Name, err))
				return
			}
			found[h.Name] = prints
		})
	}
	wg.Wait()
	slices.Sort(warnings)
	return found, warnings
}

// usersOf returns the services that mount a path and may run on a host, sorted by name.
func usersOf(c state.Cluster, spec state.Spec, host, path string) (users []state.Service) {
	h, _ := c.Hosts.Get(host)
	spec = c.WithStorage(spec)
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		s := spec.Services[name]
		mounts := slices.ContainsFunc(s.Container.Mounts, func(m state.Mount) bool { return filepath.Clean(m.Source) == path })
		if mounts && mayRun(c, spec, s, h) {
			users = append(users, s)
		}
	}
	return users
}

// losesFiles returns a service whose serving instances would be replaced with ones that lack files,
// because a host has nothing at path. own is the client's copy and there the host's.
func losesFiles(c state.Cluster, users []state.Service, path string, own, there state.Fingerprint) string {
	for _, s := range users {
		old, serving := c.Spec.Services[s.Name], c.Asleep(s.Name)
		for i := range c.Replicas(s.Name) {
			serving = serving || i.Phase == state.Ready
		}
		if !serving || old.Hash == s.Hash {
			continue
		}
		for _, m := range s.Container.Mounts {
			if filepath.Clean(m.Source) != path {
				continue
			}
			at := slices.IndexFunc(old.Container.Mounts, func(was state.Mount) bool { return was.Target == m.Target })
			same := at >= 0 && old.Container.Mounts[at].Source == m.Source && old.Container.Mounts[at].Copy.ID == ""
			// An existing mount may be empty on purpose, and so may a new directory that an operator has created.
			if own.HasContent() || (!same && (at >= 0 || there == state.FingerprintMissing)) {
				return s.Name
			}
		}
	}
	return ""
}
