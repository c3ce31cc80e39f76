package problems_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// pooled returns a healthy cluster whose host b is the only machine in a pool of at most two.
func pooled() problems.View {
	v := healthy()
	v.Cluster.Spec.HostPool = &state.HostPool{Max: 2}
	putMachine(&v, state.Machine{Name: "b", Phase: state.MachineJoined, Joined: now.Add(-time.Hour)})
	return v
}

func putMachine(v *problems.View, m state.Machine) {
	v.Cluster.Machines = v.Cluster.Machines.Put(m.Name, m)
}

func TestPoolFailing(t *testing.T) {
	for _, c := range []struct {
		status        state.PoolStatus
		severity      state.Severity
		summary, hint string
	}{
		{state.PoolStatus{Error: "no stock", Retry: now.Add(30 * time.Second)}, state.SeverityWarning, "no stock", "wait 30s"},
		{state.PoolStatus{Error: "no stock", Retry: now.Add(-2 * time.Hour)}, state.SeverityInfo, "no stock", "hosts rehearse"},
		{state.PoolStatus{Error: "no stock", ProviderError: "bad token"}, state.SeverityWarning, "bad token", "billed"},
		{state.PoolStatus{Copied: "a"}, state.SeverityWarning, "restored or cloned", "backup reconcile"},
	} {
		v := pooled()
		v.Cluster.Pool = c.status
		all := problems.Find(v)
		if len(all) != 1 || all[0].Key != problems.PoolFailing || all[0].Severity != c.severity ||
			!strings.Contains(all[0].Summary, c.summary) || !strings.Contains(all[0].Hint, c.hint) {
			t.Errorf("%+v: got %+v", c, all)
		}
	}
}

func TestPoolOverBudget(t *testing.T) {
	v, tomorrow := pooled(), now.Add(20*time.Hour)
	v.Cluster.Pool = state.PoolStatus{Paid: []time.Time{now.Add(40 * time.Minute)}, Spares: []time.Time{tomorrow}}
	if all := problems.Find(v); len(all) != 0 {
		t.Errorf("with a spare request left: got %+v", all)
	}
	v.Cluster.Pool.Spares = []time.Time{tomorrow, tomorrow}
	if all := problems.Find(v); len(all) != 1 || !strings.Contains(all[0].Summary, "still paid for") || !strings.Contains(all[0].Hint, "40m") {
		t.Errorf("got %+v", all)
	}
}

func TestDrainThatDoesNotEnd(t *testing.T) {
	for age, want := range map[time.Duration]bool{29 * time.Minute: false, 30 * time.Minute: true} {
		v := healthy()
		putMachine(&v, state.Machine{Name: "b", Phase: state.MachineDraining, PhaseAt: now.Add(-age)})
		if all := problems.Find(v); (len(all) == 1 && all[0].Key == problems.PoolFailing) != want {
			t.Errorf("after %s: got %+v", age, all)
		}
	}
}

func TestAlertsWithHostPool(t *testing.T) {
	type change = func(*problems.View)
	full := func(v *problems.View) {
		v.Decisions = map[string]autoscale.Decision{"web": {Reason: autoscale.ReasonHostFull, Wanted: 5, To: 3}}
	}
	unplaced := func(v *problems.View) {
		v.Cluster.Scales = v.Cluster.Scales.Put("web", state.Scale{Service: "web", Desired: 4})
		v.Pending = map[string]string{"web": "no host has enough memory"}
	}
	skewed := func(v *problems.View) { v.Skew = map[string]time.Duration{"b": time.Minute} }
	lost := func(v *problems.View) { host(v, func(h *state.Host) { h.Lost = now }) }
	booting := func(v *problems.View) { putMachine(v, state.Machine{Name: "c", Phase: state.MachineRequested}) }
	joined := func(v *problems.View) {
		putMachine(v, state.Machine{Name: "b", Phase: state.MachineJoined, Joined: now})
	}
	atMax := func(v *problems.View) { v.Cluster.Spec.HostPool.Max = 1 }
	for name, c := range map[string]struct {
		changes []change
		key     problems.Key
		after   time.Duration
		hint    string
	}{
		"full":               {[]change{full}, problems.HostFull, time.Minute, "why hosts"},
		"full at max":        {[]change{full, atMax}, problems.HostFull, time.Minute, "host_pool.max"},
		"full while booting": {[]change{full, booting}, problems.HostFull, 5 * time.Minute, "adding a machine"},
		"unplaced":           {[]change{unplaced}, problems.ServiceIncomplete, time.Minute, ""},
		"unplaced, booting":  {[]change{unplaced, booting}, problems.ServiceIncomplete, 5 * time.Minute, ""},
		"old host's clock":   {[]change{skewed}, problems.ClockSkew, 10 * time.Second, ""},
		"new host's clock":   {[]change{skewed, joined}, problems.ClockSkew, 2 * time.Minute, ""},
		"new host is lost":   {[]change{lost, joined}, problems.HostLost, 0, "replaces it"},
	} {
		v := pooled()
		for _, apply := range c.changes {
			apply(&v)
		}
		var w problems.Watch
		raised := w.Look(v).Raised
		for len(raised) == 0 && v.Now.Sub(now) < c.after {
			v.Now = v.Now.Add(5 * time.Second)
			raised = w.Look(v).Raised
		}
		expected := func(a state.Alert) bool { return a.Key == string(c.key) && strings.Contains(a.Hint, c.hint) }
		if after := v.Now.Sub(now); after != c.after || !slices.ContainsFunc(raised, expected) {
			t.Errorf("%s: raised %+v after %s, want %s with the hint %q after %s", name, raised, after, c.key, c.hint, c.after)
		}
	}
}

func TestKeptMachineIsNoStuckDrainUntilItIsOverdue(t *testing.T) {
	for left, want := range map[time.Duration]bool{time.Minute: false, -30 * time.Minute: true} {
		v := healthy()
		putMachine(&v, state.Machine{Name: "b", Phase: state.MachineDraining, PhaseAt: now.Add(-3 * time.Hour), KeptUntil: now.Add(left)})
		if got := slices.ContainsFunc(problems.Find(v), func(p problems.Problem) bool { return p.Key == problems.PoolFailing }); got != want {
			t.Errorf("with %s left: got %v", left, got)
		}
	}
}

func TestLostMachineThatIsKeptIsNotSaidToBeDeletedSoon(t *testing.T) {
	v := pooled()
	putMachine(&v, state.Machine{Name: "b", Phase: state.MachineDraining, PhaseAt: now, KeptUntil: now.Add(time.Hour)})
	h, _ := v.Cluster.Hosts.Get("b")
	h.Lost = now.Add(-time.Minute)
	v.Cluster.Hosts = v.Cluster.Hosts.Put(h.Name, h)
	all := problems.Find(v)
	if !slices.ContainsFunc(all, func(p problems.Problem) bool { return strings.Contains(p.Hint, "kept for inspection") }) {
		t.Errorf("got %+v", all)
	}
}
