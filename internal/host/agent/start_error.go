package agent

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/redact"
)

const (
	// startLogTimeout limits how long the report of a failure waits for the log.
	startLogTimeout = 3 * time.Second
	// maxStartError is the length limit of the quoted line.
	maxStartError = 200
)

var (
	errorLine    = regexp.MustCompile(`(?i)\b(fatal|panic|error|bad file|corrupt\w*|can't|wrong signature)\b`)
	harmlessLine = regexp.MustCompile(`(?i)\b(warning|note)\b`)
)

// startError returns the error with which a database has exited before it was ready, as the end of a reason, or "".
// A later error could quote the application's data.
func (a *Agent) startError(ctx context.Context, c state.Cluster, op Op) string {
	s, k := definitionOf(c, op.Instance, op.Container), op.Container
	if a.ReadLog == nil || (s.Database == nil && !s.Backup.OfDatabase()) || op.Instance.Phase == state.Ready || k.Running || k.StartedAt.IsZero() {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, startLogTimeout)
	defer cancel()
	log, err := a.ReadLog(ctx, k.ID, k.StartedAt)
	if err != nil {
		a.Log.DebugContext(ctx, "cannot read the log of a failed database", "instance", op.Instance.Name, "err", err)
	}
	if line := firstError(log); line != "" {
		line = redact.Output(line, slices.Concat(s.Container.Environment, s.Container.Command))
		return ": " + text.HeadRunes(line, maxStartError)
	}
	return ""
}

// firstError returns the first line of a server's log that reports an error. The later ones report the shutdown.
func firstError(log string) string {
	for line := range strings.Lines(log) {
		if errorLine.MatchString(line) && !harmlessLine.MatchString(line) {
			return strings.TrimSpace(line)
		}
	}
	return ""
}
