package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// withProject returns c with the side project as the deploy will leave it, because the state does not have a new one yet.
func (r *Releases) withProject(c state.Cluster) state.Cluster {
	if r.project.Name != "" {
		c.Projects = c.Projects.Put(r.project.Name, r.project)
	}
	return c
}

// checkPreviews rejects a deploy that must not remove the previews in its way, and a side project's declaration
// whose domain another project serves.
func (r *Releases) checkPreviews(c state.Cluster, spec state.Spec, others []state.Service) error {
	if blocking := c.PreviewsInTheWay(spec); len(blocking) > 0 {
		switch name := slices.Min(slices.Collect(maps.Keys(blocking))); {
		case r.target.Restricted:
			return fmt.Errorf("%s belongs to project %s, which a token that is limited to projects cannot displace", blocking[name], name)
		case c.Scope() != "" && len(c.Spec.Services) == 0:
			// The new name may be the preview's, mistyped.
			return fmt.Errorf("%s belongs to project %s, which a new project cannot displace; "+
				"check the name %s, or remove the preview first", blocking[name], name, c.Scope())
		}
	}
	if at := slices.IndexFunc(others, func(s state.Service) bool { return servesDomain(s, spec.Previews) }); at >= 0 && c.Scope() != "" {
		return fmt.Errorf("%s serves *.%s; give the previews another domain", others[at].Name, spec.Previews.Domain)
	}
	return nil
}

// servesDomain reports whether a service would get the requests for removed previews of a declaration, which may be nil.
func servesDomain(s state.Service, d *state.Previews) bool {
	return d != nil && s.Ingress != nil && slices.ContainsFunc(s.Ingress.Hosts, func(host string) bool { return strings.EqualFold(host, "*."+d.Domain) })
}

// removalWait limits how long a deploy waits for the previews that it has removed.
const removalWait = 2 * time.Minute

// removePreviews removes the previews that hold a resource of spec, and waits until the hosts have
// released it. The release would otherwise fail on a port or a volume that is still taken.
func (r *Releases) removePreviews(ctx context.Context, c state.Cluster, spec state.Spec) error {
	blocking := r.withProject(c).PreviewsInTheWay(spec)
	for _, name := range slices.Sorted(maps.Keys(blocking)) {
		err := r.propose(ctx, state.RemoveProject{Project: name, By: "a release that needs its " + blocking[name]})
		if _, exists := r.current().Projects.Get(name); err != nil && exists {
			return fmt.Errorf("remove preview %s: %w", name, err)
		}
	}
	limit := time.NewTimer(removalWait)
	defer limit.Stop()
	for {
		now, changed := r.Cluster.Current()
		if !slices.ContainsFunc(slices.Collect(maps.Keys(blocking)), func(name string) bool { return awaitsLiveHost(now, name) }) {
			return nil
		}
		select {
		case <-changed:
		case <-limit.C:
			// A removal that is stuck must not block production.
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func awaitsLiveHost(c state.Cluster, project string) bool {
	p, _ := c.Projects.Get(project)
	return slices.ContainsFunc(c.UnconfirmedHosts(p), func(name string) bool {
		_, live := c.LiveHost(name)
		return live
	})
}

// previewWarnings announces what a deploy means for previews, or for a project that may have been meant as one.
func (r *Releases) previewWarnings(c state.Cluster, spec state.Spec) (warnings []string) {
	for name, what := range r.withProject(c).PreviewsInTheWay(spec) {
		warnings = append(warnings, fmt.Sprintf("preview %s is removed with its data, because this revision needs its %s", name, what))
	}
	for name, p := range c.Projects.All() {
		if name != c.Scope() && !p.IsPreview() && !p.Removed() && spec.Previews.Matches(name) {
			warnings = append(warnings, "x-supervisor.previews.names matches the permanent project "+name+", which therefore cannot be deployed")
		}
		for _, s := range spec.Services {
			if name != c.Scope() && servesDomain(s, p.Spec.Previews) {
				warnings = append(warnings, s.Name+" serves the domain of the previews of "+name+", so a removed preview's hostname leads to it")
			}
		}
		if c.Scope() == "" && c.Spec.Previews != nil && spec.Previews == nil && p.Spec.Previews != nil {
			warnings = append(warnings, "project "+name+" still has x-supervisor.previews, which now applies to the names that it matches")
		}
	}
	declared, _ := c.Declaration()
	switch {
	case r.target.Restricted && !r.project.IsPreview() && c.Spec.Revision == 0:
		warnings = append(warnings, "project "+c.Scope()+" is new and permanent; if it is a preview, remove it and declare x-supervisor.previews")
	case r.project.IsPreview() && declared == nil:
		others := otherServices(c)
		for _, s := range spec.Services {
			if at := slices.IndexFunc(others, func(other state.Service) bool { return checkHostnames(s, other) != nil }); at >= 0 {
				warnings = append(warnings, fmt.Sprintf("once this preview is removed, %s serves the hostnames of %s; "+
					"declare x-supervisor.previews to prevent that", others[at].Name, s.Name))
			}
		}
	}
	slices.Sort(warnings)
	return warnings
}
