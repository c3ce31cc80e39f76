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
	// Current runs a Step only while the host has a leader and has applied all known commits.
	Current
	// Leader runs a loop whenever this host is the leader.
	Leader
	// LeaderAlone is like Leader, but starts a new term without waiting for the other Leader loops to stop.
	LeaderAlone
)

// Func runs until its context is canceled or it has no work left. An error stops all loops.
type Func func(context.Context) error

// Loop is a row in a table of loops.
type Loop struct {
	Name  string
	Needs Need
	// A row has either Step or Run.
	Step Step
	Run  Func
}

// Loops is a table of loops.
type Loops []Loop

// AddStep adds a loop that does its work for one state at a time.
func (l *Loops) AddStep(name string, needs Need, step Step) {
	*l = append(*l, Loop{Name: name, Needs: needs, Step: step})
}

// Add adds a loop that owns goroutines, has other inputs, or starts over in each term.
func (l *Loops) Add(name string, needs Need, run Func) {
	*l = append(*l, Loop{Name: name, Needs: needs, Run: run})
}

// Replica is the state of a daemon.
type Replica interface {
	Lagging
	// CaughtUp is closed once the host has caught up since the daemon started.
	CaughtUp() <-chan struct{}
}

// Host runs the loops of one host.
type Host struct {
	Cluster Replica
	// WhileLeader calls a function in each term in which this host is the leader.
	WhileLeader func(context.Context, func(context.Context) error) error
}

// Run runs loops concurrently. The first error cancels the other loops and is returned.
func (h Host) Run(ctx context.Context, loops Loops) error {
	var all, leading []Func
	for _, l := range loops {
		run := h.funcOf(l)
		switch {
		case l.Needs == Current && l.Step == nil:
			return fmt.Errorf("loop %q needs a current state, so it must have a Step", l.Name)
		case l.Needs == AnyState:
			all = append(all, run)
		case l.Needs == CaughtUp, l.Needs == Current:
			all = append(all, h.afterCatchingUp(run))
		case l.Needs == LeaderAlone:
			all = append(all, h.asLeader(run))
		case l.Needs == Leader:
			leading = append(leading, run)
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

func (h Host) funcOf(l Loop) Func {
	switch {
	case l.Step == nil:
		return l.Run
	case l.Needs == Current:
		return func(ctx context.Context) error { return WatchCurrent(ctx, h.Cluster, l.Step) }
	}
	return func(ctx context.Context) error { return Watch(ctx, h.Cluster, l.Step) }
}

func (h Host) afterCatchingUp(run Func) Func {
	return func(ctx context.Context) error {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-h.Cluster.CaughtUp():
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
