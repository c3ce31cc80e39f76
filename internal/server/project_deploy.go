package server

import (
	"context"
	"net/http"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// ProjectBackend deploys side projects.
type ProjectBackend interface {
	DeployerFor(target state.DeployTarget) Deployer
}

// Deployer deploys one project. Its methods are as in ReleaseBackend and PreviewBackend.
type Deployer interface {
	Deploy(ctx context.Context, d api.Deploy) (exchange.Deployment, error)
	Reachable(ctx context.Context, revision uint64) error
	PreviewBackend
}

// deployer returns the Deployer for the request's project and caller.
func (s *server) deployer(r *http.Request, o state.ProjectOptions) (Deployer, error) {
	c := callerOf(r)
	switch {
	case c.project == "":
		return s.backend, nil
	case s.backend.ProjectBackend == nil:
		return nil, &api.Error{Status: http.StatusNotFound, Message: "this server does not support side projects"}
	}
	return s.backend.DeployerFor(state.DeployTarget{Project: c.project, Options: o, Restricted: c.limited()}), nil
}

func projectOptionParams() []param {
	return []param{
		{"expire", paramString, "Remove the side project and its data this long after its last deploy, such as 72h"},
		{"idle", paramString, "Let the side project sleep after this long without requests, such as 15m. 0 turns this off"},
	}
}

// readDeploy reads the request for a deploy or dry run.
func (s *server) readDeploy(r *http.Request) (d api.Deploy, to Deployer, err error) {
	if err := readBodyOf(r, maxDeploy, &d); err != nil {
		return d, nil, err
	}
	var o state.ProjectOptions
	if o.Expire, err = projectOption(r, "expire"); err != nil {
		return d, nil, err
	}
	if o.Idle, err = projectOption(r, "idle"); err != nil {
		return d, nil, err
	}
	if callerOf(r).project != "" && d.Canary != 0 {
		return d, nil, mainOnly("canaries")
	}
	if d.Confirm, err = confirmation(s.current(r), d.Confirm, nil); err != nil {
		return d, nil, err
	}
	to, err = s.deployer(r, o)
	return d, to, err
}

// projectOption returns one of projectOptionParams, or nil if the request omits it.
func projectOption(r *http.Request, name string) (*time.Duration, error) {
	c := callerOf(r)
	query := r.URL.Query()
	d, err := time.ParseDuration(query.Get(name))
	switch {
	case !query.Has(name):
		return nil, nil
	case err != nil || d < 0:
		return nil, invalid("%s %q: expected a duration such as 15m or 72h", name, query.Get(name))
	case c.project == "":
		return nil, invalid("%s applies only to a side project; select one with --project", name)
	case !c.limited() && !c.has(needsAdmin):
		return nil, denial(c, needsAdmin)
	}
	c.note(name, d.String())
	return &d, nil
}
