package problems_test

import (
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// fullHost has had no CPU left on host a for 15 seconds. Each of its four instances uses some of the four cores.
func fullHost(cores float64) problems.View {
	v := healthy()
	c := &v.Cluster
	c.Hosts = c.Hosts.Put("a", state.Host{Name: "a", Format: state.Format, CPUs: 4})
	c.Onsets = c.Onsets.Put("host_cpu host a", state.Onset{Since: now.Add(-15 * time.Second)})
	facts(&v, func(f *problems.Facts) { f.Use.CPU = 1 })
	v.Samples = map[string]autoscale.Sample{}
	for id := range c.Instances.All() {
		v.Samples[id] = autoscale.Sample{CPUCores: cores}
	}
	return v
}

func queueing(v problems.View) problems.View {
	facts(&v, func(f *problems.Facts) { f.Overloads = map[string]problems.Overload{"web": {Held: 90, WaitSeconds: 4}} })
	return v
}

func TestOtherProcessesThatFillAHostComeFirst(t *testing.T) {
	heldBack := fullHost(0.15)
	heldBack.Decisions = map[string]autoscale.Decision{
		"web": {From: 3, Wanted: 3, To: 3, Reason: autoscale.ReasonHostFull, Basis: autoscale.Basis{Waiting: 50}},
	}
	for name, v := range map[string]problems.View{"in nginx": queueing(fullHost(0.15)), "in the instances": heldBack} {
		all := problems.Find(v)
		if len(all) == 0 || all[0].Summary != "a has no spare CPU: processes other than its instances use 85%" {
			t.Fatalf("with requests that wait %s, the problems are %+v", name, all)
		}
		for _, p := range all[1:] {
			if p.Cause != all[0].ID() {
				t.Errorf("%+v points away from the host", p)
			}
		}
	}
}

func TestFullHostIsNotBlamedWithoutEvidence(t *testing.T) {
	brief, unmeasured, crashing := queueing(fullHost(0.15)), queueing(fullHost(0.15)), fullHost(0.15)
	brief.Cluster.Onsets, unmeasured.Samples = state.Table[state.Onset]{}, nil
	unhealthy(&crashing, 3)
	for name, v := range map[string]problems.View{
		"no service suffers":       fullHost(0.15),
		"the instances fill it":    queueing(fullHost(0.9)),
		"it has only just filled":  brief,
		"the instances are silent": unmeasured,
		"a service is broken":      crashing,
	} {
		all := problems.Find(v)
		if slices.ContainsFunc(all, func(p problems.Problem) bool { return p.Key == problems.HostCPU || p.Cause == "host_cpu host a" }) {
			t.Errorf("%s: the problems are %+v", name, all)
		}
	}
}

func TestSilentDatabaseFollowsAFullHostOnlyIfItWaitsForACore(t *testing.T) {
	for wait, cause := range map[float64]string{0.9: "host_cpu host a", 0: ""} {
		v := fullHost(0.15)
		since := now.Add(-3 * time.Minute)
		v.Cluster.Onsets = v.Cluster.Onsets.Put("host_cpu host a", state.Onset{Since: since})
		check(&v, problems.Check{Name: "database:db-1", Severity: state.SeverityError, Since: since, Detail: "no response in time"})
		v.Samples[state.InstanceID("db", 1, 1)] = autoscale.Sample{CPUCores: 0.01, CPUWait: wait}
		all := problems.Find(v)
		if len(all) == 0 {
			t.Fatal("there are no problems")
		}
		if last := all[len(all)-1]; last.Key != problems.DatabaseDown || last.Cause != cause {
			t.Errorf("with a wait of %v, the problems are %+v", wait, all)
		}
	}
}
