package deploy

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/host/images"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// maxServices is the number of services that a cluster supports in its permanent projects.
// maxPreviewServices is the number in its previews, which have no backups, schedules or alerts.
const maxServices, maxPreviewServices = 200, 400

// checkNeighbors returns an error if a spec cannot run alongside the other projects. It runs before
// any image is pulled or backup is taken.
func (r *Releases) checkNeighbors(c state.Cluster, spec state.Spec) error {
	c = r.withProject(c)
	declared, _ := c.Declaration()
	err := cmp.Or(checkDevices(c, spec), c.CheckIsolation(spec), r.project.CheckIdle(spec), r.checkServiceCount(c, spec))
	others := otherServices(c)
	err = cmp.Or(err, r.checkPreviews(c, spec, others))
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		s := spec.Services[name]
		for _, other := range others {
			err = cmp.Or(err, checkAliases(spec, s, other))
			if r.target.Restricted {
				err = cmp.Or(err, checkImage(s, other))
			}
			// No other site serves the domain of declared previews.
			if r.target.Restricted && declared == nil {
				err = cmp.Or(err, checkHostnames(s, other))
			}
		}
	}
	if err != nil {
		return conflict(err)
	}
	return nil
}

// otherServices returns the services of all projects but the view's.
func otherServices(c state.Cluster) (all []state.Service) {
	for name, s := range c.Services() {
		if !c.Owns(name) {
			all = append(all, s)
		}
	}
	return all
}

// checkServiceCount limits only side projects that add services, so previews never block production.
func (r *Releases) checkServiceCount(c state.Cluster, spec state.Spec) error {
	kind := "permanent projects"
	limit := maxServices
	total := len(spec.Services)
	if r.project.IsPreview() {
		kind = "previews"
		limit = maxPreviewServices
	}
	for _, other := range otherServices(c) {
		if c.InPreview(other.Name) == r.project.IsPreview() {
			total++
		}
	}
	if c.Scope() == "" || total <= limit || len(spec.Services) <= len(c.Spec.Services) {
		return nil
	}
	return fmt.Errorf("all %s together would have %d services, and the limit is %d; "+
		"remove a project with supervisord projects remove NAME", kind, total, limit)
}

// checkDevices rejects a volume that has its own name, but another project's directory or network share.
func checkDevices(c state.Cluster, spec state.Spec) error {
	removed := c.PreviewsInTheWay(spec)
	for other := range c.Views() {
		for _, theirs := range other.Spec.Volumes {
			device := theirs.Options["device"]
			if other.Scope() == c.Scope() || removed[other.Scope()] != "" || !strings.Contains(device, "/") {
				continue
			}
			for _, v := range spec.Volumes {
				if path.Clean(v.Options["device"]) == path.Clean(device) {
					return fmt.Errorf("volume %s has the same device as volume %s of project %s; give each project its own, "+
						"for example with ${COMPOSE_PROJECT_NAME}", v.Name, theirs.Name, other.Spec.Project)
				}
			}
		}
	}
	return nil
}

// checkAliases returns an error if a side project's service could reach another project's service on a
// shared network when it calls a service of its own project by name.
func checkAliases(spec state.Spec, s, other state.Service) error {
	for _, theirs := range other.Container.Networks {
		shared := slices.ContainsFunc(s.Container.Networks, func(a state.Attachment) bool { return a.Network == theirs.Network })
		if s.Project == "" || !shared {
			continue
		}
		for _, alias := range theirs.Aliases {
			if own, ok := spec.Services[state.Qualify(s.Project, alias)]; ok && own.Name != s.Name {
				return fmt.Errorf("for %s, the name %s would also resolve to another project's service on network %s; "+
					"rename %s, or give each project its own network", s.Name, alias, theirs.Network, own.Name)
			}
		}
	}
	return nil
}

// checkHostnames rejects a hostname that would take requests from a wildcard or catch-all site, because
// nginx prefers exact names. A catch-all matches every name, so it yields those with the project's name.
func checkHostnames(s, other state.Service) error {
	if s.Ingress == nil || other.Ingress == nil {
		return nil
	}
	for _, host := range s.Ingress.Hosts {
		host = strings.ToLower(host)
		label, _, _ := strings.Cut(host, ".")
		named := strings.Contains("-"+label+"-", "-"+s.Project+"-") || strings.Contains(host, "."+s.Project+".")
		for _, pattern := range other.Ingress.Hosts {
			if domain, wildcard := strings.CutPrefix(strings.ToLower(pattern), "*"); wildcard && strings.HasSuffix(host, domain) {
				return fmt.Errorf("another project serves %s through %s; use a hostname outside that domain", host, pattern)
			}
			if pattern == lbconfig.AnyHost && !named {
				return fmt.Errorf("another project serves %s through its catch-all site; "+
					"use a hostname with the project's name, such as %s.example.com", host, s.Project)
			}
		}
	}
	return nil
}

// checkImage rejects an image that was uploaded for another project, whose code may be private.
func checkImage(s, other state.Service) error {
	image := imageOf(s)
	theirs := imageOf(other)
	uploaded := builtFrom(theirs) != "" && !strings.Contains(theirs, "/")
	if uploaded && images.PlainTags(image) == images.PlainTags(theirs) && !isSideBuild(s.Project, image) {
		return fmt.Errorf("the tag of the image of %s belongs to another project; "+
			"use --build, another tag, or a digest without a tag", s.Name)
	}
	return nil
}

// displacementWarnings announces the instances of side projects that a release stops to get their memory.
func displacementWarnings(displaced []string) []string {
	if len(displaced) == 0 {
		return nil
	}
	return []string{"the hosts are full, so instances of " + strings.Join(displaced, ", ") +
		" are stopped for as long as the main project needs their memory"}
}

// certificateWarnings names the sites of a side project for which no certificate can be ordered.
func certificateWarnings(c state.Cluster, spec state.Spec) (warnings []string) {
	if c.Scope() == "" || c.Main().Spec.TLS != nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		if in := spec.Services[name].Ingress; in != nil && in.TLS == lbconfig.TLSAuto {
			warnings = append(warnings, name+" has tls: auto, but the main project has no x-supervisor.tls, "+
				"so no certificate is ordered; add that key, or import a wildcard certificate")
		}
	}
	return warnings
}
