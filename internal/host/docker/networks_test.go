package docker_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/network"

	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/docker/enginetest"
	"github.com/supervisord/supervisord/internal/state"
)

func TestFixedAddressesStayFree(t *testing.T) {
	t.Parallel()
	e, name, n := kit.New(t), enginetest.Name("net"), rand.IntN(256)
	v4, v6 := fmt.Sprintf("10.231.%d.", n), fmt.Sprintf("fd5e:231:%x::", n+1)
	web, proxy := e.Container(), e.Container()
	web.Networks = []state.Attachment{{Network: name}}
	proxy.Networks = []state.Attachment{{Network: name, IPv4: v4 + "2", IPv6: v6 + "2"}}
	spec := state.Spec{
		Services: map[string]state.Service{"web": {Container: web, Replicas: 1}, "proxy": {Container: proxy, Replicas: 1}},
		Networks: map[string]state.Network{
			"default": {Name: name, IPv6: true, Pools: []state.Pool{{Subnet: v4 + "0/24"}, {Subnet: v6 + "/64"}}},
		},
	}
	if err := e.Prepare(t.Context(), spec); err != nil {
		t.Fatal(err)
	}
	e.Run(e.Launch(web))
	holder := e.Run(e.Launch(proxy))
	got, err := e.Docker.ContainerInspect(t.Context(), holder.ID)
	if err != nil || got.NetworkSettings.Networks[name].Gateway != v4+"1" {
		t.Errorf("the gateway has moved: %v", err)
	}
	if warnings, err := e.Unapplied(t.Context(), spec); err != nil || len(warnings) > 0 {
		t.Errorf("warnings: %q, %v", warnings, err)
	}
	_, err = e.Engine.Launch(t.Context(), e.Launch(proxy))
	if want := holder.Name + " has " + v4 + "2"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestOnlyUnusedNetworksAreRemoved(t *testing.T) {
	t.Parallel()
	e, other, c := kit.New(t), kit.New(t), state.New()
	names := map[string]string{}
	for key, owner := range map[string]*enginetest.Env{"active": e, "unused": e, "joined": e, "foreign": other} {
		names[key] = enginetest.Name(key)
		if err := owner.Prepare(t.Context(), state.Spec{Networks: map[string]state.Network{key: {Name: names[key]}}}); err != nil {
			t.Fatal(err)
		}
	}
	visitor := other.Container("exit", "0")
	visitor.Networks = []state.Attachment{{Network: names["joined"]}}
	other.Run(other.Launch(visitor))
	c.Spec = state.Spec{Revision: 2, Networks: map[string]state.Network{"active": {Name: names["active"]}}}
	for _, step := range []struct {
		connected bool
		rollout   uint64
		removed   string
	}{{false, 0, ""}, {true, 2, ""}, {true, 0, "unused"}} {
		c.Rollout.Revision = step.rollout
		gc := docker.NetworkGC{
			Engine: e.Engine, Connected: func() bool { return step.connected },
			Current: func() (state.Cluster, <-chan struct{}) { return c, nil },
		}
		if err := gc.Sweep(t.Context()); err != nil {
			t.Fatal(err)
		}
		for key, name := range names {
			if _, err := e.Docker.NetworkInspect(t.Context(), name, network.InspectOptions{}); (err != nil) != (key == step.removed) {
				t.Errorf("%+v: inspect the %s network: %v", step, key, err)
			}
		}
	}
}
