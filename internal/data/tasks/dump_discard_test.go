package tasks

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/state"
)

// failHealthCheck leaves the database's instance starting.
func (f *restoreFixture) failHealthCheck() {
	i, _ := f.c.PrimaryOf("db")
	i.Phase = state.Starting
	f.c.Instances = f.c.Instances.Put(i.ID, i)
}

func (f *restoreFixture) abandonRestore() {
	w := f.begin(state.TaskRestore, "")
	f.commit(state.FinishTask{ID: w.task.ID, Service: "db", Error: "its host is lost"})
}

func TestSwapIsRepeatedOnAnInstanceThatIsNotReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newRestoreFixture(t)
		w := f.begin(state.TaskRestore, "")
		f.interrupt(w, "swap")
		f.failHealthCheck()
		if cmd := f.finish(w); cmd.Error != "" || f.live.live != "backed up" {
			t.Errorf("error %q, live data %q", cmd.Error, f.live.live)
		}
	})
}

func TestCopyIsDroppedOnAnInstanceThatIsNotReady(t *testing.T) {
	f := newRestoreFixture(t)
	f.abandonRestore()
	f.failHealthCheck()
	for _, down := range []error{errors.New("connection refused"), nil} {
		f.live.fail = map[string]error{"ready": down}
		discarded, failed := f.runner.discardFailed(t.Context(), f.c, nil)
		if waits := f.runner.awaitsServer(f.c, discarded); failed || waits != (down != nil) {
			t.Errorf("with the error %v: failed %t, waits %t", down, failed, waits)
		}
	}
	if got := strings.Join(f.live.steps, " "); got != "drop" {
		t.Errorf("steps %q", got)
	}
}

func TestEarlierCopyIsDroppedBeforeARestoreAndNotDuringIt(t *testing.T) {
	f := newRestoreFixture(t)
	f.abandonRestore()
	stale := f.c
	discard := func() { f.runner.discardFailed(t.Context(), stale, nil) }
	f.live.during = map[string]func(){"load": discard, "swap": discard}
	cmd := f.run(state.TaskRestore, "")
	if got := strings.Join(f.live.steps, " "); got != "drop account load check swap drop" || cmd.Error != "" {
		t.Errorf("steps %q, error %q", got, cmd.Error)
	}
}

func TestFaultFoundByTheSwapFailsARestoreTest(t *testing.T) {
	for damaged, fault := range map[bool]error{false: dump.ErrIncomplete, true: errors.Join(dump.ErrIncomplete, dump.ErrMismatch)} {
		f := newRestoreFixture(t)
		f.live.fail = map[string]error{"swap": fault}
		f.scratch.fail = f.live.fail
		if cmd := f.run(state.TaskRestore, ""); cmd.Error != "" {
			t.Errorf("a restore whose data is in use has failed: %s", cmd.Error)
		}
		if cmd := f.run(state.TaskRestoreTest, ""); cmd.Error == "" || cmd.Damaged != damaged || !f.options["scratch"].Strict {
			t.Errorf("%v: %+v", fault, cmd)
		}
	}
}
