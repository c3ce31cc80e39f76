// Runner runs the tiers and stages of the tests. .ci/test starts it in the root directory, after
// installing what the stages need. See docs/internals/testing.md.
//
//	runner TIER|STAGE...          run stages
//	runner compile unit           only compile the quick tests
//	runner tier TIER|STAGE...     print the last tier among them
//	runner list                   print every stage, and whether it has passed on this source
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
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

type runner struct {
	root, cache, test2json string
	catalog                catalog
	progress               *progress
	ledger                 ledger
	// machine measures the tests that do their work in containers.
	machine *meter
	// sharing is set while CPU-bound stages run alongside stages that depend on real time.
	sharing atomic.Bool
	// compilingReplay protects the overlay and the binary that all simulations share.
	compilingReplay sync.Mutex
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
	seed, err := searchSeed(os.Getenv("SEED"), time.Now())
	if err != nil {
		return err
	}
	all := allStages(r.catalog, runtime.GOMAXPROCS(0), seed)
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
	if slices.Contains(args, string(testenv.TierRelease)) || slices.Contains(args, string(testenv.TierFull)) {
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
	lock, err := lockMachine(r.cache)
	if err != nil {
		return err
	}
	defer lock.Close()
	err = r.summarize(r.runStages(ctx, stages))
	if last == testenv.TierFull {
		r.progress.printf("SEED=%d repeats the cases of this run.", seed)
	}
	if last.Includes(testenv.TierRelease) {
		r.printLeft(all, last)
	}
	return errors.Join(err, context.Cause(ctx))
}

// searchSeed returns the seed of the full tier: the value of SEED, or the number of the day.
func searchSeed(value string, now time.Time) (int, error) {
	if value == "" {
		return int(now.Unix() / (24 * 60 * 60)), nil
	}
	seed, err := strconv.ParseUint(value, 10, 32)
	if err != nil {
		return 0, fmt.Errorf("invalid SEED: %w", err)
	}
	return int(seed), nil
}

func newRunner(ctx context.Context) (r *runner, err error) {
	r = &runner{progress: &progress{out: os.Stdout, start: time.Now(), printed: time.Now()}, machine: newMeter(machineCPU)}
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
	r.test2json = strings.TrimSpace(string(tool))
	r.ledger, err = openLedger(os.DirFS(r.root), r.cache)
	return r, err
}
