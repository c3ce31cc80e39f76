package witness

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// checkEvery is the interval between checks of a service's targets, and checkRetry the
	// interval after a failure.
	checkEvery = time.Hour
	checkRetry = time.Minute
	// settlePoll is the polling interval until the state has settled.
	settlePoll = time.Second
)

// Watch checks the targets of the services that this host backs up, when the daemon starts, when
// their settings change, and at intervals, until ctx is canceled. Deletions do not rely on it: it makes the problem
// known before the first deletion is due.
func (w Witness) Watch(ctx context.Context) {
	due := map[string]time.Time{}
	checked := map[string]string{}
	for {
		settled := w.Cluster.Settled()
		c, changed := w.Cluster.Current()
		wait := settlePoll
		if settled {
			wait = checkEvery
			for _, service := range w.watched(c) {
				input := fmt.Sprint(c.BackupSettingsOf(service), c.For(service).Spec.BackupOf(service).To)
				check := w.checkService
				if StandsIn(c, service, w.Host) {
					check = w.findAbsent
					input = input + " without its host"
				}
				if !time.Now().Before(due[service]) || checked[service] != input {
					pause := check(ctx, c, service)
					due[service] = time.Now().Add(pause)
					checked[service] = input
				}
				wait = min(wait, time.Until(due[service]))
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-time.After(wait):
		}
	}
}

// StandsIn reports whether a host must look for the absent files of a service, because the host with
// the data is lost. A recovery needs them if the S3 endpoint was changed, for example to a replica.
func StandsIn(c state.Cluster, service, host string) bool {
	home, _ := c.Homes.Get(service)
	h, _ := c.Hosts.Get(home.Host)
	return h.IsLost() && host != h.Name && !c.InPool(host)
}

// watched returns the services whose backups this host takes, or whose absent backups it looks for.
func (w Witness) watched(c state.Cluster) []string {
	return slices.DeleteFunc(c.BackedUp(), func(service string) bool {
		if StandsIn(c, service, w.Host) {
			return !slices.ContainsFunc(slices.Collect(c.BackupsOf(service)), func(r state.BackupRecord) bool { return len(r.Absent) > 0 })
		}
		if home, placed := c.Homes.Get(service); placed {
			return home.Host != w.Host
		}
		return plan.ServingHost(c, service) != w.Host
	})
}

// findAbsent audits the buckets of another host's service, and returns the time until the next audit.
func (w Witness) findAbsent(ctx context.Context, c state.Cluster, service string) time.Duration {
	for _, name := range c.For(service).Spec.BackupOf(service).To {
		if !strings.HasPrefix(name, "s3://") {
			continue
		}
		if err := w.Audit(ctx, c, service, w.Target(c.BackupSettingsOf(service), name, 0)); err != nil && ctx.Err() == nil {
			w.Log.WarnContext(ctx, "cannot look for the backups of a lost host, retrying", "service", service, "err", err)
		}
	}
	return checkRetry
}

// checkService checks all targets of a service, and returns the time until the next check.
func (w Witness) checkService(ctx context.Context, c state.Cluster, service string) time.Duration {
	var targets []backup.Target
	for _, name := range c.For(service).Spec.BackupOf(service).To {
		targets = append(targets, w.Target(c.BackupSettingsOf(service), name, 0))
	}
	unchecked, err := w.Check(ctx, service, targets)
	if errors.Is(err, ErrUnreconciled) {
		err = nil
	}
	for _, t := range targets {
		if unchecked[t.String()] == nil {
			err = errors.Join(err, w.Audit(ctx, c, service, t))
		}
	}
	if err = errors.Join(append(slices.Collect(maps.Values(unchecked)), err)...); err == nil {
		return checkEvery
	}
	if ctx.Err() == nil {
		w.Log.WarnContext(ctx, "cannot compare the backup targets with the state, retrying", "service", service, "err", err)
	}
	return checkRetry
}
