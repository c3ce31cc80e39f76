package disks

import (
	"context"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/base/diskspace"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// WatcherEngine is this host's Docker.
type WatcherEngine interface {
	// Roots returns Docker's directories, which are empty if they are unknown.
	Roots(ctx context.Context) (data, images string)
	// VolumesNamed maps each volume whose name contains a text to its directory.
	VolumesNamed(ctx context.Context, part string) (map[string]string, error)
}

// History reads this host's recorded measurements.
type History interface {
	Recorded(ctx context.Context, q exchange.RecordedQuery) (exchange.Recorded, error)
}

// Watcher follows the disks of one host.
type Watcher struct {
	Host    string
	Cluster follow.Timed
	Engine  WatcherEngine
	History History
	// Machine returns the latest sample of the host.
	Machine func() exchange.Machine
	Log     *slog.Logger

	mu    sync.Mutex
	spare *int64
	trend trend
	// days, censuses and kept are replaced by survey, and never changed.
	days     []daily
	censuses []census
	kept     []problems.KeptCopy
}

// Facts returns what is known about the disks.
func (w *Watcher) Facts() problems.Disk {
	m := w.Machine()
	w.mu.Lock()
	defer w.mu.Unlock()
	d := problems.Disk{Spare: w.spare, Inodes: m.Inodes > 0 && m.Inodes >= m.Use().Disk, FullIn: w.trend.fullIn, Kept: w.kept}
	if d.FullIn > 0 {
		d.Grower, d.PerDay = grower(w.censuses, w.trend.over)
	}
	return d
}

// Runaway reports whether the disk fills within hours, so that the storage should be measured often.
func (w *Watcher) Runaway() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.trend.fullIn > 0 && w.trend.over < day
}

const (
	// spareEvery is the interval between measurements of the spare space.
	spareEvery = 5 * time.Second
	// surveyEvery is the interval between censuses, and surveyTimeout is the timeout for one.
	surveyEvery, surveyTimeout = time.Minute, 5 * time.Minute
	// The daily peaks are read every historyStep, from the last historyDays.
	historyStep, historyDays = 10 * time.Minute, 15
)

// Run watches the disks until ctx is canceled.
func (w *Watcher) Run(ctx context.Context) error {
	var surveying sync.WaitGroup
	defer surveying.Wait()
	// A survey reads directories, which can take minutes.
	surveying.Go(func() { w.survey(ctx) })
	var recent []sample
	for {
		w.measureSpare(ctx)
		now := time.Now()
		m := w.Machine()
		if m.DiskBytes > 0 && (len(recent) == 0 || now.Sub(recent[len(recent)-1].at) > sampleEvery-spareEvery/2) {
			c, _ := w.Cluster.Current()
			recent = slices.DeleteFunc(recent, func(s sample) bool { return now.Sub(s.at) > keptFor })
			recent = append(recent, sample{at: now, used: m.Use().Disk, own: isCopying(c, w.Host)})
			w.mu.Lock()
			w.trend = predict(recent, w.days)
			w.mu.Unlock()
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ctxtime.NextTick(spareEvery):
		}
	}
}

func (w *Watcher) measureSpare(ctx context.Context) {
	var spare *int64
	if data, _ := w.Engine.Roots(ctx); data != "" {
		// The space is unknown if Docker's directory is out of this process's sight.
		if u, err := diskspace.Measure(filepath.Join(data, "volumes")); err == nil {
			spare = new(u.Spare())
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.spare = spare
}

// isCopying reports whether a task or a new standby is writing data on a host.
func isCopying(c state.Cluster, host string) bool {
	for t := range c.Tasks.Values() {
		if t.Host == host && t.Kind != state.TaskPrune && (t.Kind != state.TaskBackup || writesLocally(c.For(t.Service).Spec.BackupOf(t.Service))) {
			return true
		}
	}
	for p := range c.Pairs.Values() {
		if p.Standby.Host == host && p.Standby.Stage == state.StandbyOffered && p.Error == "" {
			return true
		}
	}
	return false
}

// writesLocally reports whether a backup goes to a directory, or may stage a copy of files.
func writesLocally(b *state.Backup) bool {
	return b != nil && (b.OfFiles() || slices.ContainsFunc(b.To, filepath.IsAbs))
}

// survey keeps the daily peaks, the censuses and the kept copies up to date.
func (w *Watcher) survey(ctx context.Context) {
	var days []daily
	var censuses []census
	var kept []problems.KeptCopy
	var read time.Time
	for {
		limited, cancel := context.WithTimeout(ctx, surveyTimeout)
		if time.Since(read) >= historyStep {
			days = w.readDays(limited)
			read = time.Now()
		}
		kept = w.findKept(limited, kept)
		if c := w.takeCensus(limited); c.used > 0 {
			censuses = thin(append(slices.Clone(censuses), c), c.at)
		}
		cancel()
		w.mu.Lock()
		w.days = days
		w.censuses = censuses
		w.kept = kept
		w.mu.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-ctxtime.NextTick(surveyEvery):
		}
	}
}

func (w *Watcher) readDays(ctx context.Context) []daily {
	const perDay = int(day / historyStep)
	recorded, err := w.History.Recorded(ctx, exchange.RecordedQuery{
		Subjects: []exchange.Subject{{Kind: exchange.OfHost, Name: w.Host}},
		From:     w.Cluster.Now().UTC().Truncate(historyStep).Add(-historyDays * day), Step: historyStep, Steps: historyDays * perDay,
	})
	if err != nil {
		w.Log.InfoContext(ctx, "cannot read the disk usage of previous days", "err", err)
		return nil
	}
	var used []float64
	for _, f := range recorded.Subjects[0].Columns[exchange.ColumnDisk] {
		used = append(used, float64(f))
	}
	return byDay(used, perDay)
}

func (w *Watcher) takeCensus(ctx context.Context) census {
	c, _ := w.Cluster.Current()
	parts := recordedParts(c, w.Host)
	if data, _ := w.Engine.Roots(ctx); data != "" {
		// Logs that cannot be measured count as other files.
		if size, err := DiskUsage(ctx, filepath.Join(data, "containers")); err == nil {
			parts[logsPart] = size
		}
	}
	return census{at: time.Now(), used: int64(w.Machine().DiskUsed), parts: parts}
}

// findKept lists the kept copies. A copy has no size while it may still be written.
func (w *Watcher) findKept(ctx context.Context, before []problems.KeptCopy) (all []problems.KeptCopy) {
	c, _ := w.Cluster.Current()
	if c.Storage.Len() == 0 {
		return nil
	}
	dirs, err := w.Engine.VolumesNamed(ctx, keptMark)
	if err != nil {
		w.Log.DebugContext(ctx, "cannot list the kept copies", "err", err)
		return before
	}
	for _, name := range slices.Sorted(maps.Keys(dirs)) {
		k := problems.KeptCopy{Volume: name, Service: ownerOf(c, name)}
		if k.Service == "" {
			continue
		}
		at := slices.IndexFunc(before, func(old problems.KeptCopy) bool { return old.Volume == name })
		if at >= 0 && w.Cluster.Now().Sub(before[at].Measured) < time.Hour {
			k = before[at]
		} else if !isCopying(c, w.Host) {
			if size, err := DiskUsage(ctx, dirs[name]); err == nil {
				k.Size, k.Measured = &size, w.Cluster.Now()
			}
		}
		all = append(all, k)
	}
	return all
}
