// Package imagefiles decides which files nginx serves for an entry of x-ingress.files that has an image_dir.
//
// Every host copies the directory out of each release's image, and serves the union of those copies. A release
// starts no instance before all hosts have its copy, and a copy stays in the union for a day after its last
// use. So any host can serve the assets of any page, whichever host or instance served that page.
//
// It also decides which volumes get the files of a new image; see Refresh.
//
// Package copier acts on the decisions, and package filestore holds the files.
package imagefiles

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

const (
	// Retention is how long the files of a release are served after its last use.
	Retention = 24 * time.Hour
	// CopyTimeout is the timeout for fetching an image and copying its directory.
	CopyTimeout = 30 * time.Minute
)

// Copy is a directory of one image.
type Copy struct {
	// ID is the same on every host.
	ID string
	// Image is as returned by state.Container.Source.
	Image, Dir string
	// Fallback is a file that the directory must have, or "".
	Fallback string
	// Released is when the release or canary started.
	Released time.Time
}

// Site lists the copies for one entry of x-ingress.files.
type Site struct {
	// Name is as returned by SiteName.
	Name string
	// Active is false if only a canary or an earlier release has the entry.
	Active bool
	// Front supplies the pages, and every file that several copies have. It is zero until the first release
	// with the entry takes over.
	Front Copy
	// Required holds the copies of the active revision and of a canary. Hosts report their status.
	Required []Copy
	// Running holds the copies of earlier releases that still have instances.
	Running []Copy
	// Recent holds the copies of the releases of the last day, for a host that has missed them.
	Recent []Copy
	// Retained lists the IDs of the copies that a rollback may need.
	Retained []string
	// Withdrawn lists the IDs of the copies whose entry was corrected for the same image. They may have
	// files that were never meant to be public.
	Withdrawn []string
}

// SiteName returns a file name that identifies an entry.
func SiteName(service, path string) string { return service + "-" + digest(path)[:8] }

func digest(parts ...string) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q", parts)))[:16]
}

// Entries returns the entries of a service's x-ingress.files that have an image_dir.
func Entries(s state.Service) (entries []lbconfig.Files) {
	if s.Ingress == nil {
		return nil
	}
	for _, f := range s.Ingress.Files {
		if f.ImageDir != "" {
			entries = append(entries, f)
		}
	}
	return entries
}

// CopyID returns the ID of the copy for one of a definition's Entries.
func CopyID(s state.Service, f lbconfig.Files) string { return copyOf(s.Name, s, f, time.Time{}).ID }

// copyOf returns the copy that the entry f of a service's site takes from the image of s.
func copyOf(service string, s state.Service, f lbconfig.Files, released time.Time) Copy {
	image := s.Container.Source()
	id := digest(service, f.Path, image, f.ImageDir, f.Fallback)
	return Copy{ID: id, Image: image, Dir: f.ImageDir, Fallback: f.Fallback, Released: released}
}

// Sites returns the entries of all retained revisions of all projects.
func Sites(c state.Cluster, now time.Time) (sites []Site) {
	for view := range c.Views() {
		seen := map[string]bool{}
		for _, spec := range view.RetainedSpecs() {
			for service, s := range spec.Services {
				for _, f := range Entries(s) {
					if name := SiteName(service, f.Path); !seen[name] {
						seen[name] = true
						sites = append(sites, entry{view, s, f}.site(now))
					}
				}
			}
		}
	}
	return sites
}

// entry is an entry of x-ingress.files. Its definition is that of the active revision if that has one.
type entry struct {
	c state.Cluster
	s state.Service
	f lbconfig.Files
}

func (e entry) site(now time.Time) Site {
	site := Site{Name: SiteName(e.s.Name, e.f.Path)}
	active, _ := e.c.Releases.Get(state.ReleaseKey(e.c.Spec.Revision))
	if target, ok := e.declared(e.c.Spec.Services[e.s.Name], active.At); ok {
		site.Active, site.Front = true, target
		site.Required = append(site.Required, target)
	}
	if k := e.c.Canary; k.Of(e.s.Name) {
		if trial, ok := e.declared(k.Spec.Services[e.s.Name], k.Began); ok {
			site.Required = append(site.Required, trial)
		}
	}
	releases := slices.Collect(e.c.Releases.Values())
	e.addEarlier(&site, releases, now)
	if site.Active && !e.hasTakenOver(site.Front) {
		site.Front = e.previous(releases, site.Front)
	}
	return site
}

// addEarlier adds the copies of the retained releases to a site. The newest release decides on each copy.
func (e entry) addEarlier(site *Site, releases []state.Release, now time.Time) {
	seenHashes := map[string]bool{e.s.Hash: true}
	var next Copy
	var replaced time.Time
	for _, r := range slices.Backward(releases) {
		s := e.serviceIn(r.Spec)
		if site.Active && !seenHashes[s.Hash] && e.hasInstance(s, func(state.Instance) bool { return true }) {
			site.Running = append(site.Running, e.assumed(s, r.At))
		}
		seenHashes[s.Hash] = true
		own, declared := e.declared(s, r.At)
		if declared && !slices.Contains(site.Retained, own.ID) {
			site.Retained = append(site.Retained, own.ID)
			isRecent := replaced.IsZero() || now.Sub(replaced) < Retention
			if own.Image == next.Image {
				site.Withdrawn = append(site.Withdrawn, own.ID)
			} else if isRecent && r.State != state.ReleaseFailed {
				site.Recent = append(site.Recent, own)
			}
		}
		next, replaced = own, r.Ended
	}
}

// declared returns the copy of a definition, if that has the entry.
func (e entry) declared(s state.Service, released time.Time) (Copy, bool) {
	for _, f := range Entries(s) {
		if f.Path == e.f.Path {
			return copyOf(e.s.Name, s, f, released), true
		}
	}
	return Copy{}, false
}

// assumed is like declared. A definition from before the entry was added probably has its files in the same place.
func (e entry) assumed(s state.Service, released time.Time) Copy {
	if own, ok := e.declared(s, released); ok {
		return own
	}
	return copyOf(e.s.Name, s, e.f, released)
}

// serviceIn returns the service that had the site in a spec, under whatever name. It is zero if there is none.
func (e entry) serviceIn(spec state.Spec) state.Service {
	if s := spec.Services[e.s.Name]; s.Ingress != nil {
		return s
	}
	for _, s := range spec.Services {
		if in := s.Ingress; in != nil && len(in.Paths) == 0 && len(in.Hosts) > 0 && slices.Equal(in.Hosts, e.s.Ingress.Hosts) {
			return s
		}
	}
	return state.Service{}
}

// hasInstance reports whether a definition has an instance that is ready or draining, and that matches.
func (e entry) hasInstance(s state.Service, matches func(state.Instance) bool) bool {
	if s.Name == "" {
		return false
	}
	for i := range e.c.Replicas(s.Name) {
		if i.Revision == s.Hash && (i.Phase == state.Ready || i.Phase == state.Draining) && matches(i) {
			return true
		}
	}
	return false
}

func (e entry) serves(s state.Service) bool {
	return e.hasInstance(s, func(i state.Instance) bool { return i.Phase == state.Ready && !e.c.IdlesUntilSwap(i) })
}

// hasTakenOver reports whether clients should get the pages of the active revision. They do not before its
// instances serve, because a release may fail earlier.
func (e entry) hasTakenOver(target Copy) bool {
	ro := e.c.Rollout
	if !ro.Of(e.s.Name) {
		return ro.Revision == 0 || ro.Back || lacking(e.c, target) == ""
	}
	// A stopped site serves no clients. It may wait for a stopped job indefinitely, and its release waits for the pages.
	if scale, _ := e.c.Scales.Get(e.s.Name); scale.Stopped() {
		return lacking(e.c, target) == ""
	}
	p, _ := e.c.Progress.Get(e.s.Name)
	return state.StageReplacement.Before(p.Stage) || (p.Stage == state.StageReplacement && e.serves(e.s))
}

// previous returns the copy of the newest earlier release that serves, or else that of the last good release.
// It is zero if that release lacks the entry, and target if the site is new.
func (e entry) previous(releases []state.Release, target Copy) Copy {
	from, _ := e.c.Releases.Get(state.ReleaseKey(e.c.Rollout.Good))
	for _, r := range releases {
		if r.Revision != e.c.Spec.Revision && e.serves(e.serviceIn(r.Spec)) {
			from = r
		}
	}
	s := e.serviceIn(from.Spec)
	if s.Name == "" {
		return target
	}
	own, _ := e.declared(s, from.At)
	return own
}
