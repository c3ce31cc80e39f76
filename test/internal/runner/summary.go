package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// summarize prints the outcomes, and returns an error if a stage has failed.
func (r *runner) summarize(outcomes []*outcome) error {
	var failed, inapplicable []string
	var passes, failures int
	r.progress.printf("== summary")
	for _, o := range outcomes {
		verdict := "ok"
		if !o.passed() {
			verdict, failed = "FAIL", append(failed, o.name)
		}
		r.progress.printf("%-4s %-40s %5.0f s", verdict, o.name, o.elapsed.Seconds())
		for _, t := range o.failed {
			r.progress.printf("     %s %s", t.test, t.failure(o.tier))
		}
		for _, err := range o.errs {
			firstLine, _, _ := strings.Cut(err.Error(), "\n")
			r.progress.printf("     %s", firstLine)
		}
		for _, t := range o.flaky {
			r.progress.printf("     %s is FLAKY: it failed, and then passed alone", t.test)
		}
		passes, failures = passes+o.passes+len(o.flaky), failures+len(o.failed)+len(o.errs)
		inapplicable = append(inapplicable, o.inapplicable...)
	}
	r.progress.printf("%-45s %5.0f s", "total", time.Since(r.progress.start).Seconds())
	slices.Sort(inapplicable)
	for _, line := range slices.Compact(inapplicable) {
		r.progress.printf("skipped %s", line)
	}
	r.progress.printf("%d passed, %d failed", passes, failures)
	if len(failed) > 0 {
		return fmt.Errorf("the logs are in bin/tests/logs; run the failed stages again with .ci/test %s", strings.Join(failed, " "))
	}
	return nil
}

// printLeft prints the stages that have yet to pass on this commit.
func (r *runner) printLeft(all []stage) {
	var names []string
	for _, s := range r.ledger.left(all) {
		names = append(names, s.name)
	}
	switch {
	case r.ledger.commit == "":
		r.progress.printf("No result is remembered, because the source is not an unchanged commit.")
	case len(names) == 0:
		r.progress.printf("All %d stages have passed on %.8s.", len(all), r.ledger.commit)
	default:
		r.progress.printf("%d of %d stages are left on %.8s, and make test-full continues with them:\n%s",
			len(names), len(all), r.ledger.commit, strings.Join(names, " "))
	}
}

func (r *runner) list(all []stage) {
	for _, s := range all {
		status := "left"
		if r.ledger.hasPassed(s) {
			status = "passed"
		}
		r.progress.printf("%-4s %-45s %-6s %4d tests", s.tier, s.name, status, len(s.tests))
	}
}
