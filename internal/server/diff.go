package server

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"

	"github.com/supervisord/supervisord/internal/decide/dbversion"
	"github.com/supervisord/supervisord/internal/decide/diff"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// PreviewBackend resolves a deploy without applying it.
type PreviewBackend interface {
	// Preview returns the spec that a deploy would commit on top of c.
	Preview(ctx context.Context, c state.Cluster, d api.Deploy) (spec state.Spec, warnings []string, err error)
}

func (s *server) diffRoutes() []route {
	return []route{
		{pattern: "POST /v1/deploy/dry-run", needs: needsDeploy, scope: scopeNew, projectToken: needsDeploy,
			summary: "Show what a deploy would change",
			query:   append(projectOptionParams(), param{"up", paramBool, "Also start the services that a down has stopped"}),
			request: api.Deploy{}, response: api.Diff{}, answer: s.dryRun, unaudited: true},
		{pattern: "GET /v1/revisions/{from}/diff/{to}", needs: needsRead, scope: scopeProject, projectToken: needsRead,
			summary:  "Compare two revisions",
			response: api.Diff{}, answer: s.diffRevisions},
	}
}

func (s *server) dryRun(r *http.Request) (any, error) {
	body, deployer, err := s.readDeploy(r)
	if err != nil {
		return nil, err
	}
	if body.Canary != 0 {
		return nil, invalid("a dry run cannot preview a canary; omit it to see what its promotion would change")
	}
	if s.backend.PreviewBackend == nil {
		return nil, &api.Error{Status: http.StatusNotFound, Message: "this server does not support dry runs"}
	}
	up, err := boolParam(r, "up")
	if err != nil {
		return nil, err
	}
	c := s.current(r)
	spec, warnings, err := deployer.Preview(r.Context(), c, body)
	if e, ok := errors.AsType[*dbversion.Error](err); ok {
		return nil, versionConflict(e)
	} else if err != nil {
		return nil, err
	}
	d, err := diff.Deploy(c, spec, diff.Request{Confirmed: body.Confirm, Up: up, Connections: s.backend.Local().Connections})
	if err != nil {
		return nil, &api.Error{Status: http.StatusConflict, Message: "the deploy would be rejected: " + reasonOf(err)}
	}
	d.Warnings = append(warnings, slices.DeleteFunc(d.Warnings, func(w string) bool { return slices.Contains(warnings, w) })...)
	d.Warnings = warningsIn(c.Scope(), d.Warnings)
	return d, nil
}

func (s *server) diffRevisions(r *http.Request) (any, error) {
	c := s.current(r)
	from, err := specOfRevision(c, r.PathValue("from"))
	if err != nil {
		return nil, err
	}
	to, err := specOfRevision(c, r.PathValue("to"))
	if err != nil {
		return nil, err
	}
	if from.Revision != c.Spec.Revision {
		return diff.Between(from, to)
	}
	d, err := diff.Rollback(c, to)
	d.Warnings = warningsIn(c.Scope(), d.Warnings)
	return d, err
}

// specOfRevision returns the spec of a retained revision, given as text.
func specOfRevision(c state.Cluster, text string) (state.Spec, error) {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return state.Spec{}, invalid("revision %q: expected a number", text)
	}
	if n > 0 && n == c.Spec.Revision {
		return c.Spec, nil
	}
	found, ok := c.Releases.Get(state.ReleaseKey(n))
	if !ok {
		return state.Spec{}, noRevision(text)
	}
	found.Spec.Revision = n
	return found.Spec, nil
}
