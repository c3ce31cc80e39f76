package volumetool

import (
	"archive/tar"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// writtenAttribute holds the checksum that a file had when a refresh wrote it. It identifies the file after its
// image is gone, as the image of an aborted canary is.
const writtenAttribute = "user.supervisord.sum"

// maxRefreshNotes limits the names in the result.
const maxRefreshNotes = 20

// refresher copies files into a tree that is in use. It stages all of them first, so that they change together.
type refresher struct {
	*session
	root  *os.Root
	plan  RefreshPlan
	stage string
	space spaceGuard
	// directories has the headers of the archive's directories. staged maps a file's name to its staged copy.
	directories map[string]*tar.Header
	staged      map[string]string
	// assets and pages list the staged files. Pages are published last, because they name the others.
	assets, pages []string
	kept          []string
	// stale is the result of findStale.
	stale map[string]bool
}

func (s *session) refresh() (kept []string, err error) {
	r := refresher{session: s, stage: ReservedPrefix + s.Stage, directories: map[string]*tar.Header{}, staged: map[string]string{}}
	input := json.NewDecoder(s.in)
	if err := input.Decode(&r.plan); err != nil || len(s.Roots) != 1 {
		return nil, errors.Join(ErrInvalid, err)
	}
	archive := io.MultiReader(input.Buffered(), s.in)
	if empty, err := isEmpty(s.Roots[0].Dir); empty || err != nil {
		// Docker fills an empty volume itself, but only while it is empty.
		_, unread := io.Copy(io.Discard, archive)
		return nil, errors.Join(err, unread)
	}
	if r.root, err = os.OpenRoot(s.Roots[0].Dir); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.root.RemoveAll(r.stage), r.root.Close()) }()
	if err := errors.Join(r.root.RemoveAll(r.stage), r.root.Mkdir(r.stage, 0o700)); err != nil {
		return nil, err
	}
	if r.stale, err = r.findStale(); err != nil {
		return nil, err
	}
	if err := r.stageAll(tar.NewReader(archive)); err != nil {
		return nil, err
	}
	if err := syncFS(s.Roots[0].Dir); err != nil {
		return nil, err
	}
	for _, name := range slices.Concat(r.assets, r.pages) {
		if err := r.publish(name); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	return r.kept, errors.Join(r.markRefreshed(), syncFS(s.Roots[0].Dir))
}

func (r *refresher) stageAll(archive *tar.Reader) error {
	for {
		h, err := archive.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read the image: %w", err)
		}
		r.steps.Add(1)
		name := path.Clean(h.Name)
		if h.Typeflag == tar.TypeDir {
			r.directories[name] = h
		}
		if _, planned := r.plan[name]; !planned {
			continue
		}
		_, due, err := r.check(name)
		if err == nil && due {
			err = r.stageFile(name, h, archive)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
}

// check reports whether the tree has a name, and whether the image's file belongs there.
func (r *refresher) check(name string) (exists, due bool, err error) {
	f := r.plan[name]
	if !f.Add && len(f.Replaces)+len(r.stale) == 0 {
		return true, false, nil
	}
	sum, written, err := r.identify(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		// A volume with stale assets has never had the assets of the later images.
		return false, f.Add || (f.Asset && len(r.stale) > 0), nil
	case err != nil:
		return false, false, err
	case sum == f.Sum || f.Keep:
		return true, false, nil
	case sum != "" && (sum == written || slices.Contains(f.Replaces, sum)), r.stale[name] && r.isFromFirstFill(name):
		return true, true, nil
	}
	if len(r.kept) < maxRefreshNotes {
		r.kept = append(r.kept, name)
	}
	return true, false, nil
}

// identify returns a file's checksum and its writtenAttribute. The checksum is "" if the application has put
// something else in the place of the file or of one of its directories.
func (r *refresher) identify(name string) (sum, written string, err error) {
	for n := range len(name) {
		if name[n] != '/' {
			continue
		}
		if info, err := r.root.Lstat(name[:n]); err != nil || !info.IsDir() {
			return "", "", err
		}
	}
	info, err := r.root.Lstat(name)
	if err == nil && info.Mode()&fs.ModeSymlink != 0 {
		target, err := r.root.Readlink(name)
		return sumOfLink(target), "", err
	}
	if err != nil || !info.Mode().IsRegular() {
		return "", "", err
	}
	f, err := r.root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return "", "", err
	}
	defer f.Close()
	value := make([]byte, 64)
	if n, unmarked := unix.Fgetxattr(int(f.Fd()), writtenAttribute, value); unmarked == nil {
		written = string(value[:n])
	}
	sum, err = sumOf(f)
	return sum, written, err
}

func (r *refresher) stageFile(name string, h *tar.Header, content io.Reader) error {
	staged, size := path.Join(r.stage, strconv.Itoa(len(r.staged))), h.Size
	if h.Typeflag == tar.TypeLink {
		// The archive has the content only under the first name.
		first := path.Clean(h.Linkname)
		if at, isStaged := r.staged[first]; isStaged {
			first = at
		}
		if sum, _, missing := r.identify(first); missing != nil || sum != r.plan[name].Sum {
			r.kept = append(r.kept, name)
			return nil
		}
		f, err := r.root.Open(first)
		if err != nil {
			return err
		}
		defer f.Close()
		info, err := f.Stat()
		if err != nil {
			return err
		}
		content, size = f, info.Size()
	}
	var err error
	if h.Typeflag == tar.TypeSymlink {
		err = errors.Join(r.root.Symlink(h.Linkname, staged), r.root.Lchown(staged, h.Uid, h.Gid))
	} else {
		err = r.write(staged, h, size, content, r.plan[name].Sum)
	}
	r.staged[name] = staged
	if extension := path.Ext(name); extension == ".html" || extension == ".htm" {
		r.pages = append(r.pages, name)
	} else {
		r.assets = append(r.assets, name)
	}
	return err
}

// write creates a file. It gets the current time, from which nginx derives the ETag.
func (r *refresher) write(name string, h *tar.Header, size int64, content io.Reader, sum string) (err error) {
	f, err := r.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := r.space.take(f, int(size)); err != nil {
		return err
	}
	if _, err := io.Copy(f, content); err != nil {
		return err
	}
	if err := unix.Fsetxattr(int(f.Fd()), writtenAttribute, []byte(sum), 0); err != nil && !errors.Is(err, unix.ENOTSUP) {
		return err
	}
	return errors.Join(f.Chown(h.Uid, h.Gid), f.Chmod(h.FileInfo().Mode().Perm()))
}

// publish moves a staged file into place, unless the application has written that name in the meantime.
func (r *refresher) publish(name string) error {
	exists, due, err := r.check(name)
	if err != nil || !due {
		return err
	}
	if r.stale[name] {
		if err := r.keepStale(name); err != nil {
			return err
		}
	}
	if exists {
		return r.root.Rename(r.staged[name], name)
	}
	if err := r.makeDirectory(path.Dir(name)); err != nil {
		return err
	}
	if err := r.root.Link(r.staged[name], name); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// makeDirectory creates a missing directory and its parents, with the owners and modes that the image has.
func (r *refresher) makeDirectory(name string) error {
	if _, err := r.root.Lstat(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := r.makeDirectory(path.Dir(name)); err != nil {
		return err
	}
	h := r.directories[name]
	if h == nil {
		h = &tar.Header{Mode: 0o755}
	}
	if err := r.root.Mkdir(name, 0o700); err != nil {
		return err
	}
	return errors.Join(r.root.Lchown(name, h.Uid, h.Gid), r.root.Chmod(name, h.FileInfo().Mode()&(fs.ModePerm|fs.ModeSetgid|fs.ModeSticky)))
}
