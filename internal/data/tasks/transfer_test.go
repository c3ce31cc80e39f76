package tasks

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// pingedSource is a source host that only responds, or fails with err.
type pingedSource struct {
	Peers
	err error
}

func (s pingedSource) Tasks(context.Context, string) ([]exchange.TaskProgress, error) {
	return nil, s.err
}

func TestCopyOfFailedMoveIsClearedOnlyIfUnneeded(t *testing.T) {
	uploads := state.Container{Mounts: []state.Mount{{Type: "volume", Source: "uploads", Target: "/in"}}}
	spec := state.Spec{Hash: "1", Services: map[string]state.Service{}}
	for _, name := range []string{"web", "worker"} {
		spec.Services[name] = state.Service{Name: name, Hash: "1", Stateful: true, Replicas: 1, Container: uploads}
	}
	for name, tc := range map[string]struct {
		then []state.Command
		err  error
		want string
	}{
		"the source is intact":      {},
		"the source is lost":        {then: []state.Command{state.LoseHost{Name: "a"}}, want: "files"},
		"the source is unreachable": {err: errors.New("timeout"), want: "files"},
		"the group is moving again": {then: []state.Command{state.BeginTask{Kind: state.TaskMove, Service: "worker", Host: "b"}}, want: "files"},
	} {
		t.Run(name, func(t *testing.T) {
			s := &shared{c: state.New(), changed: make(chan struct{})}
			must := func(cmds ...state.Command) state.Cluster {
				t.Helper()
				if err := s.Propose(t.Context(), cmds...); err != nil {
					t.Fatal(err)
				}
				return s.c
			}
			failed, _ := must(
				state.RegisterHost{Name: "a", Format: state.Format}, state.RegisterHost{Name: "b", Format: state.Format},
				state.SetSpec{Spec: spec}, state.Place{Service: "web", Slot: 1, Host: "a", Revision: "1"},
				state.Place{Service: "worker", Slot: 1, Host: "a", Revision: "1"}, state.BeginTask{Kind: state.TaskMove, Service: "web", Host: "b"},
			).Tasks.Get("web")
			c := must(append([]state.Command{state.FinishTask{ID: failed.ID, Service: "web", Error: "interrupted"}}, tc.then...)...)

			copied := &disk{text: "files"}
			k := NewRunner(Options{Host: "b", Cluster: s, Data: copied, Peers: pingedSource{err: tc.err}, Notes: t.TempDir(), Log: slog.New(slog.DiscardHandler)})
			for running := range c.Tasks.Values() {
				k.working[running.ID] = &work{task: running}
			}
			if err := writeNote(filepath.Join(k.Notes, failed.ID+noteSuffix), spec); err != nil {
				t.Fatal(err)
			}
			if k.settleMoves(t.Context(), c); copied.has() != tc.want {
				t.Errorf("the destination has %q, want %q", copied.has(), tc.want)
			}
		})
	}
}
