package compose

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing/fstest"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/supervisord/supervisord/internal/state"
)

// maxDirectoryEntries is the maximum number of files and subdirectories of a stored directory.
const maxDirectoryEntries = 256

// litter matches the files that editors, file managers and the daemon leave in a directory. The daemon
// writes a file as .NAME followed by a random 63-bit number, which a concurrent deploy must not store.
var litter = regexp.MustCompile(`^(\.DS_Store|Thumbs\.db|\.#.*|#.*#|\..*\.sw[a-p]|.*~|.*:Zone\.Identifier|` +
	`.*\.(conflict|replaced)-\d{8}T[\d.]+Z|\..+\d{15})$`)

// IsLitter reports whether a file is no part of the mounted directory that contains it.
func IsLitter(name string) bool { return litter.MatchString(path.Base(name)) }

// directories stores the directories that are mounted read-only, and lists the mounts that stay on the
// hosts. It runs after the single files are stored, which have the first claim on the size limit.
func (g *gatherer) directories(in *state.Inputs) {
	for _, service := range slices.Sorted(maps.Keys(g.spec.Services)) {
		mounts := g.spec.Services[service].Container.Mounts
		for n, m := range mounts {
			name := path.Clean(m.Source)
			if m.Type != types.VolumeTypeBind || !m.ReadOnly || m.Copy != (state.FileCopy{}) || !g.isConfiguration(name) {
				continue
			}
			if g.carryDirectory(place{"services", service}, name) {
				d := g.dirs[name]
				mounts[n].Copy = state.FileCopy{ID: d.ID, Mode: d.Mode, UID: d.UID, GID: d.GID}
			} else if !slices.Contains(in.Unstored, g.nameOf(name)) {
				in.Unstored = append(in.Unstored, g.nameOf(name))
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(g.dirs)) {
		in.Directories = append(in.Directories, g.dirs[name])
	}
}

// isConfiguration reports whether a mounted path belongs to the project and must be equal on all hosts.
func (g *gatherer) isConfiguration(name string) bool {
	for _, s := range g.spec.Services {
		if slices.Contains(s.SharedMounts, name) {
			return false
		}
	}
	expected := g.options.Expected != nil && g.options.Expected(name)
	ofProject := g.inProject(name) || g.supplied(name) || expected
	return ofProject && !g.usage.local[name] && g.writer(name, true) == "" && !HoldsData(g.spec, name)
}

// HoldsData reports whether a path on the hosts overlaps a directory that a spec writes to without a
// bind mount: the device of a volume, or a backup target.
func HoldsData(spec state.Spec, name string) bool {
	var written []string
	for _, v := range spec.Volumes {
		written = append(written, v.Options["device"])
	}
	for _, s := range spec.Services {
		if s.Backup != nil {
			written = append(written, s.Backup.To...)
		}
	}
	for _, d := range spec.Databases {
		if d.Backup != nil {
			written = append(written, d.Backup.To...)
		}
	}
	return slices.ContainsFunc(written, func(dir string) bool {
		return path.IsAbs(dir) && (isIn(path.Clean(dir), name) || isIn(name, path.Clean(dir)))
	})
}

// carryDirectory stores a directory with all of its files, and reports whether it is stored.
func (g *gatherer) carryDirectory(at place, root string) bool {
	if _, done := g.dirs[root]; done {
		return g.identifyDirectory(root)
	}
	info, err := g.files.info(root)
	if err != nil || !info.IsDir() || g.options.Directories == nil || !g.options.Directories(root) {
		return false
	}
	t, err := g.readTree(root)
	if err != nil {
		g.stays(at, root, err.Error())
	}
	if err != nil || len(t.files) == 0 {
		return false
	}
	for name, data := range t.files {
		if _, ok := g.stored[name]; !ok {
			g.store(name, data)
		}
		g.mounted(name)
	}
	for _, name := range t.dirs {
		d := state.InputFile{Name: g.nameOf(name), Kind: state.InputMount, ID: g.dirs[name].ID}
		if d.Mode, d.UID, d.GID = g.permissions(name); d.Mode&0o005 == 0o005 {
			d.Mode = 0o755
			d.UID = 0
			d.GID = 0
		}
		d.Mode |= 0o700
		put(&g.dirs, name, d)
	}
	return g.identifyDirectory(root)
}

// identifyDirectory sets the ID of a stored directory, which covers everything that a container sees in it.
func (g *gatherer) identifyDirectory(root string) bool {
	var lines []string
	for name, f := range g.stored {
		if isIn(root, name) {
			lines = append(lines, fmt.Sprintf("%q %s %o %d %d", strings.TrimPrefix(name, root), f.ID, f.Mode, f.UID, f.GID))
		}
	}
	for name, d := range g.dirs {
		if isIn(root, name) {
			lines = append(lines, fmt.Sprintf("%q %o %d %d", strings.TrimPrefix(name, root)+"/", d.Mode, d.UID, d.GID))
		}
	}
	slices.Sort(lines)
	d := g.dirs[root]
	d.ID = g.identify([]byte("directory\n" + strings.Join(lines, "\n")))
	g.dirs[root] = d
	return true
}

// tree is the content of a directory, by absolute path.
type tree struct {
	files map[string][]byte
	dirs  []string
	// size counts the bytes that are not stored yet.
	size int
}

// readTree reads a directory. The error is the reason why a revision cannot store the directory.
func (g *gatherer) readTree(root string) (t tree, err error) {
	if err := g.otherUse(root); err != nil {
		return t, err
	}
	err = fs.WalkDir(g.files.fs, inRoot(root), func(name string, entry fs.DirEntry, err error) error {
		name = "/" + name
		short := quotePath(strings.TrimPrefix(name, root+"/"))
		switch {
		case err != nil:
			return errors.New("it cannot be read completely")
		case !entry.IsDir() && IsLitter(name):
			return nil
		case !utf8.ValidString(name):
			return fmt.Errorf("the name %s in it is not encoded in UTF-8", short)
		case len(t.files)+len(t.dirs) > maxDirectoryEntries:
			return fmt.Errorf("it has more than %d files", maxDirectoryEntries)
		case entry.IsDir():
			t.dirs = append(t.dirs, name)
			return nil
		case !entry.Type().IsRegular():
			return fmt.Errorf("%s in it is a link or a special file", short)
		}
		data, err := g.files.content(name)
		switch {
		case errors.Is(err, errTooLarge), len(data) > maxCarriedFile:
			return fmt.Errorf("%s in it is larger than 256 KiB", short)
		case err != nil:
			return fmt.Errorf("%s in it cannot be read", short)
		case HasDatabaseFileName(name), bytes.HasPrefix(data, []byte("SQLite format 3\x00")):
			return fmt.Errorf("%s in it looks like a database", short)
		}
		if _, stored := g.stored[name]; !stored {
			t.size += len(data)
		}
		if put(&t.files, name, data); g.size+t.size > maxCarriedTotal {
			return errors.New("the project's files exceed 2 MiB")
		}
		return nil
	})
	return t, err
}

// otherUse returns an error if something besides read-only mounts needs the host's own directory.
func (g *gatherer) otherUse(root string) error {
	if isIn(root, g.dir) {
		return errors.New("it contains the compose file")
	}
	for local := range g.usage.local {
		if isIn(root, local) || isIn(local, root) {
			return errors.New("it overlaps a path with x-local")
		}
	}
	for _, service := range slices.Sorted(maps.Keys(g.spec.Services)) {
		s := g.spec.Services[service]
		for _, m := range s.Container.Mounts {
			if m.Type == types.VolumeTypeBind && !m.ReadOnly && isIn(root, path.Clean(m.Source)) {
				return errors.New(service + " can write to a part of it")
			}
		}
		if s.Ingress == nil {
			continue
		}
		for _, served := range s.Ingress.Own.Files {
			if served.Dir != "" && (isIn(root, served.Dir) || isIn(served.Dir, root)) {
				return errors.New("nginx serves files from it")
			}
		}
	}
	return nil
}

// Limits of a fingerprint. Above maxComparedBytes, only names and sizes are compared.
const (
	maxComparedEntries = 20000
	maxComparedBytes   = 64 << 20
)

// Fingerprint identifies the content of a file or directory on this machine, without owners, modes or times.
func Fingerprint(name string) state.Fingerprint {
	root := os.DirFS(name)
	start := "."
	switch info, err := os.Stat(name); {
	case errors.Is(err, fs.ErrNotExist):
		return state.FingerprintMissing
	case err != nil:
		return state.FingerprintUnknown
	case !info.IsDir():
		root = os.DirFS(path.Dir(name))
		start = path.Base(name)
	}
	return fingerprintOf(root, start)
}

func fingerprintOf(root fs.FS, start string) state.Fingerprint {
	sum := sha256.New()
	var regular []string
	var entries, files, size int64
	err := fs.WalkDir(root, start, func(name string, entry fs.DirEntry, err error) error {
		if entries++; err == nil && entries > maxComparedEntries {
			err = errTooLarge
		}
		if err != nil || entry.IsDir() || (name != start && IsLitter(name)) {
			return err
		}
		files++
		fmt.Fprintf(sum, "%q\n", name)
		info, err := entry.Info()
		if err == nil && info.Mode().IsRegular() {
			regular, size = append(regular, name), size+info.Size()
			fmt.Fprintln(sum, info.Size())
		}
		return err
	})
	for n := 0; n < len(regular) && err == nil && size <= maxComparedBytes; n++ {
		err = copyFile(sum, root, regular[n])
	}
	switch {
	case err != nil:
		return state.FingerprintUnknown
	case files == 0:
		return state.FingerprintEmpty
	}
	return state.Fingerprint(hex.EncodeToString(sum.Sum(nil)))
}

// FileFingerprint returns the Fingerprint that a regular file with a name and content has.
func FileFingerprint(name string, data []byte) state.Fingerprint {
	name = path.Base(name)
	return fingerprintOf(fstest.MapFS{name: {Data: data}}, name)
}

func copyFile(to io.Writer, root fs.FS, name string) error {
	file, err := root.Open(name)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, io.LimitReader(file, maxComparedBytes))
	return errors.Join(err, file.Close())
}
