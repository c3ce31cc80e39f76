package state

import "testing"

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
