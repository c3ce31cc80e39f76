package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Previews is x-supervisor.previews, which declares the previews of a permanent project.
type Previews struct {
	// Names has the form of APIToken.Projects.
	Names string `json:"names"`
	// Domain contains all hostnames of the previews.
	Domain string `json:"domain"`
	// Expire and Idle are the defaults for a new preview; see Project.
	Expire time.Duration `json:"expire"`
	Idle   time.Duration `json:"idle,omitempty"`
	// Share names the variables and files whose values a preview may have too. A name that is
	// qualified like a service's refers to another permanent project.
	Share []string `json:"share,omitempty"`
	// Allow lists the keys and the host paths that a preview may use in addition to the allowlist.
	Allow []string `json:"allow,omitempty"`
}

// Matches reports whether the declaration covers a side project's name.
func (d *Previews) Matches(project string) bool {
	return d != nil && APIToken{Projects: d.Names}.Allows(project)
}

// Declaration returns the declaration that covers this view's project, or nil, and the project that
// has the declaration. The main project comes first, because a staging copy has the same file.
func (c Cluster) Declaration() (d *Previews, owner string) {
	if c.view == nil {
		return nil, ""
	}
	if d := c.view.spec.Previews; d.Matches(c.Scope()) {
		return d, ""
	}
	for name, p := range c.Projects.All() {
		if name != c.Scope() && p.Spec.Previews.Matches(c.Scope()) {
			return p.Spec.Previews, name
		}
	}
	return nil, ""
}

// withDeclaration returns the side project of this view with the defaults of its declaration.
func (c Cluster) withDeclaration(p Project, exists bool) (Project, error) {
	d, _ := c.Declaration()
	switch {
	case d == nil:
	case !exists:
		p.Expire = d.Expire
		p.Idle = d.Idle
	case !p.IsPreview() && !p.Removing():
		// Converting the project would delete its data at the expiry.
		return p, fmt.Errorf("project %s is permanent, but x-supervisor.previews.names has %s; change that key, or delete the project "+
			"and its data with supervisord projects remove %[1]s --volumes", c.Scope(), d.Names)
	}
	return p, nil
}

// displacesPreviews reports whether this view's project gets what it needs from previews.
func (c Cluster) displacesPreviews() bool {
	p, exists := c.Projects.Get(c.Scope())
	outranksPreviews := c.view == nil || (exists && !p.IsPreview())
	return outranksPreviews && c.Supports(stateformat.Maintenance)
}

// PreviewsInTheWay maps the previews that must be removed, because next needs one of their
// resources as the spec of this view's project, to a description of that resource.
func (c Cluster) PreviewsInTheWay(next Spec) map[string]string {
	if c.Projects.Len() == 0 || !c.displacesPreviews() {
		return nil
	}
	wanted := claimsOf(next)
	found := map[string]string{}
	wanted.sparesSideDirs = true
	// Two projects can use the host's network, so production loses nothing to a preview that does.
	wanted.fixed = slices.DeleteFunc(wanted.fixed, func(f fixedClaim) bool { return f.description == hostNetworkClaim })
	for name, p := range c.Projects.All() {
		if !p.IsPreview() {
			continue
		}
		if what := wanted.conflict(c.In(name).claims(), true); what != "" {
			found[name] = what
		}
	}
	return found
}

// followClaims removes the previews that are in the way of the revision that cmd has started. A deploy has
// removed them in advance, but an edit on a host and a rollback have not.
func (ch *change) followClaims(cmd Command) {
	project := ""
	if scoped, ok := cmd.(InProject); ok {
		project = scoped.Project
		cmd = scoped.Command
	}
	var blocking map[string]string
	switch cmd.(type) {
	case SetSpec, RollBack:
		view := ch.In(project)
		blocking = view.PreviewsInTheWay(view.Spec)
	case StartCanary:
		blocking = ch.PreviewsInTheWay(ch.Canary.Spec)
	}
	if len(blocking) == 0 {
		return
	}
	for name, p := range ch.Projects.All() {
		if what := blocking[name]; what != "" && !p.Removed() {
			ch.beginRemoval(p, RemoveProject{By: "a release that needs its " + what})
			ch.switchTo("")
		}
	}
}
