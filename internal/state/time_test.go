package state_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// calendar lists the times that are not shifted when cluster time is set back,
// because certificates and schedules follow the calendar, and the WAL has its own times.
var calendar = []string{
	"not_before", "not_after", "renew_at", "next", "verify_next",
	"host_certificates", "denied", "spec", "copies", "bases", "gaps", "unknown",
}

// TestNothingHasHappenedAheadOfTheClustersTime sets the time back in states
// that cover every feature.
func TestNothingHasHappenedAheadOfTheClustersTime(t *testing.T) {
	snapshots, err := filepath.Glob("testdata/*.state.json")
	if err != nil || len(snapshots) == 0 {
		t.Fatalf("%v: %v", snapshots, err)
	}
	for _, path := range snapshots {
		t.Run(filepath.Base(path), func(t *testing.T) {
			f, err := os.Open(path)
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			c, err := state.Read(f)
			if err != nil {
				t.Fatal(err)
			}
			const back = 1000 * time.Hour
			after, errs := state.Apply(c, c.Index+1, state.Proposal{At: c.Time, Commands: []state.Command{state.CorrectTime{By: -back}}})
			if errs[0] != nil || !after.Time.Equal(c.Time.Add(-back)) {
				t.Fatalf("it is %s, was %s: %v", after.Time, c.Time, errs)
			}
			was, is := times(t, c), times(t, after)
			for where, at := range was {
				// Certificate orders have a next time, like schedules, but it
				// is a retry time and is shifted.
				isOrder := strings.Contains(where, "/cert_orders") || (strings.HasPrefix(where, "/domains/") && strings.Contains(where, "/order/"))
				stays := !isOrder && slices.ContainsFunc(calendar, func(name string) bool { return strings.Contains(where, "/"+name) })
				switch {
				case stays, strings.HasPrefix(where, "/backups/") && c.Supports(stateformat.DataFacts):
				case at.After(c.Time):
					at = at.Add(-back)
				case at.After(after.Time):
					at = after.Time
				}
				if !is[where].Equal(at) {
					t.Errorf("%s is %s, want %s", where, is[where], at)
				}
			}
			if len(was) == 0 {
				t.Errorf("there are no times")
			}
		})
	}
}

// times returns all times in a state except the cluster time, keyed by path.
func times(t *testing.T, c state.Cluster) map[string]time.Time {
	t.Helper()
	var tree any
	if err := json.Unmarshal(bytesOf(t, c), &tree); err != nil {
		t.Fatal(err)
	}
	all := map[string]time.Time{}
	var walk func(string, any)
	walk = func(where string, v any) {
		switch v := v.(type) {
		case map[string]any:
			for k, one := range v {
				walk(where+"/"+k, one)
			}
		case []any:
			for n, one := range v {
				walk(fmt.Sprintf("%s/%d", where, n), one)
			}
		case string:
			if at, err := time.Parse(time.RFC3339Nano, v); err == nil && where != "/time" {
				all[where] = at
			}
		}
	}
	walk("", tree)
	return all
}

// A schedule that ran too early does not run again, and a schedule that would
// wait for a year is recomputed.
func TestSchedulesRearmAfterLargeTimeCorrection(t *testing.T) {
	for back, want := range map[time.Duration]string{time.Hour: "@daily", 1000 * time.Hour: ""} {
		c := state.New()
		next := epoch.Add(24 * time.Hour)
		c.Time, c.BackupLines = epoch, c.BackupLines.Put("db", state.BackupLine{Service: "db", Schedule: "@daily", Next: next})
		c.Jobs = c.Jobs.Put("report", state.JobRun{Service: "report", Schedule: "@daily", Next: next})
		c, _ = state.Apply(c, 1, state.Proposal{At: epoch, Commands: []state.Command{state.CorrectTime{By: -back}}})
		line, _ := c.BackupLines.Get("db")
		job, _ := c.Jobs.Get("report")
		if line.Schedule != want || job.Schedule != want || !line.Next.Equal(next) || !job.Next.Equal(next) {
			t.Errorf("%s back: got %+v and %+v, want schedule %q", back, line, job, want)
		}
	}
}

func TestTheTimeIsCorrectedBothWays(t *testing.T) {
	l := founded(t)
	before := l.Time
	l.apply(state.CorrectTime{By: time.Hour})
	if passed := l.Time.Sub(before); passed != time.Hour+time.Second {
		t.Errorf("%s passed", passed)
	}
	back := state.Proposal{At: l.Time, Commands: []state.Command{state.CorrectTime{By: -time.Hour}}, Corrections: 1}
	c, _ := state.Apply(l.Cluster, l.index+1, back)
	for _, tc := range []struct {
		name        string
		at          time.Time
		corrections int
		want        time.Time
	}{
		{"a minute later", before.Add(time.Minute), 2, before.Add(time.Minute)},
		{"proposed before the correction, and late", l.Time, 1, c.Time},
	} {
		if later, _ := state.Apply(c, l.index+2, state.Proposal{At: tc.at, Corrections: tc.corrections}); !later.Time.Equal(tc.want) {
			t.Errorf("%s: it is %s, want %s", tc.name, later.Time, tc.want)
		}
	}
}
