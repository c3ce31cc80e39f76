package problems

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Problems of continuous backups. They also use BackupFailed, RestoreTestFailed and PruneFailed.
const (
	// ArchiveFailing means that a running database's WAL does not reach a target.
	ArchiveFailing Key = "wal_archive_failing"
	// ArchiveGap means that recent writes cannot be restored until a base backup completes.
	ArchiveGap Key = "wal_gap"
)

// archiveLateness is the age at which the last archived transaction is a problem. A
// healthy archive is at most 45 seconds behind.
const archiveLateness = 90 * time.Second

func (v View) archives() (all []Problem) {
	for _, name := range v.Cluster.BackedUp() {
		if p, ok := v.ContinuousBackup(name); ok {
			all = append(all, p)
		}
	}
	return all
}

// ContinuousBackup returns the most severe problem with a service's continuous backup, or
// false if there is none.
func (v View) ContinuousBackup(name string) (Problem, bool) {
	if v.Cluster.For(name).Spec.ContinuousOf(name) == nil {
		return Problem{}, false
	}
	a, _ := v.Cluster.Archives.Get(name)
	p := Problem{Severity: state.SeverityWarning, Subject: "continuous backup of " + name, Service: name}
	ready, running := v.readySince(name)
	why := ""
	since := time.Time{}
	if running {
		why, since = v.archiveFailure(a, ready)
	}
	current := slices.ContainsFunc(a.Chains, func(h state.Chain) bool { _, ok := h.Current(); return ok && h.Open() })
	windows := a.Windows()
	switch {
	case why != "":
		p.Key = ArchiveFailing
		p.Since = since
		p.Summary = fmt.Sprintf("the WAL of %s is not being archived: %s", name, why)
	case a.Base.Count > 0:
		p.Key = BackupFailed
		p.Since = a.Base.Last
		p.Summary = fmt.Sprintf("the last base backup of %s failed: %s", name, a.Base.Reason)
	case a.Test.Count > 0:
		p.Key = RestoreTestFailed
		p.Since = a.Test.Last
		p.Summary = fmt.Sprintf("the last restore test of the continuous backup of %s failed: %s", name, a.Test.Reason)
	case running && !current && len(windows) > 0:
		p.Key = ArchiveGap
		p.Since = windows[len(windows)-1].To
		p.Summary = fmt.Sprintf("writes to %s after %s cannot be restored until the next base backup completes", name, p.Since.UTC().Format(time.RFC3339))
	case running && !current:
		p.Key = ArchiveGap
		p.Severity = state.SeverityInfo
		p.Summary = fmt.Sprintf("%s cannot be restored to a point in time until its first base backup completes", name)
	case a.Prune.Count > 0:
		p.Key = PruneFailed
		p.Since = a.Prune.Last
		p.Summary = fmt.Sprintf("old WAL of %s cannot be removed: %s", name, a.Prune.Reason)
	default:
		return Problem{}, false
	}
	return p, true
}

// readySince returns when a service's instance became ready, or false if none is.
func (v View) readySince(service string) (time.Time, bool) {
	for i := range v.Cluster.Replicas(service) {
		if i.Phase == state.Ready && !v.Cluster.OnLostHost(i) {
			return i.PhaseAt, true
		}
	}
	return time.Time{}, false
}

// archiveFailure returns why the WAL of a server that became ready at the given time does
// not reach a target, or "" if it does.
func (v View) archiveFailure(a state.Archive, ready time.Time) (why string, since time.Time) {
	if a.Server.Error != "" {
		return a.Server.Error, since
	}
	for _, h := range a.Chains {
		if receiver, _ := v.Cluster.Hosts.Get(h.Receiver); h.Open() && receiver.IsLost() {
			const text = "host %s is lost, and the WAL after %s waits for its receiver; if the host will not return, remove it"
			return fmt.Sprintf(text, h.Receiver, h.Head().Until.UTC().Format(time.RFC3339)), receiver.Lost
		}
	}
	for _, h := range slices.Backward(a.Chains) {
		if !h.Open() {
			continue
		}
		for _, c := range h.Copies {
			// After a start, the archive shows the time in which the server was down.
			since = slices.MaxFunc([]time.Time{c.Until, h.Began, ready}, time.Time.Compare)
			if v.Now.Sub(since) > archiveLateness || (c.Error != "" && v.Now.Sub(ready) > archiveLateness) {
				return cmp.Or(c.Error, fmt.Sprintf("the uploads from %s to %s are behind", h.Receiver, c.Target)), since
			}
		}
		break
	}
	return "", time.Time{}
}
