package progress

import (
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// scope selects the events of a release, a canary or a host. The zero scope selects all events.
type scope struct {
	services []string
	// revision is the release's revision. Events of later revisions explain its end.
	revision uint64
	host     string
}

func (s scope) has(e state.Event) bool {
	switch {
	case s.host != "":
		return e.Host == s.host
	case s.services == nil:
		return true
	case e.Kind == state.EventBackupDone, e.Kind == state.EventBackupPartial, e.Kind == state.EventBackupSkipped:
		// A deploy may back up services that it does not change.
		return true
	case e.Kind == state.EventRestoreBegun, e.Kind == state.EventRestored, e.Kind == state.EventRestoreFailed:
		// A rollback may restore them.
		return true
	case e.Service != "":
		return slices.Contains(s.services, e.Service)
	case e.Revision != 0:
		return e.Revision >= s.revision
	}
	// These events end a canary, or delay or fail any release.
	return slices.Contains([]state.EventKind{
		state.EventCanaryStarted, state.EventCanaryPromoted, state.EventCanaryAborted, state.EventCanaryFailed,
		state.EventHostLost, state.EventHostBack, state.EventNginxFailed, state.EventNginxRecovered,
	}, e.Kind)
}
