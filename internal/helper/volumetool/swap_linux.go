package volumetool

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// A swap exchanges two directories with one rename. Swap.Inode shows on which side the new
// data is, so an interrupted swap can continue and old data is never taken for staged data.
//
// If the live directory cannot be renamed, the new data is copied into it first. The old
// entries are then moved to leaving, which becomes before once it is complete, and the new
// entries take their place.

func (w Swap) incoming() string { return filepath.Join(w.Live, ReservedPrefix+"restore-"+w.Tag) }
func (w Swap) arrived() string  { return filepath.Join(w.incoming(), "data") }
func (w Swap) leaving() string  { return filepath.Join(w.Live, ReservedPrefix+"leaving-"+w.Tag) }
func (w Swap) before() string   { return filepath.Join(w.Live, w.Before()) }

func (s *session) eachSwap(do func(*Swap) error) ([]Swap, error) {
	all := slices.Clone(s.Swaps)
	for n := range all {
		if err := do(&all[n]); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// inodeOf returns 0 if the file does not exist.
func inodeOf(name string) (uint64, error) {
	var st unix.Stat_t
	if err := unix.Lstat(name, &st); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, &fs.PathError{Op: "lstat", Path: name, Err: err}
	}
	return st.Ino, nil
}

func exists(name string) (bool, error) {
	number, err := inodeOf(name)
	return number != 0, err
}

// stage prepares an empty directory with the owner and mode of the live one. If the two
// cannot be exchanged, it sets Inside instead.
func (s *session) stage(w *Swap) (err error) {
	if w.Create {
		if err := os.Mkdir(w.Staged, 0o755); err != nil {
			return err
		}
	}
	if w.Inside, err = immovable(w.Live, w.Staged); err != nil {
		return err
	}
	if w.Inside && w.Create {
		return os.Remove(w.Staged)
	}
	if there, err := exists(w.Live); err != nil {
		return err
	} else if w.Absent = !there; there && !w.Inside {
		if err := s.copyMetadata(w.Live, w.Staged); err != nil {
			return err
		}
	}
	w.Inode, err = inodeOf(w.Staged)
	return err
}

// immovable reports whether live cannot be exchanged with the empty directory staged.
func immovable(live, staged string) (bool, error) {
	var old, fresh unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, staged, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_TYPE, &fresh); err != nil {
		return false, &fs.PathError{Op: "statx", Path: staged, Err: err}
	}
	switch err := unix.Statx(unix.AT_FDCWD, live, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_TYPE, &old); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return false, &fs.PathError{Op: "statx", Path: live, Err: err}
	case old.Mode&unix.S_IFMT == unix.S_IFREG:
		return false, fmt.Errorf("%s is a single file; mount its directory instead", filepath.Base(live))
	case old.Mode&unix.S_IFMT != unix.S_IFDIR, old.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0,
		old.Dev_major != fresh.Dev_major, old.Dev_minor != fresh.Dev_minor:
		return true, nil
	}
	a := filepath.Join(staged, "a")
	b := filepath.Join(staged, "b")
	if err := errors.Join(os.Mkdir(a, 0o700), os.Mkdir(b, 0o700)); err != nil {
		return false, err
	}
	return exchange(a, b) != nil, errors.Join(os.Remove(a), os.Remove(b))
}

func exchange(a, b string) error {
	if err := unix.Renameat2(unix.AT_FDCWD, a, unix.AT_FDCWD, b, unix.RENAME_EXCHANGE); err != nil {
		return &os.LinkError{Op: "exchange", Old: a, New: b, Err: err}
	}
	return nil
}

// copyMetadata gives a directory the owner, mode, attributes and time of another.
func (s *session) copyMetadata(from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	w := walker{session: s, scratch: make([]byte, 64<<10)}
	f, err := w.describe(source, ".")
	if err != nil {
		return err
	}
	target, err := os.Open(to)
	if err != nil {
		return err
	}
	return errors.Join(s.clearAttributes(target), setMetadata(target, new(packer).header(f.entry)), target.Close())
}

// settle makes the new data durable where the swap takes it from.
func (s *session) settle(w *Swap) (err error) {
	if w.Empty, err = isEmpty(w.Staged); err != nil {
		return err
	}
	if !w.Inside {
		return syncFS(w.Staged)
	}
	if err := os.MkdirAll(w.arrived(), 0o700); err != nil {
		return err
	}
	r, pipe := io.Pipe()
	packed := make(chan error, 1)
	go func() {
		_, _, err := s.pack(pipe, []Root{{Name: "data", Dir: w.Staged}})
		packed <- errors.Join(err, pipe.CloseWithError(err))
	}()
	if err = s.unpack(r, []Root{{Name: "data", Dir: w.arrived()}}); err == nil {
		_, err = io.Copy(io.Discard, r)
	}
	if failed := errors.Join(r.Close(), <-packed); err == nil {
		err = failed
	}
	if err != nil {
		return err
	}
	return syncFS(w.Live)
}

// swap puts all new data in place. If that fails, it puts all old data back.
func (s *session) swap() (remarks []string, err error) {
	for _, w := range s.Swaps {
		if err = s.forward(w); err != nil {
			break
		}
	}
	if err != nil {
		var undone error
		for _, w := range s.Swaps {
			undone = errors.Join(undone, s.backward(w))
		}
		if undone != nil {
			return nil, fmt.Errorf("%w; cannot put the previous data back: %w", err, undone)
		}
		return nil, fmt.Errorf("%w; %w", err, ErrNotSwapped)
	}
	for _, w := range s.Swaps {
		if err := s.finish(w); err != nil {
			// The new data is in place, so the swap must not be reported as failed.
			remarks = append(remarks, err.Error())
		}
	}
	return remarks, nil
}

func confirm(w *Swap) error {
	live, err := inodeOf(w.Live)
	if err == nil && live != w.Inode {
		err = errors.New("a container that mounts the storage does not get the restored data")
	}
	return err
}

// omit empties a directory, unless it is missing or its path has a symbolic link.
func (s *session) omit(dir string) error {
	switch resolved, err := filepath.EvalSymlinks(dir); {
	case errors.Is(err, fs.ErrNotExist), err == nil && resolved != dir:
		return nil
	case err != nil:
		return err
	}
	return s.empty(dir)
}

func (s *session) forward(w Swap) error {
	if w.Inside {
		return s.moveIn(w)
	}
	live, errLive := inodeOf(w.Live)
	staged, errStaged := inodeOf(w.Staged)
	err := errors.Join(errLive, errStaged)
	switch {
	case err != nil, live == w.Inode:
	case staged != w.Inode:
		err = errors.New("the restored data was removed before it was put in place")
	case live == 0:
		err = os.Rename(w.Staged, w.Live)
	default:
		err = exchange(w.Live, w.Staged)
	}
	if err != nil {
		return err
	}
	return syncFS(w.Live)
}

func (s *session) backward(w Swap) error {
	if w.Inside {
		return s.moveBack(w)
	}
	live, errLive := inodeOf(w.Live)
	staged, errStaged := inodeOf(w.Staged)
	err := errors.Join(errLive, errStaged)
	switch {
	case err != nil, live != w.Inode:
		return err
	case staged == 0:
		err = os.Rename(w.Live, w.Staged)
	default:
		err = exchange(w.Live, w.Staged)
	}
	if err != nil {
		return err
	}
	return syncFS(w.Staged)
}

// moveEntries moves the contents of one tree to another and makes that durable.
func (s *session) moveEntries(from, to string) error {
	err := s.eachEntry(from, func(base string) error { return os.Rename(filepath.Join(from, base), filepath.Join(to, base)) })
	if err != nil {
		return err
	}
	return syncFS(to)
}

func (s *session) moveIn(w Swap) error {
	left, errBefore := exists(w.before())
	arrived, errArrived := exists(w.arrived())
	switch err := errors.Join(errBefore, errArrived); {
	case err != nil || (left && !arrived):
		return err
	case !arrived:
		return errors.New("the restored data was removed before it was put in place")
	}
	if !left {
		if err := os.MkdirAll(w.leaving(), 0o700); err != nil {
			return err
		}
		if err := s.moveEntries(w.Live, w.leaving()); err != nil {
			return err
		}
		if err := errors.Join(os.Rename(w.leaving(), w.before()), syncFS(w.Live)); err != nil {
			return err
		}
	}
	return s.moveEntries(w.arrived(), w.Live)
}

func (s *session) moveBack(w Swap) error {
	if left, err := exists(w.before()); err != nil {
		return err
	} else if left {
		if err := os.MkdirAll(w.arrived(), 0o700); err != nil {
			return err
		}
		if err := s.moveEntries(w.Live, w.arrived()); err != nil {
			return err
		}
		if err := errors.Join(os.Rename(w.before(), w.leaving()), syncFS(w.Live)); err != nil {
			return err
		}
	}
	if started, err := exists(w.leaving()); err != nil || !started {
		return err
	}
	if err := s.moveEntries(w.leaving(), w.Live); err != nil {
		return err
	}
	return os.Remove(w.leaving())
}

// finish gives a directory that stayed in place the metadata of the new one.
func (s *session) finish(w Swap) error {
	if !w.Inside {
		return nil
	}
	if arrived, err := exists(w.arrived()); err != nil || !arrived {
		return err
	}
	if err := s.copyMetadata(w.arrived(), w.Live); err != nil {
		return fmt.Errorf("cannot restore the owner and mode of the top directory: %w", err)
	}
	return errors.Join(os.Remove(w.arrived()), os.Remove(w.incoming()), syncFS(w.Live))
}

// discard deletes staged data that has not been put in place.
func (s *session) discard(w *Swap) error {
	if w.Inside {
		left, errBefore := exists(w.before())
		started, errLeaving := exists(w.leaving())
		if err := errors.Join(errBefore, errLeaving); err != nil || left || started {
			return err
		}
		return os.RemoveAll(w.incoming())
	}
	staged, err := inodeOf(w.Staged)
	if err != nil || staged == 0 {
		return err
	}
	if staged == w.Inode {
		err = s.empty(w.Staged)
	} else {
		var empty bool
		empty, err = isEmpty(w.Staged)
		// Before OpStage has reported an inode, nothing can have been swapped.
		w.Kept = (w.Inode != 0 && !w.Absent) || !empty
	}
	if err != nil || w.Kept || !w.Create {
		return err
	}
	return os.Remove(w.Staged)
}
