package watch

import (
	"bytes"
	"encoding/binary"
	"path/filepath"
	"syscall"
	"time"
)

// writers tracks the files that were written to and not yet closed. It uses inotify directly, because
// fsnotify does not report a close. The daemon lacks the capabilities for a lease on another user's
// file, and for reading the descriptors of other processes. A nil *writers tracks nothing.
type writers struct {
	fd int
	// dirs maps each watched directory to its watch descriptor.
	dirs map[string]int
	// open maps each unclosed file to the time of its first write.
	open map[entry]time.Time
}

// entry is a name in a watched directory.
type entry struct {
	dir  int
	name string
}

// newWriters returns nil if the kernel provides no events.
func newWriters() *writers {
	fd, err := syscall.InotifyInit1(syscall.IN_NONBLOCK | syscall.IN_CLOEXEC)
	if err != nil {
		return nil
	}
	return &writers{fd: fd, open: map[entry]time.Time{}}
}

func (w *writers) close() {
	if w != nil {
		// The descriptor has no data to lose.
		_ = syscall.Close(w.fd)
	}
}

// watch replaces the set of directories. It skips those that cannot be watched, such as missing ones.
func (w *writers) watch(dirs map[string]bool) {
	if w == nil {
		return
	}
	const events = syscall.IN_MODIFY | syscall.IN_CLOSE_WRITE | syscall.IN_MOVE | syscall.IN_DELETE | syscall.IN_EXCL_UNLINK
	before := w.dirs
	w.dirs = map[string]int{}
	current := map[int]bool{}
	for dir := range dirs {
		if id, err := syscall.InotifyAddWatch(w.fd, dir, events); err == nil {
			w.dirs[dir] = id
			current[id] = true
		}
	}
	for _, id := range before {
		if !current[id] {
			// This fails if the directory, and with it the watch, is already gone.
			_, _ = syscall.InotifyRmWatch(w.fd, uint32(id))
		}
	}
	for e := range w.open {
		if !current[e.dir] {
			delete(w.open, e)
		}
	}
}

// update reads the queued events without blocking.
func (w *writers) update() {
	if w == nil {
		return
	}
	var buffer [4096]byte
	for {
		n, err := syscall.Read(w.fd, buffer[:])
		if err != nil || n == 0 {
			// The queue is empty.
			return
		}
		for rest := buffer[:n]; len(rest) > 0; {
			// An event has a watch descriptor, a mask, a cookie, the length of a name, and the name.
			end := syscall.SizeofInotifyEvent + binary.NativeEndian.Uint32(rest[12:])
			name := bytes.TrimRight(rest[syscall.SizeofInotifyEvent:end], "\x00")
			w.record(entry{int(binary.NativeEndian.Uint32(rest)), string(name)}, binary.NativeEndian.Uint32(rest[4:]))
			rest = rest[end:]
		}
	}
}

func (w *writers) record(e entry, mask uint32) {
	switch {
	case mask&syscall.IN_Q_OVERFLOW != 0:
		clear(w.open)
	case mask&syscall.IN_MODIFY == 0:
		delete(w.open, e)
	case w.open[e].IsZero():
		w.open[e] = time.Now()
	}
}

// busy reports whether one of the files has a writer that started less than patience ago.
func (w *writers) busy(files []string, patience time.Duration) bool {
	w.update()
	if w == nil || len(w.open) == 0 {
		return false
	}
	for _, file := range files {
		target, err := filepath.EvalSymlinks(file)
		if err != nil {
			// Loading the file reports the error.
			continue
		}
		since, open := w.open[entry{w.dirs[filepath.Dir(target)], filepath.Base(target)}]
		if open && time.Since(since) < patience {
			return true
		}
	}
	return false
}
