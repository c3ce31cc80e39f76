package history

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/diskspace"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// tier is one resolution of the metrics with its retention period. Each time
// segment has its own directory, which is removed as a unit.
type tier struct {
	name                string
	step, keep, segment time.Duration
}

// tiers lists all tiers, finest first. Each step is a multiple of the previous
// step.
var tiers = [...]tier{
	{"1s", time.Second, time.Hour, 15 * time.Minute},
	{"10s", 10 * time.Second, 24 * time.Hour, 4 * time.Hour},
	{"1m", time.Minute, 30 * 24 * time.Hour, 24 * time.Hour},
}

const (
	// subjectLimit is the maximum number of subjects recorded at a time.
	subjectLimit = 4000
	// quietFor is how long a subject may have no data before its open rows are
	// closed.
	quietFor = 2 * time.Minute
)

// Series stores the metrics of subjects on disk, at one-second resolution for
// an hour, ten seconds for a day and one minute for 30 days. Rows are buffered
// in memory until Flush, so a killed daemon loses the rows since the last
// flush. A Series is safe for concurrent use within one process.
type Series struct {
	dir string
	// disk is held during file I/O. mu guards the other fields and is never
	// held that long.
	disk    sync.Mutex
	limit   int64
	written *writer

	mu       sync.Mutex
	last     time.Time
	bounded  time.Time
	openRows map[exchange.Subject]*[len(tiers)]row
	pending  map[string]*block
}

// block is a record being built.
type block struct {
	data   []byte
	before int64
}

// NewSeries returns the Series stored in dir, which need not exist yet.
func NewSeries(dir string) *Series {
	return &Series{dir: dir, limit: sizeLimit, written: newWriter(), openRows: map[exchange.Subject]*[len(tiers)]row{}, pending: map[string]*block{}}
}

// path returns the file that holds a subject's data for a given time.
func (s *Series) path(t tier, at int64, subject exchange.Subject) string {
	begin := at - mod(at, int64(t.segment/time.Second))
	return filepath.Join(s.dir, t.name, strconv.FormatInt(begin, 10), subject.Kind+"-"+url.PathEscape(subject.Name))
}

func mod(a, b int64) int64 { return (a%b + b) % b }

// add records a subject's measurements at a given time.
func (s *Series) add(at time.Time, subject exchange.Subject, r *row) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = at
	making := s.openRows[subject]
	if making == nil {
		if len(s.openRows) >= subjectLimit {
			return
		}
		making = &[len(tiers)]row{}
		s.openRows[subject] = making
	}
	s.pass(subject, making, 0, at.Unix(), r)
}

// pass adds a row to the open row of tier n. A row whose interval has ended is
// closed and passed to the next tier.
func (s *Series) pass(subject exchange.Subject, making *[len(tiers)]row, n int, at int64, r *row) {
	if n == len(tiers) {
		return
	}
	begin := at - mod(at, int64(tiers[n].step/time.Second))
	if making[n].at != begin {
		s.finish(subject, making, n)
		making[n] = row{at: begin, buckets: making[n].buckets[:0], fine: making[n].fine[:0]}
	}
	making[n].add(r)
}

func (s *Series) finish(subject exchange.Subject, making *[len(tiers)]row, n int) {
	done := &making[n]
	if done.weight == [len(columns)]uint32{} {
		return
	}
	path := s.path(tiers[n], done.at, subject)
	b := s.pending[path]
	if b == nil {
		b = &block{}
		s.pending[path] = b
	}
	b.data = done.encode(b.data, b.before)
	b.before = done.at
	s.pass(subject, making, n+1, done.at, done)
}

// Close writes all buffered data, including open rows.
func (s *Series) Close() error { return s.flush(0) }

// Flush writes the buffered rows and removes expired data. Rows that cannot be
// written are dropped, so a full disk costs only history.
func (s *Series) Flush() error { return s.flush(quietFor) }

// flush is like Flush, and closes the rows of subjects that have had no data
// for the quiet period.
func (s *Series) flush(quiet time.Duration) error {
	s.disk.Lock()
	defer s.disk.Unlock()
	s.mu.Lock()
	for subject, making := range s.openRows {
		if s.last.Unix()-making[0].at >= int64(quiet/time.Second) {
			for n := range tiers {
				s.finish(subject, making, n)
				making[n] = row{}
			}
			delete(s.openRows, subject)
		}
	}
	pending := s.pending
	now := s.last
	s.pending = map[string]*block{}
	s.mu.Unlock()
	if now.IsZero() {
		return nil
	}
	errs := []error{s.prune(now), s.enforceSizeLimit(now)}
	if len(pending) > 0 {
		errs = append(errs, s.write(pending))
	}
	return errors.Join(errs...)
}

func (s *Series) write(pending map[string]*block) error {
	if err := checkFreeSpace(s.dir); err != nil {
		return err
	}
	for _, path := range slices.Sorted(maps.Keys(pending)) {
		if err := s.written.append(path, pending[path].data); err != nil {
			// The remaining files would fail too.
			return fmt.Errorf("record metrics: %w", err)
		}
	}
	return nil
}

// prune removes the segments older than their tier's retention period, but only
// if enough newer segments exist, so that a clock that is temporarily far ahead
// does not erase the history.
func (s *Series) prune(now time.Time) error {
	for _, t := range tiers {
		dir := filepath.Join(s.dir, t.name)
		oldest := now.Add(-t.keep - t.segment).Unix()
		removed, err := removeBefore(dir, oldest, int(t.keep/t.segment)+1)
		if err != nil {
			return fmt.Errorf("remove old metrics: %w", err)
		}
		if removed {
			s.written.forget(func(path string) bool {
				begin, err := strconv.ParseInt(filepath.Base(filepath.Dir(path)), 10, 64)
				return err != nil || (filepath.Dir(filepath.Dir(path)) == dir && begin <= oldest)
			})
		}
	}
	return nil
}

const (
	// sizeLimit is the maximum disk space for all metrics. An instance or service
	// takes about 12 MB at 10 requests per second, and 18 MB at 100.
	sizeLimit = 1 << 30
	// boundEvery is the interval between checks of the size limit.
	boundEvery = time.Hour
)

// enforceSizeLimit removes the oldest segments, from any tier, until the rest fit the size
// limit.
func (s *Series) enforceSizeLimit(now time.Time) error {
	if now.Sub(s.bounded).Abs() < boundEvery {
		return nil
	}
	s.bounded = now
	type segment struct {
		dir   string
		begin int64
		size  int64
	}
	var all []segment
	var sum int64
	for _, t := range tiers {
		for _, begin := range segments(filepath.Join(s.dir, t.name)) {
			dir := filepath.Join(s.dir, t.name, strconv.FormatInt(begin, 10))
			files, err := os.ReadDir(dir)
			if err != nil {
				return fmt.Errorf("measure the history: %w", err)
			}
			one := segment{dir: dir, begin: begin}
			for _, f := range files {
				if info, err := f.Info(); err == nil {
					one.size += info.Size()
				}
			}
			all = append(all, one)
			sum += one.size
		}
	}
	slices.SortFunc(all, func(a, b segment) int { return cmp.Compare(a.begin, b.begin) })
	for _, one := range all {
		if sum <= s.limit {
			return nil
		}
		if err := os.RemoveAll(one.dir); err != nil {
			return fmt.Errorf("remove old metrics: %w", err)
		}
		s.written.forget(func(path string) bool { return filepath.Dir(path) == one.dir })
		sum -= one.size
	}
	return nil
}

// since returns the start of the most recent days that have data, given their
// number, or the zero time if there are fewer.
func (s *Series) since(days int) time.Time {
	daily := segments(filepath.Join(s.dir, tiers[len(tiers)-1].name))
	if len(daily) < days {
		return time.Time{}
	}
	return time.Unix(daily[len(daily)-days], 0)
}

// removeBefore removes the entries of dir whose name is a Unix time up to
// oldest, but always retains the given number of newest entries.
func removeBefore(dir string, oldest int64, newest int) (removed bool, err error) {
	all := segments(dir)
	for _, begin := range all[:max(0, len(all)-newest)] {
		if begin > oldest {
			break
		}
		if err := os.RemoveAll(filepath.Join(dir, strconv.FormatInt(begin, 10))); err != nil {
			return removed, err
		}
		removed = true
	}
	return removed, nil
}

// segments returns the Unix times that name the entries of dir, oldest first,
// or nil if dir cannot be read.
func segments(dir string) []int64 {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil
	}
	var all []int64
	for _, e := range entries {
		if begin, err := strconv.ParseInt(e.Name(), 10, 64); err == nil {
			all = append(all, begin)
		}
	}
	slices.Sort(all)
	return all
}

// reserve is the disk space left free for more important data. It is less than the reserve of large writes, so
// that the history shows a disk filling up.
const reserve = 256 << 20

var errNoRoom = errors.New("the disk is almost full")

// checkFreeSpace returns an error if the disk that holds dir is almost full.
func checkFreeSpace(dir string) error {
	u, err := diskspace.MeasureNearest(dir)
	if err == nil && u.Free < min(reserve, u.Size/20) {
		return fmt.Errorf("%w: %d MiB are free", errNoRoom, u.Free>>20)
	}
	return err
}
