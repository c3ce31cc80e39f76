package server

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func (v view) backupOf(r state.BackupRecord) api.Backup {
	b := api.Backup{BackupRecord: r, Partial: len(r.Missing)+len(r.Absent) > 0, Restorable: r.Restorable()}
	b.SharedWith = plan.RestoredWith(v.For(r.Service), r.Service)
	if v.LeftWithHost(r) {
		b.Restorable, b.TestError = false, "its host was removed"
		return b
	}
	if b.Restorable || r.Damaged != "" {
		return b
	}
	// The results are ordered from oldest to newest.
	for result := range v.TaskResults.Values() {
		if result.Kind == state.TaskRestoreTest && result.Backup == r.ID {
			b.TestError = result.Error
		}
	}
	return b
}

func (v view) streak(service string, s state.Streak) *api.Failures {
	if s.Count == 0 {
		return nil
	}
	return &api.Failures{Count: s.Count, Last: s.Last, Retry: s.Retry, Reason: v.about(service, s.Reason)}
}

// backupStatus returns a service's backup status, or nil if it has neither
// backups nor an x-backup key.
func (v view) backupStatus(name string) *api.BackupStatus {
	v = v.forService(name)
	b := v.Spec.BackupOf(name)
	line, _ := v.BackupLines.Get(name)
	archive, _ := v.Archives.Get(name)
	out := &api.BackupStatus{
		Service: name, Next: line.Next, NextRestoreTest: line.VerifyNext, Runs: line.Runs, Failed: line.Failed,
		Failures: v.streak(name, line.Backup), RestoreTestFailures: v.streak(name, line.RestoreTest),
		PruneFailures: cmp.Or(v.streak(name, line.Prune), v.streak(name, archive.Prune)), Removing: removing(archive),
	}
	_, out.External = v.Spec.ExternalDatabase(name)
	for r := range v.BackupsOf(name) {
		out.Count++
		if !r.Unavailable() {
			last := v.backupOf(r)
			out.Last = &last
		}
	}
	if r, ok := v.KnownToRestore(name); ok {
		known := v.backupOf(r)
		out.KnownToRestore = &known
	}
	if t, ok := v.Tasks.Get(name); ok {
		out.Task = &t
	}
	if r, ok := v.OpenDrop(name); ok {
		out.PruningHeldBy = r.ID
	}
	if out.Continuous = v.continuousBackup(name); b == nil {
		out.Next = time.Time{}
		out.NextRestoreTest = time.Time{}
		if out.Count == 0 && out.Continuous == nil {
			return nil
		}
		return out
	}
	out.Engine = b.Engine
	out.Scheduled = v.BackupScheduleOf(name) != ""
	out.Verified = b.Verify != ""
	if p, ok := v.symptoms().Backup(name); ok {
		out.Problem = v.about(name, p.Summary)
	} else if out.Continuous != nil {
		out.Problem = out.Continuous.Problem
	}
	return out
}

func keysOf(m map[string]string) func(func(string) bool) {
	return func(yield func(string) bool) {
		for k := range m {
			if !yield(k) {
				return
			}
		}
	}
}

// backupNames returns the services and external databases that have a backup
// status.
func (v view) backupNames() []string {
	seen := map[string]string{}
	for _, name := range v.backedUp() {
		seen[name] = ""
	}
	for r := range v.Backups.Values() {
		seen[r.Service] = ""
	}
	for a := range v.Archives.Values() {
		seen[a.Service] = ""
	}
	return slices.Sorted(keysOf(seen))
}

// externalBackups returns the backup status of the external databases. A service's
// status is reported with the service.
func (v view) externalBackups() (all []api.BackupStatus) {
	for _, name := range v.backedUp() {
		if _, ok := v.Spec.ExternalDatabase(name); ok {
			all = append(all, *v.backupStatus(name))
		}
	}
	return all
}

func (s *server) backups(r *http.Request) (any, error) {
	v := s.view(r)
	only := r.URL.Query().Get("service")
	body := api.Backups{At: v.now, Services: []api.BackupStatus{}, Backups: []api.Backup{},
		Expired: map[string][]state.Expiry{}, Revision: v.Spec.Revision}
	for _, name := range v.backupNames() {
		if only != "" && name != only {
			continue
		}
		st := v.backupStatus(name)
		if st == nil {
			continue
		}
		body.Services = append(body.Services, *st)
		if expired := v.For(name).Expired(name, v.now); len(expired) > 0 {
			body.Expired[name] = expired
		}
		for b := range v.BackupsOf(name) {
			body.Backups = append(body.Backups, v.backupOf(b))
		}
	}
	if only == "" {
		body.Sets, body.JustRestored = v.backupSets(), v.justRestored()
	}
	if only != "" && len(body.Services) == 0 {
		return nil, &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("service %q not found or has no backups", only)}
	}
	slices.SortStableFunc(body.Backups, func(a, b api.Backup) int { return state.CompareBackups(b.BackupRecord, a.BackupRecord) })
	return body, nil
}

// acknowledgeDrop responds with the BackupStatus of the backup's service.
func (s *server) acknowledgeDrop(r *http.Request) (any, error) {
	var body api.BackupAcknowledgment
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	record, ok := s.view(r).FindBackup(r.PathValue("id"))
	if !ok {
		return nil, &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("backup %q not found", r.PathValue("id")),
			Hint: "run supervisord backup list to list the backups"}
	}
	by := cmp.Or(body.By, "an operator")
	s.Log.InfoContext(r.Context(), "acknowledging a drop in a backup", "backup", record.ID, "by", by)
	if err := s.propose(r, state.AcknowledgeDrop{Backup: record.ID, By: by}); err != nil {
		return nil, err
	}
	return s.view(r).backupStatus(record.Service), nil
}

func (s *server) backupNow(r *http.Request) (any, error) {
	var body api.BackupNow
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	return s.order(r, api.TaskOrder{Kind: state.TaskBackup, Service: body.Service, Project: callerOf(r).project, By: body.By})
}

func (s *server) useBackup(kind state.TaskKind) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		var body api.BackupUse
		if err := readBody(r, &body); err != nil {
			return nil, err
		}
		return s.order(r, api.TaskOrder{Kind: kind, Service: body.Service, Backup: r.PathValue("id"),
			To: body.To, RestoreOptions: body.RestoreOptions, By: body.By, Again: body.Again})
	}
}

func (m metrics) backups() {
	for _, name := range m.backupNames() {
		b := m.backupStatus(name)
		if b == nil {
			continue
		}
		l := labels{"service", name}
		line, _ := m.BackupLines.Get(name)
		m.gauge("backups", "Number of recorded backups of a service.", float64(b.Count), l...)
		m.gauge("backup_last_success_timestamp_seconds",
			"Unix time of the last backup written to at least one target; 0 if none.", unix(line.LastSuccess), l...)
		m.gauge("backup_next_timestamp_seconds", "Unix time when the next backup is due; 0 if none is scheduled.", unix(b.Next), l...)
		m.gauge("backup_running", "Whether a backup task is in progress for a service.", number(b.Task != nil), l...)
		m.counter("backup_runs_total", "Finished backups of a service, successful or not.", float64(b.Runs), l...)
		m.counter("backup_failures_total", "Failed backups of a service.", float64(b.Failed), l...)
		m.gauge("backup_failure_streak", "Consecutive failed backups of a service.", float64(line.Backup.Count), l...)
		m.gauge("backup_drill_failure_streak", "Consecutive failed restore tests of a service.", float64(line.RestoreTest.Count), l...)
		known := time.Time{}
		seconds := 0.0
		if b.KnownToRestore != nil {
			known = b.KnownToRestore.Began
			seconds = b.KnownToRestore.RestoreTestSeconds
		}
		m.gauge("backup_known_to_restore_timestamp_seconds",
			"Unix time of the newest backup that passed a restore test; 0 if none.", unix(known), l...)
		m.gauge("backup_drill_duration_seconds", "Duration of the restore test of the newest verified backup.", seconds, l...)
		if b.Last != nil {
			m.gauge("backup_size_bytes", "Size of the newest backup's archive.", float64(b.Last.Size), l...)
			m.gauge("backup_dump_size_bytes", "Size of the dump in the newest backup.", float64(b.Last.DumpSize), l...)
			m.gauge("backup_duration_seconds", "Duration of the newest backup.", b.Last.Ended.Sub(b.Last.Began).Seconds(), l...)
			m.gauge("backup_partial", "Whether the newest backup is missing from a target.", number(b.Last.Partial), l...)
		}
	}
}

// pruneNow ends the waits of a service's expired backups, and responds with its BackupStatus.
func (s *server) pruneNow(r *http.Request) (any, error) {
	var body api.BackupPrune
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	body.Service = callerOf(r).qualify(body.Service)
	v := s.view(r).unfiltered().forService(body.Service)
	cmd := state.PruneNow{Service: body.Service, Revision: body.Revision, Absent: body.Missing, By: cmp.Or(body.By, "an operator")}
	for _, e := range v.ExpiredBackups(body.Service, v.now) {
		if b, _ := v.FindBackup(e.ID); body.BeforeDeploy && e.Hold == state.HeldByRevision {
			cmd.GiveUp = max(cmd.GiveUp, b.Before)
		}
	}
	s.Log.InfoContext(r.Context(), "prune requested", "service", cmd.Service, "before_deploy", body.BeforeDeploy, "by", cmd.By)
	if err := s.proposeIfSupported(r, cmd); err != nil {
		return nil, err
	}
	return s.view(r).unfiltered().backupStatus(body.Service), nil
}

// removing counts the base backups of an archive whose files are being removed.
func removing(a state.Archive) (n int) {
	for _, h := range a.Chains {
		for _, b := range h.Bases {
			if b.Expired {
				n++
			}
		}
	}
	return n
}

func (s *server) reconcileBackups(r *http.Request) (any, error) {
	var body api.BackupAcknowledgment
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	c, _ := s.backend.Current()
	out := api.Reconciliation{Services: []string{}, Pool: c.Pool.Copied != ""}
	for l := range c.Ledgers.Values() {
		if !l.Found.IsZero() {
			out.Services = append(out.Services, l.Service)
		}
	}
	if len(out.Services) == 0 && !out.Pool {
		return out, nil
	}
	by := cmp.Or(body.By, "an operator")
	s.Log.InfoContext(r.Context(), "reconciling the backup targets with the state", "services", out.Services, "by", by)
	if err := s.propose(r, state.ReconcileBackups{By: by}); err != nil {
		return nil, err
	}
	return out, nil
}

// LocationBackend reads backup targets.
type LocationBackend interface {
	// ListLocation returns the backups in a target, TARGET/CLUSTER or TARGET/CLUSTER/SERVICE.
	ListLocation(ctx context.Context, location string) (exchange.StoredBackups, error)
}

func (s *server) storedBackups(r *http.Request) (any, error) {
	if s.backend.LocationBackend == nil {
		return nil, &api.Error{Status: http.StatusNotFound, Message: "this server cannot list backup targets"}
	}
	return s.backend.ListLocation(r.Context(), r.URL.Query().Get("location"))
}
