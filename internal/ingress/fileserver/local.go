package fileserver

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/internal/decide/hostfiles"
	"github.com/supervisord/supervisord/internal/decide/imagefiles"
	"github.com/supervisord/supervisord/lbconfig"
)

// request is a request for a file on this host.
type request struct {
	entry lbconfig.Files
	place hostfiles.Place
	// name is the request's path after the entry's path.
	name   string
	reader user
	// redirects is set if a directory without a slash is redirected. An application gets the request otherwise.
	redirects bool
}

var errDirectory = errors.New("is a directory")

func (s *Server) serveLocal(w http.ResponseWriter, r *http.Request, q request) {
	if q.place.Volume != "" {
		dir, err := s.VolumePath(r.Context(), q.place.Volume)
		if err != nil {
			s.Log.DebugContext(r.Context(), "cannot find a volume with served files", "err", err)
			respond(w, http.StatusServiceUnavailable)
			return
		}
		q.place.Base = dir
	}
	name := q.name
	if name == "" || strings.HasSuffix(name, "/") {
		name += "index.html"
	}
	err := s.send(w, r, q, name)
	if q.entry.Fallback != "" && (isMissing(err) || isDenied(err)) {
		err = s.send(w, r, q, q.entry.Fallback)
	}
	switch {
	case err == nil:
	case errors.Is(err, errDirectory) && q.redirects && name == q.name:
		w.Header().Set("Location", (&url.URL{Path: q.entry.Path + name + "/", RawQuery: r.URL.RawQuery}).String())
		w.WriteHeader(http.StatusMovedPermanently)
	case isMissing(err), errors.Is(err, errDirectory):
		respond(w, http.StatusNotFound)
	case isDenied(err):
		respond(w, http.StatusForbidden)
	default:
		s.Log.WarnContext(r.Context(), "cannot serve a file", "dir", q.entry.Dir, "err", err)
		respond(w, http.StatusInternalServerError)
	}
}

func isMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.ENAMETOOLONG)
}

func isDenied(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ELOOP)
}

// send responds with a file. It has written nothing if it fails.
func (s *Server) send(w http.ResponseWriter, r *http.Request, q request, name string) error {
	f, err := q.open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	switch {
	case err != nil:
		return err
	case info.IsDir():
		return errDirectory
	case !info.Mode().IsRegular():
		return fs.ErrNotExist
	}
	extension := strings.ToLower(strings.TrimPrefix(path.Ext(name), "."))
	w.Header().Set("Content-Type", cmp.Or(s.Types()[extension], "application/octet-stream"))
	// nginx has the same form, so a client's copy is valid on every host.
	w.Header().Set("ETag", fmt.Sprintf(`"%x-%x"`, info.ModTime().Unix(), info.Size()))
	http.ServeContent(w, r, "", info.ModTime(), f)
	return nil
}

// open opens a name in the entry's directory. The modes of that directory and of its parents do not count,
// because the operator has published it.
func (q request) open(name string) (*os.File, error) {
	if q.place.Base == "" || !fs.ValidPath(name) || strings.ContainsRune(name, 0) || imagefiles.IsHidden(name) {
		return nil, fs.ErrNotExist
	}
	at, err := os.OpenFile(q.place.Base, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	parts := strings.Split(path.Join(q.place.Below, name), "/")
	published := len(parts) - 1 - strings.Count(name, "/")
	for n, part := range parts {
		next, err := openIn(at, part)
		if err = errors.Join(err, at.Close()); err != nil {
			return nil, err
		}
		at = next
		if n >= published {
			if err := q.reader.mayUse(at); err != nil {
				return nil, errors.Join(err, at.Close())
			}
		}
	}
	return at, nil
}

// openIn opens a directory or regular file in dir. Opening a device or a pipe could have effects.
func openIn(dir *os.File, name string) (*os.File, error) {
	var st unix.Stat_t
	if err := unix.Fstatat(int(dir.Fd()), name, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return nil, err
	}
	if kind := st.Mode & unix.S_IFMT; kind != unix.S_IFDIR && kind != unix.S_IFREG {
		return nil, fs.ErrPermission
	}
	fd, err := unix.Openat(int(dir.Fd()), name, unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}
