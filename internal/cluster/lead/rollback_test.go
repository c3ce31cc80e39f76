package lead

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// proposedKinds is a Log that records the kinds of the commands proposed to it.
type proposedKinds []string

func (p *proposedKinds) Propose(_ context.Context, cmds ...state.Command) error {
	for _, cmd := range cmds {
		*p = append(*p, state.Kind(cmd))
	}
	return nil
}

func TestStepsThatAssumeRollbackAreNotCommittedWithIt(t *testing.T) {
	for want, unreachable := range map[string]error{"roll_back": nil, "pause_rollout": errors.New("the image is gone")} {
		var got proposedKinds
		l := New(Options{Log: &got, Logger: slog.New(slog.DiscardHandler), Reachable: func(context.Context, uint64) error { return unreachable }})
		l.commit(t.Context(), []plan.Step{{Command: state.LoseHost{}}, {Command: state.RollBack{}}, {Command: state.Drain{}}})
		if !slices.Equal(got, []string{"lose_host", want}) {
			t.Errorf("committed %v, want lose_host and %s", got, want)
		}
	}
}

// proposals is a Log that sends the commands proposed to it.
type proposals chan state.Command

func (p proposals) Propose(_ context.Context, cmds ...state.Command) error {
	for _, cmd := range cmds {
		p <- cmd
	}
	return nil
}

func TestImageCheckOfSideProjectDelaysNoOtherStep(t *testing.T) {
	got, checked := make(proposals, 2), make(chan struct{})
	reachable := func(_ context.Context, project string, _ uint64) error {
		<-checked
		return errors.New("the image of " + project + " is gone")
	}
	l := New(Options{Log: got, Logger: slog.New(slog.DiscardHandler), ReachableIn: reachable})
	side := sideRollbacks{commit: l.commit}
	back := state.InProject{Project: "pr-1", Command: state.RollBack{Revision: 2, To: 1, Why: "failed"}}
	for range 2 {
		if rest := side.start(t.Context(), []plan.Step{{Command: back}, {Command: state.Drain{}}}); len(rest) != 1 {
			t.Errorf("remaining steps = %v, want the drain", rest)
		}
	}
	close(checked)
	side.group.Wait()
	want := state.InProject{Project: "pr-1", Command: state.PauseRollout{Revision: 2, Why: "failed; the image of pr-1 is gone"}}
	if first := wait.Receive(t, "a result", got); first != want || len(got) > 0 {
		t.Errorf("committed %+v and %d more, want only %+v", first, len(got), want)
	}
}
