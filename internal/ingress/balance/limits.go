package balance

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"time"

	"github.com/supervisord/supervisord/lbconfig/logfile"
)

const (
	// limitWindow is how long a limit counts as reached after nginx last reported it.
	limitWindow = 20 * time.Second
	// limitLines caps the lines searched, in case other errors flood the log.
	limitLines = 2000
)

// limitMessage is anchored at the start of a message because the end quotes
// client input. It does not match the warning "…, reusing connections", after
// which nginx closes only idle connections.
var limitMessage = regexp.MustCompile(`^\S+ \S+ \[(?:alert|crit)\] \d+#\d+: (?:\*\d+ )?` +
	`(?:(\d{1,9}) worker_connections are not enough|(?:accept4?|socket)\(\) failed \(24: )`)

// LimitReached returns the limit that recently made nginx refuse requests, or
// "" if there is none. It reads the error log, because stub_status does not
// count requests that failed for lack of an upstream connection. An nginx in a
// container is not checked.
func (b *Nginx) LimitReached(now time.Time) (limit string, err error) {
	if c, _ := b.Cluster.Current(); c.Spec.Nginx.Container != "" {
		return "", nil
	}
	info, err := os.Stat(b.ErrorLog)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", nil
	case err != nil:
		return "", fmt.Errorf("check nginx's error log: %w", err)
	case !info.Mode().IsRegular() || now.Sub(info.ModTime()).Abs() > limitWindow:
		return "", nil
	}
	log := logfile.File{Path: b.ErrorLog}
	left := limitLines
	found, err := log.Last(1, func(line []byte) (accept, more bool) {
		if at := errorAt(string(line)); !at.IsZero() && now.Sub(at).Abs() > limitWindow {
			return false, false
		}
		left--
		return limitMessage.Match(line), left > 0
	})
	if err := errors.Join(err, log.Close()); err != nil {
		return "", fmt.Errorf("check nginx's error log: %w", err)
	}
	if len(found) == 0 {
		return "", nil
	}
	if connections := limitMessage.FindStringSubmatch(found[0])[1]; connections != "" {
		return "a worker has used all " + connections + " worker_connections", nil
	}
	return "a worker has reached its open file limit", nil
}
