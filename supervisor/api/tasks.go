package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// TaskAnswer is the response to GET /v1/tasks/{id} and to the calls that start
// a task.
type TaskAnswer struct {
	// Ended is set once the task has finished, and Result then holds its
	// outcome.
	Ended    bool              `json:"ended"`
	Task     state.Task        `json:"task"`
	Result   *state.TaskResult `json:"result,omitempty"`
	Progress *TaskProgress     `json:"progress,omitempty"`
	// Record is the backup that the task created.
	Record *Backup `json:"record,omitempty"`
	// Restored lists the services whose data a successful restore has replaced. The restore
	// is complete for their clients only once they are ready again.
	Restored []string `json:"restored,omitempty"`
	// Repeated is set if a request has started nothing, because Task is the same restore. That task is running
	// or has just finished.
	Repeated bool `json:"repeated,omitempty"`
}

func (s *server) order(r *http.Request, o TaskOrder) (any, error) {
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
	if done, isDone := before.TaskResultOf(t.ID); isDone {
		return TaskAnswer{Task: t, Ended: true, Result: &done, Repeated: true}, nil
	}
	running, isRunning := before.Tasks.Get(t.Service)
	return TaskAnswer{Task: t, Repeated: isRunning && running.ID == t.ID}, nil
}

// taskAnswer returns the status of a task, or false if the task is unknown or
// no longer recorded.
func (s *server) taskAnswer(request *http.Request, id string) (TaskAnswer, bool) {
	v := s.view(request)
	if r, ok := v.TaskResultOf(id); ok {
		r.Error = v.about(r.Service, r.Error)
		a := TaskAnswer{Ended: true, Task: r.Task, Result: &r, Restored: plan.RestoredBy(v.For(r.Service), r)}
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
		a := TaskAnswer{Task: t}
		for _, p := range s.backend.TaskProgress(request.Context(), t.Host) {
			if p.ID == id {
				a.Progress = &p
			}
		}
		return a, true
	}
	return TaskAnswer{}, false
}

func noTask(id string) error {
	return &Error{Status: http.StatusNotFound, Message: fmt.Sprintf("task %q not found or expired", id)}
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

// Relocation is the body of POST /v1/services/{name}/move and recover.
type Relocation struct {
	// Host is the host that receives the service's data. Backup is the backup
	// to recover from.
	Host   string `json:"host"`
	Backup string `json:"backup,omitempty"`
	By     string `json:"by,omitempty"`
	// Empty makes a recovery start the service without data. With neither Empty nor
	// Backup, a recovery uses the newest backup that restores.
	Empty bool `json:"empty,omitempty"`
	// Trust lets a recovery use backups whose checksums the cluster has not recorded.
	Trust bool `json:"trust,omitempty"`
	// Join lets a move switch to the destination's copy of shared storage. The service's own
	// copy is stored alongside it.
	Join bool `json:"join,omitempty"`
}

// relocate returns a handler that moves or recovers a service's data to another
// host.
func (s *server) relocate(kind state.TaskKind) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		var body Relocation
		if err := readBody(r, &body); err != nil {
			return nil, err
		}
		how := state.RestoreOptions{Empty: body.Empty, Trust: body.Trust, Join: body.Join}
		return s.order(r, TaskOrder{Kind: kind, Service: r.PathValue("name"), To: body.Host, Backup: body.Backup,
			RestoreOptions: how, By: body.By})
	}
}
