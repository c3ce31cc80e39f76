package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"mime"
	"net/http"
	"strings"

	"github.com/supervisord/supervisord/internal/decide/dbversion"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/supervisor/api"
)

// maxBody is the maximum body size of a modifying call.
const maxBody = 4 << 10

// scale holds a service at a count or releases the hold, and responds with the
// updated service.
func (s *server) scale(r *http.Request) (any, error) {
	name := r.PathValue("name")
	body, err := readScale(r)
	if err != nil {
		return nil, err
	}
	c := s.current(r)
	if _, ok := c.Spec.Services[name]; !ok {
		return nil, noService(name)
	}
	if err := checkCount(c, c.Spec.Services[name], body.Count); err != nil {
		return nil, err
	}
	if err := s.propose(r, state.Hold{Service: name, Count: body.Count}); err != nil {
		return nil, err
	}
	count := slog.String("count", "auto")
	if body.Count != nil {
		count = slog.Int("count", *body.Count)
	}
	s.Log.InfoContext(r.Context(), "scaling requested", "service", name, count)
	v := s.view(r)
	if _, ok := v.Spec.Services[name]; !ok {
		return nil, noService(name)
	}
	return v.service(name), nil
}

// operate returns a handler that commits an operator's command for a service.
func (s *server) operate(command func(service, by string) state.Command) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		name := r.PathValue("name")
		var body api.Operator
		if err := readBody(r, &body); err != nil {
			return nil, err
		}
		c := s.current(r)
		if _, ok := c.Spec.Services[name]; !ok {
			return nil, noService(name)
		}
		if body.By == "" {
			return nil, invalid(`body: "by" is required to record who made the request`)
		}
		cmd := command(name, body.By)
		s.Log.InfoContext(r.Context(), "service change requested", "command", state.Kind(cmd), "service", name, "by", body.By)
		if err := s.propose(r, cmd); err != nil {
			return nil, err
		}
		return api.Operated{Service: s.view(r).service(name), LastEvent: c.LastEvent}, nil
	}
}

func (s *server) stop(r *http.Request) (any, error) {
	down, err := boolParam(r, "down")
	if err != nil {
		return nil, err
	}
	down = down && s.current(r).Supports(stateformat.ExactDeploys)
	return s.operate(func(name, by string) state.Command { return state.StopService{Service: name, By: by, Down: down} })(r)
}

// runJob returns a handler that runs a job once, in addition to its scheduled
// and release runs.
func (s *server) runJob() func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		name := r.PathValue("name")
		var body api.JobOrder
		if err := readBody(r, &body); err != nil {
			return nil, err
		}
		c := s.current(r)
		if _, ok := c.Spec.Services[name]; !ok {
			return nil, noService(name)
		}
		if !c.Spec.Services[name].Once() {
			return nil, &api.Error{
				Status: http.StatusConflict, Message: name + " is a long-running service, not a job",
				Hint: `a job has x-schedule, or has restart: "no" or on-failure and another service that waits for it to complete`,
			}
		}
		s.Log.InfoContext(r.Context(), "job run requested", "service", name, "by", body.By)
		if err := s.propose(r, state.RunJob{Service: name, By: body.By, Args: body.Args, Again: true}); err != nil {
			return nil, err
		}
		return api.JobBegun{Service: s.view(r).service(name), LastEvent: c.LastEvent}, nil
	}
}

// propose commits a command and converts any failure to an API error.
func (s *server) propose(r *http.Request, cmd state.Command) error {
	if err := s.backend.Propose(r.Context(), cmd); err != nil {
		return notCommitted(err)
	}
	return nil
}

// notCommitted converts a backend failure to an API error.
func notCommitted(err error) error {
	if _, ours := errors.AsType[*api.Error](err); ours {
		return err
	}
	if e, ok := errors.AsType[*state.UnconfirmedError](err); ok {
		return unconfirmed(e)
	}
	if e, ok := errors.AsType[*dbversion.Error](err); ok {
		return versionConflict(e)
	}
	if errors.Is(err, state.ErrRefused) {
		return &api.Error{Status: http.StatusConflict, Message: reasonOf(err)}
	}
	return uncommitted(err)
}

func versionConflict(e *dbversion.Error) error {
	return &api.Error{Status: http.StatusConflict, Message: e.Error(), Hint: "nothing was changed; " + e.Hint()}
}

func uncommitted(err error) error {
	return &api.Error{
		Status:  http.StatusServiceUnavailable,
		Message: "the change may not have been committed: " + err.Error(),
		Hint:    "changes require a leader; check supervisord status and try again",
	}
}

// reasonOf returns the reason in a refusal, without its prefix.
func reasonOf(err error) string {
	_, reason, found := strings.Cut(err.Error(), state.ErrRefused.Error()+": ")
	if !found {
		return err.Error()
	}
	return reason
}

func readScale(r *http.Request) (api.Scale, error) {
	var body struct {
		Count json.RawMessage `json:"count"`
	}
	if err := readBody(r, &body); err != nil {
		return api.Scale{}, err
	}
	if body.Count == nil {
		return api.Scale{}, invalid(`body: "count" is required: expected a number, or null to resume autoscaling`)
	}
	var scale api.Scale
	if err := json.Unmarshal(body.Count, &scale.Count); err != nil {
		return api.Scale{}, invalid(`body: "count": expected an integer or null`)
	}
	callerOf(r).note("count", strings.Replace(string(body.Count), "null", "auto", 1))
	return scale, nil
}

// readBody decodes a request body that holds exactly one JSON value without
// unknown fields. It passes the value through caller.admitBody.
func readBody(r *http.Request, into any) error { return readBodyOf(r, maxBody, into) }

// readBodyOf is like readBody with a custom size limit.
func readBodyOf(r *http.Request, limit int64, into any) error {
	kind, _, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if err != nil || kind != "application/json" {
		return &api.Error{Status: http.StatusUnsupportedMediaType, Message: "the body's Content-Type is not application/json"}
	}
	decoder := json.NewDecoder(http.MaxBytesReader(nil, r.Body, limit))
	decoder.DisallowUnknownFields()
	err = decoder.Decode(into)
	if err == nil {
		// Read on, so that trailing data is not silently ignored.
		if _, err = decoder.Token(); errors.Is(err, io.EOF) {
			return callerOf(r).admitBody(into)
		}
		if err == nil {
			err = errors.New("it contains more than one JSON value")
		}
	}
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return &api.Error{Status: http.StatusRequestEntityTooLarge, Message: fmt.Sprintf("the body is too large: the limit is %d KiB", limit>>10)}
	}
	return invalid("body: %v", err)
}

// purge removes cached responses from nginx on every host.
func (s *server) purge(r *http.Request) (any, error) {
	name := r.PathValue("name")
	c := s.current(r)
	if _, ok := c.Spec.Services[name]; !ok {
		return nil, noService(name)
	}
	var body api.Purge
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	if body.Path != "" && !strings.HasPrefix(body.Path, "/") {
		return nil, invalid("path %q: must start with a slash", body.Path)
	}
	hosts, err := s.backend.PurgeCache(r.Context(), name, body.Path)
	return api.Purged{Hosts: hosts}, err
}

// checkCount returns an error if the hosts can never run a number of instances, because
// each instance needs its own host port or address.
func checkCount(c state.Cluster, s state.Service, count *int) error {
	hosts := 0
	for h := range c.Hosts.Values() {
		if _, against := s.Placement.Against(h); !against {
			hosts++
		}
	}
	if pool := c.Main().Spec.HostPool; pool != nil {
		if _, against := s.Placement.Against(state.Host{Labels: pool.Labels}); !against {
			joined := c.Hosts.Len() - len(c.PermanentHosts())
			hosts += max(0, pool.Max-joined)
		}
	}
	if s.OneHost {
		hosts = 1
	}
	most := s.Container.PerHost() * hosts
	if count == nil || s.Stateful || most == 0 || *count <= most {
		return nil
	}
	return &api.Error{
		Status:  http.StatusConflict,
		Message: fmt.Sprintf("%s has a fixed host port or address, so the cluster can run at most %d of its instances, not %d", s.Name, most, *count),
		Hint:    "replace the published port with x-ingress, or add hosts",
	}
}
