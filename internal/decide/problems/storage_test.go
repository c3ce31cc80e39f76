package problems_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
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

func TestMissingStorageHintFitsTheBackup(t *testing.T) {
	const forget = "supervisord volumes forget uploads --host a"
	files, partial := &state.Backup{Engine: "files"}, &state.Backup{Engine: "files"}
	partial.Storage.Paths = []string{"/cache"}
	mounts := state.Container{Mounts: []state.Mount{
		{Type: "volume", Source: "uploads", Target: "/in"}, {Type: "volume", Source: "cache", Target: "/cache"},
	}}
	for name, test := range map[string]struct {
		own, sharer *state.Backup
		hint        string
	}{
		"no backup":   {hint: "start without them: " + forget},
		"dump":        {own: &state.Backup{Engine: "postgres"}, hint: "backup restore store --at latest"},
		"other dump":  {own: &state.Backup{Engine: "postgres"}, hint: "then restore a backup: " + forget},
		"files":       {own: files, hint: "backup restore store --at latest"},
		"other files": {own: partial, hint: "start without them: " + forget},
		"shared":      {sharer: files, hint: "backup restore sharer --at latest"},
	} {
		v := healthy()
		c := &v.Cluster
		c.Spec.Services["store"] = state.Service{Name: "store", Stateful: true, Container: mounts, Backup: test.own}
		c.Spec.Services["sharer"] = state.Service{Name: "sharer", Stateful: true, Container: mounts, Backup: test.sharer}
		if name == "dump" {
			own := state.Container{Mounts: []state.Mount{{Type: "volume", Source: "uploads", Target: "/var/lib/postgresql/data"}}}
			c.Spec.Services["store"] = state.Service{Name: "store", Stateful: true, Container: own, Backup: test.own}
			delete(c.Spec.Services, "sharer")
		}
		c.Storage = c.Storage.Put("uploads", state.Storage{
			Service: "store", Host: "a", Type: "volume", Source: "uploads", Target: c.Spec.Services["store"].Container.Mounts[0].Target, Missing: state.StorageEmpty,
		})
		all := problems.Find(v)
		if !slices.ContainsFunc(all, func(p problems.Problem) bool {
			return p.Key == problems.StorageMissing && strings.HasSuffix(p.Hint, test.hint)
		}) {
			t.Errorf("%s: no problem has the hint %q: %+v", name, test.hint, all)
		}
	}
}
