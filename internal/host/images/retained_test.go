package images

import (
	"context"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/state"
)

func TestCopyRetainedRescuesTheImageOfAnEarlierRevision(t *testing.T) {
	r := replicatest.New(t, "a")
	for base, image := range []string{"web:2", "web:3"} {
		web := state.Service{Name: "web", Hash: image, Container: state.Container{Image: image}}
		spec := state.Spec{Hash: image, Services: map[string]state.Service{"web": web}}
		r.Must(t, state.SetSpec{Base: uint64(base), Spec: spec, By: "a test"})
	}
	for present, want := range map[bool]int{false: 1, true: 0} {
		f := Fetcher{Host: "a", Cluster: r, Peers: neighbour("web:2"), Pulls: &Tracker{}, Engine: registry{}}
		has := func(context.Context, string) (bool, error) { return present, nil }
		err := f.CopyRetained(t.Context(), state.Host{Name: "pool"}, has)
		if got := f.Pulls.Pulls(); err != nil || len(got) != want || len(only(got, "web:2")) != want {
			t.Errorf("present is %v: copied %+v, %v", present, got, err)
		}
	}
}
