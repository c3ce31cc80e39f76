package api

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/supervisord/supervisord/internal/base/suggest"
	"github.com/supervisord/supervisord/internal/decide/rehearsal"
	"github.com/supervisord/supervisord/internal/state"
)

type (
	// MigrationUpdate is the data of an event of POST /v1/deploy/rehearse.
	MigrationUpdate = rehearsal.Update
	// MigrationReport is the outcome of a rehearsal of migrations.
	MigrationReport = rehearsal.Report
	// MigrationDatabase is the part of a MigrationReport that concerns one database.
	MigrationDatabase = rehearsal.Database
	// MigrationJob is the outcome of one job in a MigrationReport.
	MigrationJob = rehearsal.Job
)

// RehearsalTag is the only tag under which a token with the rehearse role can upload an image.
const RehearsalTag = rehearsal.UploadTag

// MigrationBackend rehearses migrations.
type MigrationBackend interface {
	// RehearseMigrations runs the jobs of a deploy on copies of the databases. If private is
	// set, neither the updates nor an error contain row values. send is not called concurrently.
	RehearseMigrations(ctx context.Context, to state.DeployTarget, d Deploy, private bool, send func(MigrationUpdate)) (MigrationReport, error)
}

func (s *server) migrationRoutes() []route {
	return []route{
		{pattern: "POST /v1/deploy/rehearse", needs: needsRehearse, scope: scopeProject, projectToken: needsDeploy,
			summary: "Run a deploy's migrations on a copy of the newest backup",
			request: Deploy{}, response: MigrationUpdate{}, produces: mediaEvents, serve: s.rehearseMigrations},
	}
}

// rehearseMigrations streams a rehearsal, which ends with the request. An error before the
// first update is an ordinary response.
func (s *server) rehearseMigrations(w http.ResponseWriter, r *http.Request) {
	var d Deploy
	err := readBodyOf(r, maxDeploy, &d)
	switch {
	case err != nil:
	case s.backend.MigrationBackend == nil:
		err = &Error{Status: http.StatusNotFound, Message: "this server does not support rehearsals"}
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
	send := func(u MigrationUpdate) {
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
	_, rejected := errors.AsType[*Error](err)
	switch {
	case err == nil:
		send(MigrationUpdate{Report: &report})
	case rejected && sent == 0:
		s.fail(w, r, err)
	case ctx.Err() != nil:
		send(MigrationUpdate{Error: "the rehearsal was interrupted, because the daemon is stopping or the token is no longer valid"})
	default:
		send(MigrationUpdate{Error: suggest.In(who.project, err.Error())})
	}
}

// maxMigrationUpdate limits an event of a rehearsal. The largest has the report.
const maxMigrationUpdate = 16 << 20

// RehearseMigrations runs the migrations of a deploy on a copy of the newest backup, and passes the
// progress to a function. Canceling ctx ends the rehearsal.
func RehearseMigrations(ctx context.Context, c *Client, d Deploy, progress func(MigrationUpdate)) (report MigrationReport, err error) {
	body, err := json.Marshal(d)
	if err != nil {
		return report, fmt.Errorf("encode the request: %w", err)
	}
	r, err := c.request(ctx, http.MethodPost, "v1/deploy/rehearse", nil, bytes.NewReader(body))
	if err != nil {
		return report, err
	}
	r.Header.Set("Content-Type", "application/json")
	waiting, end := withoutResponseTimeout(c)
	defer end()
	response, err := waiting.do(r)
	if err != nil {
		return report, err
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(nil, maxMigrationUpdate)
	for lines.Scan() {
		data, ok := strings.CutPrefix(lines.Text(), "data: ")
		if !ok {
			continue
		}
		var u MigrationUpdate
		switch err := json.Unmarshal([]byte(data), &u); {
		case err != nil:
			return report, errors.Join(fmt.Errorf("read the rehearsal's progress: %w", err), lines.Err())
		case u.Report != nil:
			return *u.Report, nil
		case u.Error != "":
			return report, errors.New(u.Error)
		}
		progress(u)
	}
	if ctx.Err() != nil {
		return report, context.Cause(ctx)
	}
	return report, &UnreachableError{Where: c.where, Err: errors.Join(errors.New("the rehearsal ended without a report"), lines.Err())}
}
