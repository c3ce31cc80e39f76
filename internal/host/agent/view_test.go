package agent

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

var epoch = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// at returns the time ms milliseconds after the epoch.
func at(ms int) time.Time { return epoch.Add(time.Duration(ms) * time.Millisecond) }

func up(id string) Container {
	return Container{ID: id, Instance: "web-1.4", Running: true, PID: 7}
}

// listed returns a container as it appears in a list, without a PID.
func listed(id string) Container {
	c := up(id)
	c.PID = 0
	return c
}

// died returns a container as the view has it after it exits.
func died(id string, code, ms int, oom bool) Container {
	return Container{ID: id, Instance: "web-1.4", ExitCode: code, EndedAt: at(ms), OOMKilled: oom, Exited: true}
}

// stopped marks a container as stopped through Docker.
func stopped(c Container) Container {
	c.Stopped, c.Exited = true, false
	return c
}

func TestViewOfOneContainer(t *testing.T) {
	event := func(kind EventKind, ms int) Event {
		return Event{Kind: kind, At: at(ms), Container: "k", Instance: "web-1.4"}
	}
	dies := func(ms, code int) Event {
		e := event(Died, ms)
		e.ExitCode = code
		return e
	}
	put := func(c Container, ms int) func(*view) { return func(v *view) { v.put(c, at(ms)) } }
	happens := func(e Event) func(*view) { return func(v *view) { v.event(e, e.At) } }
	list := func(ms int, all ...Container) func(*view) {
		return func(v *view) { v.list(all, at(ms), at(ms+5)) }
	}

	watch := func(ms int) func(*view) { return func(v *view) { v.watch(at(ms)) } }
	ended := func(ms int) Container {
		c := died("k", 255, ms, false)
		c.Exited = false
		return c
	}
	unseen := func(c Container) Container {
		c.Unseen = true
		return c
	}

	for _, tc := range []struct {
		name string
		news []func(*view)
		want []Container
	}{
		{"a list", []func(*view){list(0, listed("k"))}, []Container{listed("k")}},
		{"a list keeps the process that is known", []func(*view){put(up("k"), 0), list(100, listed("k"))}, []Container{up("k")}},
		{"a death before the engine told of any", []func(*view){watch(200), list(300, ended(100))}, []Container{unseen(ended(100))}},
		{"a death that the engine has not told of yet", []func(*view){watch(200), list(300, ended(250))}, []Container{ended(250)}},
		{"a death that was told before the engine went away", []func(*view){watch(0), list(0, up("k")), happens(dies(100, 3)), watch(200), list(300, died("k", 3, 100, false))}, []Container{died("k", 3, 100, false)}},
		{"a death", []func(*view){list(0, up("k")), happens(dies(100, 3))}, []Container{died("k", 3, 100, false)}},
		{"a death beats a stale list", []func(*view){put(up("k"), 0), happens(dies(100, 3)), list(150, listed("k"))}, []Container{died("k", 3, 100, false)}},
		{"a death beats a stale list long after", []func(*view){put(up("k"), 0), happens(dies(100, 3)), list(60_000, listed("k"))}, []Container{died("k", 3, 100, false)}},
		{"a death before the launch returned", []func(*view){happens(dies(100, 3)), put(up("k"), 120)}, []Container{died("k", 3, 100, false)}},
		{"a death of what only a later list knows", []func(*view){happens(dies(100, 3)), list(110, listed("k"))}, []Container{died("k", 3, 100, false)}},
		{"a death told twice", []func(*view){put(up("k"), 0), happens(dies(100, 3)), happens(dies(100, 3))}, []Container{died("k", 3, 100, false)}},
		{"stopped by hand", []func(*view){put(up("k"), 0), happens(event(Signalled, 50)), happens(dies(100, 0))}, []Container{stopped(died("k", 0, 100, false))}},
		{"stopped by hand, and the list is faster than the event", []func(*view){put(up("k"), 0), happens(event(Signalled, 50)), list(110, ended(100))}, []Container{stopped(ended(100))}},
		{"a signal long before", []func(*view){put(up("k"), 0), happens(event(Signalled, 50)), happens(dies(70_000, 3))}, []Container{died("k", 3, 70_000, false)}},
		{"out of memory, then dead", []func(*view){put(up("k"), 0), happens(event(OOM, 99)), happens(dies(100, 137))}, []Container{died("k", 137, 100, true)}},
		{"out of memory before the launch returned", []func(*view){happens(event(OOM, 99)), happens(dies(100, 137)), put(up("k"), 120)}, []Container{died("k", 137, 100, true)}},
		{"out of memory and alive", []func(*view){put(up("k"), 0), happens(event(OOM, 99))}, []Container{up("k")}},
		{"a death whose event was lost", []func(*view){put(up("k"), 0), list(30_000, died("k", 1, 20_000, false))}, []Container{died("k", 1, 20_000, false)}},
		{"started again by hand", []func(*view){put(up("k"), 0), happens(event(OOM, 99)), happens(dies(100, 137)), happens(event(Started, 200))},
			[]Container{{ID: "k", Instance: "web-1.4", Running: true, ExitCode: 137, OOMKilled: true, EndedAt: at(100), Exited: true}}},
		{"health changed", []func(*view){put(up("k"), 0), happens(Event{Kind: HealthChanged, At: at(100), Container: "k", Health: HealthUnhealthy})},
			[]Container{{ID: "k", Instance: "web-1.4", Running: true, PID: 7, Health: HealthUnhealthy}}},
		{"health of what is not known", []func(*view){happens(Event{Kind: HealthChanged, At: at(100), Container: "k", Health: HealthUnhealthy}), list(200)}, nil},
		{"removed", []func(*view){put(up("k"), 0), happens(event(Removed, 100))}, nil},
		{"removed, and a stale list still has it", []func(*view){put(up("k"), 0), happens(event(Removed, 100)), list(150, listed("k"))}, nil},
		{"a list made before the launch returned lacks it", []func(*view){list(0), put(up("k"), 100), list(101)}, []Container{up("k")}},
		{"a list made while it was only created does not end it", []func(*view){
			func(v *view) {
				v.put(up("k"), at(103))
				v.list([]Container{{ID: "k", Instance: "web-1.4"}}, at(100), at(105))
			}}, []Container{up("k")}},
		{"a list made before the death was told does not revive it", []func(*view){
			put(up("k"), 0), func(v *view) { v.event(dies(103, 1), at(103)); v.list([]Container{listed("k")}, at(100), at(105)) }}, []Container{died("k", 1, 103, false)}},
		{"gone from the lists for long", []func(*view){put(up("k"), 0), list(60_000)}, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			v := newView()
			for _, n := range tc.news {
				n(v)
			}
			l, _ := v.local("a", at(0))
			if diff := cmp.Diff(tc.want, l.Containers); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestViewKnowsNothingBeforeTheFirstList(t *testing.T) {
	v := newView()
	v.put(up("k"), at(0))
	v.event(Event{Kind: Started, Container: "k"}, at(1))
	if _, synced := v.local("a", at(1)); synced {
		t.Error("it claims to know what runs before any list")
	}
	v.list(nil, at(2), at(3))
	if _, synced := v.local("a", at(3)); !synced {
		t.Error("it knows nothing after a list")
	}
}

func TestSlowListLosesNoNewContainer(t *testing.T) {
	v := newView()
	v.list([]Container{up("old")}, at(0), at(0))
	v.put(up("new"), at(2))
	v.remove("old", at(2))
	v.list([]Container{up("old")}, at(1), at(1).Add(2*settling))
	if here, _ := v.local("a", at(1).Add(2*settling)); len(here.Containers) != 1 || here.Containers[0].ID != "new" {
		t.Errorf("got %+v, want only the container that started after the list was requested", here.Containers)
	}
}

func TestViewSaysWhenAListIsDue(t *testing.T) {
	v := newView()
	if !v.listDue(at(0)) {
		t.Error("none is due before the first")
	}
	if v.listDue(at(1)) || !v.listDue(at(0).Add(retryAfter)) {
		t.Error("one that came to nothing is due again after the pause, and not before")
	}
	v.list(nil, at(2000), at(2000))
	if v.listDue(at(1999).Add(relistEvery)) || !v.listDue(at(2000).Add(relistEvery)) {
		t.Error("after a list the next is due after the usual time")
	}
	v.list(nil, at(2000), at(2000))
	v.listBy(at(3000))
	v.listBy(at(9000))
	if v.listDue(at(2999)) || !v.listDue(at(3000)) {
		t.Error("it is due when it was asked for")
	}
}

func TestViewForgetsWhatIsLongGone(t *testing.T) {
	v := newView()
	v.event(Event{Kind: OOM, At: at(0), Container: "k"}, at(0))
	v.event(Event{Kind: Died, At: at(0), Container: "k"}, at(0))
	v.remove("k", at(0))
	v.list(nil, epoch.Add(2*time.Hour), epoch.Add(2*time.Hour))
	if n := len(v.ends) + len(v.ooms) + len(v.removed); n != 0 {
		t.Errorf("%d notes on a container that is gone for two hours", n)
	}
}

func TestViewMarksUnhealthyInstances(t *testing.T) {
	v := newView()
	if !v.mark("web-1.4", Finding{Why: "no answer"}) || v.mark("web-1.4", Finding{Why: "no answer"}) {
		t.Error("want a change the first time only")
	}
	if l, _ := v.local("a", at(0)); l.Unhealthy["web-1.4"].Why != "no answer" {
		t.Errorf("unhealthy: %v", l.Unhealthy)
	}
	if !v.mark("web-1.4", Finding{}) || v.mark("web-1.4", Finding{}) {
		t.Error("want a change when it is healthy again")
	}
	if l, _ := v.local("a", at(0)); len(l.Unhealthy) != 0 || !l.Healthy["web-1.4"] {
		t.Errorf("unhealthy %v, well %v", l.Unhealthy, l.Healthy)
	}
	v.unmark("web-1.4")
	if l, _ := v.local("a", at(0)); len(l.Unhealthy) != 0 || len(l.Healthy) != 0 {
		t.Errorf("it is gone: unhealthy %v, well %v", l.Unhealthy, l.Healthy)
	}
}

// "docker restart" may take as long as the application needs to stop and then
// start.
func TestManualRestartExcusesHealthChecks(t *testing.T) {
	const limit = time.Minute
	v := newView()
	v.put(up("k"), at(0))
	for _, step := range []struct {
		name string
		news func()
		ms   int
		want bool
	}{
		{"it serves", func() {}, 1000, false},
		{"it was told to end", func() { v.event(Event{Kind: Signalled, At: at(2000), Container: "k"}, at(2000)) }, 12_000, true},
		{"it does not end", func() {}, 63_000, false},
		{"it was started again", func() {
			v.event(Event{Kind: Died, At: at(70_000), Container: "k"}, at(70_000))
			v.event(Event{Kind: Started, At: at(71_000), Container: "k"}, at(71_000))
		}, 100_000, true},
		{"it does not come up", func() {}, 132_000, false},
		{"it has answered", func() { v.answered("web-1.4") }, 100_000, false},
	} {
		step.news()
		if got := v.excuses("web-1.4", limit, at(step.ms)); got != step.want {
			t.Errorf("%s: excused is %v", step.name, got)
		}
	}
}
