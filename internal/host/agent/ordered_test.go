package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// recorder lists the calls to all components. Its waits fail, which must not change the order.
type recorder struct {
	Engine
	calls []string
}

func (r *recorder) note(call string) { r.calls = append(r.calls, call) }

func (r *recorder) Launch(_ context.Context, l Launch) (Container, error) {
	r.note(fmt.Sprint("launch balanced=", l.Balanced))
	return Container{}, nil
}

func (r *recorder) Stop(context.Context, string, time.Duration) error { r.note("stop"); return nil }
func (r *recorder) Await(context.Context, string) error               { r.note("proxies"); return errors.New("late") }
func (r *recorder) Leave(context.Context, string) error               { r.note("leave"); return errors.New("late") }
func (r *recorder) Update(context.Context)                            { r.note("targets") }
func (r *recorder) BeforeStop(context.Context, string)                { r.note("standby") }

type namesRecorder struct{ *recorder }

func (r namesRecorder) Await(context.Context, string, []state.Attachment) (bool, error) {
	r.note("balancers")
	return true, errors.New("late")
}

// engine returns an engine whose host is partitioned from the named call on.
func (r *recorder) engine(partitionedAt string) OrderedEngine {
	return OrderedEngine{
		Engine: r, Network: r, Names: namesRecorder{r}, Standbys: r, Log: slog.New(slog.DiscardHandler),
		Connected: func() bool { return !slices.Contains(r.calls, partitionedAt) },
	}
}

func TestOrder(t *testing.T) {
	var r recorder
	e := r.engine("")
	_, err := e.Launch(t.Context(), Launch{})
	err = errors.Join(err, e.Stop(t.Context(), "id", 0))
	want := []string{"proxies", "balancers", "targets", "launch balanced=true", "standby", "leave", "stop"}
	if err != nil || !slices.Equal(r.calls, want) {
		t.Errorf("got %q, %v; want %q", r.calls, err, want)
	}
}

func TestPartitionDuringWaitCancelsLaunch(t *testing.T) {
	for _, call := range []string{"proxies", "targets"} {
		var r recorder
		_, err := r.engine(call).Launch(t.Context(), Launch{})
		if !errors.Is(err, ErrCutOff) || r.calls[len(r.calls)-1] != call {
			t.Errorf("partitioned during %s: got %q, %v", call, r.calls, err)
		}
	}
}
