package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// runStages runs the stages in two lanes, each in order. CPU-bound stages run alongside the others, on one
// core and at the lowest priority, because tests with real parts spend much of their time waiting. Once those
// have ended, both lanes take CPU-bound stages, because a simulation can use only one core.
func (r *runner) runStages(ctx context.Context, stages []stage) []*outcome {
	outcomes := make([]*outcome, len(stages))
	taken := make([]atomic.Bool, len(stages))
	lane := func(cpuBound bool) {
		for n, s := range stages {
			if s.cpuBound == cpuBound && ctx.Err() == nil && !taken[n].Swap(true) {
				outcomes[n] = r.runStage(ctx, s)
			}
		}
	}
	// The first stage of all links the test binaries that both lanes use.
	if len(stages) > 0 && stages[0].tier == testenv.TierUnit {
		taken[0].Store(true)
		outcomes[0] = r.runStage(ctx, stages[0])
	}
	r.sharing.Store(slices.ContainsFunc(stages, func(s stage) bool { return !s.cpuBound }))
	var wg sync.WaitGroup
	wg.Go(func() { lane(true) })
	lane(false)
	r.sharing.Store(false)
	lane(true)
	wg.Wait()

	outcomes = slices.DeleteFunc(outcomes, func(o *outcome) bool { return o == nil })
	// A rerun has the machine to itself.
	for _, o := range outcomes {
		if len(o.failed) > 0 {
			r.rerun(ctx, o)
			r.record(ctx, o)
		}
	}
	return outcomes
}

// runStage runs a stage and records its result at once, so that an interruption loses no pass.
func (r *runner) runStage(ctx context.Context, s stage) *outcome {
	o := &outcome{}
	offenses := r.guarded(s, func(s stage) { o = r.execute(ctx, s) })
	o.stage = s
	o.errs = append(o.errs, offenses...)
	r.record(ctx, o)
	return o
}

func (r *runner) record(ctx context.Context, o *outcome) {
	if ctx.Err() != nil {
		return
	}
	if err := r.ledger.record(o.stage, o.passed()); errors.Is(err, errSourceChanged) {
		r.progress.printf("The result of %s is not remembered: %v", o.name, err)
	} else if err != nil {
		o.errs = append(o.errs, fmt.Errorf("record the result: %w", err))
	}
}

// guarded calls run with a copy of s that reaches Docker through a guard, and returns what the guard has rejected.
func (r *runner) guarded(s stage, run func(stage)) []error {
	if s.tier == testenv.TierUnit {
		run(s)
		return nil
	}
	engine := testenv.DockerSocket()
	if engine == "" {
		return []error{errors.New("the tests need Docker on this machine: unset DOCKER_HOST, or set it to a unix:// address")}
	}
	g, err := startGuard(engine, r.progress.activities)
	if err != nil {
		return []error{fmt.Errorf("start the guard for Docker: %w", err)}
	}
	s.env = append(slices.Clone(s.env), "DOCKER_HOST=unix://"+g.socket)
	run(s)
	offenses := g.take()
	for _, err := range offenses {
		r.progress.printf("FAIL %v", err)
	}
	if err := g.close(); err != nil {
		offenses = append(offenses, fmt.Errorf("stop the guard for Docker: %w", err))
	}
	return offenses
}
