package history

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

var (
	noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	web  = exchange.Subject{Kind: exchange.OfService, Name: "web"}
)

// load returns the measurements of web for one second. The values differ from
// second to second.
func load(at time.Time) *row {
	var r row
	r.set(measured, 2)
	r.set(cpu, float64(at.Unix()%100)/100)
	r.set(requests, float64(at.Unix()%7))
	r.buckets = []uint64{0, 1, uint64(at.Unix() % 3)}
	return &r
}

func read(t *testing.T, s *Series, from time.Time, step time.Duration, steps int) exchange.Recording {
	t.Helper()
	got, err := s.Read(exchange.RecordedQuery{Subjects: []exchange.Subject{web}, From: from, Step: step, Steps: steps})
	if err != nil {
		t.Fatal(err)
	}
	return got[0]
}

// expect compares got with the means of the per-second values that were added.
func expect(t *testing.T, got exchange.Recording, from time.Time, step time.Duration, steps int, has func(at time.Time) bool) {
	t.Helper()
	for n := range steps {
		sum, count := 0., 0
		for at := from.Add(time.Duration(n) * step); at.Before(from.Add(time.Duration(n+1) * step)); at = at.Add(time.Second) {
			if has(at) {
				sum += float64(at.Unix()%100) / 100
				count++
			}
		}
		figure := exchange.Unknown()
		if figures := got.Columns[exchange.ColumnCPU]; figures != nil {
			figure = figures[n]
		}
		if figure.Known() != (count > 0) || (count > 0 && math.Abs(float64(figure)-sum/float64(count)) > 1e-6) {
			t.Fatalf("step %d of %s: got %v, want the mean of %d seconds, %f", n, step, figure, count, sum/float64(count))
		}
	}
}

func TestMetricsRetentionTiers(t *testing.T) {
	dir := t.TempDir()
	s := NewSeries(dir)
	const hours = 26
	end := noon.Add(hours * time.Hour)
	for at := noon; at.Before(end); at = at.Add(time.Second) {
		s.add(at, web, load(at))
		if at.Unix()%600 == 0 {
			if err := s.Flush(); err != nil {
				t.Fatal(err)
			}
		}
	}
	all := func(at time.Time) bool { return !at.Before(noon) && at.Before(end) }
	for _, tc := range []struct {
		name  string
		from  time.Time
		step  time.Duration
		steps int
	}{
		{"seconds", end.Add(-50 * time.Minute), time.Second, 3000},
		{"up to now and beyond", end.Add(-20 * time.Second), time.Second, 40},
		{"tens", end.Add(-20 * time.Hour), 10 * time.Second, 7200},
		{"halves of a minute", end.Add(-5 * time.Hour), 30 * time.Second, 600},
		{"minutes", noon, time.Minute, hours * 60},
		{"hours", noon.Add(-time.Hour), time.Hour, hours + 1},
	} {
		t.Run(tc.name, func(t *testing.T) { expect(t, read(t, s, tc.from, tc.step, tc.steps), tc.from, tc.step, tc.steps, all) })
	}
	t.Run("older than a second is kept", func(t *testing.T) {
		// A coarser tier is used: every second of a minute has that minute's
		// mean.
		got := read(t, s, noon, time.Second, 120).Columns[exchange.ColumnCPU]
		if got[0] != got[59] || got[60] != got[119] || !got[0].Known() || got[0] == got[60] {
			t.Errorf("got %v", got)
		}
	})
	t.Run("a new process reads the same", func(t *testing.T) {
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		again := NewSeries(dir)
		again.add(end, web, load(end))
		expect(t, read(t, again, end.Add(-30*time.Minute), time.Second, 1800), end.Add(-30*time.Minute), time.Second, 1800, all)
	})
	t.Run("size", func(t *testing.T) {
		var size int64
		err := filepath.WalkDir(dir, func(_ string, d os.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			info, err := d.Info()
			size += info.Size()
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("%d bytes after %d hours", size, hours)
		if size > 1<<20 {
			t.Errorf("a service takes %d bytes", size)
		}
	})
}

func TestOldMetricsAreRemoved(t *testing.T) {
	dir := t.TempDir()
	s := NewSeries(dir)
	for day := range 40 {
		at := noon.AddDate(0, 0, day)
		s.add(at, web, load(at))
		s.add(at.Add(2*time.Minute), web, load(at))
		if err := s.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	for name, most := range map[string]int{"1s": 6, "10s": 8, "1m": 32} {
		if kept := segments(filepath.Join(dir, name)); len(kept) == 0 || len(kept) > most {
			t.Errorf("%s: %d segments, want 1 to %d", name, len(kept), most)
		}
	}
}

func TestSizeLimitRemovesOldestSegments(t *testing.T) {
	dir := t.TempDir()
	s := NewSeries(dir)
	s.limit = 10_000
	for minute := range 20 * 24 * 60 {
		at := noon.Add(time.Duration(minute) * time.Minute)
		s.add(at, web, load(at))
		if minute%60 == 0 {
			if err := s.Flush(); err != nil {
				t.Fatal(err)
			}
		}
	}
	kept := segments(filepath.Join(dir, "1m"))
	if len(kept) == 0 || len(kept) > 10 || kept[len(kept)-1] < noon.AddDate(0, 0, 18).Unix() {
		t.Errorf("segments of %v are left", kept)
	}
}

func TestRowsAreReadAsWritten(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var data []byte
		var want []row
		before := int64(0)
		for range rapid.IntRange(1, 10).Draw(t, "rows") {
			r := row{at: rapid.Int64Range(0, 1<<33).Draw(t, "at")}
			for column := range columns {
				if rapid.Bool().Draw(t, "known") {
					r.set(column, float64(rapid.Float32Range(0, 1e6).Draw(t, "figure")))
				}
			}
			if counts := rapid.SliceOfN(rapid.Uint64Range(0, 1e9), 0, 40).Draw(t, "buckets"); len(counts) > 0 {
				r.buckets = append(counts, 1)
			}
			for bucket, count := range r.buckets {
				for range rapid.IntRange(0, 3).Draw(t, "parts") {
					r.fine.Add(bucket, rapid.IntRange(0, accesslog.Parts-1).Draw(t, "part"), count/3)
				}
			}
			data = r.encode(data, before)
			before = r.at
			want = append(want, r)
		}
		var got []row
		if err := rows(data, func(r *row) { got = append(got, r.clone()) }); err != nil {
			t.Fatal(err)
		}
		for n := range got {
			if len(got[n].buckets) == 0 {
				got[n].buckets = nil
			}
			if len(got[n].fine) == 0 {
				got[n].fine = nil
			}
		}
		if diff := cmp.Diff(want, got, cmp.AllowUnexported(row{})); diff != "" {
			t.Fatalf("(-written +read):\n%s", diff)
		}
	})
}

func FuzzRows(f *testing.F) {
	f.Add(load(noon).encode(nil, 0))
	f.Fuzz(func(t *testing.T, data []byte) {
		if err := rows(data, func(*row) {}); err != nil && !errors.Is(err, errRow) {
			t.Error(err)
		}
	})
}

func TestLargeQueriesOmitThePartsOfBuckets(t *testing.T) {
	s := NewSeries(t.TempDir())
	r := load(noon)
	r.fine.Add(1, 3, 1)
	s.add(noon, web, r)
	for steps, want := range map[int]int{maxFineSteps: 1, maxFineSteps + 1: 0} {
		if c := read(t, s, noon, time.Second, steps).Latency(0); c.Timed() == 0 || len(c.Fine) != want {
			t.Errorf("%d steps: got %+v, want %d parts", steps, c, want)
		}
	}
}
