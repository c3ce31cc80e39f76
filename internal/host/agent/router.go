package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/redact"
	"github.com/supervisord/supervisord/lbconfig"
)

// router keeps this host's nginx in sync with the state. Changes that arrive
// while a configuration is being applied are batched into the next one, so a
// burst causes few reloads.
type router struct {
	*Agent
	// applied is the configuration that nginx is known to serve. known is false
	// until the first success.
	applied  lbconfig.Config
	known    bool
	rejected map[string]string
	// at is when the configuration last changed.
	at time.Time
	// failing is when updates started failing, or zero while they succeed.
	failing time.Time
	leavers leavers
	// borrowed is set while the state is another member's. No report can be committed then.
	borrowed bool
	// admitted is set once this daemon has let /health pass.
	admitted bool
}

// Detours changes the routes that follow from the state.
type Detours interface {
	Adjust(lbconfig.Config) lbconfig.Config
	// Changed receives a value when Adjust would return other routes.
	Changed() <-chan struct{}
}

func newRouter(a *Agent) *router { return &router{Agent: a} }

// recheck is the interval at which an unchanged configuration is reapplied,
// which repairs an external reload or a lost file. Apply does nothing if
// everything is in order.
const recheck = 30 * time.Second

func (r *router) run(ctx context.Context) error {
	var checked time.Time
	var detoured, copied <-chan struct{}
	if r.Detours != nil {
		detoured = r.Detours.Changed()
	}
	if r.ImageFiles != nil {
		copied = r.ImageFiles.Changed()
	}
	for {
		c, changed, borrowed := r.routingState()
		r.borrowed = borrowed
		wait := recheck
		if c.ID != "" && (r.known || !predatesJoin(c, r.Host)) {
			var err error
			wait, err = r.follow(ctx, c, time.Since(checked) >= recheck)
			switch {
			case ctx.Err() != nil:
				return ctx.Err()
			case err != nil:
				r.known = false
				r.Log.WarnContext(ctx, "nginx is not up to date, retrying", "err", err)
				changed = nil
			case time.Since(checked) >= recheck:
				checked = time.Now()
			}
		}
		if !r.known {
			wait = retryAfter
		}
		t := time.NewTimer(wait)
		select {
		case <-ctx.Done():
			t.Stop()
			return ctx.Err()
		case <-changed:
		case <-r.reach.changed:
		case <-detoured:
		case <-copied:
		case <-t.C:
		}
		t.Stop()
	}
}

// failureTolerated is how long nginx updates may fail before the cluster
// records the failure. They fail briefly while nginx restarts.
const failureTolerated = 3 * time.Second

// failed records that nginx cannot be updated.
func (r *router) failed(ctx context.Context, c state.Cluster, why error) error {
	if r.failing.IsZero() {
		r.failing = time.Now()
	}
	if time.Since(r.failing) < failureTolerated {
		return why
	}
	if !upToDateElsewhere(c, r.Host) {
		r.admit(ctx)
	}
	h, ok := c.Hosts.Get(r.Host)
	if !ok || h.NginxError != "" {
		return why
	}
	const longest = 1000
	text := text.Head(redact.Of(c).Text(why.Error()), longest)
	return errors.Join(why, r.reportRoutes(ctx, h, state.ConfirmRoutes{Host: r.Host, Error: text, Rejected: h.RejectedSites}))
}

// minReloadInterval is the minimum time between reloads that only add servers. The first
// server of a burst gets traffic immediately, and the rest share a few reloads,
// each of which closes idle client connections.
const minReloadInterval = 500 * time.Millisecond

// follow applies the state's sites if they changed, and confirms them if a
// confirmation is awaited. It returns the time until the next check if nothing
// changes.
func (r *router) follow(ctx context.Context, c state.Cluster, force bool) (wait time.Duration, err error) {
	sites, next := Sites(c, r.Listen, r.Status, r.Now())
	unreachable := r.reach.unreachable()
	sites = withLastResorts(sites, c, unreachable)
	unfit, untilUnfit := r.judgeFitness(c, sites, unreachable)
	sites.Unfit = unfit
	sites = r.withStranded(sites, c, unreachable)
	sites = withZone(withoutForeignLoopback(sites, c, r.Host), c, r.Host)
	sites, joined := withJoining(sites, c, r.Host, r.Now())
	if site, ok := c.Spec.StatusSite(r.Pages); ok {
		sites.Sites = append(sites.Sites, site)
	}
	sites.Wake = r.Pages
	sites, files := r.withImageFiles(c, sites)
	cfg := r.certified(ctx, c, r.reach.reachable(sites))
	if r.Detours != nil {
		cfg = r.Detours.Adjust(cfg)
	}
	cfg, r.leavers = r.leavers.update(c, r.applied, cfg, time.Now())
	wait = min(recheck, cmp.Or(untilUnfit, recheck))
	for _, at := range []time.Time{next, joined} {
		if !at.IsZero() {
			wait = min(wait, max(time.Millisecond, at.Sub(r.Now())))
		}
	}
	if force || !r.known || !sameSites(cfg, r.applied) {
		if left := minReloadInterval - time.Since(r.at); left > 0 && r.known && onlyAddsServers(r.applied, cfg) {
			return r.leavers.wait(min(left, wait)), nil
		}
		out, err := r.Balance.Apply(ctx, cfg)
		if err != nil {
			return 0, r.failed(ctx, c, err)
		}
		r.failing = time.Time{}
		if out.Reloaded {
			r.at = time.Now()
		}
		r.applied = cfg
		r.known = true
		r.rejected = redact.Rejections(c, out.Rejected)
	}
	if (force || !r.admitted) && (hasImageFiles(c, files) || !upToDateElsewhere(c, r.Host)) {
		r.admit(ctx)
	}
	if err = r.confirm(ctx, c, files); errors.Is(err, errPartitioned) {
		return r.leavers.wait(min(wait, retryAfter)), nil
	}
	return r.leavers.wait(wait), err
}

// errPartitioned means that a report was not committed because this host does not reach the leader.
var errPartitioned = errors.New("the leader is unreachable")

// lostReportTimeout is the timeout for the report of a lost host, whose routes must not wait for the leader.
const lostReportTimeout = 500 * time.Millisecond

// reportRoutes commits a report on nginx.
func (r *router) reportRoutes(ctx context.Context, h state.Host, cmd state.ConfirmRoutes) error {
	if r.borrowed {
		return errPartitioned
	}
	if !h.IsLost() {
		return r.report(ctx, cmd)
	}
	ctx, cancel := context.WithTimeout(ctx, lostReportTimeout)
	defer cancel()
	if err := r.report(ctx, cmd); err != nil {
		return fmt.Errorf("%w: %w", errPartitioned, err)
	}
	return nil
}

// confirm records that nginx serves the state's sites, if that is awaited.
func (r *router) confirm(ctx context.Context, c state.Cluster, files map[string]state.FilesStatus) error {
	h, ok := c.Hosts.Get(r.Host)
	if !ok {
		return nil
	}
	index := r.leavers.confirmable(c.Index)
	due := h.Routes < index && awaited(c, h)
	recorded := maps.Equal(h.RejectedSites, r.rejected) && maps.Equal(h.Files, files) && h.NginxError == ""
	if !due && recorded {
		return nil
	}
	return r.reportRoutes(ctx, h, state.ConfirmRoutes{Host: r.Host, Index: index, Rejected: r.rejected, Files: files})
}

// onlyAddsServers reports whether now differs from was only by additional servers
// in sites that already had some.
func onlyAddsServers(was, now lbconfig.Config) bool {
	trimmed := now
	trimmed.Sites = slices.Clone(now.Sites)
	for n := range trimmed.Sites {
		if n >= len(was.Sites) || len(was.Sites[n].Servers) == 0 {
			return false
		}
		before := was.Sites[n].Servers
		trimmed.Sites[n].Servers = slices.DeleteFunc(slices.Clone(now.Sites[n].Servers), func(s lbconfig.Server) bool {
			return !slices.Contains(before, s)
		})
	}
	return sameSites(was, trimmed)
}

// awaited reports whether this host's confirmation is awaited, either by an
// instance being removed or by an operator waiting for a new site or instance.
func awaited(c state.Cluster, h state.Host) bool {
	for view := range c.Views() {
		// The first order of a certificate waits for the confirmation, but not for a ready instance.
		mayOrder := c.Spec.TLS != nil && h.Routes < view.Rollout.Index
		if mayOrder || h.Routes < view.Rollout.Routes {
			return true
		}
	}
	for i := range c.Instances.Values() {
		if i.Role == state.RoleSpare {
			continue
		}
		s, _ := c.ServiceOf(i)
		servesSite := i.Phase == state.Ready && s.Ingress != nil
		if h.Routes < i.PhaseIndex && (!i.Active() || servesSite) {
			return true
		}
	}
	return false
}

func sameSites(a, b lbconfig.Config) bool {
	a.Generation, b.Generation = 0, 0
	return reflect.DeepEqual(a, b)
}
