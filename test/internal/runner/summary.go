package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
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
		r.progress.printf("%-4s %-40s %5.0f s, tests used %4.0f s of CPU", verdict, o.name, o.elapsed.Seconds(), o.cpu().Seconds())
		for _, count := range o.defects {
			r.progress.printf("     known defect: %s", count)
		}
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

func (o *outcome) cpu() (sum time.Duration) {
	for _, r := range o.results {
		sum += r.cpu
	}
	return sum
}

// timesTable returns the times of tests as tab-separated values, with the slowest test first.
func timesTable(results []*result) string {
	var table strings.Builder
	table.WriteString("wall_seconds\tcpu_seconds\tresult\tpackage\ttest\n")
	slowest := func(a, b *result) int { return cmp.Compare(b.elapsed, a.elapsed) }
	for _, r := range slices.SortedStableFunc(slices.Values(results), slowest) {
		fmt.Fprintf(&table, "%.2f\t%.2f\t%s\t%s\t%s\n", r.elapsed.Seconds(), r.cpu.Seconds(), cmp.Or(r.action, "unfinished"), r.pkg, r.name)
	}
	return table.String()
}

// printLeft prints the stages of a tier and of the tiers before it that have no valid pass.
func (r *runner) printLeft(all []stage, tier testenv.Tier) {
	all = slices.DeleteFunc(slices.Clone(all), func(s stage) bool { return !tier.Includes(s.tier) })
	var names []string
	for _, s := range r.ledger.left(all) {
		names = append(names, s.name)
	}
	if len(names) == 0 {
		r.progress.printf("All %d stages have passed on this source.", len(all))
		return
	}
	r.progress.printf("%d of %d stages have not passed on this source:\n%s", len(names), len(all), strings.Join(names, " "))
}

func (r *runner) list(all []stage) {
	for _, s := range all {
		status := "left"
		if r.ledger.hasPassed(s) {
			status = "passed"
		}
		r.progress.printf("%-7s %-45s %-6s %4d tests", s.tier, s.name, status, len(s.tests))
	}
}
