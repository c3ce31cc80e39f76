package sim

import (
	"maps"
	"slices"
	"time"
)

// shrink returns a smaller scenario for which fails still returns true. It tries each
// simplification in turn, until none applies or the budget of runs or time is used up.
func shrink(sc scenario, fails func(scenario) bool) scenario {
	// A failure that depends on the order of goroutines would use up all runs without getting smaller.
	budget, end := 600, time.Now().Add(3*time.Minute)
	for shrunk := true; shrunk; {
		shrunk = false
		for _, simplify := range []func(scenario) []scenario{withFewerSteps, withLessWorld, withFewerKeys, withPlainerSteps} {
			for n := 0; budget > 0 && time.Now().Before(end); budget-- {
				candidates := simplify(sc)
				if n >= len(candidates) {
					break
				}
				if fails(candidates[n]) {
					sc, shrunk = candidates[n], true
				} else {
					n++
				}
			}
		}
	}
	return sc
}

func withFewerSteps(sc scenario) (all []scenario) {
	for n := range slices.Backward(sc.steps) {
		smaller := sc
		smaller.steps = slices.Delete(slices.Clone(sc.steps), n, n+1)
		all = append(all, smaller)
	}
	return all
}

// withLessWorld returns the scenario with one host, with roomy hosts, without clients, and
// without each service.
func withLessWorld(sc scenario) (all []scenario) {
	add := func(change func(*scenario)) {
		smaller := sc
		change(&smaller)
		all = append(all, smaller)
	}
	if len(sc.hosts) > 1 {
		add(func(s *scenario) { s.hosts = s.hosts[:1] })
	}
	if slices.ContainsFunc(sc.hosts, func(h hostSize) bool { return h != roomyHost() }) {
		add(func(s *scenario) { s.hosts = slices.Repeat([]hostSize{roomyHost()}, len(s.hosts)) })
	}
	if sc.rate > 0 {
		add(func(s *scenario) { s.rate = 0 })
	}
	for _, name := range sc.project.services() {
		add(func(s *scenario) { s.project = s.project.with(composeKeys{"services." + name: ""}) })
	}
	return all
}

// withFewerKeys returns the scenario without each group of keys and each key, in the project
// and in every edit.
func withFewerKeys(sc scenario) (all []scenario) {
	for _, keys := range smallerKeys(sc.project) {
		smaller := sc
		if smaller.project = keys.with(nil); len(keys.services()) == len(sc.project.services()) {
			all = append(all, smaller)
		}
	}
	for n, st := range sc.steps {
		for _, st.edit = range smallerKeys(st.edit) {
			all = append(all, withStep(sc, n, st))
		}
	}
	return all
}

func smallerKeys(k composeKeys) (all []composeKeys) {
	without := func(prefix string) { all = append(all, k.without(prefix)) }
	groups := map[string]int{}
	for path := range k {
		for n, c := range path {
			if c == '.' && path[:n] != "services" {
				groups[path[:n]]++
			}
		}
	}
	for _, prefix := range slices.Sorted(maps.Keys(groups)) {
		if groups[prefix] > 1 {
			without(prefix)
		}
	}
	for _, path := range slices.Sorted(maps.Keys(k)) {
		without(path)
	}
	return all
}

// withPlainerSteps returns the scenario with each step as a deploy instead of an edit, and
// with simpler timing.
func withPlainerSteps(sc scenario) (all []scenario) {
	for n, st := range sc.steps {
		add := func(change func(*step)) {
			plainer := st
			change(&plainer)
			all = append(all, withStep(sc, n, plainer))
		}
		if !st.settled || st.after > 0 {
			add(func(st *step) { st.settled, st.after, st.during = true, 0, "" })
		}
		if rounded := st.after.Round(5 * time.Second); rounded != st.after {
			add(func(st *step) { st.after = rounded })
		}
		if st.host != 0 {
			add(func(st *step) { st.host = 0 })
		}
		if st.action == "edit" {
			add(func(st *step) { st.action = "deploy" })
		}
		if st.action == "deploy" && st.n != 0 {
			add(func(st *step) { st.n = 0 })
		}
	}
	return all
}

func withStep(sc scenario, n int, st step) scenario {
	sc.steps = slices.Clone(sc.steps)
	sc.steps[n] = st
	return sc
}
