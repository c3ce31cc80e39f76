package sim

import (
	"fmt"
	"testing"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// TestSimSidecars releases a service and its sidecar, separately and together, while hosts are
// drained, partitioned and powered off.
func TestSimSidecars(t *testing.T) {
	testenv.CI(t)
	for _, seed := range seedsToRun(2, 2) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			inParallel(t)
			simulateSeed(t, simConfig{hosts: 3, disturb: withSidecars}, uint64(seed))
		})
	}
}

func withSidecars(x *chaos) []disturbance {
	edits := 0
	edit := func() {
		h := x.editor()
		f := h.current()
		// Of three edits, one changes the owner, one the sidecar, and one both.
		edits++
		f.ownerImage, f.sidecarImage = fmt.Sprint("app:", 2*edits/3), fmt.Sprint("proxy:", (2*edits+1)/3)
		x.edit(h, f.good())
	}
	edit()
	x.settle("after the sidecar was added")
	return append(clustered(x),
		disturbance{30, edit}, disturbance{10, x.drainHost}, disturbance{10, x.isolate}, disturbance{5, x.powerCut})
}

func (f simFile) sidecars() map[string]state.Service {
	proxy := service("proxy", f.sidecarImage, 16, state.Service{Replicas: 2})
	proxy.Container.Networks = []state.Attachment{{Network: "service:app"}}
	return map[string]state.Service{"app": service("app", f.ownerImage, 16, state.Service{Replicas: 2}), "proxy": proxy}
}

// drainedSidecar checks that no serving instance loses a working sidecar while a host could take
// another instance.
func (k *checker) drainedSidecar(c state.Cluster, i state.Instance) {
	owner, _ := c.Instances.Get(i.Owner)
	host, _ := c.Hosts.Get(i.Host)
	if i.Phase == state.Ready && i.Unhealthy == "" && owner.Phase == state.Ready && !host.Draining {
		k.sim.violated("2 drain: %s is drained while %s still serves", i.ID, owner.ID)
	}
}

// detached reports whether a container is a sidecar whose owner has restarted. It has no network
// until it restarts too, so even a host without a leader may stop it.
func (k *checker) detached(sidecar agent.Container) bool {
	i, _ := k.latest.Instances.Get(sidecar.Instance)
	for _, c := range k.running {
		if i.Owner != "" && c.Instance == i.Owner && c.StartedAt.After(sidecar.StartedAt) {
			return true
		}
	}
	return false
}
