package state

import (
	"errors"
	"testing"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

func TestFaultIsNotProposedToOlderHosts(t *testing.T) {
	for format, want := range map[int]error{stateformat.Avoidance: ErrOlderHosts, stateformat.HostProofs: nil} {
		c := New()
		c.Hosts = c.Hosts.Put("a", Host{Name: "a", Format: format})
		for _, cmd := range []Command{Fail{Fault: FaultNoImage}, AdvancePair{Step: StepError, Fault: FaultClone}} {
			if err := c.CanPropose(cmd); !errors.Is(err, want) {
				t.Errorf("%s in format %d: got %v, want %v", Kind(cmd), format, err, want)
			}
		}
	}
}

func TestFaultOfAPairDoesNotDependOnWording(t *testing.T) {
	p := Pair{Standby: Standby{Host: "b"}}
	expect := func(when string, want Fault) {
		t.Helper()
		if got := p.LastFault(); got != want {
			t.Errorf("%s: got %s, want %s", when, got, want)
		}
	}
	AdvancePair{Step: StepError, Reason: "reworded", Fault: FaultClone}.report(&p)
	expect("after the report", FaultClone)
	p.Standby.Host = "c"
	expect("on another host", FaultOther)
	AdvancePair{Step: StepError, Reason: "a query on c: timeout", Fault: FaultOther}.report(&p)
	expect("with similar wording", FaultOther)
	AdvancePair{Step: StepError, Reason: "cannot build the standby on c: no space"}.report(&p)
	expect("from an earlier format", FaultClone)
}
