package standby

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/data/tunnel"
	"github.com/supervisord/supervisord/internal/helper/lease"
	"github.com/supervisord/supervisord/internal/host/helpers"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

// scene is the primary's host, with its state and its Docker.
type scene struct {
	*statetest.Scene
	root                string
	local               tunnel.Local
	keepers             []helpers.Container
	replaying, unlisted bool
}

func (s *scene) Current() (state.Cluster, <-chan struct{})         { return s.Build(), nil }
func (s *scene) Propose(context.Context, ...state.Command) error   { return errors.ErrUnsupported }
func (s *scene) Settled() bool                                     { return !s.replaying }
func (s *scene) List(context.Context) ([]helpers.Container, error) { return s.keepers, nil }

func (s *scene) Start(_ context.Context, spec helpers.Spec) error {
	s.keepers = append(s.keepers, helpers.Container{ID: spec.Name, Definition: spec.Definition(), Running: true})
	return nil
}

func (s *scene) Remove(context.Context, string) error {
	s.keepers = nil
	return nil
}

// run runs the daemon for d, and calls each before every pass.
func (s *scene) run(t *testing.T, d time.Duration, each func()) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	containers := func() ([]tunnel.Local, bool) {
		each()
		return []tunnel.Local{s.local}, !s.unlisted
	}
	daemon := Standbys{Cluster: s, Keepers: s, Root: s.root, Containers: containers, Log: slog.New(slog.DiscardHandler)}
	daemon.keepLeases(ctx)
}

func primaryHost(t *testing.T) *scene {
	s := &scene{Scene: statetest.New(), root: filepath.Join(t.TempDir(), "leases")}
	s.local = tunnel.Local{Instance: s.Primary.ID, Container: "primary", IP: "172.18.0.2", PID: 1}
	return s
}

func TestOnlyTheCurrentPrimaryHasALeaseKeeper(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ran := func(s *scene) { s.run(t, time.Millisecond, func() {}) }
		expect := statetest.Rules(t, func() *scene { return primaryHost(t) }, func(s *scene) string {
			ran(s)
			if dirs, err := filepath.Glob(filepath.Join(s.root, "*")); err != nil || len(dirs) != len(s.keepers) {
				t.Errorf("%d keepers have the directories %v: %v", len(s.keepers), dirs, err)
			}
			return fmt.Sprint(len(s.keepers))
		})
		replaced := func(s *scene) { s.Switch(state.SwitchPromoting) }
		async := func(s *scene) { s.Async() }
		keyRemoved := func(s *scene) { s.DB.Database.Standby = false }
		expect("a primary", "1")
		expect("a new container", "1", ran, func(s *scene) { s.local.Container = "next" })
		expect("a replaced primary", "0", ran, replaced)
		expect("an old state", "1", ran, replaced, func(s *scene) { s.replaying = true })
		expect("the containers are unknown", "1", ran, func(s *scene) {
			s.local = tunnel.Local{}
			s.unlisted = true
		})
		expect("a standby", "0", func(s *scene) { s.local.Instance = s.Standby.ID })
		expect("another service", "0", func(s *scene) {
			s.local.Instance = s.Web2.ID
			s.Web2.Revision = "unknown"
		})
		expect("no address", "0", func(s *scene) { s.local.IP = "" })
		expect("an asynchronous primary", "1", async)
		expect("an unknown definition", "1", async, func(s *scene) { s.Primary.Revision = "unknown" })
		expect("started without the key", "0", async, keyRemoved)
		expect("still synchronous without the key", "1", keyRemoved)
		expect("the pair has ended", "1", ran, keyRemoved, func(s *scene) {
			s.Pair = state.Pair{}
			s.keepers = nil
		})
	})
}

func TestLeaseKeeperThatExitsIsRestartedWithinTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, exited := primaryHost(t), false
		s.run(t, lease.Duration, func() {
			if len(s.keepers) > 0 && !exited {
				s.keepers[0].Running = false
				exited = true
			}
		})
		if !exited || len(s.keepers) != 1 || !s.keepers[0].Running {
			t.Errorf("got the keepers %+v", s.keepers)
		}
	})
}
