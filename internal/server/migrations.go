package server

import (
	"context"
	"errors"
	"net/http"

	"github.com/supervisord/supervisord/internal/base/suggest"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// MigrationBackend rehearses migrations.
type MigrationBackend interface {
	// RehearseMigrations runs the jobs of a deploy on copies of the databases. If private is
	// set, neither the updates nor an error contain row values. send is not called concurrently.
	RehearseMigrations(ctx context.Context, to state.DeployTarget, d api.Deploy, private bool, send func(api.MigrationUpdate)) (api.MigrationReport, error)
}

func (s *server) migrationRoutes() []route {
	return []route{
		{pattern: "POST /v1/deploy/rehearse", needs: needsRehearse, scope: scopeProject, projectToken: needsDeploy,
			summary: "Run a deploy's migrations on a copy of the newest backup",
			request: api.Deploy{}, response: api.MigrationUpdate{}, produces: exchange.MediaEvents, serve: s.rehearseMigrations},
	}
}

// rehearseMigrations streams a rehearsal, which ends with the request. An error before the
// first update is an ordinary response.
func (s *server) rehearseMigrations(w http.ResponseWriter, r *http.Request) {
	var d api.Deploy
	err := readBodyOf(r, maxDeploy, &d)
	switch {
	case err != nil:
	case s.backend.MigrationBackend == nil:
		err = &api.Error{Status: http.StatusNotFound, Message: "this server does not support rehearsals"}
	case d.Canary != 0 || d.Pull || d.Restore != nil:
		err = invalid("a rehearsal cannot start a canary, pull tags again or rebuild a cluster")
	}
	var out *streamWriter
	if err == nil {
		out, err = s.beginStream(w, r)
	}
	if err != nil {
		s.fail(w, r, err)
		return
	}
	defer out.end()
	ctx, cancel := untilStopped(r.Context(), s.Stopping)
	defer cancel()
	var sent uint64
	send := func(u api.MigrationUpdate) {
		if sent++; sent == 1 {
			w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
		}
		if out.data("", sent, u); out.flush() != nil {
			cancel()
		}
	}
	who := callerOf(r)
	target := state.DeployTarget{Project: who.project, Restricted: who.limited()}
	report, err := s.backend.RehearseMigrations(ctx, target, d, !who.has(needsRead), send)
	_, rejected := errors.AsType[*api.Error](err)
	switch {
	case err == nil:
		send(api.MigrationUpdate{Report: &report})
	case rejected && sent == 0:
		s.fail(w, r, err)
	case ctx.Err() != nil:
		send(api.MigrationUpdate{Error: "the rehearsal was interrupted, because the daemon is stopping or the token is no longer valid"})
	default:
		send(api.MigrationUpdate{Error: suggest.In(who.project, err.Error())})
	}
}
