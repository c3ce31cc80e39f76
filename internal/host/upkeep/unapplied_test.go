package upkeep

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

// unappliedHost is a cluster and an engine that never applies one setting.
type unappliedHost struct {
	mu       sync.Mutex
	revision uint64
	down     bool
	changed  chan struct{}
	reported []uint64
}

func (h *unappliedHost) Current() (state.Cluster, <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return state.Cluster{Spec: state.Spec{Revision: h.revision}}, h.changed
}

func (*unappliedHost) Connected() bool { return true }

func (h *unappliedHost) Propose(_ context.Context, cmds ...state.Command) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, cmd := range cmds {
		h.reported = append(h.reported, cmd.(state.Note).Event.Revision)
	}
	return nil
}

func (h *unappliedHost) Unapplied(context.Context, state.Spec) ([]string, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.down {
		return nil, errors.New("the engine is down")
	}
	return []string{"networks.db: unchanged"}, nil
}

// set changes the state, lets a retry pass, and returns the revisions reported so far.
func (h *unappliedHost) set(revision uint64, down bool) []uint64 {
	h.mu.Lock()
	close(h.changed)
	h.revision, h.down, h.changed = revision, down, make(chan struct{})
	h.mu.Unlock()
	time.Sleep(unappliedRetryDelay + time.Second)
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.reported)
}

func TestEachRevisionIsReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &unappliedHost{changed: make(chan struct{})}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		step := UnappliedReporter{Host: "a", Engine: h, Log: slog.New(slog.DiscardHandler)}.NewStep(h)
		go func() { done <- follow.WatchCurrent(ctx, h, step) }()
		for _, step := range []struct {
			revision uint64
			down     bool
			want     []uint64
		}{{0, false, nil}, {1, false, []uint64{1}}, {1, false, []uint64{1}}, {2, true, []uint64{1}}, {2, false, []uint64{1, 2}}} {
			if got := h.set(step.revision, step.down); !slices.Equal(got, step.want) {
				t.Errorf("%+v: reported %v", step, got)
			}
		}
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

func TestWarningsNameTheHostAndReportFailures(t *testing.T) {
	for down, want := range map[bool]string{
		false: "not applied on a: networks.db: unchanged",
		true:  "cannot compare the networks and volumes on a with the file: the engine is down",
	} {
		if got := (UnappliedReporter{Host: "a", Engine: &unappliedHost{down: down}}).Warnings(t.Context(), state.Spec{}); !slices.Equal(got, []string{want}) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
