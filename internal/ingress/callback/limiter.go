package callback

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/decide/overload"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

const (
	// limitsTimeout is the timeout for the deciding host. nginx waits for one second.
	limitsTimeout = 700 * time.Millisecond
	// passedOver is the time for which the next host decides in place of one that has not responded.
	passedOver = 10 * time.Second
	// maxReport is the size limit of a report, in bytes.
	maxReport = 4096
)

// LimiterPeers calls other hosts by address.
type LimiterPeers interface {
	Limits(ctx context.Context, address string, q peer.LimitsQuery) (overload.Limits, error)
}

// LimiterOptions configures a Limiter.
type LimiterOptions struct {
	Host    string
	Cluster follow.Cluster
	// Peers is nil in a cluster that other hosts cannot join.
	Peers LimiterPeers
	Log   *slog.Logger
}

// Limiter responds to the reports of this host's nginx (lbconfig/templates/gauge.lua) with a site's limits.
// The first host by name that responds decides for all hosts, so the limits need no leader. It is safe for concurrent use.
type Limiter struct {
	LimiterOptions
	// epoch precedes every report.
	epoch time.Time

	mu    sync.Mutex
	sites map[string]*overload.Site
	// silent maps a host to the time at which it last failed to respond.
	silent map[string]time.Time
}

// NewLimiter returns a Limiter.
func NewLimiter(o LimiterOptions) *Limiter {
	return &Limiter{LimiterOptions: o, epoch: time.Now().Add(-time.Hour), sites: map[string]*overload.Site{}, silent: map[string]time.Time{}}
}

// Handler responds to nginx's reports, and passes other requests to next, which may be nil.
func (l *Limiter) Handler(next http.Handler) http.Handler {
	return Handler(lbconfig.LimitsPath, l.respond, next)
}

func (l *Limiter) respond(w http.ResponseWriter, r *http.Request) {
	q := peer.LimitsQuery{Service: r.URL.Query().Get("service"), Host: l.Host}
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxReport)).Decode(&q.Report); err != nil {
		http.Error(w, "expected a report: "+err.Error(), http.StatusBadRequest)
		return
	}
	limits, err := l.ask(r.Context(), q)
	if err != nil {
		l.Log.DebugContext(r.Context(), "cannot get a site's limits", "service", q.Service, "err", err)
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, limits)
}

// ask passes a report to the deciding host.
func (l *Limiter) ask(ctx context.Context, q peer.LimitsQuery) (overload.Limits, error) {
	c, _ := l.Cluster.Current()
	if _, ok := c.Service(q.Service); !ok {
		return overload.Limits{}, fmt.Errorf("service %q is unknown", q.Service)
	}
	if err := q.Report.Validate(); err != nil {
		return overload.Limits{}, err
	}
	host, isOther := l.decider(c)
	if !isOther {
		return l.Decide(ctx, q)
	}
	// The result of this call chooses the next deciding host, even if nginx has stopped waiting.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limitsTimeout)
	defer cancel()
	limits, err := l.Peers.Limits(ctx, host.Peer, q)
	if err != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.silent[host.Name] = time.Now()
		return overload.Limits{}, fmt.Errorf("ask host %s: %w", host.Name, err)
	}
	return limits, nil
}

// decider returns the deciding host, or false if this host decides.
func (l *Limiter) decider(c state.Cluster) (state.Host, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.silent, func(_ string, at time.Time) bool { return time.Since(at) > passedOver })
	for name, host := range c.Hosts.All() {
		if _, isSilent := l.silent[name]; !isSilent && !host.IsLost() && !c.InPool(name) {
			return host, name != l.Host && l.Peers != nil
		}
	}
	return state.Host{}, false
}

// Decide serves the call peer.Limits.
func (l *Limiter) Decide(_ context.Context, q peer.LimitsQuery) (overload.Limits, error) {
	// The caller may know a service before this host does.
	if err := q.Report.Validate(); err != nil {
		return overload.Limits{}, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Since(l.epoch).Seconds()
	if l.sites[q.Service] == nil {
		maps.DeleteFunc(l.sites, func(_ string, s *overload.Site) bool { return s.IsIdle(now) })
		l.sites[q.Service] = &overload.Site{}
	}
	return l.sites[q.Service].Decide(now, q.Host, q.Report), nil
}
