package images

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/state"
)

// TestImagesOfReleasesThatAreNoLongerKeptAreRemoved deploys more releases than
// are retained.
func TestImagesOfReleasesThatAreNoLongerKeptAreRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := replicatest.New(t)
		commit := func(cmds ...state.Command) { t.Helper(); r.Must(t, cmds...) }
		deploy := func(n int) {
			t.Helper()
			image := fmt.Sprint("web:", n)
			spec := state.Spec{Hash: fmt.Sprint(time.Now(), n), Services: map[string]state.Service{
				"web": {Name: "web", Hash: image, Replicas: 0, Container: state.Container{Image: image}},
				"db":  {Name: "db", Hash: "d", Replicas: 0, Container: state.Container{Image: "db:1"}},
			}}
			c, _ := r.Current()
			commit(state.SetSpec{Spec: spec, Base: c.Spec.Revision, By: "a test"})
			c, _ = r.Current()
			commit(state.FinishRollout{Revision: c.Spec.Revision})
			time.Sleep(time.Second)
		}
		var mu sync.Mutex
		var removed []string
		inUse := map[string]bool{"web:2": true}
		gc := NewGC(r, func(_ context.Context, image string) error {
			mu.Lock()
			defer mu.Unlock()
			if inUse[image] {
				return fmt.Errorf("%w: by a container", ErrUsed)
			}
			removed = append(removed, image)
			return nil
		}, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- gc.Run(ctx) }()
		wants := func(want ...string) {
			t.Helper()
			mu.Lock()
			defer mu.Unlock()
			if diff := cmp.Diff(want, removed); diff != "" {
				t.Errorf("removed (-want +got):\n%s", diff)
			}
		}
		for n := 1; n <= 13; n++ {
			deploy(n)
		}
		synctest.Wait()
		wants("web:1", "web:3")
		// An image that was in use is removed later. A redeployed image is
		// kept.
		mu.Lock()
		delete(inUse, "web:2")
		mu.Unlock()
		for range 20 {
			time.Sleep(retryDelay / 20)
			// Keep the state changing.
			commit(state.Note{Event: state.Event{Kind: state.EventClockSkew, Message: "something"}})
		}
		synctest.Wait()
		wants("web:1", "web:3", "web:2")
		deploy(1)
		wants("web:1", "web:3", "web:2", "web:4")
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

// lagging is a host's copy of the state, which is outdated until connected is set.
type lagging struct {
	old, current state.Cluster
	connected    atomic.Bool
}

func (l *lagging) Connected() bool { return l.connected.Load() }

func (l *lagging) Current() (state.Cluster, <-chan struct{}) {
	if l.Connected() {
		return l.current, nil
	}
	return l.old, nil
}

// A restarted daemon starts from its last snapshot, which may predate the second deploy of an image.
func TestOutdatedStateRemovesNoImage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := &lagging{old: state.Cluster{Retired: []string{"web:1", "web:2"}}}
		host.current = host.old
		host.current.Spec = state.Spec{Revision: 1, Services: map[string]state.Service{"web": {Container: state.Container{Image: "web:1"}}}}
		time.AfterFunc(2*retryDelay, func() { host.connected.Store(true) })
		ctx, cancel := context.WithTimeout(t.Context(), 2*retryDelay+time.Minute)
		defer cancel()
		var removed []string
		err := NewGC(host, func(_ context.Context, image string) error {
			removed = append(removed, image)
			return nil
		}, slog.New(slog.DiscardHandler)).Run(ctx)
		if diff := cmp.Diff([]string{"web:2"}, removed); diff != "" || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Run returned %v, and removed (-want +got):\n%s", err, diff)
		}
	})
}

func TestHostThatFallsBehindDuringARemovalPostponesTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := state.Cluster{Retired: []string{"web:1", "web:2"}}
		host := &lagging{old: c, current: c}
		var removals atomic.Int32
		go NewGC(host, func(context.Context, string) error {
			removals.Add(1)
			host.connected.Store(false)
			return nil
		}, slog.New(slog.DiscardHandler)).Run(t.Context())
		for _, want := range []int32{1, 2} {
			host.connected.Store(true)
			time.Sleep(time.Minute)
			if got := removals.Load(); got != want {
				t.Errorf("got %d removals, want %d", got, want)
			}
		}
	})
}
