package callback_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/ingress/callback"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// host is a Waker with a fake cluster and nginx that have the site "web".
type host struct {
	*callback.Waker
	c        state.Cluster
	activity lbconfig.SiteActivity
	err      error
	// elected is the time until which proposals hang.
	elected time.Time
	wakes   int
	last    state.Command
}

func newHost(t *testing.T, asleep bool) *host {
	h := &host{c: state.New()}
	h.c.Spec.Services = map[string]state.Service{"web": {Name: "web", Idle: time.Minute, Ingress: &lbconfig.Ingress{}}}
	h.c.Scales = h.c.Scales.Put("web", state.Scale{Service: "web", Asleep: asleep})
	poll := func(context.Context) (map[string]lbconfig.SiteActivity, error) {
		return map[string]lbconfig.SiteActivity{"web": h.activity}, h.err
	}
	h.Waker = callback.NewWaker(callback.WakerOptions{Host: "a", Cluster: h, Poll: poll, Log: slog.New(slog.DiscardHandler)})
	go func() { _ = h.Run(t.Context()) }()
	return h
}

func (h *host) Current() (state.Cluster, <-chan struct{}) { return h.c, nil }

func (h *host) Propose(ctx context.Context, cmds ...state.Command) error {
	if time.Now().Before(h.elected) {
		<-ctx.Done()
		return ctx.Err()
	}
	h.wakes, h.last = h.wakes+len(cmds), cmds[len(cmds)-1]
	return nil
}

func TestQuietTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const omitted = -1
		h := newHost(t, false)
		for _, step := range []struct {
			name           string
			requests, open int
			err            error
			seconds        time.Duration
		}{
			{"the first poll", 5, 0, nil, omitted},
			{"no request", 5, 0, nil, 1},
			{"a monitor", 5, 1, nil, 2},
			{"no response", 0, 0, context.DeadlineExceeded, omitted},
			{"no request meanwhile", 5, 0, nil, 4},
			{"a WebSocket", 6, 1, nil, omitted},
			{"still open", 6, 1, nil, omitted},
			{"closed", 6, 0, nil, 0},
			{"nginx restarted", 0, 0, nil, omitted},
		} {
			time.Sleep(time.Second)
			h.activity, h.err = lbconfig.SiteActivity{Requests: uint64(step.requests), Open: step.open}, step.err
			got, ok := h.Quiet(t.Context())["web"]
			if ok != (step.seconds != omitted) || (ok && got != step.seconds*time.Second) || (h.Obstacle() == "") != (step.err == nil) {
				t.Errorf("%s: quiet %v for %s, obstacle %q", step.name, ok, got, h.Obstacle())
			}
		}
		h.c.Hosts = h.c.Hosts.Put("a", state.Host{RejectedSites: map[string]string{"web": "a typo"}})
		if quiet := h.Quiet(t.Context()); len(quiet) > 0 || h.wakes > 0 {
			t.Errorf("with a rejected site: %v, %d wakes", quiet, h.wakes)
		}
	})
}

func TestPollsWakeThroughAnElection(t *testing.T) {
	for name, c := range map[string]struct {
		activity lbconfig.SiteActivity
		err      error
		wakes    int
	}{
		"a held request":             {activity: lbconfig.SiteActivity{Waiting: true}, wakes: 1},
		"a request during the drain": {activity: lbconfig.SiteActivity{Requests: 1}, wakes: 1},
		"a custom access handler":    {activity: lbconfig.SiteActivity{Conflict: true}, wakes: 1},
		"no Lua module":              {err: errors.ErrUnsupported, wakes: 1},
		"nginx is down":              {err: context.DeadlineExceeded},
		"a monitor":                  {activity: lbconfig.SiteActivity{Open: 1}},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newHost(t, true)
			h.Quiet(t.Context())
			h.activity, h.err, h.elected = c.activity, c.err, time.Now().Add(3*time.Second)
			h.Quiet(t.Context())
			time.Sleep(5 * time.Second)
			if synctest.Wait(); h.wakes != c.wakes {
				t.Errorf("%s: %d wakes", name, h.wakes)
			}
		})
	}
}

func TestARequestJustBeforeTheSleepWakesTheSite(t *testing.T) {
	for wakes, delay := range []time.Duration{time.Minute, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			h := newHost(t, false)
			h.Quiet(t.Context())
			h.activity.Requests++
			h.Quiet(t.Context())
			time.Sleep(delay)
			h.c.Scales = h.c.Scales.Put("web", state.Scale{Service: "web", Asleep: true})
			h.Quiet(t.Context())
			if synctest.Wait(); h.wakes != wakes {
				t.Errorf("asleep %s after a request: %d wakes", delay, h.wakes)
			}
		})
	}
}

func TestOnlyNginxNotifies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t, true)
		h.activity.Waiting = true
		for wakes, hostname := range []string{"status.test", ""} {
			r := httptest.NewRequest(http.MethodPost, lbconfig.WakePath, nil)
			r.Host = hostname
			h.Handler(nil).ServeHTTP(httptest.NewRecorder(), r)
			if synctest.Wait(); h.wakes != wakes {
				t.Errorf("host %q: %d wakes", hostname, h.wakes)
			}
		}
	})
}

func TestHeldRequestsAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t, true)
		web := h.c.Spec.Services["web"]
		web.Autoscale = &autoscale.Policy{Min: 1, Max: 4, Bands: autoscale.Bands{autoscale.InFlight: autoscale.UpTo(1)}}
		h.c.Spec.Services["web"], h.c.Hosts = web, h.c.Hosts.Put("a", state.Host{Name: "a", Format: state.Format})
		h.activity = lbconfig.SiteActivity{Waiting: true, Held: 6}
		h.Quiet(t.Context())
		if synctest.Wait(); h.last != (state.WakeService{Service: "web", Why: "a request", Held: 6}) {
			t.Errorf("proposed %+v", h.last)
		}
	})
}
