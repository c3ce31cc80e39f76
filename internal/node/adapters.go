package node

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/cluster/replica"
	"github.com/supervisord/supervisord/internal/host/adoption"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/network"
	"github.com/supervisord/supervisord/internal/ingress/certs"
	"github.com/supervisord/supervisord/internal/observe/databases"
	"github.com/supervisord/supervisord/internal/observe/sample"
	"github.com/supervisord/supervisord/internal/observe/telemetry"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore"
)

// measure returns a function that samples this host's running containers.
func measure(r *replica.Replica, containers func() []agent.Container, s Sampler) func(context.Context, time.Time) ([]autoscale.Sample, error) {
	return func(ctx context.Context, now time.Time) ([]autoscale.Sample, error) {
		c, _ := r.Current()
		var targets []sample.Target
		for _, k := range containers() {
			if k.Running && k.PID != 0 {
				targets = append(targets, targetOf(c, k))
			}
		}
		return s.Sample(ctx, now, targets)
	}
}

func targetOf(c state.Cluster, k agent.Container) sample.Target {
	t := sample.Target{Instance: k.Instance, Container: k.ID, PID: k.PID, CPULimit: k.CPULimit, MemoryLimit: k.MemoryLimit}
	service, _ := c.Service(k.Service)
	if service.Ingress != nil {
		t.Port = service.Ingress.Port
	}
	if service.Autoscale != nil && len(k.HealthCommand) > 0 {
		t.CheckTimeout = k.HealthTimeout
	}
	// A database's sockets show its connections between two queries.
	t.Work = mayBeChosen(c, k.Service) || service.Database != nil
	return t
}

// mayBeChosen reports whether the work of a service's instances can decide which one leaves, or whether they sleep.
func mayBeChosen(c state.Cluster, service string) bool {
	instances := 0
	for range c.Of(service) {
		if instances++; instances > 1 {
			return true
		}
	}
	s, _ := c.Service(service)
	return s.Autoscale != nil || s.Project != ""
}

// probeForeign health-checks another tool's container in the same way as an
// instance.
func probeForeign(p agent.Prober) adoption.Probe {
	return func(ctx context.Context, s state.Service, f adoption.Foreign, address string) error {
		as := agent.Container{ID: f.ID, Name: f.Name, Service: s.Name, Running: true, Address: address}
		for _, name := range slices.Sorted(maps.Keys(f.Networks)) {
			if as.IP == "" {
				as.IP = f.Networks[name]
			}
		}
		_, err := p.Probe(ctx, s, as)
		return err
	}
}

// backupSigner returns a signer for backup manifests, with a key that all hosts
// derive from the cluster key.
func backupSigner(c *certs.Certifier) func(context.Context) (backup.Signer, error) {
	return func(ctx context.Context) (backup.Signer, error) {
		seed, err := c.Derive(ctx, "manifests of backups")
		if err != nil {
			return backup.Signer{}, err
		}
		return backup.NewSigner(seed)
	}
}

// runningAt maps each instance with a running container on this host to its IP
// address.
func runningAt(all []agent.Container) map[string]string {
	by := map[string]string{}
	for _, c := range all {
		if c.Running {
			by[c.Instance] = c.IP
		}
	}
	return by
}

// addressesOf maps source IP addresses to this host's instances.
func addressesOf(all []agent.Container, relays *network.Network) map[string]string {
	by := map[string]string{}
	for _, c := range all {
		for _, ip := range c.IPs {
			by[ip] = c.Instance
		}
	}
	if relays != nil {
		for _, k := range relays.Relays() {
			for _, ip := range k.Addresses {
				by[ip] = databases.LocalProxy
			}
		}
		// The relays include the gateway.
		for _, ip := range relays.Gateways() {
			by[ip] = databases.Relay
		}
	}
	return by
}

// localContainers returns this host's running containers in the form that its
// relays need.
func localContainers(all []agent.Container) []network.Local {
	var running []network.Local
	for _, c := range all {
		if c.Running {
			running = append(running, network.Local{Instance: c.Instance, Container: c.ID, IP: c.IP, PID: c.PID})
		}
	}
	return running
}

// newFrameCopier returns the component that copies the leader's frames while this
// host is a voter, or nil if it has no peers.
func (n *Node) newFrameCopier(p Parts) *telemetry.Standby {
	if p.Peers == nil {
		return nil
	}
	electable := func() bool {
		return slices.ContainsFunc(p.Log.Members(), func(m raftstore.Member) bool { return m.Voter && m.ID == p.Self.Server })
	}
	return telemetry.NewStandby(telemetry.StandbyOptions{
		Cluster: n.Cluster, Collector: n.Collector, Electable: electable, Fetch: p.Peers.Frames, Log: p.Logger.With("part", "telemetry"),
	})
}
