package docker_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"

	"github.com/supervisord/supervisord/internal/host/docker/enginetest"
	"github.com/supervisord/supervisord/internal/state"
)

// prepare prepares a spec and returns the settings that were not applied.
func prepare(t *testing.T, e *enginetest.Env, spec state.Spec) string {
	t.Helper()
	if err := e.Prepare(t.Context(), spec); err != nil {
		t.Fatal(err)
	}
	messages, err := e.Unapplied(t.Context(), spec)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(messages, "\n")
}

func TestChangedNetworkIsRecreatedOnceUnused(t *testing.T) {
	e := kit.New(t)
	name := enginetest.Name("net")
	with := func(n state.Network) state.Spec {
		n.Name = name
		return state.Spec{Networks: map[string]state.Network{"db": n}}
	}
	inspect := func() network.Inspect {
		t.Helper()
		n, err := e.Docker.NetworkInspect(t.Context(), name, network.InspectOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	if got := prepare(t, e, with(state.Network{Options: map[string]string{"com.docker.network.driver.mtu": "1400"}})); got != "" {
		t.Errorf("a new network: %s", got)
	}
	first := inspect().ID
	spec := e.Container("serve", "80")
	spec.Networks = []state.Attachment{{Network: name, Aliases: []string{"web"}}}
	instance := e.Run(e.Launch(spec))
	spec.Labels = map[string]string{"io.supervisord.relay": "test"}
	relay := e.Run(e.Launch(spec))

	changed := with(state.Network{Internal: true})
	want := "networks.db: network " + name + " keeps its previous driver_opts.com.docker.network.driver.mtu, internal,"
	if got := prepare(t, e, changed); !strings.HasPrefix(got, want) || inspect().ID != first {
		t.Fatalf("a network in use: got %q, want %q and the same network", got, want)
	}

	if err := e.Docker.ContainerStop(t.Context(), instance.ID, container.StopOptions{}); err != nil {
		t.Fatal(err)
	}
	if err := e.Prepare(t.Context(), with(state.Network{Options: map[string]string{"com.docker.network.driver.mtu": "none"}})); err == nil || inspect().Options["com.docker.network.driver.mtu"] != "1400" {
		t.Fatalf("settings that Docker rejects: error %v, network %+v", err, inspect())
	}
	if got, n := prepare(t, e, changed), inspect(); got != "" || !n.Internal || n.Options["com.docker.network.driver.mtu"] != "" {
		t.Fatalf("an unused network: got %q and %+v", got, n)
	}
	if err := e.Docker.ContainerStart(t.Context(), instance.ID, container.StartOptions{}); err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{instance.ID, relay.ID} {
		c, err := e.Docker.ContainerInspect(t.Context(), id)
		if err != nil {
			t.Fatal(err)
		}
		if n := c.NetworkSettings.Networks[name]; n == nil || n.NetworkID != inspect().ID || !slices.Contains(n.Aliases, "web") {
			t.Errorf("%s is not on the new network: %+v", c.Name, n)
		}
	}
}

func TestChangedVolumeIsKeptAndReported(t *testing.T) {
	e := kit.New(t)
	v := state.Volume{Name: enginetest.Name("data")}
	if got := prepare(t, e, state.Spec{Volumes: map[string]state.Volume{"data": v}}); got != "" {
		t.Errorf("a new volume: %s", got)
	}
	v.Options, v.Labels = map[string]string{"type": "cifs", "o": "password=hunter2"}, map[string]string{"team": "a"}
	got := prepare(t, e, state.Spec{Volumes: map[string]state.Volume{"data": v}})
	if !strings.Contains(got, "keeps its previous driver_opts, labels.team,") || strings.Contains(got, "hunter2") {
		t.Errorf("got %q", got)
	}
}
