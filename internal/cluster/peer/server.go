package peer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// The paths of the calls.
const (
	pathPropose  = "/rpc/v1/propose"
	pathReport   = "/rpc/v1/report"
	pathRecall   = "/rpc/v1/recall"
	pathFrames   = "/rpc/v1/frames"
	pathRound    = "/rpc/v1/round"
	pathStanding = "/rpc/v1/standing"
	pathEnter    = "/rpc/v1/enter"
	pathPoints   = "/rpc/v1/points"
	pathTasks    = "/rpc/v1/tasks"
	pathFetch    = "/rpc/v1/fetch"
	pathPulls    = "/rpc/v1/pulls"
	pathImage    = "/rpc/v1/image"
	pathLogs     = "/rpc/v1/logs"
	pathKey      = "/rpc/v1/key"
	pathRehearse = "/rpc/v1/rehearse"
	pathPing     = "/rpc/v1/ping"
	pathPurge    = "/rpc/v1/purge"
	pathData     = "/rpc/v1/data"
	pathSession  = "/rpc/v1/session"

	pathCandidates = "/rpc/v1/candidates"
)

// PathFiles is the prefix of the requests for a site's files that only the called host has.
const PathFiles = "/rpc/v1/files"

// maxBody limits the size of a request. The largest is a report with ten
// thousand samples.
const maxBody = 16 << 20

// answer is the body of every non-streaming response.
type answer[T any] struct {
	Value T `json:"value,omitzero"`
	// Error is set if the call failed. NotLeader means that the call must go to
	// the host at Leader.
	Error     string `json:"error,omitempty"`
	NotLeader bool   `json:"not_leader,omitempty"`
	Leader    string `json:"leader,omitempty"`
}

// answerOf returns the response for the result of a call.
func answerOf[T any](value T, err error) answer[T] {
	a := answer[T]{Value: value}
	if err != nil {
		a.Error = err.Error()
		if e, ok := errors.AsType[*exchange.NotLeaderError](err); ok {
			a.NotLeader = true
			a.Leader = e.Address
		}
	}
	return a
}

type fetchBody struct {
	Image string `json:"image"`
}

type candidatesBody struct {
	Named map[string]string `json:"named,omitempty"`
}

type none struct{}

// Handler serves the calls from other hosts. The caller function returns the
// server ID of a request's sender.
func Handler(s Services, caller func(*http.Request) string, log *slog.Logger) http.Handler {
	mux := http.NewServeMux()
	serve(mux, log, pathPropose, func(r *http.Request, proposal json.RawMessage) (exchange.Receipt, error) {
		return s.Log.Accept(r.Context(), proposal)
	})
	serveTelemetry(mux, log, s)
	serve(mux, log, pathStanding, func(r *http.Request, _ none) (exchange.Standing, error) { return s.Log.Standing(r.Context()) })
	serve(mux, log, pathEnter, func(r *http.Request, body exchange.Entry) (none, error) {
		if id := caller(r); id != body.Server {
			return none{}, errors.New("a server can only register itself")
		}
		return none{}, s.Members.Enter(r.Context(), body)
	})
	serve(mux, log, pathPoints, func(r *http.Request, body exchange.PointsQuery) ([]exchange.Point, error) {
		return s.Telemetry.Points(r.Context(), body)
	})
	serve(mux, log, pathTasks, func(r *http.Request, _ none) ([]exchange.TaskProgress, error) { return progress(s.Tasks), nil })
	serve(mux, log, pathFetch, func(r *http.Request, body fetchBody) (none, error) {
		return none{}, s.Images.Fetch(r.Context(), body.Image)
	})
	serve(mux, log, pathPulls, func(*http.Request, none) ([]exchange.ImagePull, error) { return s.Images.Pulls(), nil })
	serve(mux, log, pathCandidates, func(r *http.Request, body candidatesBody) ([]state.Candidate, error) {
		return s.Adoption.Here(r.Context(), body.Named)
	})
	serve(mux, log, pathPurge, func(r *http.Request, o exchange.PurgeOrder) (int, error) { return s.Cache.Purge(r.Context(), o) })
	serveCerts(mux, log, s.Certs)
	serveProject(mux, log, s.Project)
	serveSavedLogs(mux, s.SavedLogs)
	serveRegistry(mux, log, s.Registry)
	serveChecks(mux, log, s.Checks)
	serveMigrations(mux, s.Migrations)
	serveOwners(mux, log, s.Owners)
	serveGauge(mux, log, s.Gauge)
	serveLongRequests(mux, log, s.LongRequests)
	serveLender(mux, log, s.Lender)
	serveChecksums(mux, log, s.Checksummer)
	serveHistory(mux, log, s.History)
	stream(mux, pathLogs, func(r *http.Request, q exchange.LogQuery, stdout, stderr io.Writer) error {
		return s.Logs.Logs(r.Context(), q, stdout, stderr)
	})
	stream(mux, pathImage, func(r *http.Request, body fetchBody, to, _ io.Writer) error {
		return s.Images.Save(r.Context(), body.Image, to)
	})
	stream(mux, pathData, func(r *http.Request, o exchange.DataOrder, to, _ io.Writer) error {
		if s.Data == nil {
			return errors.New("this host does not serve data transfers")
		}
		return s.Data.Send(r.Context(), caller(r), o, to)
	})
	if s.Files != nil {
		mux.Handle("GET "+PathFiles+"/", s.Files)
	}
	mux.HandleFunc("POST "+pathSession, serveSession(s.Logs, log))
	mux.HandleFunc("GET "+pathPing, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	return mux
}

// progress returns the task progress, or nil on a host that runs no tasks.
func progress(t Tasks) []exchange.TaskProgress {
	if t == nil {
		return nil
	}
	return t.Progress()
}

func serve[In, Out any](mux *http.ServeMux, log *slog.Logger, path string, call func(*http.Request, In) (Out, error)) {
	mux.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
		var in In
		var out Out
		err := encodingOf(r.Header.Get("Content-Type")).decode(http.MaxBytesReader(w, r.Body, maxBody), &in)
		if err == nil {
			out, err = call(r, in)
		}
		e := encodingOf(r.Header.Get("Accept"))
		body, err := e.marshal(answerOf(out, err))
		respond(w, r, log, e, body, err)
	})
}

// respond sends an encoded answer, or the error that prevented its encoding.
func respond(w http.ResponseWriter, r *http.Request, log *slog.Logger, e encoding, body []byte, err error) {
	if err != nil {
		body, err = e.marshal(answerOf(none{}, fmt.Errorf("encode the response: %w", err)))
	}
	if err == nil {
		w.Header().Set("Content-Type", string(e))
		_, err = w.Write(body)
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		log.DebugContext(r.Context(), "cannot send response", "path", r.URL.Path, "err", err)
	}
}
