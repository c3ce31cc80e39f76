package state

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"
)

// HostPool is x-supervisor.host_pool, which adds and removes hosts with the load. Either Exec or
// Hetzner is set. It requires stateformat.HostPool.
type HostPool struct {
	// Min and Max bound the number of machines. Machines in every phase count toward Max.
	Min int `json:"min,omitempty"`
	Max int `json:"max"`
	// Labels are the labels of the pool's hosts, for placement constraints.
	Labels map[string]string `json:"labels,omitempty"`
	// JoinWithin is the timeout for a new machine to join the cluster.
	JoinWithin time.Duration `json:"join_within"`
	// RemoveAfter is how long the load must have fit on the other hosts before a host is removed.
	RemoveAfter time.Duration `json:"remove_after,omitempty"`
	// Billing is the period that the provider bills in full, or zero if it bills by the second.
	Billing time.Duration `json:"billing,omitempty"`
	// Exec is a program with the verbs create, delete and list, and its leading arguments.
	Exec    []string `json:"exec,omitempty"`
	Hetzner *Hetzner `json:"hetzner,omitempty"`
}

// Hetzner describes the servers that a pool creates in Hetzner Cloud.
type Hetzner struct {
	// TokenFile contains an API token.
	TokenFile string `json:"token_file"`
	// Endpoint is the URL of the API, or empty for Hetzner's.
	Endpoint string `json:"endpoint,omitempty"`
	// ServerTypes and Locations are tried in order until a combination is in stock.
	ServerTypes []string `json:"server_types"`
	Locations   []string `json:"locations"`
	Image       string   `json:"image"`
	// Network, Firewalls and SSHKeys are the names or IDs of existing resources.
	Network   string   `json:"network"`
	Firewalls []string `json:"firewalls,omitempty"`
	SSHKeys   []string `json:"ssh_keys,omitempty"`
	// Labels are set on the servers.
	Labels map[string]string `json:"labels,omitempty"`
}

// PoolSpec returns the revision whose settings and credentials manage the machines. After the pool
// is removed, that is the last revision that had it, until ClosePool.
func (c Cluster) PoolSpec() Spec {
	c = c.Main()
	if c.Pool.Revision == 0 {
		return c.Spec
	}
	r, _ := c.Releases.Get(ReleaseKey(c.Pool.Revision))
	return r.Spec
}

func (p HostPool) hetzner() Hetzner { return *cmp.Or(p.Hetzner, &Hetzner{}) }

// SameProvider reports whether two pools call the same program or API.
func (p HostPool) SameProvider(other HostPool) bool {
	return slices.Equal(p.Exec, other.Exec) && p.hetzner().Endpoint == other.hetzner().Endpoint
}

// CheckPoolChange returns an error if next has a provider that may be unable to delete the existing machines.
func (c Cluster) CheckPoolChange(next Spec) error {
	was := c.PoolSpec().HostPool
	if was == nil || next.HostPool == nil || was.SameProvider(*next.HostPool) {
		return nil
	}
	for m := range c.Machines.Values() {
		if !m.Ordered.IsZero() {
			return fmt.Errorf("the provider of x-supervisor.host_pool cannot change while machine %s exists; "+
				"remove the block first, and wait until supervisord hosts lists no machines", m.Name)
		}
	}
	return nil
}

// followPool updates the pool's status after the active spec has replaced old.
func (ch *change) followPool(old Spec) {
	was, is := cmp.Or(old.HostPool, ch.PoolSpec().HostPool), ch.Spec.HostPool
	if reflect.DeepEqual(old.HostPool, is) {
		return
	}
	ch.Pool.clearFailures()
	if is == nil {
		ch.Pool.Revision = old.Revision
		if _, retained := ch.Releases.Get(ReleaseKey(old.Revision)); !retained {
			ch.keep(Release{Revision: old.Revision, At: ch.now, Spec: old, State: ReleaseHealthy, Ended: ch.now})
		}
		return
	}
	ch.Pool.Revision = 0
	if was != nil && !(was.SameProvider(*is) && slices.Equal(was.hetzner().ServerTypes, is.hetzner().ServerTypes)) {
		ch.Pool.CPUs, ch.Pool.Memory, ch.Pool.Platform = 0, 0, ""
	}
}

// ClosePool releases the settings of a removed pool that has no machines left.
type ClosePool struct{}

func (ClosePool) apply(ch *change) error {
	if ch.Spec.HostPool != nil || ch.Machines.Len() > 0 {
		return refuse("the host pool is still in use")
	}
	ch.Pool = PoolStatus{Billed: ch.Pool.Billed, Serial: ch.Pool.Serial}
	return nil
}

// ReportPool sets PoolStatus.ProviderError. An empty Error clears it.
type ReportPool struct {
	Error string `json:"error,omitempty"`
}

func (cmd ReportPool) apply(ch *change) error {
	p := &ch.Pool
	p.ProviderError, p.ProviderErrorSince = cmd.Error, cmp.Or(p.ProviderErrorSince, ch.now)
	if cmd.Error == "" {
		p.ProviderErrorSince = time.Time{}
	}
	return nil
}

// ClaimPool records the fingerprint of a permanent host's hardware. A change sets PoolStatus.Copied.
type ClaimPool struct {
	Host        string `json:"host"`
	Fingerprint string `json:"fingerprint"`
}

// In reports whether the command would change nothing.
func (cmd ClaimPool) In(c Cluster) bool {
	h, _ := c.Hosts.Get(cmd.Host)
	return cmd.Fingerprint == "" || c.PoolSpec().HostPool == nil || c.InPool(cmd.Host) ||
		c.Pool.Fingerprints[h.Server] == cmd.Fingerprint
}

func (cmd ClaimPool) apply(ch *change) error {
	h, err := ch.host(cmd.Host)
	if err != nil || cmd.In(ch.Cluster) {
		return err
	}
	if ch.Pool.Fingerprints[h.Server] != "" {
		ch.Pool.Copied = h.Name
	}
	all := map[string]string{}
	for other := range ch.Hosts.Values() {
		if fingerprint, known := ch.Pool.Fingerprints[other.Server]; known {
			all[other.Server] = fingerprint
		}
	}
	all[h.Server] = cmd.Fingerprint
	ch.Pool.Fingerprints = all
	return nil
}
