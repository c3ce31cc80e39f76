package docker_test

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/network"

	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/docker/enginetest"
	"github.com/supervisord/supervisord/internal/state"
)

func projectSpec(project string, volumes ...string) state.Spec {
	spec := state.Spec{
		Revision: 1, Services: map[string]state.Service{project + ".web": {Project: project}},
		Networks: map[string]state.Network{"default": {Name: project + "_default"}}, Volumes: map[string]state.Volume{},
	}
	for _, name := range volumes {
		spec.Volumes[name] = state.Volume{Name: name}
	}
	return spec
}

func TestPreviewsVolumeIsDeletedAlthoughProductionHasTakenItsName(t *testing.T) {
	env, ctx := kit.New(t), t.Context()
	e, err := docker.Dial(ctx, docker.Options{Cluster: env.Cluster, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	p := state.Project{Name: enginetest.Name("pr"), Expire: time.Hour, Removal: state.ProjectRemoval{Index: 1, Volumes: true}}
	taken, used := p.Name+"_taken", p.Name+"_used"
	spec := projectSpec(p.Name, taken, used)
	spec.Networks = nil
	if err := e.Prepare(ctx, spec); err != nil {
		t.Fatal(err)
	}
	c := state.New()
	c.Spec = state.Spec{Revision: 1, Volumes: map[string]state.Volume{"taken": {Name: taken}, "used": {Name: used}}}
	c.Projects = c.Projects.Put(p.Name, p)
	for _, s := range []state.Storage{{Service: p.Name + ".a", Source: taken}, {Service: p.Name + ".b", Source: used}, {Service: "b", Source: used}} {
		c.Storage = c.Storage.Put(s.Key(), s)
	}
	if err := (docker.Projects{Engine: e}).Remove(ctx, c, p); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{taken: false, used: true} {
		if _, exists, err := e.VolumePath(ctx, name); err != nil || exists != want {
			t.Errorf("%s exists: %v, %v", name, exists, err)
		}
	}
}

func TestProjectRemovalDeletesOnlyWhatTheProjectOwns(t *testing.T) {
	env, ctx := kit.New(t), t.Context()
	subnets, err := docker.ParseSubnets([]string{"10.214.0.0/16"})
	if err != nil {
		t.Fatal(err)
	}
	e, err := docker.Dial(ctx, docker.Options{Cluster: env.Cluster, Subnets: subnets, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	a, b := enginetest.Name("a"), enginetest.Name("b")
	c := state.New()
	c.Spec = state.Spec{Revision: 1, Volumes: map[string]state.Volume{
		"lent": {Name: a + "_lent", External: true}, "main": {Name: a + "_main"},
	}}
	err = errors.Join(e.Prepare(ctx, projectSpec(a, a+"_data", a+"_lent")), e.Prepare(ctx, projectSpec(b, b+"_data")), e.Prepare(ctx, c.Spec))
	if err != nil {
		t.Fatal(err)
	}
	if err := e.Prepare(ctx, projectSpec(a, a+"_main")); err == nil || !strings.Contains(err.Error(), "another project") {
		t.Errorf("a side project took over the main project's volume: %v", err)
	}
	if changed, err := e.Unapplied(ctx, projectSpec(a, a+"_data")); err != nil || len(changed) > 0 {
		t.Errorf("the label or the subnet counts as a change: %q, %v", changed, err)
	}
	for _, volumes := range []bool{false, true} {
		p := state.Project{Name: a, Removal: state.ProjectRemoval{Index: 1, Volumes: volumes}}
		if err := (docker.Projects{Engine: e}).Remove(ctx, c, p); err != nil {
			t.Fatal(err)
		}
		for name, want := range map[string]bool{a + "_data": !volumes, a + "_lent": true, a + "_main": true, b + "_data": true} {
			if _, exists, err := e.VolumePath(ctx, name); err != nil || exists != want {
				t.Errorf("removal with volumes %v: %s exists: %v, %v", volumes, name, exists, err)
			}
		}
	}
	if _, err := env.Docker.NetworkInspect(ctx, a+"_default", network.InspectOptions{}); err == nil {
		t.Error("the network of the removed project remains")
	}
	c.Projects = c.Projects.Put(b, state.Project{Name: b, Spec: projectSpec(b)})
	gc := docker.NetworkGC{Engine: e, Current: func() (state.Cluster, <-chan struct{}) { return c, nil }, Connected: func() bool { return true }}
	if err := gc.Sweep(ctx); err != nil {
		t.Fatal(err)
	}
	n, err := env.Docker.NetworkInspect(ctx, b+"_default", network.InspectOptions{})
	if err != nil || !strings.HasPrefix(n.IPAM.Config[0].Subnet, "10.214.") {
		t.Errorf("the other project's network has the addresses %+v: %v", n.IPAM, err)
	}
}
