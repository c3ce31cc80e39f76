package server

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func (s *server) order(r *http.Request, o api.TaskOrder) (any, error) {
	o, err := callerOf(r).qualifyOrder(s.current(r), o)
	if err != nil {
		return nil, err
	}
	if o.By == "" {
		o.By = "an operator"
	}
	s.Log.InfoContext(r.Context(), "task requested", "kind", o.Kind, "service", o.Service, "backup", o.Backup, "to", o.To, "by", o.By)
	before, _ := s.backend.Current()
	t, err := s.beginInTurn(r, o)
	if err != nil {
		return nil, notCommitted(err)
	}
	if state.IsSet(t.ID) {
		return s.begunSet(r, t, before), nil
	}
	if done, isDone := before.TaskResultOf(t.ID); isDone {
		return api.TaskAnswer{Task: t, Ended: true, Result: &done, Repeated: true}, nil
	}
	running, isRunning := before.Tasks.Get(t.Service)
	return api.TaskAnswer{Task: t, Repeated: isRunning && running.ID == t.ID}, nil
}

// taskAnswer returns the status of a task, or false if the task is unknown or
// no longer recorded.
func (s *server) taskAnswer(request *http.Request, id string) (api.TaskAnswer, bool) {
	if state.IsSet(id) {
		return s.setAnswer(request, id)
	}
	return s.answerIn(request, s.view(request), id)
}

func (s *server) answerIn(request *http.Request, v view, id string) (api.TaskAnswer, bool) {
	if r, ok := v.TaskResultOf(id); ok {
		r.Error = v.about(r.Service, r.Error)
		a := api.TaskAnswer{Ended: true, Task: r.Task, Result: &r, Restored: plan.RestoredBy(v.For(r.Service), r)}
		if b, ok := v.FindBackup(r.Backup); ok && r.Error == "" {
			made := v.backupOf(b)
			a.Record = &made
		}
		return a, true
	}
	for t := range v.Tasks.Values() {
		if t.ID != id {
			continue
		}
		a := api.TaskAnswer{Task: t}
		for _, p := range s.backend.TaskProgress(request.Context(), t.Host) {
			if p.ID == id {
				a.Progress = &p
			}
		}
		return a, true
	}
	return api.TaskAnswer{}, false
}

func noTask(id string) error {
	return &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("task %q not found or expired", id)}
}

func (s *server) task(r *http.Request) (any, error) {
	a, ok := s.taskAnswer(r, r.PathValue("id"))
	if !ok {
		return nil, noTask(r.PathValue("id"))
	}
	return a, nil
}

// progressEvery is the interval between events in a progress stream.
const progressEvery = 500 * time.Millisecond

// taskStream serves GET /v1/tasks/{id}/stream. It sends a server-sent event
// with a TaskAnswer every half second. The last event has the result.
func (s *server) taskStream(w http.ResponseWriter, r *http.Request) {
	id := r.PathValue("id")
	a, ok := s.taskAnswer(r, id)
	if !ok {
		s.fail(w, r, noTask(id))
		return
	}
	out, err := s.beginStream(w, r)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	defer out.end()
	w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
	tick := time.NewTicker(progressEvery)
	defer tick.Stop()
	for {
		text, err := json.Marshal(a)
		if err != nil {
			s.Log.ErrorContext(r.Context(), "cannot encode response", "path", r.URL.Path, "err", err)
			return
		}
		out.printf("data: %s\n\n", out.redact(text))
		if out.flush() != nil || a.Ended || !ok {
			return
		}
		select {
		case <-r.Context().Done():
			return
		case <-s.Stopping:
			return
		case <-tick.C:
			a, ok = s.taskAnswer(r, id)
		}
	}
}

// relocate returns a handler that moves or recovers a service's data to another
// host.
func (s *server) relocate(kind state.TaskKind) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		var body api.Relocation
		if err := readBody(r, &body); err != nil {
			return nil, err
		}
		how := state.RestoreOptions{Empty: body.Empty, Trust: body.Trust, Join: body.Join}
		return s.order(r, api.TaskOrder{Kind: kind, Service: r.PathValue("name"), To: body.Host, Backup: body.Backup,
			RestoreOptions: how, By: body.By})
	}
}

func (s *server) cancel(r *http.Request) (any, error) {
	var body api.Cancel
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	c := s.current(r)
	if body.Service != "" {
		body.Service = callerOf(r).qualify(body.Service)
	}
	k, err := plan.ChooseCancellation(c, body.Service, cmp.Or(body.By, "an operator"))
	if refusal, refused := errors.AsType[*plan.Refusal](err); refused {
		e := &api.Error{Status: http.StatusConflict, Message: refusal.Message, Hint: refusal.Hint}
		if refusal.Reason == plan.RefusalUnknown {
			e.Status = http.StatusNotFound
		}
		return nil, e
	} else if err != nil {
		return nil, err
	}
	s.Log.InfoContext(r.Context(), "cancellation requested", "project", c.Scope(), "task", k.Task.ID, "rollback", k.Rollback, "by", body.By)
	if k.Task.ID == "" {
		k.Command = c.Scoped(k.Command)
	}
	if err := s.proposeIfSupported(r, k.Command); err != nil {
		return nil, err
	}
	_, wasLoading := c.LoadingRollback()
	done := api.Canceled{Rollback: k.Rollback, Paused: k.Rollback != 0 && !wasLoading && s.current(r).Rollout.Paused}
	if k.Task.ID != "" {
		done.Task = &k.Task
	}
	return done, nil
}

// beginInTurn starts a task once no other kind of operation blocks it. A migration may outlast any client's
// timeout, so the task waits for that instead of the request.
func (s *server) beginInTurn(r *http.Request, o api.TaskOrder) (state.Task, error) {
	o.AfterMigration = turnLimitOf(r) > 0
	hasTask := func() bool {
		c := s.current(r)
		source, _ := c.FindBackup(o.Backup)
		running, exists := c.Tasks.Get(cmp.Or(source.Service, o.Service))
		return exists && !running.IsScheduledRestoreTest()
	}
	var t state.Task
	err := inTurn(r, hasTask, func() (err error) {
		t, err = s.backend.BeginTask(r.Context(), o)
		return err
	})
	return t, err
}

// inTurn repeats start while another operation blocks it. It does not wait if isDuplicate reports an
// operation of the same kind, so that a repeated request is not carried out twice.
func inTurn(r *http.Request, isDuplicate func() bool, start func() error) error {
	deadline := time.Now().Add(turnLimitOf(r))
	for {
		err := start()
		if !exchange.IsBusy(err) || isDuplicate() || !time.Now().Before(deadline) {
			return err
		}
		select {
		case <-r.Context().Done():
			return err
		case <-time.After(exchange.TurnInterval):
		}
	}
}

func turnLimitOf(r *http.Request) time.Duration {
	if r.Header.Get(exchange.WaitHeader) == "false" {
		return 0
	}
	return exchange.TurnLimit
}
