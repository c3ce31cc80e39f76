package history_test

import (
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/observe/history"
)

// drive runs a policy against a rising and falling load as a leader does, with
// one decision per second from the frames of a Store. It returns all records.
func drive(t *testing.T, tape *history.Tape, begin time.Time, seconds int) []autoscale.Record {
	t.Helper()
	noise := rand.New(rand.NewPCG(1, uint64(begin.Unix())))
	policy := autoscale.Policy{Min: 1, Max: 20, Bands: autoscale.Bands{autoscale.CPU: {Above: .8, Below: .5}, autoscale.InFlight: autoscale.UpTo(50)}}
	store := history.New()
	store.Keep("web", policy.Span())
	desired := 3
	var lastOut, lastIn time.Time
	var all []autoscale.Record
	for second := range seconds {
		now := begin.Add(time.Duration(second)*time.Second + time.Duration(noise.IntN(3_000_000)))
		load := 4 + 3*math.Sin(float64(second)/900) + noise.NormFloat64()/5
		store.RecordFrame("web", autoscale.Frame{At: now, Counted: desired, Use: autoscale.Use{
			autoscale.CPU: min(1, load/float64(desired)), autoscale.Memory: .4 + float64(second)/1e6, autoscale.Requests: load * 53.7, autoscale.InFlight: float64(int(load * 4)),
			autoscale.LatencyP50: .01 + noise.Float64()/1000, autoscale.LatencyP95: .03 + noise.Float64()/100, autoscale.LatencyP99: .05 + noise.Float64()/50,
		}})
		in := autoscale.Input{Now: now, Policy: policy, Desired: desired, Ready: desired, Frames: store.Frames("web"), LastOut: lastOut, LastIn: lastIn, TimeToServe: 2 * time.Second}
		r := autoscale.Record{Input: in, Decision: autoscale.Decide(in), Algorithm: autoscale.Algorithm}
		if err := tape.Add("web", r); err != nil {
			t.Fatal(err)
		}
		if second%10 == 0 {
			if err := tape.Flush(now, now.AddDate(0, 0, -14)); err != nil {
				t.Fatal(err)
			}
		}
		all = append(all, r)
		switch d := r.Decision; {
		case d.To > d.From:
			lastOut = now
		case d.To < d.From:
			lastIn = now
		}
		desired = r.Decision.To
	}
	return all
}

func recorderOf(t *testing.T, dir string) *history.Recorder {
	t.Helper()
	return history.NewRecorder(history.RecorderOptions{Dir: dir, Host: "alpha", Log: slog.New(slog.NewTextHandler(io.Discard, nil))})
}

// A new process reads several hours of decisions, some of them packed. Each
// replays identically, and every point in time can be explained.
func TestReplayOfRecordedDecisions(t *testing.T) {
	dir := t.TempDir()
	begin := time.Date(2026, 3, 1, 11, 20, 0, 0, time.UTC)
	const seconds = 3600 + 3000
	all := drive(t, recorderOf(t, dir).Decisions, begin, seconds)
	changes := 0
	for _, r := range all {
		if r.Decision.Changes() {
			changes++
		}
	}
	if changes < 5 {
		t.Fatalf("the load made %d changes only", changes)
	}
	k := recorderOf(t, dir)
	end := all[len(all)-1].Input.Now
	got, err := k.Replay(t.Context(), exchange.DecidedQuery{Service: "web", From: begin, To: end})
	if err != nil {
		t.Fatal(err)
	}
	if got.Different != 0 || got.Changes != changes || got.Decisions < seconds/60 {
		t.Errorf("%d of %d decisions differ, %d changes of %d; the first is %+v", got.Different, got.Decisions, got.Changes, changes, got.First)
	}
	part, err := k.Replay(t.Context(), exchange.DecidedQuery{Service: "web", From: begin.Add(time.Hour), To: begin.Add(90 * time.Minute)})
	if err != nil || part.Decisions == 0 || part.Decisions >= got.Decisions || part.Oldest.Before(begin.Add(time.Hour)) {
		t.Errorf("of half an hour: %+v, %v", part, err)
	}
	for second := 100; second < len(all); second += 1597 {
		want := all[second].Decision
		at := all[second].Input.Now
		d, err := k.Decided(t.Context(), exchange.DecidedQuery{Service: "web", To: at})
		if err != nil || d == nil {
			t.Fatalf("at %s: %v, %v", at, d, err)
		}
		if d.Decision.To != want.To || d.Decision.Reason != want.Reason || d.Decision.From != want.From {
			t.Errorf("at %s: got %s to %d, want %s to %d", at, d.Decision.Reason, d.Decision.To, want.Reason, want.To)
		}
		if len(d.Turns) == 0 && want.Reason == autoscale.ReasonWithinBand {
			t.Errorf("at %s nothing would have changed it", at)
		}
	}
	if d, err := k.Decided(t.Context(), exchange.DecidedQuery{Service: "web", To: begin.Add(-time.Minute)}); d != nil || err != nil {
		t.Errorf("before the first: %v, %v", d, err)
	}
}

// A new leader's frames change as other hosts' data arrives, and a restart
// begins without frames.
func TestDiscontinuousDecisionsAreSelfContained(t *testing.T) {
	dir := t.TempDir()
	begin := time.Date(2026, 3, 1, 11, 0, 0, 0, time.UTC)
	drive(t, recorderOf(t, dir).Decisions, begin, 300)
	drive(t, recorderOf(t, dir).Decisions, begin.Add(400*time.Second), 300)
	k := recorderOf(t, dir)
	got, err := k.Replay(t.Context(), exchange.DecidedQuery{Service: "web", From: begin, To: begin.Add(time.Hour)})
	if err != nil || got.Different != 0 || got.Decisions < 10 || got.Newest.Before(begin.Add(600*time.Second)) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestADayOfDecisionsTakesLessThanTwoMegabytes(t *testing.T) {
	dir := t.TempDir()
	begin := time.Date(2026, 3, 1, 11, 0, 0, 0, time.UTC)
	tape := recorderOf(t, dir).Decisions
	drive(t, tape, begin, 3600)
	if err := tape.Flush(begin.Add(61*time.Minute), begin); err != nil {
		t.Fatal(err)
	}
	var files []string
	var size int64
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		size += info.Size()
		files = append(files, path)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d bytes an hour", size)
	if len(files) != 1 || 24*size > 2<<20 {
		t.Errorf("%d bytes an hour, in %s", size, files)
	}
}

func TestOldDecisionsAreRemoved(t *testing.T) {
	dir := t.TempDir()
	begin := time.Date(2026, 3, 1, 11, 0, 0, 0, time.UTC)
	tape := recorderOf(t, dir).Decisions
	drive(t, tape, begin, 100)
	drive(t, tape, begin.AddDate(0, 0, 10), 100)
	for _, c := range []struct{ day, want int }{{13, 2}, {15, 1}} {
		day, want := c.day, c.want
		if err := tape.Flush(begin.AddDate(0, 0, day), begin.AddDate(0, 0, day-14)); err != nil {
			t.Fatal(err)
		}
		files, err := filepath.Glob(filepath.Join(dir, "decisions", "service-web", "*"))
		if err != nil || len(files) != want {
			t.Errorf("day %d: %s, %v; want %d", day, files, err, want)
		}
	}
	if err := tape.Flush(begin.AddDate(0, 1, 0), begin.AddDate(0, 0, 17)); err != nil {
		t.Fatal(err)
	}
	if left, err := filepath.Glob(filepath.Join(dir, "decisions", "*")); err != nil || (!slices.Equal(left, nil) && !errors.Is(err, fs.ErrNotExist)) {
		t.Errorf("left: %s, %v", left, err)
	}
}

// The decision is one that the current rules would not make.
func TestDecisionsOfAnotherVersionAreNotRecomputed(t *testing.T) {
	k := recorderOf(t, t.TempDir())
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	old := autoscale.Record{
		Input:    autoscale.Input{Now: at, Policy: autoscale.Policy{Min: 1, Max: 9}, Desired: 6, Ready: 6, Frames: []autoscale.Frame{{At: at, Counted: 6}}},
		Decision: autoscale.Decision{At: at, From: 6, Wanted: 2, To: 6, Reason: autoscale.ReasonBursts},
	}
	if err := k.Decisions.Add("web", old); err != nil {
		t.Fatal(err)
	}
	q := exchange.DecidedQuery{Service: "web", From: at.Add(-time.Minute), To: at.Add(time.Minute)}
	if got, err := k.Replay(t.Context(), q); err != nil || got.Decisions != 1 || got.OtherVersion != 1 || got.Different != 0 {
		t.Errorf("replayed %+v, %v", got, err)
	}
	if got, err := k.Decided(t.Context(), q); err != nil || got == nil || got.Decision.Reason != autoscale.ReasonBursts || len(got.Turns) > 0 {
		t.Errorf("decided %+v, %v", got, err)
	}
}
