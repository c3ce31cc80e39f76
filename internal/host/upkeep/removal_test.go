package upkeep_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/host/upkeep"
	"github.com/supervisord/supervisord/internal/state"
)

// host is a host with one obstacle to the removal of the project "pr".
type host struct {
	*replicatest.Cluster
	obstacle  atomic.Value
	deletions atomic.Int32
}

func (h *host) Connected() bool { return h.obstacle.Load() != "stale state" }

func (h *host) Propose(ctx context.Context, cmds ...state.Command) error {
	if h.obstacle.Load() == "no commit" {
		return context.DeadlineExceeded
	}
	return h.Cluster.Propose(ctx, cmds...)
}

func (h *host) services() ([]string, bool) {
	if h.obstacle.Load() == "container" {
		return []string{"pr.web"}, true
	}
	return []string{"web", ""}, h.obstacle.Load() != "not listed"
}

func (h *host) delete(_ context.Context, _ state.Cluster, p state.Project) error {
	if p.Name == "blocked" {
		return errors.New("volume is in use")
	}
	h.deletions.Add(1)
	return nil
}

func TestRemovalWaitsUntilItIsSafeAndDeletesOnce(t *testing.T) {
	for obstacle, early := range map[string]int32{"stale state": 0, "container": 0, "not listed": 0, "no commit": 1} {
		synctest.Test(t, func(t *testing.T) {
			h := &host{Cluster: replicatest.New(t, "a")}
			h.obstacle.Store(obstacle)
			for _, name := range []string{"blocked", "pr"} {
				web := state.Service{Name: name + ".web", Project: name, Hash: "1", Replicas: 1}
				spec := state.Spec{Project: name, Hash: "1", Services: map[string]state.Service{web.Name: web}}
				h.Must(t, state.InProject{Project: name, Command: state.SetSpec{Spec: spec}}, state.RemoveProject{Project: name})
			}
			r := upkeep.Remover{
				Host: "a", Cluster: h, Services: h.services, Steps: []upkeep.RemovalStep{h.delete}, Log: slog.New(slog.DiscardHandler),
			}
			go func() { _ = follow.WatchCurrent(t.Context(), h, r.NewStep()) }()
			expect := func(deletions int32, projects int) {
				t.Helper()
				time.Sleep(time.Minute)
				if c, _ := h.Current(); h.deletions.Load() != deletions || c.Projects.Len() != projects {
					t.Fatalf("%s: %d deletions and %d projects, want %d and %d",
						obstacle, h.deletions.Load(), c.Projects.Len(), deletions, projects)
				}
			}
			expect(early, 2)
			h.obstacle.Store("")
			expect(1, 1)
			c, _ := h.Current()
			reasons := ""
			for e := range c.Only("blocked").Events.Values() {
				if e.Kind == state.EventProjectRemovalBlocked {
					reasons += e.Reason
				}
			}
			if reasons != "volume is in use" {
				t.Errorf("%s: the events report %q, want the cause once", obstacle, reasons)
			}
		})
	}
}

func TestReturningHostDeletesAPreviewThatWasRemovedWithoutIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &host{Cluster: replicatest.New(t, "a", "b")}
		h.obstacle.Store("container")
		db := state.Service{Name: "pr.web", Project: "pr", Hash: "1", Replicas: 1, Stateful: true}
		spec := state.Spec{Project: "pr", Hash: "1", Services: map[string]state.Service{db.Name: db}}
		deploy := state.InProject{Project: "pr", Command: state.SetSpec{Spec: spec, Options: state.ProjectOptions{Expire: new(time.Hour)}}}
		h.Must(t, deploy, state.Place{Service: db.Name, Slot: 1, Host: "a", Revision: "1"})
		c, _ := h.Current()
		id, volume := c.OnHost("a")[0].ID, state.Mount{Type: "volume", Source: strings.Repeat("0", 64), Target: "/data"}
		h.Must(t, state.Observe{ID: id, Phase: state.Starting, Container: "c"}, state.RecordStorage{ID: id, Mounts: []state.Mount{volume}})
		h.Must(t, state.LoseHost{Name: "a"}, state.RemoveProject{Project: "pr"})
		c, _ = h.Current()
		h.Must(t, state.ConfirmRemoval{Project: "pr", Host: "b", Index: c.Index}, deploy, state.HostReturned{Name: "a"})

		deleted := make(chan string, 10)
		step := func(_ context.Context, c state.Cluster, p state.Project) error {
			for s := range c.Storage.Values() {
				if p.Removal.Volumes && c.ProjectOf(s.Service) == p.Name {
					deleted <- s.Source
				}
			}
			return nil
		}
		r := upkeep.Remover{Host: "a", Cluster: h, Services: h.services, Steps: []upkeep.RemovalStep{step}, Log: slog.New(slog.DiscardHandler)}
		go func() { _ = follow.WatchCurrent(t.Context(), h, r.NewStep()) }()
		if time.Sleep(time.Minute); len(deleted) > 0 {
			t.Fatal("the volume was deleted while its container existed")
		}
		h.obstacle.Store("")
		if time.Sleep(time.Minute); len(deleted) != 1 || <-deleted != volume.Source {
			t.Fatal("the anonymous volume was not deleted exactly once")
		}
		h.Must(t, state.Place{Service: db.Name, Slot: 1, Host: "a", Revision: "1"})
	})
}
