package tasks

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// readinessInterval is the time between checks that pass, and readinessRetry the
	// time between checks that fail.
	readinessInterval = 24 * time.Hour
	readinessRetry    = 30 * time.Second
	// probeTimeout limits reading the start of a backup, and fetchTimeout copying or
	// pulling an image.
	probeTimeout = time.Minute
	fetchTimeout = 30 * time.Minute
	// maxFetchRetry limits the backoff after failed pulls, which registries count.
	maxFetchRetry = time.Hour
)

// readiness holds the reasons why this host could not recover a service.
type readiness struct {
	mu       sync.Mutex
	failures map[string]string
}

// RecoveryFailures maps each service that this host could not recover, if the
// service's host were lost now, to the reason.
func (r *Runner) RecoveryFailures() map[string]string {
	r.readiness.mu.Lock()
	defer r.readiness.mu.Unlock()
	return maps.Clone(r.readiness.failures)
}

// standbyCheck is the last result of one check. The check is repeated when it is due
// or when its input changes.
type standbyCheck struct {
	input    string
	due      time.Time
	failures int
	err      error
}

// run repeats the check if necessary. After a failure, the delay doubles from
// readinessRetry up to maxRetry.
func (s *standbyCheck) run(ctx context.Context, input string, timeout, maxRetry time.Duration, check func(context.Context) error) {
	if input != s.input {
		*s = standbyCheck{input: input}
	}
	if time.Now().Before(s.due) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if s.err = check(ctx); s.err == nil {
		s.due = time.Now().Add(readinessInterval)
		s.failures = 0
		return
	}
	s.failures++
	s.due = time.Now().Add(ctxtime.Backoff(s.failures, readinessRetry, maxRetry))
}

// standby holds the checks for one service.
type standby struct{ image, backup standbyCheck }

// watchReadiness keeps this host ready to recover the stateful services of other
// hosts, until ctx is canceled.
func (r *Runner) watchReadiness(ctx context.Context) {
	checks := map[string]standby{}
	for ctx.Err() == nil {
		c, changed := r.Cluster.Current()
		// A rollout fetches its own images and may still be rolled back.
		if !c.Rollout.Active() || c.Rollout.Stalled {
			checks = r.checkReadiness(ctx, c, checks)
		}
		var due <-chan time.Time
		if len(checks) > 0 {
			due = time.After(readinessRetry)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-due:
		}
	}
}

// checkReadiness runs the checks that are due and publishes the failures.
func (r *Runner) checkReadiness(ctx context.Context, c state.Cluster, last map[string]standby) map[string]standby {
	checks := map[string]standby{}
	failures := map[string]string{}
	self, _ := c.Hosts.Get(r.Host)
	for home := range c.Homes.Values() {
		c := c.For(home.Service)
		// A preview's data has no backup, and its images are not worth the space on every host.
		if c.InPreview(home.Service) || (c.Scope() != "" && c.Rollout.Active() && !c.Rollout.Stalled) {
			continue
		}
		s := c.Spec.Services[home.Service]
		if _, excluded := s.Placement.Against(self); excluded || !s.HasHome() || home.Host == r.Host || c.InPool(r.Host) {
			continue
		}
		check := last[s.Name]
		image := s.Container.Source()
		check.image.run(ctx, image, fetchTimeout, maxFetchRetry, func(ctx context.Context) error {
			if err := r.FetchImage(ctx, image); err != nil {
				return fmt.Errorf("get image %s: %w", s.Container.Image, err)
			}
			return nil
		})
		var newest state.BackupRecord
		if all := c.RecoveryBackups(s.Name, r.Host); len(all) > 0 {
			newest = all[0]
		}
		check.backup.run(ctx, fmt.Sprint(newest.ID, c.Spec.Backup), probeTimeout, readinessRetry, func(ctx context.Context) error {
			return r.probeBackup(ctx, c, newest)
		})
		if err := errors.Join(check.backup.err, check.image.err); err != nil {
			failures[s.Name] = errorSummary(err)
		}
		checks[s.Name] = check
	}
	r.readiness.mu.Lock()
	defer r.readiness.mu.Unlock()
	r.readiness.failures = failures
	return checks
}

// probeBackup checks that this host can open and decrypt a copy of a backup. It
// reads only the start of the archive; restore tests read all of it.
func (r *Runner) probeBackup(ctx context.Context, c state.Cluster, stored state.BackupRecord) error {
	// An operator may keep the private key off the hosts. Spec.ExposureOf reports that.
	if stored.ID == "" || (stored.Encrypted && c.Spec.Backup.Identity == "") {
		return nil
	}
	if replays(stored.ID) {
		return walKind{swapper{r.hostTools}}.probe(ctx, c, stored)
	}
	w := &work{task: state.Task{Kind: state.TaskRestoreTest, Service: stored.Service, Backup: stored.ID}, progress: &backup.Progress{}}
	all, _, _, err := r.archives(ctx, c, w)
	for _, a := range all {
		if err = backup.Probe(ctx, a.target, a.place, a.manifest, a.keys); err == nil {
			break
		}
	}
	return err
}
