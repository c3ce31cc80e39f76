package volumetool

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

var errFound = errors.New("found a database")

// findDatabase returns the path of a file that shows that the trees hold a database, or "".
func (s *session) findDatabase() (found string, err error) {
	for _, root := range s.Roots {
		w := walker{session: s, visit: func(f *file) error {
			is, err := isDatabase(f)
			if is {
				found = path.Join(root.Name, f.Name)
				err = errFound
			}
			return err
		}}
		if err := w.walk(root); errors.Is(err, errFound) {
			break
		} else if err != nil {
			return "", err
		}
	}
	return found, nil
}

// isDatabase recognizes SQLite and bbolt by their headers. It recognizes PostgreSQL, MySQL,
// MongoDB, LMDB, DuckDB, LevelDB and RocksDB by the names of their files.
func isDatabase(f *file) (bool, error) {
	if f.kind() != unix.S_IFREG {
		return false, nil
	}
	base := path.Base(f.Name)
	if marksDirectory(base) || base == "data.mdb" || path.Ext(base) == ".duckdb" {
		return true, nil
	}
	// Both formats consist of pages of at least 512 bytes.
	if f.Size == 0 || f.Size%512 != 0 {
		return false, nil
	}
	head := make([]byte, 20)
	if _, err := f.content.ReadAt(head, 0); err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	const boltMagic = 0xED0CDAED
	return string(head[:16]) == "SQLite format 3\x00" || binary.NativeEndian.Uint32(head[16:]) == boltMagic, nil
}

// marksDirectory reports whether a file's name shows that its entire directory is a database.
func marksDirectory(base string) bool {
	return slices.Contains([]string{"PG_VERSION", "ibdata1", "WiredTiger"}, base) || strings.HasPrefix(base, "MANIFEST-0")
}

// findWritten implements OpFindWritten. A database file that is only stored, such as an upload, never changes.
func (s *session) findWritten() (string, error) {
	for _, root := range s.Roots {
		var databases, changed []string
		w := walker{session: s, visit: func(f *file) error {
			if f.kind() == unix.S_IFREG && f.changed.After(s.Since) {
				changed = append(changed, f.Name)
			}
			is, err := isDatabase(f)
			if !is {
				return err
			}
			born, err := birth(f)
			if !born.After(s.Since) || marksDirectory(path.Base(f.Name)) {
				databases = append(databases, f.Name)
			}
			return err
		}}
		if err := w.walk(root); err != nil {
			return "", err
		}
		for _, name := range databases {
			if slices.ContainsFunc(changed, func(other string) bool { return belongsTo(other, name) }) {
				return path.Join(root.Name, name), nil
			}
		}
	}
	return "", nil
}

// birth returns when a file was created, or the zero time if its file system does not record that.
func birth(f *file) (time.Time, error) {
	var st unix.Statx_t
	if err := unix.Statx(int(f.content.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_BTIME, &st); err != nil {
		return time.Time{}, fmt.Errorf("read the creation time: %w", err)
	}
	if st.Mask&unix.STATX_BTIME == 0 {
		return time.Time{}, nil
	}
	return time.Unix(st.Btime.Sec, int64(st.Btime.Nsec)), nil
}

// belongsTo reports whether a file holds data of the database that isDatabase has recognized by another file.
func belongsTo(name, database string) bool {
	if dir := path.Dir(database); marksDirectory(path.Base(database)) {
		return dir == "." || strings.HasPrefix(name, dir+"/")
	}
	ending, related := strings.CutPrefix(name, database)
	return related && slices.Contains([]string{"", "-wal", "-journal", ".wal"}, ending)
}
