package sample

import (
	"fmt"

	"github.com/supervisord/supervisord/lbconfig/accesslog"
	"github.com/supervisord/supervisord/lbconfig/logfile"
)

// maxAccessLogRead is the maximum number of bytes read from the log in one call. Any
// excess is skipped, because stale data is of no use.
const maxAccessLogRead = 32 << 20

// AccessLog reads what nginx appends to its access log. It follows rotation by
// both renaming and truncation. It is not safe for concurrent use. Close closes
// its file.
type AccessLog struct{ file logfile.File }

// NewAccessLog returns a reader that starts at the end of the log at path,
// which need not exist.
func NewAccessLog(path string) *AccessLog {
	return &AccessLog{logfile.File{Path: path, Most: maxAccessLogRead}}
}

// Read returns the request counts since the last call, keyed by instance
// address, or nil if the log does not exist.
func (l *AccessLog) Read() (map[string]accesslog.Counts, error) {
	return l.read(func([]byte, accesslog.Attempt) {})
}

func (l *AccessLog) read(each func(line []byte, last accesslog.Attempt)) (map[string]accesslog.Counts, error) {
	counts := map[string]accesslog.Counts{}
	there, err := l.file.Read(func(line []byte) error {
		var last accesslog.Attempt
		for a := range accesslog.Parse(line) {
			c := counts[a.Address]
			c.Add(a)
			counts[a.Address] = c
			last = a
		}
		each(line, last)
		return nil
	})
	if err != nil {
		return counts, fmt.Errorf("nginx's access log: %w", err)
	}
	if !there {
		return nil, nil
	}
	return counts, nil
}

// Close closes the file. The next Read reopens it.
func (l *AccessLog) Close() error {
	if err := l.file.Close(); err != nil {
		return fmt.Errorf("nginx's access log: %w", err)
	}
	return nil
}
