package callback

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// This file connects this host's nginx to the sleep of sites. It measures how long each site
// has been unused, and wakes the sites whose requests nginx holds.
//
// All information comes from polling nginx. A notification from nginx only triggers a poll, so it
// needs no authentication, and losing one delays a wake only until the host's next report.

// Poll returns nginx's report on the sites that may sleep, by service. The error wraps
// errors.ErrUnsupported if nginx serves requests but cannot hold them.
type Poll func(ctx context.Context) (map[string]lbconfig.SiteActivity, error)

// WakerOptions configures a Waker.
type WakerOptions struct {
	Host    string
	Cluster follow.Writable
	Poll    Poll
	Log     *slog.Logger
}

// Waker follows the sites that may sleep on one host.
type Waker struct {
	WakerOptions
	notified chan struct{}
	// turn is held during a poll, so that results are recorded in order. It guards sites.
	turn  chan struct{}
	sites map[string]usage

	mu sync.Mutex
	// pending maps the services that must be woken to the command.
	pending  map[string]state.WakeService
	obstacle string
}

// NewWaker returns a Waker. Call Run to start it.
func NewWaker(o WakerOptions) *Waker {
	return &Waker{
		WakerOptions: o, notified: make(chan struct{}, 1), turn: make(chan struct{}, 1),
		sites: map[string]usage{}, pending: map[string]state.WakeService{},
	}
}

const (
	// proposeTimeout is short because the leader may have died, and a repeated wake is harmless.
	proposeTimeout = time.Second
	retryDelay     = 100 * time.Millisecond
)

// Run wakes sites until ctx is canceled.
func (w *Waker) Run(ctx context.Context) error {
	failing := false
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-w.notified:
		}
		w.look(ctx)
		err := w.propose(ctx)
		if err != nil && !failing && ctx.Err() == nil {
			w.Log.WarnContext(ctx, "cannot wake a site, retrying", "err", err)
		}
		if failing = err != nil; failing {
			if err := ctxtime.Sleep(ctx, retryDelay); err != nil {
				return err
			}
			w.notify()
		}
	}
}

func (w *Waker) notify() {
	select {
	case w.notified <- struct{}{}:
	default:
	}
}

// due returns the pending wakes of the services that are still asleep, or that need more instances
// for their held requests.
func (w *Waker) due() map[string]state.WakeService {
	w.mu.Lock()
	defer w.mu.Unlock()
	c, _ := w.Cluster.Current()
	for service, cmd := range w.pending {
		switch {
		case c.ScalesForHeld(service, cmd.Held):
		case c.Asleep(service):
			// The count matters only to a service that scales for held requests.
			cmd.Held = 0
			w.pending[service] = cmd
		default:
			delete(w.pending, service)
		}
	}
	return maps.Clone(w.pending)
}

func (w *Waker) propose(ctx context.Context) error {
	due := w.due()
	if len(due) == 0 {
		return nil
	}
	var cmds []state.Command
	for _, service := range slices.Sorted(maps.Keys(due)) {
		cmds = append(cmds, due[service])
	}
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	// The state rejects a wake only if the service has been removed.
	if err := w.Cluster.Propose(ctx, cmds...); err != nil && !errors.Is(err, state.ErrRefused) {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.pending, func(service string, cmd state.WakeService) bool { return due[service] == cmd })
	return nil
}

// Handler receives nginx's notifications, and passes other requests to next, which may be nil.
func (w *Waker) Handler(next http.Handler) http.Handler {
	return Handler(lbconfig.WakePath, func(out http.ResponseWriter, _ *http.Request) {
		w.notify()
		out.WriteHeader(http.StatusNoContent)
	}, next)
}
