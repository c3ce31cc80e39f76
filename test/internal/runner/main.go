// Runner runs the tiers and stages of the tests. .ci/test starts it in the root directory, after
// installing what the stages need. See docs/testing.md.
//
//	runner TIER|STAGE...          run stages
//	runner compile unit           only compile the quick tests
//	runner tier TIER|STAGE...     print the last tier among them
//	runner list                   print every stage, and whether it has passed on this commit
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/supervisord/supervisord/internal/testenv"
)

type runner struct {
	root, cache, test2json string
	catalog                catalog
	progress               *progress
	ledger                 ledger
	// guard is nil if no stage uses Docker.
	guard *guard
	// sharing is set while CPU-bound stages run alongside stages that depend on real time.
	sharing atomic.Bool
	// setUp is the set of setup commands that have succeeded.
	setUp sync.Map
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) == 0 {
		return errors.New("expected a tier, a stage, list, tier or compile")
	}
	r, err := newRunner(ctx)
	if err != nil {
		return err
	}
	all := allStages(r.catalog, runtime.GOMAXPROCS(0))
	if args[0] == "list" {
		r.list(all)
		return nil
	}
	verb := ""
	if args[0] == "compile" || args[0] == "tier" {
		verb, args = args[0], args[1:]
	}
	stages, err := selectStages(all, args)
	if err != nil || len(stages) == 0 {
		return cmp.Or(err, errors.New("expected a tier or a stage"))
	}
	last := stages[len(stages)-1].tier
	if verb == "tier" {
		r.progress.printf("%s", last)
		return nil
	}
	if slices.Contains(args, string(testenv.TierFull)) {
		stages = r.ledger.left(stages)
	}

	reminding, stopReminding := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { r.progress.remind(reminding) })
	defer wg.Wait()
	defer stopReminding()
	if verb == "compile" {
		defer r.progress.begin("compiling")()
		return r.compile(ctx, all[0])
	}
	outcomes, err := r.runStages(ctx, stages, last)
	err = errors.Join(err, r.summarize(outcomes))
	if last == testenv.TierFull {
		r.printLeft(all)
	}
	return errors.Join(err, context.Cause(ctx))
}

func newRunner(ctx context.Context) (r *runner, err error) {
	r = &runner{progress: &progress{out: os.Stdout, start: time.Now(), printed: time.Now()}}
	if r.root, err = os.Getwd(); err != nil {
		return nil, err
	}
	if r.cache, err = os.UserCacheDir(); err != nil {
		return nil, err
	}
	if r.catalog, err = readCatalog(os.DirFS(r.root)); err != nil {
		return nil, fmt.Errorf("find the tests: %w", err)
	}
	tool, err := exec.CommandContext(ctx, "go", "tool", "-n", "test2json").Output()
	if err != nil {
		return nil, fmt.Errorf("find test2json: %w", err)
	}
	r.test2json, r.ledger = strings.TrimSpace(string(tool)), openLedger(ctx, r.root, r.cache)
	return r, nil
}

// runStages runs stages, the last of which is of the tier last. The full tier finishes and records each
// stage before the next, so that an interruption loses only one.
func (r *runner) runStages(ctx context.Context, stages []stage, last testenv.Tier) (outcomes []*outcome, err error) {
	if last != testenv.TierUnit {
		engine := testenv.DockerSocket()
		if engine == "" {
			return nil, errors.New("the tests need Docker on this machine: unset DOCKER_HOST, or set it to a unix:// address")
		}
		if r.guard, err = startGuard(engine, r.progress.activities); err != nil {
			return nil, fmt.Errorf("start the guard for Docker: %w", err)
		}
		defer func() { err = errors.Join(err, r.guard.close()) }()
	}
	size := max(1, len(stages))
	if last == testenv.TierFull {
		size = 1
	}
	for batch := range slices.Chunk(stages, size) {
		for _, o := range r.runBatch(ctx, batch) {
			r.rerun(ctx, o)
			o.errs = append(o.errs, r.offenses()...)
			outcomes = append(outcomes, o)
			// The checkout may have changed while the stage ran.
			if ctx.Err() == nil && openLedger(ctx, r.root, r.cache) == r.ledger {
				err = errors.Join(err, r.ledger.record(o.stage, o.passed()))
			}
		}
	}
	return outcomes, err
}

// runBatch runs the stages in order. CPU-bound stages run alongside the others, on one core and at the
// lowest priority, because tests with real parts spend much of their time waiting.
func (r *runner) runBatch(ctx context.Context, stages []stage) []*outcome {
	outcomes := make([]*outcome, len(stages))
	lane := func(cpuBound bool) {
		for n, s := range stages {
			if s.cpuBound == cpuBound && ctx.Err() == nil {
				outcomes[n] = r.execute(ctx, s)
				if !cpuBound {
					outcomes[n].errs = append(outcomes[n].errs, r.offenses()...)
				}
			}
		}
	}
	r.sharing.Store(slices.ContainsFunc(stages, func(s stage) bool { return !s.cpuBound }))
	var wg sync.WaitGroup
	wg.Go(func() { lane(true) })
	lane(false)
	r.sharing.Store(false)
	wg.Wait()
	return slices.DeleteFunc(outcomes, func(o *outcome) bool { return o == nil })
}

// offenses prints and returns what the guard has rejected since the last call.
func (r *runner) offenses() []error {
	if r.guard == nil {
		return nil
	}
	offenses := r.guard.take()
	for _, err := range offenses {
		r.progress.printf("FAIL %v", err)
	}
	return offenses
}
