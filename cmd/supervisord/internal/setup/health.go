package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/supervisor/api"
)

const (
	pollInterval = 2 * time.Second
	// probation is how long a restarted host must stay healthy. It covers the default grace period of a lost host.
	probation = 12 * time.Second
	// quietWait is how long a wait lasts before its reason is shown.
	quietWait = 10 * time.Second
)

// restart makes a change that restarts a daemon. The other hosts must be healthy before, and the host
// must prove itself afterward.
func (r *Runner) restart(ctx context.Context, h *Host, change func(context.Context, *Host) error) error {
	if h.Status == nil || !h.established() {
		if err := change(ctx, h); err != nil || !h.unverified() {
			return err
		}
		return r.verify(ctx, h)
	}
	var before view
	err := r.await(ctx, h, r.Timeout, 0, func(ctx context.Context) (err error) {
		// A host without a leader contributes nothing that its restart could take away.
		if before, err = observe(ctx, h); err != nil || !(before.Connected || h.Status.Connected) {
			return err
		}
		return cmp.Or(checkIdle(before.Status), r.checkOthers(ctx, h))
	})
	if err != nil {
		return fmt.Errorf("not started: %w", err)
	}
	if err := h.saveBaseline(ctx, h.baseline.with(before)); err != nil {
		return fmt.Errorf("not started: %w", err)
	}
	if err := change(ctx, h); err != nil {
		return err
	}
	return r.verify(ctx, h)
}

// verify waits until a restarted host is healthy and meets its baseline, and then removes the baseline.
func (r *Runner) verify(ctx context.Context, h *Host) error {
	var started time.Time
	err := r.await(ctx, h, r.Timeout, probation, func(ctx context.Context) error {
		after, err := observe(ctx, h)
		if err != nil {
			return err
		}
		previous := started
		if started = after.StartedAt; !previous.IsZero() && !previous.Equal(started) {
			return fmt.Errorf("the daemon on %s keeps restarting", h.Name)
		}
		return cmp.Or(checkVersion(after.Status, r.Plan.Version), checkHost(after.Status), h.baseline.checkNoLoss(after))
	})
	if err != nil {
		return err
	}
	return h.removeBaseline(ctx)
}

// checkOthers returns an error unless the other listed members are healthy.
func (r *Runner) checkOthers(ctx context.Context, h *Host) error {
	for _, other := range r.Plan.Hosts {
		if other == h || !other.established() {
			continue
		}
		status, err := other.query[api.Status](ctx, "report_status", nil)
		if err != nil {
			return fmt.Errorf("%s: %w", other.Name, err)
		}
		if err := checkHost(status); err != nil {
			return err
		}
	}
	return nil
}

// await polls until check has succeeded for the given time without a failure in between.
func (r *Runner) await(ctx context.Context, h *Host, timeout, lasting time.Duration, check func(context.Context) error) error {
	start := time.Now()
	var goodSince time.Time
	var shown string
	for {
		err := check(ctx)
		if err == nil {
			goodSince = cmp.Or(goodSince, time.Now())
		} else {
			goodSince = time.Time{}
		}
		switch {
		case err == nil && time.Since(goodSince) >= lasting:
			return nil
		case err != nil && timeout > 0 && time.Since(start) >= timeout:
			return fmt.Errorf("after %s: %w", timeout, err)
		case err != nil && time.Since(start) >= quietWait && err.Error() != shown:
			shown = err.Error()
			r.report(h, "waiting: "+shown)
		}
		if err := ctxtime.Sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
}

func checkVersion(s api.Status, version string) error {
	if !sameVersion(s.Version, version) {
		return fmt.Errorf("the daemon on %s still runs %s", s.Host, s.Version)
	}
	return nil
}

// checkHost returns an error unless the host that reported s works. A problem of the application does not count.
func checkHost(s api.Status) error {
	if !s.Connected {
		return fmt.Errorf("%s cannot reach a leader", s.Host)
	}
	if !slices.ContainsFunc(s.Hosts, func(h api.Host) bool { return h.Name == s.Host && h.State != api.HostLost }) {
		return fmt.Errorf("the leader gets no reports from %s", s.Host)
	}
	for _, c := range []*api.Component{s.Health.Engine, s.Health.Nginx} {
		if c != nil && c.Status == exchange.Unhealthy {
			return fmt.Errorf("%s on %s is unhealthy: %s", c.Name, s.Host, c.Detail)
		}
	}
	return nil
}

// checkClosed returns an error if a host cannot restrict its internal ports.
func checkClosed(s api.Status) error {
	for _, p := range s.Problems {
		if p.Key == problems.PortsUnfiltered {
			return errors.New(p.Summary)
		}
	}
	return nil
}

// checkIdle returns an error if a restart of the host that reported s would disturb an operation.
func checkIdle(s api.Status) error {
	for _, h := range s.Hosts {
		if h.Name != s.Host && h.State == api.HostLost && !h.Pool {
			return fmt.Errorf("%s is lost", h.Name)
		}
		if h.Maintenance != "" {
			return fmt.Errorf("%s is in maintenance", h.Name)
		}
	}
	for _, service := range s.Services {
		if service.Backup != nil && service.Backup.Task != nil {
			return fmt.Errorf("a backup or restore of %s is running", service.Name)
		}
	}
	return nil
}
