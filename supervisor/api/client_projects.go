package api

import (
	"context"
	"net/http"
	"net/url"

	"github.com/supervisord/supervisord/internal/state"
)

// InProject returns a client whose calls concern a project, or the main project for "". It
// shares c's connections, so only one of the two clients needs to be closed.
func (c *Client) InProject(name string) *Client {
	scoped := *c
	scoped.project = name
	return &scoped
}

// Project returns the name that was passed to InProject.
func (c *Client) Project() string { return c.project }

// WithProjectOptions returns a client whose deploys and dry runs also set the options of its
// side project. It shares c's connections.
func (c *Client) WithProjectOptions(o state.ProjectOptions) *Client {
	scoped := *c
	scoped.options = o
	return &scoped
}

// ForUp returns a client whose dry runs also start the services that a down has stopped. It shares c's connections.
func (c *Client) ForUp() *Client { return c.withFlag("up") }

// ForDown returns a client whose stops are part of a down. It shares c's connections.
func (c *Client) ForDown() *Client { return c.withFlag("down") }

func (c *Client) withFlag(name string) *Client {
	flagged := *c
	flagged.flag = name
	return &flagged
}

// Projects lists the projects that the caller may see.
func (c *Client) Projects(ctx context.Context) (Projects, error) {
	return c.get[Projects](ctx, "v1/projects", nil)
}

// ProjectKind reports whether a deploy under a name is a preview. The project need not exist.
func (c *Client) ProjectKind(ctx context.Context, name string) (ProjectKind, error) {
	return c.get[ProjectKind](ctx, "v1/projects/"+url.PathEscape(name)+"/kind", nil)
}

// RemoveProject starts the removal of a side project. The removal has finished when Projects
// omits the project or reports ProjectRemoved.
func (c *Client) RemoveProject(ctx context.Context, name string, how RemoveProject) (Project, error) {
	return c.send[Project](ctx, http.MethodPost, "v1/projects/"+url.PathEscape(name)+"/remove", how)
}

// projectQuery returns the parameters that the client adds to its requests.
func (c *Client) projectQuery() url.Values {
	q := url.Values{}
	if c.project != "" {
		q.Set("project", c.project)
	}
	if c.flag != "" {
		q.Set(c.flag, "true")
	}
	if c.options.Expire != nil {
		q.Set("expire", c.options.Expire.String())
	}
	if c.options.Idle != nil {
		q.Set("idle", c.options.Idle.String())
	}
	return q
}
