package server_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

// failingPrimary is a cluster with a running migration and an asynchronous standby. The primary's
// host is lost from a given time. Commands are checked, but their results are not stored.
type failingPrimary struct{ lost time.Time }

func (f failingPrimary) Current() (state.Cluster, <-chan struct{}) {
	s := statetest.New()
	s.Migrate()
	s.Async()
	if !time.Now().Before(f.lost) {
		s.A.Lost = s.Time
	}
	return s.Build(), nil
}

func (f failingPrimary) Propose(_ context.Context, cmds ...state.Command) error {
	c, _ := f.Current()
	_, refused := state.Apply(c, c.Index+1, state.Proposal{At: c.Time, Commands: cmds})
	return state.Refused(refused)
}

func TestForcedSwitchAcceptsNoLossFromALaterFailure(t *testing.T) {
	for name, tc := range map[string]struct {
		lostAfter time.Duration
		status    int
		text      string
	}{
		"lost before the request":     {0, http.StatusOK, `"db"`},
		"lost while the switch waits": {5 * time.Second, http.StatusConflict, "may lack its last commits"},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := apitest.New().API()
			b.ClusterBackend = failingPrimary{lost: time.Now().Add(tc.lostAfter)}
			h, err := server.Handler(b, server.Options{Log: quiet(), Now: time.Now, Trusted: true})
			if err != nil {
				t.Fatal(err)
			}
			w := ask(h, http.MethodPost, "/v1/services/db/switch", `{"force": true}`)
			if w.Code != tc.status || !strings.Contains(w.Body.String(), tc.text) {
				t.Errorf("%s: got %d %s", name, w.Code, w.Body)
			}
		})
	}
}
