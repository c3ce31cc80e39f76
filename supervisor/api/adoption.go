package api

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// Adoptions is the response to GET /v1/takeover?container=[HOST/]NAME=SERVICE
// and to the adoption commands. It lists the unmanaged containers of the spec's
// services and the decisions made about them.
type Adoptions struct {
	// Project is the compose project whose containers are listed.
	Project string `json:"project"`
	// Candidates lists the containers found, whether adoptable, already adopted
	// or not adoptable, sorted by service and name. It is set only in the
	// responses to GET and adopt.
	Candidates []state.Candidate       `json:"candidates,omitempty"`
	Adoptions  []state.ServiceAdoption `json:"takeovers"`
	// LastEvent is the newest event before the call.
	LastEvent uint64 `json:"last_event"`
}

// Adopt is the body of POST /v1/takeover/adopt.
type Adopt struct {
	// Services lists the services whose containers are all to be adopted. If
	// both Services and Containers are empty, every adoptable service is
	// adopted.
	Services []string `json:"services,omitempty"`
	// Containers maps individual containers, as "NAME" or "HOST/NAME", to their
	// services.
	Containers map[string]string `json:"containers,omitempty"`
	By         string            `json:"by"`
}

// Decide is the body of POST /v1/takeover/finish, return and ignore. If
// Services is empty, it applies to all services.
type Decide struct {
	Services []string `json:"services,omitempty"`
	// Own and Partly apply only to return; see state.ReturnAdopted.
	Own    bool   `json:"own,omitempty"`
	Partly bool   `json:"partly,omitempty"`
	By     string `json:"by"`
}

// Adoptions lists the unmanaged containers of the spec's services, plus the
// containers in named, which maps container names to services. It returns
// ErrNotFound if a named container is on no host.
func (c *Client) Adoptions(ctx context.Context, named map[string]string) (Adoptions, error) {
	q := url.Values{}
	for _, name := range slices.Sorted(maps.Keys(named)) {
		q.Add("container", name+"="+named[name])
	}
	return c.get[Adoptions](ctx, "v1/takeover", q)
}

// Adopt turns existing containers into instances.
func (c *Client) Adopt(ctx context.Context, a Adopt) (Adoptions, error) {
	return c.send[Adoptions](ctx, http.MethodPost, "v1/takeover/adopt", a)
}

// FinishAdoption allows adopted containers to be replaced with managed
// containers. It may block until their images have been pulled.
func (c *Client) FinishAdoption(ctx context.Context, d Decide) (Adoptions, error) {
	return c.postWithoutTimeout[Adoptions](ctx, "v1/takeover/finish", d)
}

// ReturnAdopted stops managing adopted containers and returns them to their
// previous owner.
func (c *Client) ReturnAdopted(ctx context.Context, d Decide) (Adoptions, error) {
	return c.send[Adoptions](ctx, http.MethodPost, "v1/takeover/return", d)
}

// IgnoreForeign allows services to start alongside their unmanaged containers.
func (c *Client) IgnoreForeign(ctx context.Context, d Decide) (Adoptions, error) {
	return c.send[Adoptions](ctx, http.MethodPost, "v1/takeover/ignore", d)
}
