package sandbox

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/base/diskspace"
	"github.com/supervisord/supervisord/internal/decide/rehearsal"
)

func TestRunMeasuresOnlyTheNewJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(map[string]fakeJob{
			"migrate:1": {takes: 9 * time.Second, locks: 9 * time.Second, leaves: notes(2000, map[string]int{"id": 1, "title": 2})},
			"migrate:2": {takes: 3 * time.Second, locks: 2010 * time.Millisecond, leaves: notes(2500, map[string]int{"id": 1})},
			"seed:2":    {takes: time.Second, leaves: notes(2600, map[string]int{"id": 1})},
		})
		o := orderOf("migrate:2", "seed:2")
		o.Controls = runs("migrate:1")
		db, err := r.run(t.Context(), o)
		want := rehearsal.Database{
			Service: "db", Result: rehearsal.Passed, Host: "b", Backup: "db-9", Image: "postgres:16", BackupVersion: "15.8", Version: "16.4",
			Restored: true, RestoreSeconds: 2.5, Size: 2000, Jobs: []rehearsal.Job{{
				Service: "migrate", Result: rehearsal.Passed, Seconds: 3, Growth: 500,
				Tables:  []rehearsal.Table{{Database: "app", Name: "notes", ReadSeconds: 2, WriteSeconds: 2}},
				Removed: []rehearsal.Removal{{Database: "app", Table: "notes", Column: "title"}},
			}, {Service: "seed", Result: rehearsal.Passed, Seconds: 1, Growth: 100}},
		}
		if err != nil || !reflect.DeepEqual(db, want) {
			t.Errorf("got\n%+v, %v, want\n%+v", db, err, want)
		}
		r.wantCalls(t,
			"prepare, restore, settle, start migrate:1 in copy, start migrate:2 in copy, start seed:2 in copy, close, discard, release")
		phases := []rehearsal.Update{
			{Phase: "restore", Service: "db", Host: "b", Fraction: 0.5}, {Phase: "vacuum", Service: "db", Host: "b"},
			{Phase: "control", Service: "migrate", Host: "b"}, {Phase: "migrate", Service: "migrate", Host: "b"},
			{Phase: "migrate", Service: "seed", Host: "b"},
		}
		if got := slices.Compact(r.updates); !slices.Equal(got, phases) {
			t.Errorf("the updates are %+v, want %+v", got, phases)
		}
	})
}

func TestFailedJobIsTheLast(t *testing.T) {
	for controlExit, want := range []rehearsal.Result{rehearsal.Failed, rehearsal.Inconclusive} {
		inBubble(t, string(want), func(t *testing.T) {
			r := newRig(map[string]fakeJob{"migrate:1": {exitCode: controlExit}, "migrate:2": {exitCode: 3}})
			o := orderOf("migrate:2", "seed:2")
			o.Controls = runs("migrate:1")
			if job := r.onlyJob(t, o); job.Result != want || job.ExitCode != 3 {
				t.Errorf("the job is %+v, want %s with code 3", job, want)
			}
		})
	}
}

func TestJobIsStopped(t *testing.T) {
	for name, c := range map[string]struct {
		job            fakeJob
		limit, runsFor time.Duration
		want           string
	}{
		"at max_duration":        {fakeJob{connected: forever}, time.Minute, time.Minute, rehearsal.StoppedTimeout},
		"at the default timeout": {fakeJob{connected: forever}, 0, rehearsal.DefaultTimeout, rehearsal.StoppedTimeout},
		"without a connection":   {fakeJob{}, 0, idleLimit, rehearsal.StoppedIdle},
		"after its last session": {fakeJob{connected: 7 * time.Minute}, 0, 7*time.Minute + idleLimit, rehearsal.StoppedIdle},
	} {
		inBubble(t, name, func(t *testing.T) {
			c.job.takes, c.job.outputHangs = forever, true
			r, o := newRig(map[string]fakeJob{"migrate:2": c.job}), orderOf("migrate:2", "seed:2")
			o.Jobs[0].Limits.MaxDuration = c.limit
			// The job's last statement may still hold its locks.
			r.fails = failing("catalog", "migrate:2", 0)
			job := r.onlyJob(t, o)
			if job.Result != rehearsal.Failed || job.Stopped != c.want || job.ExitCode != -1 || int(job.Seconds) != int(c.runsFor.Seconds()) {
				t.Errorf("the job is %+v, want it stopped as %q after %s", job, c.want, c.runsFor)
			}
			if lines := r.output(); len(lines) > 0 {
				t.Errorf("the output is %q, want none", lines)
			}
			r.wantCalls(t, "prepare, restore, settle, start migrate:2 in copy, remove migrate:2, close, discard, release")
		})
	}
}

func TestControlMayExceedMaxDuration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, o := newRig(map[string]fakeJob{"migrate:1": {takes: time.Minute}}), orderOf("migrate:2")
		o.Controls = runs("migrate:1")
		o.Controls[0].Limits.MaxDuration = time.Second
		if db, err := r.run(t.Context(), o); err != nil || len(db.ActiveFailed) > 0 {
			t.Errorf("got %+v, %v, want no failed control", db, err)
		}
	})
}

func TestJobDoesNotPassWithoutMeasurements(t *testing.T) {
	for _, method := range []string{"sample", "catalog"} {
		inBubble(t, method, func(t *testing.T) {
			r := newRig(map[string]fakeJob{"migrate:2": {takes: 3 * time.Second}})
			r.fails = failing(method, "migrate:2", time.Second)
			_, err := r.run(t.Context(), orderOf("migrate:2"))
			wantError(t, err, method+" has met")
		})
		inBubble(t, method+" after a crash", func(t *testing.T) {
			r := newRig(map[string]fakeJob{"migrate:2": {takes: 3 * time.Second, exitCode: 1}})
			r.fails = failing(method, "migrate:2", time.Second)
			if job := r.onlyJob(t, orderOf("migrate:2")); job.Result != rehearsal.Failed || job.Growth != 0 || len(job.Removed) > 0 {
				t.Errorf("the job is %+v, want a failure without changes", job)
			}
		})
	}
}

func TestJobDoesNotStartWithoutAnObserver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(nil)
		r.fails = failing("sample", "", 0)
		_, err := r.run(t.Context(), orderOf("migrate:2"))
		wantError(t, err, "sample has met")
		r.wantCalls(t, "prepare, restore, settle, close, discard, release")
	})
}

func TestOutputArrivesInLines(t *testing.T) {
	long := "word " + strings.Repeat("x", maxLine)
	for name, c := range map[string]struct {
		job  fakeJob
		want []string
		lag  time.Duration
	}{
		"complete":  {fakeJob{output: "first line\n\n" + long + "cut\nno newline"}, []string{"first line", "word ...", "no newline"}, 0},
		"broken":    {fakeJob{output: "a\n", outputErr: errors.New("reset")}, []string{"a", "cannot read all of the job's output: reset"}, 0},
		"left open": {fakeJob{output: "a\nb", outputHangs: true}, []string{"a", "b"}, outputLag},
	} {
		inBubble(t, name, func(t *testing.T) {
			r, began := newRig(map[string]fakeJob{"migrate:2": c.job}), time.Now()
			job := r.onlyJob(t, orderOf("migrate:2"))
			if got := r.output(); !slices.Equal(got, c.want) || job.Result != rehearsal.Passed || job.Seconds != 0 {
				t.Errorf("the job is %+v with the output %.40q, want %.40q", job, got, c.want)
			}
			if lag := time.Since(began) - restoreTime; lag != c.lag {
				t.Errorf("the rehearsal has waited %s for the output, want %s", lag, c.lag)
			}
		})
	}
}

func TestOrdersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(map[string]fakeJob{"migrate:1": {takes: time.Minute}})
		var others sync.WaitGroup
		others.Go(func() {
			if _, err := r.Run(t.Context(), orderOf("migrate:1"), func(rehearsal.Update) {}); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
		impatient := errors.New("impatient")
		ctx, cancel := context.WithTimeoutCause(t.Context(), 10500*time.Millisecond, impatient)
		defer cancel()
		if _, err := r.run(ctx, orderOf("migrate:2")); !errors.Is(err, impatient) {
			t.Errorf("the canceled order has returned %v", err)
		}
		if want := slices.Repeat([]rehearsal.Update{{Phase: "queued", Service: "db", Host: "b"}}, 10); !slices.Equal(r.updates, want) {
			t.Errorf("the updates in the queue are %+v, want one each second", r.updates)
		}
		if db, err := r.run(t.Context(), orderOf("migrate:3")); err != nil || db.RestoreSeconds != restoreTime.Seconds() {
			t.Errorf("got %+v, %v, want a restore time without the wait", db, err)
		}
		others.Wait()
		const calls = "prepare, restore, settle, start migrate:%d in copy, close, discard, release"
		r.wantCalls(t, fmt.Sprintf(calls+", "+calls, 1, 3))
	})
}

func TestCancellationCleansUp(t *testing.T) {
	for after, calls := range map[time.Duration]string{
		time.Second: "prepare, restore, discard, release",
		time.Minute: "prepare, restore, settle, start migrate:2 in copy, close, discard, release",
	} {
		inBubble(t, after.String(), func(t *testing.T) {
			r, began := newRig(map[string]fakeJob{"migrate:2": {takes: forever, outputHangs: true}}), time.Now()
			interrupted := errors.New("interrupted")
			ctx, cancel := context.WithTimeoutCause(t.Context(), after, interrupted)
			defer cancel()
			if _, err := r.run(ctx, orderOf("migrate:2")); !errors.Is(err, interrupted) || time.Since(began) != after {
				t.Errorf("got %v after %s, want the cause after %s", err, time.Since(began), after)
			}
			r.wantCalls(t, calls)
			if job := r.onlyJob(t, orderOf("migrate:3")); job.Result != rehearsal.Passed {
				t.Errorf("the next order's job is %+v", job)
			}
		})
	}
}

func TestRejectedDumpFailsOnlyANewImage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, o := newRig(nil), orderOf("migrate:2")
		r.restoreErr = rehearsal.NotRestoredError{Err: errors.New("no such extension")}
		_, err := r.run(t.Context(), o)
		wantError(t, err, "no such extension")

		o.NewImage = true
		db, err := r.run(t.Context(), o)
		if err != nil || db.Result != rehearsal.Failed || db.Restored || !slices.Equal(r.output(), []string{"no such extension"}) {
			t.Errorf("got %+v, %v and the output %q, want a failure with its reason", db, err, r.output())
		}

		r.restoreErr = errors.New("the bucket is unreachable")
		_, err = r.run(t.Context(), o)
		wantError(t, err, "the bucket is unreachable")
	})
}

func TestPrivateOrderShowsNoRows(t *testing.T) {
	quoting := errors.New("duplicate key " + row)
	// A copy that has stopped adds its log to an error.
	withLog := func(err error) error { return fmt.Errorf("the temporary database stopped (%s): %w", row, err) }
	job := func(j fakeJob) func(*rig) { return func(r *rig) { r.jobs["migrate:2"] = j } }
	for name, c := range map[string]struct {
		arrange func(*rig)
		// wantErr is a part of the private order's error, or "" for a report.
		wantErr string
	}{
		"output":        {job(fakeJob{output: row + "\n"}), ""},
		"broken output": {job(fakeJob{outputErr: quoting}), ""},
		"renamed":       {job(fakeJob{leaves: notes(1000, map[string]int{"id": 1, row: 2})}), ""},
		"crash":         {func(r *rig) { r.jobs["migrate:2"], r.fails = fakeJob{exitCode: 1}, failing("catalog", "migrate:2", 0) }, ""},
		"restore": {
			func(r *rig) { r.restoreErr = rehearsal.NotRestoredError{Err: quoting} }, "phase restore failed; the daemon's log on b",
		},
		"vacuum":    {func(r *rig) { r.fails = failing("settle", "", 0) }, "phase vacuum failed"},
		"catalog":   {func(r *rig) { r.fails = failing("catalog", "migrate:2", 0) }, "phase migrate failed"},
		"wait":      {job(fakeJob{waitErr: quoting}), "phase migrate failed"},
		"full disk": {func(r *rig) { r.restoreErr = withLog(&diskspace.Error{}) }, "no space left"},
		"start on a stopped copy": {
			func(r *rig) { r.jobs["migrate:2"], r.wrap = fakeJob{startErr: errors.New("no such file")}, withLog },
			"migrate did not start: no such file",
		},
	} {
		inBubble(t, name, func(t *testing.T) {
			shown := func(private bool) (r *rig, text string, err error) {
				r, o := newRig(map[string]fakeJob{}), orderOf("migrate:2")
				c.arrange(r)
				o.Private = private
				db, err := r.run(t.Context(), o)
				return r, fmt.Sprint(db, err, r.updates), err
			}
			if _, text, _ := shown(false); !strings.Contains(text, row) && name != "full disk" {
				t.Errorf("an admin does not see the row: %s", text)
			}
			r, text, err := shown(true)
			if strings.Contains(text, row) {
				t.Errorf("invariant: a private order shows a row: %s", text)
			}
			if c.wantErr != "" {
				wantError(t, err, c.wantErr)
			} else if err != nil {
				t.Error(err)
			}
			if strings.HasPrefix(c.wantErr, "phase") && !strings.Contains(r.log.String(), row) {
				t.Errorf("the daemon's log lacks the cause: %s", &r.log)
			}
		})
	}
}
