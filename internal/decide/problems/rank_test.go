package problems_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
)

// failover has the standby on host a taking over from host b, which also had all instances of web.
func failover(phase state.SwitchPhase) problems.View {
	v := databaseHostLost()
	c := &v.Cluster
	c.Spec.Services["db"].Database.Standby = true
	c.Homes = c.Homes.Put("db", state.Home{Service: "db", Host: "a"})
	c.Pairs = c.Pairs.Put("db", state.Pair{Service: "db", Primary: "a", Switch: state.Switch{Phase: phase, From: "b", To: "a", Since: now}})
	c.Instances = state.Table[state.Instance]{}
	if phase == "" {
		put(c, state.Instance{Service: "db", Slot: 1, Host: "a", Phase: state.Ready})
	}
	put(c, state.Instance{Service: "web", Slot: 1, Host: "b", Phase: state.Failed})
	c.Failures = c.Failures.Put("web", state.FailureStreak{Count: 1, Last: now.Add(-9 * time.Minute), Host: "b", Reason: "old error"})
	facts(&v, func(f *problems.Facts) {
		f.Links = map[string]string{"db": "timeout", "db-ro": "timeout", "web": "timeout"}
	})
	return v
}

func TestFailoverPointsToTheLostHost(t *testing.T) {
	for _, phase := range []state.SwitchPhase{state.SwitchPromoting, ""} {
		all := problems.Find(failover(phase))
		if len(all) < 6 || all[0].Key != problems.HostLost {
			t.Fatalf("phase %q: the problems are %+v", phase, all)
		}
		for _, p := range all[1:] {
			if p.Cause != all[0].ID() || strings.Contains(p.Hint, "restart docker") || strings.Contains(p.Summary, "old error") {
				t.Errorf("phase %q: %+v points away from the lost host", phase, p)
			}
		}
	}
}

func TestEarlierFailoverDoesNotHideABrokenLink(t *testing.T) {
	v := failover("")
	v.Now = now.Add(time.Hour)
	blamesNetwork := func(p problems.Problem) bool {
		return p.Key == problems.LinkDown && p.Cause == "" && strings.Contains(p.Hint, "restart docker")
	}
	if all := problems.Find(v); !slices.ContainsFunc(all, blamesNetwork) {
		t.Errorf("the problems are %+v", all)
	}
}

func TestOnlyAFullDiskPrecedesTheServiceThatWritesToIt(t *testing.T) {
	for use, first := range map[float64]problems.Key{0.92: problems.ServiceDown, 1: problems.HostDisk} {
		v := healthy()
		put(&v.Cluster, state.Instance{Service: "db", Slot: 1, Host: "a", Phase: state.Failed})
		facts(&v, func(f *problems.Facts) { f.Use.Disk = use })
		a := state.Alert{Key: string(problems.HostDisk), Subject: "host a", Since: now.Add(-time.Hour)}
		v.Cluster.Alerts = v.Cluster.Alerts.Put(a.ID(), a)
		if all := problems.Find(v); all[0].Key != first {
			t.Errorf("at %v, the problems are %+v", use, all)
		}
	}
}

func TestErrorRatioEndsWithTheErrorsUnderANewLeader(t *testing.T) {
	v := healthy()
	a := state.Alert{Key: string(problems.ErrorRatio), Subject: "service web", Summary: "100% of requests to web fail"}
	v.Cluster.Alerts = v.Cluster.Alerts.Put(a.ID(), a)
	var s autoscale.Sample
	s.Use[autoscale.Requests] = 50
	v.Samples = map[string]autoscale.Sample{state.InstanceID("web", 1, 1): s}
	traffic.EncodeSample(v.Samples, "web", s)
	if got := problems.Find(v)[0].Summary; got != "requests to web failed recently, and 0% fail now" {
		t.Error(got)
	}
	var w problems.Watch
	w.Look(v)
	v.Now = now.Add(10 * time.Second)
	if cleared := w.Look(v).Cleared; len(cleared) != 1 {
		t.Errorf("cleared %v", cleared)
	}
}
