package server

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestDaemonWaitsForTheTurnOfARequest(t *testing.T) {
	const goClient = "Go-http-client/1.1"
	for name, tc := range map[string]struct {
		agent, wait        string
		blocked, want      time.Duration
		duplicate, started bool
	}{
		"a script":          {blocked: time.Minute, want: time.Minute, started: true},
		"this client":       {agent: goClient, wait: "true", blocked: time.Minute, want: time.Minute, started: true},
		"an earlier client": {agent: goClient, blocked: time.Minute, want: time.Minute, started: true},
		"the command line":  {agent: goClient, wait: "false", blocked: time.Minute},
		"a duplicate":       {duplicate: true, blocked: time.Minute},
		"a stuck operation": {blocked: 2 * exchange.TurnLimit, want: exchange.TurnLimit},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := httptest.NewRequest(http.MethodPost, "/v1/backups", nil)
			r.Header.Set("User-Agent", tc.agent)
			r.Header.Set(exchange.WaitHeader, tc.wait)
			began := time.Now()
			err := inTurn(r, func() bool { return tc.duplicate }, func() error {
				if time.Since(began) < tc.blocked {
					return &api.Error{WaitsFor: "a migration"}
				}
				return nil
			})
			if (err == nil) != tc.started || time.Since(began) != tc.want {
				t.Errorf("%s: got %v after %s", name, err, time.Since(began))
			}
		})
	}
}

func TestRequestLosesItsTurnIfTheCallerLeaves(t *testing.T) {
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	attempts := 0
	err := inTurn(httptest.NewRequestWithContext(ctx, http.MethodPost, "/v1/backups", nil), func() bool { return false }, func() error {
		attempts++
		leave()
		return &api.Error{WaitsFor: "a migration"}
	})
	if err == nil || attempts != 1 {
		t.Errorf("got %v after %d attempts", err, attempts)
	}
}
