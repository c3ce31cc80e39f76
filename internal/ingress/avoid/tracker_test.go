package avoid

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

func TestOverloadsFollowNginx(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var queue lbconfig.SiteQueue
		var err error
		tracker := New(func(context.Context) (map[string]lbconfig.SiteCondition, error) {
			return map[string]lbconfig.SiteCondition{"web": {Queue: queue}}, err
		}, slog.New(slog.DiscardHandler))
		wants := func(after time.Duration, reported lbconfig.SiteQueue, want problems.Overload) {
			t.Helper()
			time.Sleep(after)
			queue = reported
			tracker.Observe(t.Context(), state.New(), nil, nil)
			if got := tracker.Overloads()["web"]; got != want {
				t.Errorf("got %+v, want %+v", got, want)
			}
		}
		wants(0, lbconfig.SiteQueue{Served: 100}, problems.Overload{})
		wants(2*time.Second, lbconfig.SiteQueue{Served: 140, Held: 14, Shed: 6}, problems.Overload{Held: 14, Served: 20, Excess: 10})
		// The requests of a short hold count until they have left the window.
		wants(2*queueWindow, lbconfig.SiteQueue{Served: 140, Shed: 6}, problems.Overload{})
		wants(time.Second, lbconfig.SiteQueue{Served: 140, Held: 10, Shed: 6}, problems.Overload{Held: 10, Excess: 10})
		if wants(time.Second, lbconfig.SiteQueue{Served: 140, Shed: 6}, problems.Overload{}); len(tracker.Overloads()) == 0 {
			t.Error("the site is omitted although its requests were just released")
		}
		for cause, want := range map[string]problems.Overload{
			"route GET /archive/17":          {Route: "GET /archive/:id"},
			"route POST /reset/correcthorse": {Route: "POST /reset/*"},
			"client 2001:db8::1":             {Client: "2001:db8::1"},
			"client <script>":                {},
		} {
			want.Held = 14
			wants(2*queueWindow, lbconfig.SiteQueue{Served: 140, Held: 14, Shed: 6, Cause: cause}, want)
		}
		// nginx restarts, and then stops.
		wants(time.Second, lbconfig.SiteQueue{Served: 3, Held: 1}, problems.Overload{Held: 1})
		err = errors.New("connection refused")
		wants(5*time.Second, queue, problems.Overload{})
	})
}
