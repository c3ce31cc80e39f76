package history

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// Tape records the inputs of scaling decisions, so that any decision in the
// retention period can be explained and replayed. It stores every frame. It
// stores a decision with the rest of its input whenever either changes, and at
// least once a minute. There is one file per service and hour, and the files of
// past hours are packed. A Tape is safe for concurrent use within one process.
type Tape struct {
	dir string
	// disk is held during file I/O. mu guards the other fields.
	disk    sync.Mutex
	written *writer
	packed  int64

	mu      sync.Mutex
	last    map[string]*lastEntry
	pending map[string][]entry
}

// entry holds what has changed since the previous entry.
type entry struct {
	Frames []autoscale.Frame `json:"f,omitempty"`
	// Record is a decision. Unless Whole is set, its input omits the frames,
	// which are the last Count frames recorded.
	Record *autoscale.Record `json:"r,omitempty"`
	Whole  bool              `json:"w,omitempty"`
	Count  int               `json:"n,omitempty"`
}

// lastEntry is the state that the next entry is compared with.
type lastEntry struct {
	frames   []autoscale.Frame
	input    []byte
	decision autoscale.Decision
	// recorded is when a decision was last written, and whole is when one was
	// last written with all its frames.
	recorded, whole time.Time
	hour            int64
	size            int
}

const (
	// recordEvery is the maximum time between recorded decisions.
	recordEvery = time.Minute
	// hourLimit limits the bytes that a service may write per hour, before
	// packing.
	hourLimit = 8 << 20
	hour      = int64(time.Hour / time.Second)
)

// NewTape returns the Tape stored in dir, which need not exist yet.
func NewTape(dir string) *Tape {
	return &Tape{dir: dir, written: newWriter(), last: map[string]*lastEntry{}, pending: map[string][]entry{}}
}

// Add records a decision for a service. It does not block on the disk. The
// input's frames must not be modified afterward.
func (t *Tape) Add(service string, r autoscale.Record) error {
	view := r.Input.Frames
	now := r.Input.Now
	r.Input.Frames = nil
	r.Input.Now = time.Time{}
	input, err := json.Marshal(r.Input)
	if err != nil {
		return fmt.Errorf("record a decision about %s: %w", service, err)
	}
	r.Input.Now = now
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.last[service]
	if last == nil {
		last = &lastEntry{}
		t.last[service] = last
	}
	if h := now.Unix() - mod(now.Unix(), hour); h != last.hour {
		last.hour = h
		last.size = 0
		if r.Input.Policy.Span() > time.Hour {
			// The previous hour lacks some of the frames needed to read this
			// hour.
			last.frames = nil
		}
	}
	fresh, continues := newFrames(last.frames, view)
	e := entry{Frames: fresh, Count: len(view)}
	if !continues {
		if now.Sub(last.whole).Abs() < recordEvery && !r.Decision.Changes() {
			return nil
		}
		r.Input.Frames = view
		e = entry{Record: &r, Whole: true}
		last.whole = now
	}
	was := last.decision
	decisionDiffers := r.Decision.To != was.To || r.Decision.Wanted != was.Wanted || r.Decision.Reason != was.Reason
	if continues && (!bytes.Equal(input, last.input) || r.Decision.Changes() || decisionDiffers || now.Sub(last.recorded).Abs() >= recordEvery) {
		e.Record = &r
	}
	if e.Record == nil {
		e.Count = 0
		if len(fresh) == 0 {
			return nil
		}
	} else {
		last.recorded = now
		last.decision = r.Decision
		last.input = input
	}
	last.frames = view
	if last.size += 200 * (len(e.Frames) + len(r.Input.Frames) + 5); last.size > hourLimit {
		last.frames = nil
		return nil
	}
	path := filepath.Join(t.serviceDir(service), strconv.FormatInt(last.hour, 10))
	t.pending[path] = append(t.pending[path], e)
	return nil
}

// serviceDir returns a service's directory.
func (t *Tape) serviceDir(service string) string {
	return filepath.Join(t.dir, exchange.OfService+"-"+url.PathEscape(service))
}

// newFrames returns the frames of view that are newer than those of before, and
// reports whether the rest of view is a suffix of before.
func newFrames(before, view []autoscale.Frame) (fresh []autoscale.Frame, continues bool) {
	if len(before) == 0 || len(view) == 0 {
		return nil, false
	}
	n, _ := slices.BinarySearchFunc(view, before[len(before)-1].At.Add(1), byTime)
	if n == 0 || n > len(before) {
		return nil, false
	}
	// Frames are never modified, so those at the same address are equal.
	return view[n:], &before[len(before)-n] == &view[0] || slices.Equal(before[len(before)-n:], view[:n])
}

// Flush writes the buffered entries, packs completed hours, and removes the
// hours before oldest.
func (t *Tape) Flush(now, oldest time.Time) error {
	t.disk.Lock()
	defer t.disk.Unlock()
	if err := t.write(); err != nil {
		return err
	}
	if this := now.Unix() - mod(now.Unix(), hour); this != t.packed {
		if err := t.pack(this, oldest.Unix()); err != nil {
			return fmt.Errorf("pack recorded decisions: %w", err)
		}
		t.packed = this
	}
	return nil
}

func (t *Tape) write() error {
	t.mu.Lock()
	pending := t.pending
	t.pending = map[string][]entry{}
	t.mu.Unlock()
	if len(pending) == 0 {
		return nil
	}
	if err := checkFreeSpace(t.dir); err != nil {
		t.forget()
		return err
	}
	for _, path := range slices.Sorted(maps.Keys(pending)) {
		text, err := json.Marshal(pending[path])
		if err == nil {
			err = t.written.append(path, text)
		}
		if err != nil {
			t.forget()
			return fmt.Errorf("record decisions: %w", err)
		}
	}
	return nil
}

// forget makes the next decisions self-contained, because the entries that they
// would depend on were lost.
func (t *Tape) forget() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.last = map[string]*lastEntry{}
}

const packedExt = ".packed"

// pack packs the files of the hours before this and removes expired files.
func (t *Tape) pack(this, oldest int64) error {
	services, err := os.ReadDir(t.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, s := range services {
		dir := filepath.Join(t.dir, s.Name())
		for _, h := range hoursOf(dir) {
			path := filepath.Join(dir, strconv.FormatInt(h, 10))
			switch {
			case h+hour <= oldest:
				err = errors.Join(remove(path), remove(path+packedExt))
			case h < this:
				err = packFile(path)
			}
			if err != nil {
				return err
			}
		}
		// Eventually remove the directory of a removed service.
		if left, err := os.ReadDir(dir); err == nil && len(left) == 0 {
			if err := remove(dir); err != nil {
				return err
			}
		}
	}
	t.written.forget(func(path string) bool {
		h, err := strconv.ParseInt(filepath.Base(path), 10, 64)
		return err != nil || h < this
	})
	return nil
}

func remove(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// hoursOf returns the hours for which dir has files, oldest first.
func hoursOf(dir string) []int64 {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil
	}
	var all []int64
	for _, e := range entries {
		name := e.Name()
		if len(name) > len(packedExt) && filepath.Ext(name) == packedExt {
			name = name[:len(name)-len(packedExt)]
		}
		if h, err := strconv.ParseInt(name, 10, 64); err == nil {
			all = append(all, h)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// entries calls f for each entry of an hour.
func entries(path string, f func(entry)) error {
	data, err := os.ReadFile(path + packedExt)
	if err == nil {
		all, err := unpack(data)
		if err != nil {
			return fmt.Errorf("%s: %w", path+packedExt, err)
		}
		for _, e := range all {
			f(e)
		}
		return nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	_, err = scan(path, func(text []byte) error {
		var some []entry
		if err := json.Unmarshal(text, &some); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		for _, e := range some {
			f(e)
		}
		return nil
	})
	return err
}

// Read calls f for each recorded decision for a service in the inclusive time
// range, oldest first and with its complete input, until f returns false. It
// returns the input of the last decision, updated with any frames recorded
// after it.
func (t *Tape) Read(service string, from, to time.Time, f func(autoscale.Record) bool) (rest autoscale.Input, err error) {
	t.disk.Lock()
	defer t.disk.Unlock()
	if err := t.write(); err != nil && !errors.Is(err, errNoRoom) {
		return rest, err
	}
	dir := t.serviceDir(service)
	r := tapeReader{from: from, to: to, yield: f}
	for _, h := range hoursOf(dir) {
		// The previous hour has the frames that the first decisions were based
		// on.
		if r.done || h+2*hour <= from.Unix() || h > to.Unix() {
			continue
		}
		if err := entries(filepath.Join(dir, strconv.FormatInt(h, 10)), r.add); err != nil {
			return r.last, fmt.Errorf("read the decisions about %s: %w", service, err)
		}
	}
	return r.latestInput(), nil
}

// tapeReader restores the complete inputs of decisions from consecutive entries.
type tapeReader struct {
	from, to time.Time
	yield    func(autoscale.Record) bool
	// window holds the recent frames, and last the input of the latest decision.
	window []autoscale.Frame
	last   autoscale.Input
	done   bool
}

func (r *tapeReader) add(e entry) {
	if r.done {
		return
	}
	if len(r.window) > 3*autoscale.MaxFrames {
		r.window = slices.Clone(r.window[len(r.window)-autoscale.MaxFrames:])
	}
	for _, frame := range e.Frames {
		if !frame.At.After(r.to) {
			r.window = append(r.window, frame)
		}
	}
	if e.Record == nil || e.Record.Input.Now.After(r.to) {
		return
	}
	record := *e.Record
	if e.Whole {
		r.window = slices.Clone(record.Input.Frames)
	}
	count := max(e.Count, len(record.Input.Frames))
	if count > len(r.window) {
		// The first of its frames have expired or were lost.
		return
	}
	record.Input.Frames = slices.Clip(r.window[len(r.window)-count:])
	r.last = record.Input
	if !record.Input.Now.Before(r.from) {
		r.done = !r.yield(record)
	}
}

// latestInput returns the input of the latest decision, updated with the frames that followed it.
func (r *tapeReader) latestInput() autoscale.Input {
	in := r.last
	if len(in.Frames) == 0 || len(r.window) == 0 {
		return in
	}
	if newest := r.window[len(r.window)-1].At; newest.After(in.Now) {
		in.Now = newest
	}
	in.Frames = slices.Clip(r.window[max(0, len(r.window)-len(in.Frames)):])
	return in
}
