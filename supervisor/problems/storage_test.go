package problems_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/supervisor/problems"
	"github.com/supervisord/supervisord/supervisor/state"
)

func TestSplitStorageNamesTheWayToJoinIt(t *testing.T) {
	writes := state.Container{Mounts: []state.Mount{{Type: "volume", Source: "uploads", Target: "/in"}}}
	reads := state.Container{Mounts: []state.Mount{{Type: "volume", Source: "uploads", Target: "/in", ReadOnly: true}}}
	onlyB := state.Placement{Constraints: []state.Constraint{{Value: "b"}}}
	for hint, other := range map[string]state.Service{
		"data move other --to a --join": {Container: writes, Stateful: true},
		"restart other":                 {Container: reads},
		"data move files --to b":        {Container: reads, Placement: onlyB},
	} {
		v := healthy()
		c := &v.Cluster
		other.Name, other.Hash = "other", "1"
		c.Spec.Services["files"], c.Spec.Services["other"] = state.Service{Name: "files", Stateful: true, Container: writes}, other
		c.Homes = c.Homes.Put("files", state.Home{Service: "files", Host: "a"}).Put("other", state.Home{Service: "other", Host: "b"})
		put(c, state.Instance{Service: "other", Slot: 1, Host: "b", Revision: "1", Phase: state.Ready})
		all := problems.Find(v)
		if !slices.ContainsFunc(all, func(p problems.Problem) bool {
			return p.Key == problems.StorageSplit && strings.HasSuffix(p.Hint, hint)
		}) {
			t.Errorf("no problem has the hint %q: %+v", hint, all)
		}
	}
}
