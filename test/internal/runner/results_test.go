package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestTimesAndKnownDefectsAreRecorded(t *testing.T) {
	// One second and two seconds of CPU time pass between two events.
	var events strings.Builder
	for second, e := range []string{"run A", "run A/1", "pause A/1", "run B", "cont A/1", "pass B", "fail A/1", "fail A"} {
		action, name, _ := strings.Cut(e, " ")
		fmt.Fprintf(&events, `{"Time": "2027-01-01T00:00:0%dZ", "Action": %q, "Test": %q}`, second, action, name)
	}
	events.WriteString(`{"Action": "output", "Test": "B", "Output": "b_test.go:1: known defect: leak in 2 of 9 runs\n"}`)
	var cpu time.Duration
	m := newMeter(func() (time.Duration, bool) {
		cpu += 2 * time.Second
		return cpu, true
	})
	var finished []*result
	got := newTranscript(catalog{{pkg: "p", name: "A"}, {pkg: "p", name: "B"}})
	if err := got.read(strings.NewReader(events.String()), m, func(r *result) { finished = append(finished, r) }); err != nil {
		t.Fatal(err)
	}
	const want = "5.00\t9.00\tfail\tp\tA\n2.00\t3.00\tpass\tp\tB\n"
	if _, rows, _ := strings.Cut(timesTable(finished), "\n"); rows != want {
		t.Errorf("got the times\n%swant\n%s", rows, want)
	}
	if want := []string{"leak in 2 of 9 runs of B"}; !slices.Equal(got.defects, want) {
		t.Errorf("got the known defects %q, want %q", got.defects, want)
	}
}
