package state_test

import (
	"bytes"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

func TestGracePeriod(t *testing.T) {
	unset, db := state.Container{StopGrace: state.DefaultStopGrace}, &state.Database{Engine: "redis"}
	for _, tc := range []struct {
		name    string
		service state.Service
		want    time.Duration
	}{
		{"stateless", state.Service{Container: unset}, 10 * time.Second},
		{"stateful", state.Service{Container: unset, Stateful: true}, time.Minute},
		{"database", state.Service{Container: unset, Database: db}, 5 * time.Minute},
		{"database known from x-backup", state.Service{Container: unset, Backup: &state.Backup{}}, 5 * time.Minute},
		{"database with 3s", state.Service{Container: state.Container{StopGrace: 3 * time.Second}, Database: db}, 3 * time.Second},
		{"database with 10s", state.Service{Container: unset, ExplicitGrace: true, Database: db}, 10 * time.Second},
		{"job with a database image", state.Service{Container: unset, Database: db, Job: &state.Job{}}, 10 * time.Second},
	} {
		if got := tc.service.GracePeriod(); got != tc.want {
			t.Errorf("%s: got %s, want %s", tc.name, got, tc.want)
		}
	}
}

// In the log, a daemon of format 5 rolls a running worker back and marks it as completed.
func TestWorkerMarkedDoneByOldRollbackIsSupervised(t *testing.T) {
	data, err := os.ReadFile("testdata/v6-lifecycle.log")
	if err != nil {
		t.Fatal(err)
	}
	c, marked := state.New(), false
	for line := range bytes.Lines(data) {
		p, err := state.Decode(line)
		if err != nil {
			t.Fatal(err)
		}
		var errs []error
		if c, errs = state.Apply(c, c.Index+1, p); errors.Join(errs...) != nil {
			t.Fatal(errs)
		}
		if _, rollback := p.Commands[0].(state.RollBack); rollback {
			run, _ := c.Jobs.Get("worker")
			marked = run.State == state.JobCompleted
			if c.Completed("worker") {
				t.Error("the worker counts as completed although it never exited")
			}
		}
	}
	if !marked {
		t.Error("the rollback does not replay as it did in format 5")
	}
}

func TestKillIsReportedOnceAndNotAsCleanStop(t *testing.T) {
	l := founded(t)
	l.apply(place("db", 1))
	id, _, _ := l.Instances.First()
	kill := state.ReportKill{ID: id, Reason: "too slow"}
	if errs := l.apply(kill); !errors.Is(errs[0], state.ErrRefused) {
		t.Errorf("kill of an instance that is not stopping: %v", errs[0])
	}
	l.apply(state.Drain{ID: id})
	before := l.LastEvent
	if err := errors.Join(l.apply(kill, kill, state.Gone{ID: id})...); err != nil {
		t.Fatal(err)
	}
	events := l.EventsAfter(before)
	if len(events) != 1 || events[0].Kind != state.EventInstanceKilled || events[0].Severity != state.SeverityError {
		t.Errorf("events: %+v", events)
	}
}
