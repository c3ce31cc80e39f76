package tasks

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/state"
)

// interrupt runs a task until the daemon stops during a step.
func (f *restoreFixture) interrupt(w *work, step string) {
	f.t.Helper()
	ctx, stop := context.WithCancel(f.t.Context())
	defer stop()
	f.live.fail = map[string]error{step: context.Canceled}
	f.live.during = map[string]func(){step: stop}
	if cmd, ended := f.runner.do(ctx, f.c, w); ended {
		f.t.Fatalf("the task ended before its %s: %+v", step, cmd)
	}
	w.task, _ = f.c.Tasks.Get("db")
	f.live.fail = nil
	f.live.steps = nil
}

func TestRestoreRepeatsOnlyTheInterruptedStep(t *testing.T) {
	for step, want := range map[string]string{
		"load":  "drop account load check swap drop",
		"check": "drop account load check swap drop",
		"swap":  "swap drop",
		"drop":  "",
	} {
		t.Run(step, func(t *testing.T) {
			f := newRestoreFixture(t)
			w := f.begin(state.TaskRestore, "")
			f.interrupt(w, step)
			cmd := f.finish(w)
			if got := strings.Join(f.live.steps, " "); got != want || cmd.Error != "" || f.live.live != "backed up" {
				t.Errorf("steps %q, want %q; error %q, live data %q", got, want, cmd.Error, f.live.live)
			}
		})
	}
}

func TestLoadThatKeepsStoppingTheDaemonEnds(t *testing.T) {
	f := newRestoreFixture(t)
	w := f.begin(state.TaskRestore, "")
	for range maxLoadAttempts {
		f.interrupt(w, "load")
	}
	if cmd := f.finish(w); !strings.Contains(cmd.Error, "attempts") || len(f.live.steps) > 0 {
		t.Errorf("error %q, steps %q", cmd.Error, f.live.steps)
	}
}

func TestRestoreThatWasGivenUpNeverSwaps(t *testing.T) {
	f := newRestoreFixture(t)
	w := f.begin(state.TaskRestore, "")
	f.live.during = map[string]func(){"load": func() { f.commit(state.FinishTask{ID: w.task.ID, Service: "db", Error: "its host is lost"}) }}
	f.runner.do(t.Context(), f.c, w)

	var discarded map[string]bool
	for _, failure := range []error{errors.New("the server is starting"), nil, nil} {
		f.live.fail = map[string]error{"drop": failure}
		discarded, _ = f.runner.discardFailed(t.Context(), f.c, discarded)
	}
	if got := strings.Join(f.live.steps, " "); got != "account load check drop drop" {
		t.Errorf("steps %q", got)
	}
}

func TestRestoreOfAnEarlierVersionIsNotRepeated(t *testing.T) {
	f := newRestoreFixture(t)
	w := f.begin(state.TaskRestore, "")
	if err := os.WriteFile(filepath.Join(f.runner.Notes, w.task.ID), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := f.finish(w)
	f.runner.discardFailed(t.Context(), f.c, nil)
	if !strings.Contains(cmd.Error, "the daemon stopped") || !slices.Equal(f.live.steps, []string{"drop"}) {
		t.Errorf("error %q, steps %q", cmd.Error, f.live.steps)
	}
}

func TestUnfinishedSwapIsRepeatedAndNeverCalledUnchanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newRestoreFixture(t)
		f.live.fail = map[string]error{"swap": dump.ErrSwapUnfinished}
		cmd := f.run(state.TaskRestore, "")
		if steps := strings.Join(f.live.steps, " "); !strings.HasSuffix(steps, "swap swap") || cmd.Error == "" || cmd.Unchanged {
			t.Errorf("steps %q, result %+v", steps, cmd)
		}
	})
}
