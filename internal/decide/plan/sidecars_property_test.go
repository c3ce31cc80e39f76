package plan_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/supervisord/supervisord/internal/state"
)

// drawPair draws a revision of a service whose sidecar may be changed, renamed, removed or made independent.
func drawPair(t *rapid.T, stateful string, memory int64) []state.Service {
	owner := public(rapid.SampledFrom([]string{"v1", "v2", "bad"}).Draw(t, "owner"), 1)
	sidecar := proxy(rapid.SampledFrom([]string{"p1", "p2", "bad"}).Draw(t, "sidecar"))
	owner.Stateful, sidecar.Stateful = stateful == "web", stateful == "proxy"
	owner.Container.Resources.MemoryLimit, sidecar.Container.Resources.MemoryLimit = memory, memory
	if stateful == "" {
		owner.Replicas = 2
	}
	switch rapid.SampledFrom([]string{"plain", "removed", "renamed", "independent", "late", "stop-first"}).Draw(t, "kind") {
	case "removed":
		return []state.Service{owner}
	case "renamed":
		sidecar.Name = "renamed"
	case "independent":
		sidecar.Hash, sidecar.Container.Networks = "alone", nil
	case "late":
		sidecar.DependsOn = []state.Dependency{{Service: "web", Healthy: true}}
	case "stop-first":
		owner.Update.StopFirst = true
	}
	return []state.Service{owner, sidecar}
}

// TestSidecarsConverge interrupts releases of a service and its sidecar. Afterward, no release is open and
// each instance has its sidecar.
func TestSidecarsConverge(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		stateful := rapid.SampledFrom([]string{"", "web", "proxy"}).Draw(rt, "stateful")
		memory := rapid.SampledFrom([]int64{0, 1500 << 20}).Draw(rt, "memory")
		w := paired(t, state.Service{Name: "other", Hash: "o1", Replicas: 1})
		w.host("b")
		// The state rejects a command that does not apply at the moment.
		try := func(cmds ...state.Command) {
			w.Cluster, _ = state.Apply(w.Cluster, w.Index+1, state.Proposal{At: w.now, Commands: cmds})
		}
		for range rapid.IntRange(1, 8).Draw(rt, "steps") {
			service := rapid.SampledFrom([]string{"web", "proxy"}).Draw(rt, "service")
			if rapid.Bool().Draw(rt, "release") {
				w.release(drawPair(rt, stateful, memory)...)
			} else {
				cmd := rapid.SampledFrom([]state.Command{
					state.LoseHost{Name: "b"}, state.HostReturned{Name: "b"}, state.DrainHost{Name: "a"},
					state.RestartService{Service: service, By: "root"}, state.StopService{Service: service, By: "root"},
				}).Draw(rt, "command")
				try(cmd)
			}
			w.runPairsFor(rapid.SampledFrom([]int{1, 2, 3, 20}).Draw(rt, "rounds"))
		}
		try(state.HostReturned{Name: "b"}, state.DrainHost{Name: "a", Off: true},
			state.StartService{Service: "web", By: "root"}, state.StartService{Service: "proxy", By: "root"})
		w.runPairs()
		w.now = w.now.Add(5 * time.Minute)
		w.runPairs()
		if good, _ := w.Releases.Get(state.ReleaseKey(w.Rollout.Good)); w.Rollout.Paused {
			for _, s := range good.Spec.Services {
				// No rollback is safe, and the release names the reason.
				if _, why := w.stands(w.Rollout.Revision); w.isUntried(s) && strings.Contains(why, s.Name+" has never worked") {
					return
				}
			}
		}
		want := 0
		for name, s := range w.Spec.Services {
			scale, _ := w.Scales.Get(name)
			want += scale.Wanted()
			// The operator has deployed a broken definition to a stopped service, and then started it.
			if s.Hash == "bad" && w.Rollout.Revision == 0 && w.isUntried(s) {
				return
			}
		}
		if w.Rollout.Revision != 0 || count(w.Cluster, state.Ready) != want || w.Instances.Len() != want {
			rt.Fatalf("the instances are %s, want %d; rollout %+v; %q", w.layout(), want, w.Rollout, w.round())
		}
	})
}

// isUntried reports whether a service's definition is recorded as untried.
func (w *world) isUntried(s state.Service) bool {
	for r := range w.Releases.Values() {
		if slices.Contains(r.Untried, s.Name) && r.Spec.Services[s.Name].Hash == s.Hash {
			return true
		}
	}
	return false
}
