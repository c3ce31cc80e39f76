package imagefiles

import (
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/supervisord/supervisord/internal/decide/hostfiles"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Refresh brings the files of a new image into a volume that a web server publishes. Docker fills a volume from
// an image only once, so the volume would hide them. A volume may also have the code that old instances run, so a
// release refreshes it only after the service's backups and jobs, just before its new instances start.
//
// A file is replaced only if it equals the file of an earlier image. Nothing is deleted.
type Refresh struct {
	// ID is the same on every host, and differs between releases.
	ID string
	// Volume is the Docker volume's name, and Dir is its mount point in the service's containers.
	Volume, Dir string
	// Image is as returned by state.Container.Source. Earlier lists the other images that may have filled the volume.
	Image   string
	Earlier []string
	// OnlyAdds is set for a canary, because most clients still need the volume's files.
	OnlyAdds bool
	// Host has the volume. If it is "", every host may have one.
	Host string
}

// Refreshes returns the refreshes that the releases and canaries of all projects need on a host.
func Refreshes(c state.Cluster, host string) (all []Refresh) {
	for view := range c.Views() {
		for _, name := range view.Rollout.Services {
			// A stopped service passes no stage that waits for a stopped job.
			scale, _ := view.Scales.Get(name)
			if p, _ := view.Progress.Get(name); !p.Stage.Before(state.StageDependencies) || scale.Stopped() {
				all = append(all, refreshesOf(view, view.Spec.Services[name])...)
			}
		}
		for _, name := range slices.Sorted(maps.Keys(view.Canary.Spec.Services)) {
			if view.Rollout.Revision == 0 {
				all = append(all, refreshesOf(view, view.Canary.Spec.Services[name])...)
			}
		}
	}
	return slices.DeleteFunc(all, func(r Refresh) bool { return !r.concerns(host) })
}

func (r Refresh) concerns(host string) bool { return r.Host == "" || r.Host == host }

// refreshesOf returns the refreshes for a definition of the release or canary in progress.
func refreshesOf(c state.Cluster, s state.Service) (all []Refresh) {
	spec, began, isCanary := c.Spec, c.Rollout.Began, c.Rollout.Revision == 0 && c.Canary.Of(s.Name)
	if isCanary {
		spec, began = c.Canary.Spec, c.Canary.Began
	}
	if (!isCanary && !c.Rollout.Of(s.Name)) || s.Database != nil || !c.Supports(stateformat.ExactDeploys) {
		return nil
	}
	for _, m := range s.Container.Mounts {
		if !isFilled(m) || !isPublished(spec, s.Name, m.Source) {
			continue
		}
		r := Refresh{Volume: m.Source, Dir: m.Target, Image: s.Container.Source(), OnlyAdds: isCanary, Host: c.HostFor(s)}
		r.ID = digest(s.Name, r.Volume, r.Dir, r.Image, fmt.Sprint(c.Spec.Revision, began.UnixNano()))
		for release := range c.Releases.Values() {
			old := release.Spec.Services[s.Name].Container
			mounted := slices.ContainsFunc(old.Mounts, func(o state.Mount) bool { return isFilled(o) && o.Source == m.Source && o.Target == m.Target })
			if mounted && old.Source() != r.Image && !slices.Contains(r.Earlier, old.Source()) {
				r.Earlier = append(r.Earlier, old.Source())
			}
		}
		if len(r.Earlier) > 0 {
			all = append(all, r)
		}
	}
	return all
}

// isFilled reports whether Docker copies an image's files into a mount.
func isFilled(m state.Mount) bool {
	return m.Type == "volume" && m.Source != "" && m.Subpath == "" && !m.NoCopy
}

var webServerImage = regexp.MustCompile(`nginx|caddy|httpd`)

// isPublished reports whether the host's nginx serves a volume of a service, or a container seems to.
func isPublished(spec state.Spec, service, volume string) bool {
	mount := state.Mount{Type: "volume", Source: volume}
	for name, s := range spec.Services {
		isWebServer := name != service && webServerImage.MatchString(s.Container.Image+" "+s.Container.Named)
		hasClients := s.Ingress != nil || len(s.Container.Ports) > 0
		serves := func(m state.Mount) bool { return m.Source == volume && (isWebServer || (m.ReadOnly && hasClients)) }
		if slices.ContainsFunc(s.Container.Mounts, serves) {
			return true
		}
		if s.Ingress == nil {
			continue
		}
		for _, f := range s.Ingress.Files {
			if f.Dir != "" && hostfiles.Holds(spec, mount, f.Dir) {
				return true
			}
		}
	}
	return false
}

// AwaitsRefresh describes a volume that lacks the files of a definition's image, or returns "".
func AwaitsRefresh(c state.Cluster, s state.Service) string {
	for _, r := range refreshesOf(c, s) {
		for _, h := range awaited(c) {
			status, reported := h.Files[r.ID]
			waiting := fmt.Sprintf("waiting for %s to copy %s from the image to the volume %s", h.Name, r.Dir, r.Volume)
			switch {
			case !r.concerns(h.Name):
			case !reported:
				return waiting
			case status.Error != "" && !isExcused(c, h):
				return waiting + ": " + status.Error
			}
		}
	}
	return ""
}
