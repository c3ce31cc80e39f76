package plan

import (
	"fmt"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Unrestorable explains why an archive does not have a point, and which times it has.
func Unrestorable(a state.Archive, p state.Point) string {
	var windows []string
	for _, w := range a.Windows() {
		windows = append(windows, fmt.Sprintf("from %s to %s", w.From.UTC().Format(time.RFC3339), w.To.UTC().Format(time.RFC3339)))
	}
	if len(windows) == 0 {
		return p.Service + " has no continuous backup that can be restored"
	}
	return fmt.Sprintf("%s cannot be restored to %s; its continuous backup covers the time %s",
		p.Service, p.At.UTC().Format(time.RFC3339), strings.Join(windows, " and "))
}

// replayHost is TaskHost for an order whose backup is a point of a continuous backup.
func replayHost(c state.Cluster, o TaskOrder, p state.Point) (service, host string, err error) {
	b, known := c.FindBackup(o.Backup)
	if !known && (o.From == "" || o.Kind != state.TaskRestore) {
		a, _ := c.Archives.Get(p.Service)
		return "", "", &Refusal{Reason: RefusalUnknown, Message: Unrestorable(a, p), Hint: "run supervisord backup list " + p.Service}
	}
	if o.Kind.Relocates() {
		return o.Service, o.To, canRelocate(c, o)
	}
	into, other := strings.CutPrefix(o.To, "service:")
	if !other {
		into = p.Service
	}
	_, exists := c.Service(into)
	source := serviceOf(c, p.Service)
	switch host = DataHost(c, into); {
	case o.To != "" && (!other || o.Kind != state.TaskRestore):
		return "", "", &Refusal{
			Reason:  RefusalInvalid,
			Message: fmt.Sprintf("to %q: a point in time is restored as a whole server; expected service:NAME", o.To),
		}
	case !exists:
		return "", "", &Refusal{Reason: RefusalUnknown, Message: fmt.Sprintf("service %q not found", into)}
	case o.Kind == state.TaskRestoreTest:
		if host = replayTestHost(c, b); host == "" {
			return "", "", unavailable("%s is stored only on host %s, which is not available", b.ID, b.Host)
		}
	case host == "":
		return "", "", &Refusal{
			Reason: RefusalUnavailable, Message: into + " has no storage on an available host",
			Hint: "if its host is lost, run supervisord data recover " + into,
		}
	case o.From == "" && !b.ReadableOn(host):
		return "", "", unavailable("%s is stored only on host %s, and %s runs on %s", b.ID, b.Host, into, host)
	case o.From == "" && !c.SuitsFiles(source, c.HomeOf(source), host):
		return "", "", otherPlatform(p.Service, c.HomeOf(source), host)
	}
	return p.Service, host, nil
}

// replayTestHost returns the host for a restore test of a point, or "" if there is none.
// The database's host is known to have the image, the files and the memory for it.
func replayTestHost(c state.Cluster, b state.BackupRecord) string {
	if host := DataHost(c, b.Service); host != "" && b.ReadableOn(host) {
		return host
	}
	return Reader(c, b)
}

// beginReplayTest starts a restore test of a continuous backup: after its first base
// backup, on the schedule for restore tests, and again after a failure.
func (s backupSchedule) beginReplayTest(state.BackupLine) bool {
	if s.policy.Continuous == nil || s.policy.Verify == "" {
		return false
	}
	a, _ := s.Cluster.Archives.Get(s.name)
	at := a.Test.Retry
	if a.Test.Count == 0 && !a.Tested.IsZero() {
		if at = next(s.policy.Verify, s.policy.Timezone, a.Tested); at.IsZero() {
			return false
		}
	}
	if s.Now.Before(at) {
		s.wake(at)
		return false
	}
	b, ok := s.Cluster.FindBackup(state.Point{Service: s.name}.ID())
	host := s.testHost(b, replayTestHost(s.Cluster, b))
	if !ok || host == "" {
		return false
	}
	return s.do(state.BeginTask{Kind: state.TaskRestoreTest, Service: s.name, Host: host, Backup: b.ID, By: "schedule"}, "due")
}
