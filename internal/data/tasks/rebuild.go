package tasks

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// maxFallbacks limits how many older backups a rebuild tries if the newest is damaged.
const maxFallbacks = 9

// rebuild recovers a service from its newest data in the backups of another cluster.
func (r *Runner) rebuild(ctx context.Context, c state.Cluster, w *work, cmd *state.FinishTask) error {
	w.progress.Enter("prepare")
	if err := r.awaitProject(ctx, c.Spec.Revision); err != nil {
		return err
	}
	stores := catalog{stores: r.stores(), settings: c.Spec.Backup, signedBy: w.task.SignedBy, now: r.Cluster.Now()}
	stored, err := locate(ctx, stores, c.Spec, w.task)
	if err != nil {
		return err
	}
	chosen := &work{task: w.task, progress: w.progress}
	t := &chosen.task
	switch t.From = stored.Location; {
	case stored.ArchiveProblem != "":
		// The archive may have later writes than the dumps, and only an operator may give those up.
		return fmt.Errorf("the continuous backup in %s cannot be restored to its end: %s%s", stored.Location, stored.ArchiveProblem, orEmpty(*t))
	case !stored.Found():
		return fmt.Errorf("%s has no usable backup%s%s", stored.Location, noted(stored.Problems), orEmpty(*t))
	}
	replay := func() error {
		t.Backup = state.Point{Service: t.Service}.ID()
		t.Backups = nil
		return r.kindOf(c, *t).recover(ctx, c, chosen, cmd)
	}
	if backups := stores.newerThanArchive(stored); len(backups) == 0 {
		err = replay()
	} else {
		var n int
		if n, err = stores.oneHistory(ctx, stored, min(len(backups), 1+maxFallbacks)); err != nil {
			return fmt.Errorf("%w%s", err, orEmpty(*t))
		}
		t.Backup = backups[0]
		t.Backups = backups[1:n]
		err = r.kindOf(c, *t).recover(ctx, c, chosen, cmd)
		if err != nil && isBackupFault(err) && !stored.ContinuousUntil.IsZero() {
			stored.Problems = append(stored.Problems, fmt.Sprintf("skipped %s: %s", t.Backup, errorSummary(err)))
			err = replay()
		}
	}
	cmd.Fallback, cmd.Detail = cmp.Or(cmd.Fallback, t.Backup), cmd.Detail+noted(stored.Problems)
	return err
}

// orEmpty returns the hint for a service that has nothing to restore.
func orEmpty(t state.Task) string {
	return fmt.Sprintf(" (to start it without data: supervisord data recover %s --empty --on %s)", t.Service, t.Host)
}

// projectTimeout is the timeout for this host to write the files of a revision.
const projectTimeout = 2 * time.Minute

// awaitProject waits for the credentials and keys that arrive with the revision.
func (r *Runner) awaitProject(ctx context.Context, revision uint64) error {
	for began := time.Now(); r.HasProject != nil && !r.HasProject(revision); {
		if time.Since(began) > projectTimeout {
			return fmt.Errorf("host %s has not written the files of revision %d; see supervisord status", r.Host, revision)
		}
		if err := ctxtime.Sleep(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

// locate finds the backups of a task's service. The task's location determines the cluster. The
// service's own targets are searched too, because they may have newer backups of that cluster.
func locate(ctx context.Context, stores catalog, spec state.Spec, t state.Task) (exchange.StoredService, error) {
	if spec.BackupOf(t.Service) == nil {
		return exchange.StoredService{}, notBacked(t.Service)
	}
	all, err := stores.list(ctx, t.From)
	if err != nil {
		return exchange.StoredService{}, err
	}
	cluster, err := onlyCluster(t.From, all)
	if err != nil {
		return exchange.StoredService{}, err
	}
	copies := slices.DeleteFunc(all, func(s exchange.StoredService) bool { return s.Cluster != cluster || s.Service != t.Service })
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	var unread []string
	for _, target := range spec.BackupOf(t.Service).To {
		own, err := stores.listTarget(ctx, strings.TrimRight(target, "/"), backup.Place{Cluster: cluster, Service: t.Service})
		if copies = append(copies, own...); err != nil {
			// The disaster may have taken this target too.
			unread = append(unread, fmt.Sprintf("cannot list %s: %s", target, errorSummary(err)))
		}
	}
	if len(copies) == 0 {
		return exchange.StoredService{}, fmt.Errorf("cluster %s has no backup of %s in %s%s%s", cluster, t.Service, t.From, noted(unread), orEmpty(t))
	}
	best := stores.newestCopy(copies)
	best.Problems = append(best.Problems, unread...)
	return best, nil
}

// newestCopy returns the copy with the newest data. An unreadable archive may have later writes
// than any dump, so that copy is returned unless another copy has a readable archive.
func (c catalog) newestCopy(copies []exchange.StoredService) exchange.StoredService {
	unreadable := slices.IndexFunc(copies, func(s exchange.StoredService) bool { return s.ArchiveProblem != "" })
	readable := func(s exchange.StoredService) bool { return s.ArchiveProblem == "" && !s.ContinuousUntil.IsZero() }
	if unreadable >= 0 && !slices.ContainsFunc(copies, readable) {
		return copies[unreadable]
	}
	return slices.MaxFunc(copies, c.compareCopies)
}

// newestData returns the time up to which a service can be restored.
func newestData(s exchange.StoredService) time.Time {
	return slices.MaxFunc([]time.Time{s.Newest, s.ContinuousUntil}, time.Time.Compare)
}

// onlyCluster returns the one cluster that has usable backups in a location. The cluster that wrote
// last is no safe guess: it may be a staging copy, or an earlier attempt that started empty.
func onlyCluster(location string, all []exchange.StoredService) (string, error) {
	newest := map[string]time.Time{}
	var cluster string
	var problems []string
	for _, s := range all {
		if !s.Found() {
			problems = append(problems, cmp.Or(append(s.Problems, s.ArchiveProblem)...))
			continue
		}
		dir := strings.TrimSuffix(s.Location, "/"+s.Service)
		cluster = s.Cluster
		newest[dir] = slices.MaxFunc([]time.Time{newest[dir], newestData(s)}, time.Time.Compare)
	}
	switch len(newest) {
	case 0:
		return "", fmt.Errorf("%s has no usable backups%s", location, noted(problems))
	case 1:
		return cluster, nil
	}
	var choices []string
	for _, dir := range slices.Sorted(maps.Keys(newest)) {
		choices = append(choices, fmt.Sprintf("%s (data up to %s)", dir, newest[dir].UTC().Format(time.RFC3339)))
	}
	return "", fmt.Errorf("%s has the backups of several clusters; run up again with --restore-from and one of %s", location, strings.Join(choices, ", "))
}
