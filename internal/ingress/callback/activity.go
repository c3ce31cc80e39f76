package callback

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// pollTimeout limits how long a stuck nginx delays the host's report.
const pollTimeout = 500 * time.Millisecond

// usage is what the polls have shown about a site. The zero value precedes the first poll.
type usage struct {
	lbconfig.SiteActivity
	// busy reports whether the last poll found the site in use.
	busy bool
	// used is the latest time at which the site may have been in use.
	used time.Time
	// requested is the time of the last poll that found a new or waiting request.
	requested time.Time
}

// after returns the usage after another poll. Open requests count only if the site has been busy
// ever since a counted request, because any others are from monitors.
func (u usage) after(a lbconfig.SiteActivity, now time.Time) usage {
	next := usage{SiteActivity: a, used: u.used, requested: u.requested}
	if u.needed(a) {
		next.requested = now
	}
	stillOpen := u.busy && a.Open > 0
	next.busy = u.used.IsZero() || a.Requests != u.Requests || a.Waiting || stillOpen
	if next.busy || (u.busy && u.Open > 0) {
		next.used = now
	}
	return next
}

// needed reports whether a request is waiting or has arrived since the last poll. nginx's count
// falls if nginx restarts.
func (u usage) needed(a lbconfig.SiteActivity) bool {
	return a.Waiting || (!u.used.IsZero() && a.Requests > u.Requests)
}

// overlooked reports whether a site is asleep within the idle time of a request. The leader has then
// decided before it received this host's report of the request.
func (u usage) overlooked(c state.Cluster, service string, now time.Time) bool {
	return !u.requested.IsZero() && c.Asleep(service) && now.Sub(u.requested) < c.IdleTime(service)
}

// Quiet polls nginx and returns how long each site that may sleep has been unused. It omits a site
// that is in use, whose project is asleep, or whose requests this host could not hold.
func (w *Waker) Quiet(ctx context.Context) map[string]time.Duration {
	quiet := w.look(ctx)
	if len(w.due()) > 0 {
		w.notify()
	}
	return quiet
}

// Obstacle returns the reason why this host keeps sites awake, or "".
func (w *Waker) Obstacle() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.obstacle
}

// findings is the result of a poll. Its fields are as in Waker and Waker.Quiet.
type findings struct {
	quiet    map[string]time.Duration
	pending  map[string]state.WakeService
	obstacle string
}

// look polls nginx, queues the wakes that are needed, and returns the quiet sites.
func (w *Waker) look(ctx context.Context) map[string]time.Duration {
	w.turn <- struct{}{}
	defer func() { <-w.turn }()
	found := w.poll(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.obstacle = found.obstacle
	maps.Copy(w.pending, found.pending)
	return found.quiet
}

func (w *Waker) poll(ctx context.Context) findings {
	if c, _ := w.Cluster.Current(); !anySiteMaySleep(c) {
		clear(w.sites)
		return findings{}
	}
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	sites, err := w.Poll(ctx)
	c, _ := w.Cluster.Current()
	if err == nil {
		return w.record(c, sites, time.Now())
	}
	found := findings{pending: map[string]state.WakeService{}, obstacle: err.Error()}
	if errors.Is(err, errors.ErrUnsupported) {
		for name, s := range c.Services() {
			if s.WakesByRequest() {
				found.pending[name] = w.cannotHold(name)
			}
		}
	}
	return found
}

func (w *Waker) cannotHold(service string) state.WakeService {
	return state.WakeService{Service: service, Why: "an nginx on " + w.Host + " that cannot hold requests"}
}

func (w *Waker) record(c state.Cluster, sites map[string]lbconfig.SiteActivity, now time.Time) findings {
	found := findings{quiet: map[string]time.Duration{}, pending: map[string]state.WakeService{}}
	maps.DeleteFunc(w.sites, func(name string, _ usage) bool { _, listed := sites[name]; return !listed })
	host, _ := c.Hosts.Get(w.Host)
	for _, name := range slices.Sorted(maps.Keys(sites)) {
		before := w.sites[name]
		u := before.after(sites[name], now)
		w.sites[name] = u
		switch scale, _ := c.Scales.Get(name); {
		case before.needed(u.SiteActivity), u.overlooked(c, name, now):
			found.pending[name] = state.WakeService{Service: name, Why: "a request", Held: u.Held}
		case !u.busy && !u.Conflict && !scale.Sleep.Project && !outdated(c, host, name):
			found.quiet[name] = now.Sub(u.used)
		}
		if u.Conflict {
			found.pending[name] = w.cannotHold(name)
			found.obstacle = "custom access_by_lua or include directives prevent nginx from holding the requests of " + name
		}
	}
	return found
}

// outdated reports whether a host's nginx may serve a site from an old file, which may not hold
// requests. The site's paths can be in the file of any site of its project.
func outdated(c state.Cluster, host state.Host, service string) bool {
	for rejected := range host.RejectedSites {
		if c.ProjectOf(rejected) == c.ProjectOf(service) {
			return true
		}
	}
	return host.NginxError != ""
}

func anySiteMaySleep(c state.Cluster) bool {
	for view := range c.Views() {
		p, _ := c.Projects.Get(view.Scope())
		for _, s := range view.Spec.Services {
			hasIdleTimeout := s.Idle > 0 || p.Idle > 0
			if s.WakesByRequest() && (hasIdleTimeout || (s.SidecarOf() != "" && c.MaySleep(s.Name))) {
				return true
			}
		}
	}
	return false
}
