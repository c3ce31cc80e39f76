package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// An event is a line of test2json's output.
type event struct {
	Action, Test, Output string
	Time                 time.Time
}

func (e event) endsTest() bool { return e.Action == "pass" || e.Action == "fail" || e.Action == "skip" }

// A result is the outcome of a top-level test.
type result struct {
	test
	// action is "pass", "fail" or "skip". It is empty if the test did not finish.
	action string
	// elapsed and cpu include the subtests, but not the time in which all of them wait for their turn.
	elapsed, cpu time.Duration
	// active and paused count the test and its subtests, as of the time updated.
	active, paused int
	updated        time.Time
	// output includes the output of the subtests.
	output strings.Builder
}

// A transcript collects the results of one test binary.
type transcript struct {
	results map[string]*result
	// other is the output that belongs to no test.
	other strings.Builder
	// inapplicable lists the tests and subtests that do not apply to this machine, with their reasons.
	inapplicable []string
	// defects lists the counts of known defects that the tests have logged.
	defects []string
}

func newTranscript(tests catalog) *transcript {
	t := &transcript{results: map[string]*result{}}
	for _, test := range tests {
		t.results[test.name] = &result{test: test}
	}
	return t
}

// read records events until their end, and calls finished for each top-level test.
func (t *transcript) read(events io.Reader, m *meter, finished func(*result)) error {
	defer func() {
		for _, r := range t.results {
			if r.running() {
				m.set(r, false)
			}
		}
	}()
	for decoder := json.NewDecoder(events); ; {
		var e event
		if err := decoder.Decode(&e); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("read the results: %w", err)
		}
		top, _, isSubtest := strings.Cut(e.Test, "/")
		switch r := t.results[top]; {
		case r == nil:
			t.other.WriteString(e.Output)
		case e.Action == "output":
			if _, why, ok := strings.Cut(e.Output, testenv.SkipInapplicable); ok {
				t.inapplicable = append(t.inapplicable, r.pkg+"."+e.Test+": "+strings.TrimSpace(why))
			}
			if _, count, ok := strings.Cut(e.Output, "known defect: "); ok && !isSubtest {
				t.defects = append(t.defects, strings.TrimSpace(count)+" of "+top)
			}
			if !strings.HasPrefix(e.Output, "=== ") {
				r.output.WriteString(e.Output)
			}
		default:
			r.advance(e)
			m.set(r, r.running())
			if !isSubtest && e.endsTest() {
				r.action = e.Action
				finished(r)
			}
		}
	}
}

// advance accounts for an event of the test or of a subtest.
func (r *result) advance(e event) {
	if r.running() {
		r.elapsed += e.Time.Sub(r.updated)
	}
	r.updated = e.Time
	switch {
	case e.Action == "run":
		r.active++
	case e.Action == "pause":
		r.active--
		r.paused++
	case e.Action == "cont":
		r.active++
		r.paused--
	case e.endsTest():
		r.active--
	}
}

// running reports whether the test does more than wait for a turn.
func (r *result) running() bool { return r.active > 1 || (r.active == 1 && r.paused == 0) }

// failure returns why the result fails a stage of the tier, or "" if it does not.
func (r *result) failure(tier testenv.Tier) string {
	switch output := r.output.String(); {
	case r.action == "":
		return "did not finish"
	case r.action == "fail":
		return "failed"
	case r.action == "pass" || strings.Contains(output, testenv.SkipInapplicable):
		return ""
	case strings.Contains(output, testenv.SkipOnRequest) && tier.Includes(testenv.TierRelease):
		return "lacks its flags"
	case r.tier != testenv.TierUnit && !strings.Contains(output, testenv.SkipOnRequest):
		return "was skipped in its tier"
	}
	// A helper has found that the test is not quick, and a later tier runs the test.
	return ""
}

// isConclusive reports whether output shows a defect that a passing rerun would not refute: a data race,
// a crash, a leaked goroutine, a falsified property or a violated invariant.
func isConclusive(output string) bool {
	return regexp.MustCompile(`DATA RACE|race detected|(?m:^\s*(panic|fatal error): )|found unexpected goroutines|` +
		`\[rapid\] (failed|panic|flaky)|invariant`).MatchString(output)
}

// mayRerun reports whether a failure in a stage could have come from a busy machine. Tests that draw
// random steps check only invariants.
func (r *result) mayRerun(s stage) bool {
	return s.tier.Includes(testenv.TierCI) && !s.cpuBound && r.action == "fail" &&
		!named("TestSim.*|TestStorageModel|TestChaos|TestYear")(r.test) && !isConclusive(r.output.String())
}
