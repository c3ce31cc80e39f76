// Package follow runs a host's loops once the replicated state is recent enough for them.
//
// A daemon starts from its last snapshot, and a partitioned host misses commits. Code that
// removes what the state does not list must act only on a current state.
package follow

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"
)

// Need is a loop's requirement of the state. The zero value is invalid.
type Need int

const (
	// AnyState starts a loop immediately, on a state that may be as old as the last snapshot.
	AnyState Need = iota + 1
	// CaughtUp starts a loop once the host has applied everything that was committed before the
	// daemon started. The loop continues if the host loses its leader.
	CaughtUp
	// Current starts a loop as CaughtUp does. The host can fall behind at any time, even during
	// a step, so the loop must also check before each action, for example with State.
	Current
	// Leader runs a loop whenever this host is the leader.
	Leader
)

// Func runs until its context is canceled or it has no work left. An error stops all loops.
type Func func(context.Context) error

// Loop is a row in a table of loops.
type Loop struct {
	Name  string
	Needs Need
	// Run is nil if this host lacks the component.
	Run Func
	// Alone lets a Leader loop start a new term without waiting for the other Leader loops to stop.
	Alone bool
}

// Host runs the loops of one host.
type Host struct {
	// CaughtUp is closed once the host has caught up since the daemon started.
	CaughtUp <-chan struct{}
	// WhileLeader calls a function in each term in which this host is the leader.
	WhileLeader func(context.Context, func(context.Context) error) error
}

// Run runs loops concurrently. The first error cancels the other loops and is returned.
func (h Host) Run(ctx context.Context, loops []Loop) error {
	var all, leading []Func
	for _, l := range loops {
		switch {
		case l.Run == nil:
		case l.Needs == AnyState:
			all = append(all, l.Run)
		case l.Needs == CaughtUp, l.Needs == Current:
			all = append(all, h.afterCatchingUp(l.Run))
		case l.Needs == Leader && l.Alone:
			all = append(all, h.asLeader(l.Run))
		case l.Needs == Leader:
			leading = append(leading, l.Run)
		default:
			return fmt.Errorf("loop %q does not specify the state that it needs", l.Name)
		}
	}
	if len(leading) > 0 {
		// Each call of WhileLeader commits a barrier in each term, so these loops share one call.
		all = append(all, h.asLeader(func(ctx context.Context) error { return runAll(ctx, leading) }))
	}
	return runAll(ctx, all)
}

func (h Host) afterCatchingUp(run Func) Func {
	return func(ctx context.Context) error {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-h.CaughtUp:
			return run(ctx)
		}
	}
}

func (h Host) asLeader(run Func) Func {
	return func(ctx context.Context) error { return h.WhileLeader(ctx, run) }
}

func runAll(ctx context.Context, loops []Func) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, run := range loops {
		g.Go(func() error { return run(ctx) })
	}
	return g.Wait()
}
