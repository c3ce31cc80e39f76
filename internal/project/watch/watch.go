// Package watch reloads a compose file whenever it or a file that it refers to
// changes. It never modifies a file.
package watch

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/fsnotify/fsnotify"

	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
)

// pace holds the timing parameters of a watch.
type pace struct {
	// quiet is the time without events after which the file is read, because
	// one edit causes several events. limit caps the delay under continuous
	// events.
	quiet, limit time.Duration
	// grace is how long an existing file may be missing or empty, because
	// editors and deployment tools remove it briefly.
	grace time.Duration
	// poll is the polling interval in the absence of events. blind is the
	// interval used instead if the kernel provides no events.
	poll, blind time.Duration
	// unclosed is how long a writer may delay an edit by not closing its file.
	unclosed time.Duration
}

// defaultPace returns timings that apply an edit within a second even in the
// worst case: 500 ms of continuous events, or 100 ms plus the grace period of a
// missing file.
func defaultPace() pace {
	return pace{
		quiet: 100 * time.Millisecond, limit: 500 * time.Millisecond, grace: 400 * time.Millisecond,
		poll: 10 * time.Second, blind: 500 * time.Millisecond, unclosed: time.Minute,
	}
}

// More returns further files and directories to watch, and a channel that signals a change of that list.
type More func() (paths []string, changed <-chan struct{})

// Watch loads the file and calls onChange with the result. It calls onChange
// again whenever the content of the file, or of a file that it refers to,
// changes. Rewriting a file with the same content is not a change. Calls are
// made one at a time from Watch's goroutine, so onChange may block; edits made
// meanwhile are coalesced.
//
// Watch returns only when ctx is done, with its error. If the kernel provides
// no events, Watch polls twice a second.
func Watch(ctx context.Context, file compose.File, more More, onChange func(*compose.Project, error)) error {
	abs, err := filepath.Abs(file.Path)
	if err != nil {
		return fmt.Errorf("watch compose file: %w", err)
	}
	w := &watch{file: file, abs: abs, more: more, onChange: onChange, pace: defaultPace()}
	source, err := fsnotify.NewWatcher()
	if err != nil {
		w.source = noSource{}
		return w.run(ctx, nil, nil)
	}
	defer source.Close()
	w.source = source
	w.writers = newWriters()
	defer w.writers.close()
	return w.run(ctx, source.Events, source.Errors)
}

// source reports events in directories. It is implemented by *fsnotify.Watcher.
type source interface {
	Add(dir string) error
	Remove(dir string) error
	WatchList() []string
}

// noSource is the source used if the kernel provides no events.
type noSource struct{}

func (noSource) Add(string) error    { return errors.ErrUnsupported }
func (noSource) Remove(string) error { return nil }
func (noSource) WatchList() []string { return nil }

// watch is the state of one Watch.
type watch struct {
	file     compose.File
	abs      string
	onChange func(*compose.Project, error)
	pace     pace
	source   source
	writers  *writers
	// files lists the files whose content matters, and names is the set of
	// paths visited in resolving them. Events for other names are ignored.
	files []string
	names map[string]bool
	// listed is the set of extra paths that are directories, in which every name matters.
	listed map[string]bool
	// more may be nil. extra and wake are its latest results. The permissions of the extra
	// files matter too.
	more  More
	extra []string
	wake  <-chan struct{}
	// content is the fingerprint last delivered, or "" before the first
	// delivery.
	content string
	// blind is set if some directory could not be watched.
	blind bool
}

// run is the watch loop. Events are only hints to check the files; only their
// content determines whether there was a change.
func (w *watch) run(ctx context.Context, events <-chan fsnotify.Event, failures <-chan error) error {
	w.files = []string{w.abs}
	quiet := stopped()
	limit := stopped()
	poll := time.NewTimer(0)
	defer quiet.Stop()
	defer limit.Stop()
	defer poll.Stop()
	waiting := false
	patient := false
	soon := func() {
		quiet.Reset(w.pace.quiet)
		if !waiting {
			limit.Reset(w.pace.limit)
			waiting = true
		}
	}
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case e := <-events:
			// Writes to other files must not fill the queue.
			w.writers.update()
			if w.names[filepath.Clean(e.Name)] || w.listed[filepath.Dir(e.Name)] {
				soon()
			}
			continue
		case <-failures:
			// Usually a queue overflow. Events were lost, so check the files.
			soon()
			continue
		case <-w.wake:
			soon()
			continue
		case <-quiet.C:
		case <-limit.C:
		case <-poll.C:
		}
		quiet.Stop()
		limit.Stop()
		waiting = false
		// A file that has just disappeared gets one grace period.
		patient = w.reloadIfChanged(ctx, !patient)
		poll.Reset(w.next(patient))
	}
}

func (w *watch) next(patient bool) time.Duration {
	switch {
	case patient:
		return w.pace.grace
	case w.blind:
		return w.pace.blind
	}
	return w.pace.poll
}

func stopped() *time.Timer {
	t := time.NewTimer(time.Hour)
	t.Stop()
	return t
}

// reloadIfChanged reloads and delivers the file if its content, or that of a file it
// refers to, differs from the last delivery. It reports whether it is waiting
// instead: for a writer to close a file, or for a missing file if mayWait is set.
func (w *watch) reloadIfChanged(ctx context.Context, mayWait bool) (waits bool) {
	if w.more != nil {
		w.extra, w.wake = w.more()
	}
	w.updateWatches()
	if w.content != "" {
		if w.fingerprint() == w.content {
			return false
		}
		if w.beingWritten() || (mayWait && w.gone()) {
			return true
		}
	}
	project, content, err := w.read(ctx)
	if content == w.content {
		return false
	}
	if w.beingWritten() {
		// A writer started during the load, or the file refers to another that has one.
		return true
	}
	w.content = content
	w.onChange(project, err)
	return false
}

// read loads the file repeatedly until the files it refers to are known,
// watched and unchanged during the load. It gives up after three attempts and
// leaves the rest to the next look.
func (w *watch) read(ctx context.Context) (project *compose.Project, content string, err error) {
	for range 3 {
		var others []string
		before := w.fingerprint()
		project, others, err = w.file.Read(ctx)
		files := append([]string{w.abs}, others...)
		slices.Sort(files)
		w.files = slices.Compact(files)
		w.updateWatches()
		if content = w.fingerprint(); content == before {
			break
		}
		// The files changed during the load. Make sure the next look sees a
		// difference.
		content = before
	}
	return project, content, err
}

func (w *watch) beingWritten() bool {
	return w.writers.busy(slices.Concat(w.files, w.extra), w.pace.unclosed)
}

// gone reports whether the file is missing or empty.
func (w *watch) gone() bool {
	data, err := compose.ReadFile(w.abs)
	return errors.Is(err, fs.ErrNotExist) || (err == nil && len(bytes.TrimSpace(data)) == 0)
}

// fingerprint returns a hash of the content of all files.
func (w *watch) fingerprint() string {
	sum := sha256.New()
	for _, name := range w.files {
		data, err := readRegular(name)
		fmt.Fprintf(sum, "%q %d %q\n", name, len(data), reasonOf(err))
		sum.Write(data)
	}
	for _, name := range w.extra {
		data, err := readRegular(name)
		fmt.Fprintf(sum, "%q %d %q %s\n", name, len(data), reasonOf(err), permissions(name))
		sum.Write(data)
		if errors.Is(err, errNotRegular) {
			sum.Write(listing(name))
		}
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// maxListed is the number of entries below a directory that a fingerprint covers.
const maxListed = 1024

// listing returns the names below a directory.
func listing(dir string) (names []byte) {
	count := 0
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, _ fs.DirEntry, err error) error {
		if count++; count > maxListed {
			return fs.SkipAll
		}
		names = fmt.Appendf(names, "%q\n", name)
		return err
	})
	return append(names, reasonOf(err)...)
}

// permissions describes the mode and owner of a file.
func permissions(name string) string {
	info, err := os.Stat(name)
	if err != nil {
		return ""
	}
	if sys, ok := info.Sys().(*syscall.Stat_t); ok {
		return fmt.Sprint(info.Mode(), sys.Uid, sys.Gid)
	}
	return info.Mode().String()
}

func reasonOf(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

var errNotRegular = errors.New("not a regular file")

// readRegular reads only regular files, so that it never blocks on a pipe. A
// file above the size limit yields an error, because its content is never parsed.
func readRegular(name string) ([]byte, error) {
	info, err := os.Stat(name)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, errNotRegular
	}
	return compose.ReadFile(name)
}

// updateWatches updates the watched directories for the current paths of all files. A
// directory may have been recreated, and a symlink may have a new target.
func (w *watch) updateWatches() {
	w.names = map[string]bool{}
	dirs := map[string]bool{}
	for _, file := range slices.Concat(w.files, w.extra) {
		trace(file, w.names, dirs)
	}
	w.listed = map[string]bool{}
	for _, name := range w.extra {
		dir, err := filepath.EvalSymlinks(name)
		if info, statErr := os.Stat(dir); err == nil && statErr == nil && info.IsDir() {
			w.listed[dir] = true
			dirs[dir] = true
		}
	}
	w.writers.watch(dirs)
	w.blind = false
	for dir := range dirs {
		// Adding a directory again picks it up if it was recreated.
		if err := w.source.Add(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			w.blind = true
		}
	}
	for _, dir := range w.source.WatchList() {
		if !dirs[dir] {
			// This fails if the directory, and with it the watch, is already
			// gone.
			_ = w.source.Remove(dir)
		}
	}
}

// SpecsWithMore returns a function that calls changed with the file's spec and inputs, and
// again when the project or a file that more returns changes. The spec is nil if err is set.
func SpecsWithMore(file compose.File, more More) func(context.Context, func(spec *state.Spec, inputs map[string]string, warnings []string, err error)) error {
	return func(ctx context.Context, changed func(*state.Spec, map[string]string, []string, error)) error {
		return Watch(ctx, file, more, func(p *compose.Project, err error) {
			if p == nil {
				changed(nil, nil, nil, err)
				return
			}
			var warnings []string
			for _, w := range p.Warnings {
				warnings = append(warnings, w.String())
			}
			changed(&p.Spec, p.Inputs, warnings, nil)
		})
	}
}
