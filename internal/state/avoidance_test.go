package state_test

import (
	"flag"
	"path/filepath"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

var writeAvoidanceLog = flag.Bool("write-avoidance-log", false, "write testdata/v18-avoidance, which must never change again")

// commitAvoidance avoids an instance twice, and then drains it.
func commitAvoidance(commit func(...state.Command), c *state.Cluster) {
	spec := state.Spec{Hash: "1", Project: "acme", Services: map[string]state.Service{"web": {Name: "web", Hash: "1", Replicas: 1}}}
	host := state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: 18}
	commit(state.CreateCluster{ID: "c1"}, host, state.SetSpec{Spec: spec, By: "root"})
	commit(state.Place{Service: "web", Slot: 1, Host: "a", Revision: "1"})
	web := state.InstanceID("web", 1, c.Index)
	commit(state.Observe{ID: web, Phase: state.Ready, Container: "k1"})
	for _, symptom := range []state.Symptom{state.SymptomSlow, state.SymptomHangs, "", state.SymptomErrors} {
		commit(state.ReportAvoidance{ID: web, Symptom: symptom})
	}
	commit(state.Drain{ID: web})
}

func TestAvoidanceIsReportedOnceAndEndsWithThePhase(t *testing.T) {
	if *writeAvoidanceLog {
		keepOldLog(t, filepath.Join("testdata", "v18-avoidance"), commitAvoidance)
	}
	l := &log{Cluster: state.New(), now: epoch}
	commitAvoidance(func(cmds ...state.Command) { l.must(t, cmds...) }, &l.Cluster)
	var reasons []string
	for e := range l.Events.Values() {
		if e.Kind == state.EventInstanceAvoided || e.Kind == state.EventInstanceReadmitted {
			reasons = append(reasons, e.Reason)
		}
	}
	if !slices.Equal(reasons, []string{"slow", "", "errors"}) {
		t.Errorf("the events have the reasons %q", reasons)
	}
	for i := range l.Of("web") {
		l.refused(t, "only a ready instance", state.ReportAvoidance{ID: i.ID, Symptom: state.SymptomSlow})
		if i.Avoided != "" {
			t.Errorf("%s is draining and still avoided", i.Name)
		}
	}
}
