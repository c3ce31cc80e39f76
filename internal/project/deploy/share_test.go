package deploy_test

import (
	"context"
	"slices"
	"sync"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/project/deploy"
	"github.com/supervisord/supervisord/internal/state"
)

// fleet is a set of fake hosts that copy images from each other, and pull from
// a registry if no host has them.
type fleet struct {
	mu     sync.Mutex
	have   []string
	pulled []string
}

func (f *fleet) Fetch(_ context.Context, address, image string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.have) == 0 {
		f.pulled = append(f.pulled, address+" "+image)
	}
	f.have = append(f.have, address)
	return nil
}

type self struct{ *fleet }

func (s self) Fetch(ctx context.Context, image string) error { return s.fleet.Fetch(ctx, "b:1", image) }

// Two hosts that fetched concurrently would each contact the registry.
func TestSeveralHostsPullAnImageOnce(t *testing.T) {
	r := replicatest.New(t)
	for _, h := range []string{"a", "b", "c"} {
		r.Must(t, state.RegisterHost{Name: h, Server: h, Peer: h + ":1", Format: state.Format})
	}
	r.Must(t, state.SetSpec{Spec: spec(map[string]string{"web": "web:1"}), By: "a test"})
	f := &fleet{}
	releases := deploy.Releases{Host: "b", Cluster: r, Images: self{f}, Peers: f}
	if err := releases.HaveImages(t.Context(), []string{"web"}); err != nil {
		t.Fatal(err)
	}
	slices.Sort(f.have)
	if !slices.Equal(f.have, []string{"a:1", "b:1", "c:1"}) || !slices.Equal(f.pulled, []string{"b:1 web:1"}) {
		t.Errorf("%v have it, %v from the registry", f.have, f.pulled)
	}
}

// withPoolHosts is a cluster whose hosts a and c belong to the pool.
type withPoolHosts struct{ *replicatest.Cluster }

func (w withPoolHosts) Current() (state.Cluster, <-chan struct{}) {
	c, changed := w.Cluster.Current()
	c.Spec.HostPool, c.Machines = &state.HostPool{}, c.Machines.Put("a", state.Machine{}).Put("c", state.Machine{})
	return c, changed
}

func TestPermanentHostPullsTheImageOfAPoolOnlyService(t *testing.T) {
	r := replicatest.New(t)
	for _, h := range []string{"a", "b", "c"} {
		r.Must(t, state.RegisterHost{Name: h, Server: h, Peer: h + ":1", Format: state.Format})
	}
	file := spec(map[string]string{"web": "web:1"})
	web := file.Services["web"]
	web.Replicas, web.Placement.Constraints = 2, []state.Constraint{{Not: true, Value: "b"}}
	file.Services["web"] = web
	r.Must(t, state.SetSpec{Spec: file}, state.DrainHost{Name: "c"})
	f := &fleet{}
	releases := deploy.Releases{Host: "b", Cluster: withPoolHosts{r}, Images: self{f}, Peers: f}
	if err := releases.HaveImages(t.Context(), []string{"web"}); err != nil || !slices.Equal(f.have, []string{"b:1", "a:1"}) {
		t.Errorf("%v fetched the image, want b and then a: %v", f.have, err)
	}
}

func TestPoolHostsDoNotFetchTheImageOfAHostBoundService(t *testing.T) {
	r := replicatest.New(t)
	for _, h := range []string{"a", "b", "c"} {
		r.Must(t, state.RegisterHost{Name: h, Server: h, Peer: h + ":1", Format: state.Format})
	}
	file := spec(map[string]string{"web": "web:1"})
	web := file.Services["web"]
	web.Replicas, web.Container.Settings.Runtime = 2, "nvidia"
	file.Services["web"] = web
	r.Must(t, state.SetSpec{Spec: file})
	f := &fleet{}
	releases := deploy.Releases{Host: "b", Cluster: withPoolHosts{r}, Images: self{f}, Peers: f}
	if err := releases.HaveImages(t.Context(), []string{"web"}); err != nil || !slices.Equal(f.have, []string{"b:1"}) {
		t.Errorf("%v fetched the image, want only b: %v", f.have, err)
	}
}
