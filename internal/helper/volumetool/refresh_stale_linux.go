package volumetool

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// An image that is long gone may have filled a volume, so no checksum identifies its files. Docker copies them when the
// volume is new, with the modification times that they have in the image, which are before the volume was created.
// A restore into a new volume looks the same, so only a volume's first refresh relies on this, only for assets, and
// it sets aside what it replaces.

const (
	// refreshedAttribute marks the root of a volume that has had a refresh.
	refreshedAttribute = "user.supervisord.refreshed"
	// setAside is the directory of the files that a first refresh has replaced.
	setAside = ReservedPrefix + "replaced"
	// filledWithin is how long after a volume's creation Docker may still be filling it.
	filledWithin = 10 * time.Minute
)

// findStale returns the set of the assets that an unknown image has left in a volume that has had no refresh.
func (r *refresher) findStale() (map[string]bool, error) {
	stale := map[string]bool{}
	if _, err := unix.Getxattr(r.root.Name(), refreshedAttribute, nil); !errors.Is(err, unix.ENODATA) {
		return stale, nil
	}
	for name, f := range r.plan {
		if r.steps.Add(1); !f.Asset {
			continue
		}
		sum, _, err := r.identify(name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if sum != "" && !f.isKnown(sum) && r.isFromFirstFill(name) {
			stale[name] = true
		}
	}
	return stale, nil
}

func (r *refresher) isFromFirstFill(name string) bool {
	volume, knowsVolume := r.timesOf(".")
	file, knowsFile := r.timesOf(name)
	return knowsVolume && knowsFile && file.isFromFirstFillOf(volume)
}

type fileTimes struct{ created, modified time.Time }

func (f fileTimes) isFromFirstFillOf(volume fileTimes) bool {
	// An archive has whole seconds.
	return f.modified.Before(volume.created.Truncate(time.Second)) && f.created.Sub(volume.created) < filledWithin
}

// timesOf returns a file's times, and whether the file system records both.
func (r *refresher) timesOf(name string) (fileTimes, bool) {
	f, err := r.root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return fileTimes{}, false
	}
	defer f.Close()
	var s unix.Statx_t
	err = unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_BTIME|unix.STATX_MTIME, &s)
	times := fileTimes{created: time.Unix(s.Btime.Sec, int64(s.Btime.Nsec)), modified: time.Unix(s.Mtime.Sec, int64(s.Mtime.Nsec))}
	return times, err == nil && s.Mask&unix.STATX_BTIME != 0
}

// keepStale links a stale file into setAside, where only root can read it.
func (r *refresher) keepStale(name string) error {
	to := path.Join(setAside, name)
	if err := r.root.MkdirAll(path.Dir(to), 0o700); err != nil {
		return err
	}
	if err := r.root.Link(name, to); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// markRefreshed ends the search for stale files, unless the refresh is a canary's.
func (r *refresher) markRefreshed() error {
	for _, f := range r.plan {
		if f.Keep {
			return nil
		}
	}
	if err := unix.Setxattr(r.root.Name(), refreshedAttribute, nil, 0); err != nil && !errors.Is(err, unix.ENOTSUP) {
		return err
	}
	return nil
}
