package imagefiles

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// lastGood returns a service's definition in the last good revision. c is the view of the service's project.
func lastGood(c state.Cluster, service string) state.Service {
	if c.Rollout.Revision == 0 {
		return c.Spec.Services[service]
	}
	r, _ := c.Releases.Get(state.ReleaseKey(c.Rollout.Good))
	return r.Spec.Services[service]
}

// changed returns the copies of a definition that the last good revision does not have. Only those concern a
// release or a canary.
func changed(c state.Cluster, s state.Service) []Copy {
	before := copiesOf(lastGood(c, s.Name))
	return slices.DeleteFunc(copiesOf(s), func(k Copy) bool { return slices.Contains(before, k) })
}

func copiesOf(s state.Service) (copies []Copy) {
	for _, f := range Entries(s) {
		copies = append(copies, copyOf(s.Name, s, f, time.Time{}))
	}
	return copies
}

// awaited returns the hosts that must have a copy. A pool host that is about to be deleted holds up nothing.
func awaited(c state.Cluster) (hosts []state.Host) {
	for h := range c.Hosts.Values() {
		if !h.IsLost() && !(h.Draining && c.InPool(h.Name)) {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// isExcused reports whether a host that has failed to make a copy holds up nothing.
func isExcused(c state.Cluster, h state.Host) bool { return h.Draining || c.Rollout.Back }

// lacking describes a host that lacks a copy, or returns "".
func lacking(c state.Cluster, k Copy) string {
	for _, h := range awaited(c) {
		switch status, reported := h.Files[k.ID]; {
		case !reported:
			return fmt.Sprintf("waiting for %s to copy %s from the image", h.Name, k.Dir)
		case status.Error != "" && !isExcused(c, h):
			return fmt.Sprintf("waiting for %s to copy %s from the image: %s (to go on without that host, run supervisord hosts drain %[1]s)",
				h.Name, k.Dir, status.Error)
		}
	}
	return ""
}

// AwaitsCopies returns why the instances of a new definition may not start yet, or "". A rollback waits for no
// copy, because hosts retain its files. Neither does a first release, which has no clients to protect.
func AwaitsCopies(c state.Cluster, s state.Service) string {
	if why := AwaitsRefresh(c, s); why != "" && c.Rollout.Revision == 0 {
		return why
	}
	if ro := c.Rollout; ro.Back || (ro.Revision != 0 && ro.Good == 0) {
		return ""
	}
	for _, k := range changed(c, s) {
		if why := lacking(c, k); why != "" {
			return why
		}
	}
	return ""
}

// AwaitsPages returns why clients do not get the pages of a service of the active revision on every host, or "".
func AwaitsPages(c state.Cluster, s state.Service) string {
	if why := AwaitsRefresh(c, s); why != "" {
		return why
	}
	copies := changed(c, s)
	if c.Rollout.Back {
		copies = copiesOf(s)
	}
	for _, k := range copies {
		if why := lacking(c, k); why != "" {
			return why
		}
		for _, h := range awaited(c) {
			if status := h.Files[k.ID]; !status.Front && status.Error == "" {
				return fmt.Sprintf("waiting for nginx on %s to serve %s from the image", h.Name, k.Dir)
			}
		}
	}
	return ""
}

// Invalid returns why the image of a new definition cannot supply its files, or "".
func Invalid(c state.Cluster, s state.Service) string {
	spec := c.Spec
	if c.Rollout.Revision == 0 && c.Canary.Of(s.Name) {
		spec = c.Canary.Spec
	}
	isNew := s.Hash != lastGood(c, s.Name).Hash
	for _, f := range Entries(s) {
		k := copyOf(s.Name, s, f, time.Time{})
		isNewCopy := slices.Contains(changed(c, s), k)
		if !isNew && !isNewCopy {
			continue
		}
		fault, unserved := "", unservedMount(spec, s, f)
		for h := range c.Hosts.Values() {
			status := h.Files[k.ID]
			if status.Invalid && isNewCopy {
				fault = status.Error
			}
			unserved = cmp.Or(unserved, whyUnserved(spec, s, f, status.Link))
		}
		if c.InPreview(s.Name) {
			// A preview drops the entries that would serve its mounts.
			unserved = ""
		}
		if why := cmp.Or(fault, unserved); why != "" {
			return fmt.Sprintf("%s: x-ingress.files: image_dir %s: %s", s.Name, k.Dir, why)
		}
	}
	return ""
}

// Failure is a host's failure to copy a directory.
type Failure struct{ Host, Dir, Error string }

// Failures returns the failures to copy the directories of a definition on hosts that are not lost.
func Failures(c state.Cluster, s state.Service) (all []Failure) {
	for _, k := range copiesOf(s) {
		for _, h := range awaited(c) {
			if status := h.Files[k.ID]; status.Error != "" {
				all = append(all, Failure{h.Name, k.Dir, status.Error})
			}
		}
	}
	return all
}
