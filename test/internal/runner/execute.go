package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// hangLimit returns the time after which a test binary exits with a dump of its goroutines. Waits have
// their own limits, so only a test that is blocked elsewhere reaches this one.
func hangLimit(tier testenv.Tier) time.Duration {
	switch {
	case tier == testenv.TierUnit:
		return 10 * time.Minute
	case tier.Includes(testenv.TierRelease):
		return 3 * time.Hour
	}
	return time.Hour
}

// An outcome is what happened in a stage.
type outcome struct {
	stage
	elapsed time.Duration
	// passes counts the tests that passed their first run.
	passes int
	// failed holds the tests that failed, and flaky those that passed their rerun.
	failed, flaky []*result
	// errs holds the failures that belong to no test.
	errs                  []error
	inapplicable, defects []string
	// results holds the first run of every test.
	results []*result
}

func (o *outcome) passed() bool { return len(o.failed)+len(o.errs) == 0 }

func (o *outcome) add(part outcome) {
	o.passes += part.passes
	o.failed = append(o.failed, part.failed...)
	o.errs = append(o.errs, part.errs...)
	o.inapplicable = append(o.inapplicable, part.inapplicable...)
	o.defects = append(o.defects, part.defects...)
	o.results = append(o.results, part.results...)
}

// command returns a command that runs in the root directory with the settings of a stage.
func (r *runner) command(ctx context.Context, s stage, name string, args ...string) *exec.Cmd {
	env := []string{testenv.TierVariable + "=" + string(s.tier), "CGO_ENABLED=0"}
	if s.race {
		// By default, each process sleeps for a second before it exits, including every command that a test runs.
		env = append(env, "CGO_ENABLED=1", "GORACE=atexit_sleep_ms=0 "+os.Getenv("GORACE"))
	}
	// A change must not fail on a rare case that it has nothing to do with. The full tier looks for those.
	env = append(env, "RAPID_SEED="+cmp.Or(os.Getenv("RAPID_SEED"), fmt.Sprint(max(1, s.seed))))
	if s.cpuBound {
		// A stage that starts later must not starve one that has started alongside the real parts.
		name, args = "nice", append([]string{"-n", "19", name}, args...)
	}
	if s.cpuBound && r.sharing.Load() {
		env = append(env, "GOMAXPROCS=1")
	}
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Env = r.root, slices.Concat(os.Environ(), env, s.env)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	// A process that a test left behind may hold the output open.
	cmd.WaitDelay = 30 * time.Second
	return cmd
}

// execute runs a stage. No test starts before all of the stage's tests are compiled.
func (r *runner) execute(ctx context.Context, s stage) *outcome {
	o, start := &outcome{stage: s}, time.Now()
	defer func() { o.elapsed = time.Since(start) }()
	r.progress.printf("== %s", s.name)
	if err := r.prepare(ctx, s); err != nil {
		r.progress.printf("FAIL %s: %v", s.name, err)
		o.errs = append(o.errs, err)
		return o
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	slots := make(chan struct{}, max(1, s.binaries))
	for _, tests := range slowestFirst(s.tests.byPackage()) {
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		wg.Go(func() {
			defer func() { <-slots }()
			part := r.executePackage(ctx, s, tests)
			mu.Lock()
			defer mu.Unlock()
			o.add(part)
		})
	}
	wg.Wait()
	if err := ctx.Err(); err != nil {
		o.failed, o.errs = nil, []error{errors.New("interrupted")}
	}
	if err := r.saveLog(s, "times.tsv", timesTable(o.results)); err != nil {
		o.errs = append(o.errs, err)
	}
	return o
}

func (r *runner) prepare(ctx context.Context, s stage) error {
	defer r.progress.begin("preparing " + s.name)()
	for _, line := range s.setup {
		if _, done := r.setUp.Load(line); done {
			continue
		}
		if out, err := r.command(ctx, s, "sh", "-c", line).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w\n%s", line, err, out)
		}
		r.setUp.Store(line, true)
	}
	return r.compile(ctx, s)
}

// slowestFirst starts the packages with the most tests first, so that no long one is left for the end.
func slowestFirst(packages []catalog) []catalog {
	slices.SortStableFunc(packages, func(a, b catalog) int { return cmp.Compare(len(b), len(a)) })
	return packages
}

// executePackage runs tests of one package, and prints their failures.
func (r *runner) executePackage(ctx context.Context, s stage, tests catalog) (o outcome) {
	pkg, start := tests[0].pkg, time.Now()
	defer r.progress.begin(pkg)()
	t := newTranscript(tests)
	err := r.executeBinary(ctx, s, tests, t)
	if ctx.Err() != nil {
		return o
	}
	var log strings.Builder
	for _, name := range tests.names() {
		result := t.results[name]
		o.results = append(o.results, result)
		log.WriteString(result.output.String())
		if result.action == "pass" {
			o.passes++
		}
		if why := result.failure(s.tier); why != "" {
			o.failed = append(o.failed, result)
			r.progress.printf("%sFAIL %s %s", &result.output, result.test, why)
		} else if strings.Contains(result.output.String(), "WARNING: DATA RACE") {
			// The race detector's report lands in the output of whichever test printed last.
			t.other.WriteString(result.output.String())
			err = errors.Join(err, errors.New("data race"))
		}
	}
	// A check after the tests can fail, such as the one for leaked goroutines.
	if other := strings.TrimSpace(t.other.String()); err != nil && (len(o.failed) == 0 || other != "FAIL") {
		r.progress.printf("%s\nFAIL %s: %v", other, pkg, err)
		if len(o.failed) == 0 || isConclusive(other) {
			o.errs = append(o.errs, fmt.Errorf("%s: %w", pkg, err))
		}
	}
	if err := r.saveLog(s, strings.ReplaceAll(pkg, "/", "_")+".log", log.String()+t.other.String()); err != nil {
		o.errs = append(o.errs, err)
	}
	o.inapplicable = t.inapplicable
	o.defects = t.defects
	if o.passed() {
		r.progress.printf("ok   %-50s %6.1f s", pkg, time.Since(start).Seconds())
	}
	return o
}

// saveLog stores a file among the logs of a stage.
func (r *runner) saveLog(s stage, name, text string) error {
	dir := filepath.Join(r.root, "bin", "tests", "logs", s.name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644)
}

// executeBinary runs a test binary as go test would, and records its results in t.
func (r *runner) executeBinary(ctx context.Context, s stage, tests catalog, t *transcript) error {
	pkg := tests[0].pkg
	binary := r.command(ctx, s, r.binary(pkg, s), append([]string{
		"-test.v=test2json", "-test.paniconexit0", "-test.timeout=" + hangLimit(s.tier).String(),
		fmt.Sprint("-test.parallel=", max(1, s.parallel)), "-test.run=^(" + strings.Join(tests.names(), "|") + ")$",
	}, s.flags...)...)
	binary.Dir = filepath.Join(r.root, pkg)
	binary.Env = append(binary.Env, "PWD="+binary.Dir)

	output, sink := io.Pipe()
	binary.Stdout, binary.Stderr = sink, sink
	convert := exec.CommandContext(context.WithoutCancel(ctx), r.test2json, "-t")
	convert.Stdin = output
	events, err := convert.StdoutPipe()
	if err == nil {
		err = convert.Start()
	}
	if err != nil {
		return fmt.Errorf("start test2json: %w", err)
	}
	if err := binary.Start(); err != nil {
		return errors.Join(err, sink.Close(), convert.Wait())
	}
	exited := make(chan struct{})
	var exit error
	go func() {
		exit = binary.Wait()
		close(exited)
		sink.CloseWithError(nil)
	}()
	m := newMeter(func() (time.Duration, bool) {
		if cpu, ok := processCPU(binary.Process.Pid); ok {
			return cpu, true
		}
		select {
		case <-exited:
			return binary.ProcessState.UserTime() + binary.ProcessState.SystemTime(), true
		default:
			return 0, false
		}
	})
	if in(endToEnd+"|"+machines)(tests[0]) && s.tier != testenv.TierUnit {
		m = r.machine
	}
	err = t.read(events, m, func(result *result) {
		if in(endToEnd+"|"+machines)(result.test) && result.tier != testenv.TierUnit {
			r.progress.printf("%-4s %-70s %6.1f s", result.action, result.name, result.elapsed.Seconds())
		}
	})
	// If reading has failed, this unblocks the binary and test2json.
	err = errors.Join(err, output.Close(), events.Close())
	<-exited
	return errors.Join(err, exit, convert.Wait())
}

// maxReruns is the number of failures in a stage above which chance is no explanation.
const maxReruns = 5

// rerun runs each failed test that may have failed by chance once more, alone.
func (r *runner) rerun(ctx context.Context, o *outcome) {
	if len(o.failed) > maxReruns {
		return
	}
	o.failed = slices.DeleteFunc(o.failed, func(first *result) bool {
		if !first.mayRerun(o.stage) || ctx.Err() != nil {
			return false
		}
		r.progress.printf("== rerun of %s", first.test)
		alone, start := o.stage, time.Now()
		alone.name, alone.parallel = o.name+"-rerun-"+first.name, 1
		var second outcome
		o.errs = append(o.errs, r.guarded(alone, func(s stage) { second = r.executePackage(ctx, s, catalog{first.test}) })...)
		o.elapsed += time.Since(start)
		if !second.passed() || ctx.Err() != nil {
			return false
		}
		o.flaky = append(o.flaky, first)
		return true
	})
}
