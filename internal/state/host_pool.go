package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// HostPool is x-supervisor.host_pool, which adds and removes hosts with the load. Either Exec or
// Hetzner is set.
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
	sameProgram := len(was.Exec) > 0 && len(next.HostPool.Exec) > 0 && was.Exec[0] == next.HostPool.Exec[0]
	for m := range c.Machines.Values() {
		switch {
		case m.Ordered.IsZero():
		case sameProgram && c.Supports(stateformat.Billing):
			// If the new arguments hide a machine, the pool notices that only for a host.
			if !m.Created.IsZero() && (m.Phase == MachineRequested || m.Phase == MachineDeleting) {
				return fmt.Errorf("the arguments of x-supervisor.host_pool.exec cannot change while machine %s is %s; "+
					"try again once it has joined or is gone", m.Name, m.Phase)
			}
		default:
			return fmt.Errorf("the provider of x-supervisor.host_pool cannot change while machine %s exists; "+
				"remove the block first, and wait until supervisord hosts lists no machines", m.Name)
		}
	}
	return nil
}

// followPool updates the pool's status after the active spec has replaced old.
func (ch *change) followPool(old Spec) {
	was := cmp.Or(old.HostPool, ch.PoolSpec().HostPool)
	is := ch.Spec.HostPool
	if token := providerToken(ch.Spec); token != "" && token != providerToken(old) {
		ch.Pool.TokenRevision = 0
	}
	if reflect.DeepEqual(old.HostPool, is) {
		return
	}
	// Without hosts, every format counts as supported, even in the Raft log of an earlier version.
	if old.HostPool == nil && ch.Pool.Revision == 0 && ch.Hosts.Len() > 0 && ch.Supports(stateformat.Billing) {
		ch.Pool.ID = newPoolID(ch.index, ch.now)
	}
	ch.Pool.clearFailures()
	ch.Pool.Spares = nil
	if is == nil {
		ch.Pool.Revision = old.Revision
		if _, retained := ch.Releases.Get(ReleaseKey(old.Revision)); !retained {
			ch.keep(Release{Revision: old.Revision, At: ch.now, Spec: old, State: ReleaseHealthy, Ended: ch.now})
		}
		return
	}
	ch.Pool.Revision = 0
	if was != nil && !(was.SameProvider(*is) && slices.Equal(was.hetzner().ServerTypes, is.hetzner().ServerTypes)) {
		ch.Pool.CPUs = 0
		ch.Pool.Memory = 0
		ch.Pool.Platform = ""
	}
}

const poolIDLength = 6

// newPoolID returns an ID that is equal on every host, and that differs between the clones of a cluster.
func newPoolID(index uint64, now time.Time) string {
	sum := sha256.Sum256(fmt.Append(nil, index, now.UnixNano()))
	return strings.ToLower(base32.StdEncoding.EncodeToString(sum[:]))[:poolIDLength]
}

// providerToken returns the path and the stored content of a spec's provider token, or "" if it has none.
func providerToken(s Spec) string {
	if s.HostPool == nil || s.HostPool.Hetzner == nil {
		return ""
	}
	path := filepath.Clean(s.HostPool.Hetzner.TokenFile)
	in := s.Inputs.orZero()
	for _, f := range in.Files {
		if filepath.Join(in.Dir, f.Name) == path {
			return path + "\n" + string(f.Data)
		}
	}
	return path
}

// installEarlier installs the spec of a rollback, and records where the provider token that it replaces
// is. The earlier token may have been revoked, and machines are billed until they can be deleted.
func (ch *change) installEarlier(s Spec) {
	newest, was := ch.Pool.TokenRevision, ch.PoolSpec()
	ch.install(ch.WithActiveCredentials(s))
	before := providerToken(was)
	after := providerToken(ch.PoolSpec())
	if newest == 0 && before != "" && before != after {
		newest = was.Revision
	}
	if ch.view == nil && ch.Supports(stateformat.Billing) {
		ch.Pool.TokenRevision = newest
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

// ResourcesOn returns spec with only the networks and volumes that a host must have. A pool host does
// without those that need an operator's setup, unless a service that can run there uses them. One
// missing network or volume would keep all services of the project from starting.
func (c Cluster) ResourcesOn(host string, spec Spec) Spec {
	if !c.InPool(host) {
		return spec
	}
	self, _ := c.Hosts.Get(host)
	// needed reports whether the host meets the constraints of a service for which uses is true.
	needed := func(uses func(part Container, owner Service) bool) bool {
		for _, s := range spec.Services {
			owner := s
			if s.SidecarOf() != "" {
				owner = spec.Services[s.SidecarOf()]
			}
			if _, against := owner.Placement.Against(self); !against && uses(s.Container, owner) {
				return true
			}
		}
		return false
	}
	networks := maps.Clone(spec.Networks)
	volumes := maps.Clone(spec.Volumes)
	maps.DeleteFunc(networks, func(_ string, n Network) bool {
		needsSetup := n.External || (n.Driver != "" && n.Driver != "bridge")
		return needsSetup && !needed(func(part Container, owner Service) bool {
			return slices.ContainsFunc(part.Networks, func(a Attachment) bool { return a.Network == n.Name }) &&
				(owner.Global || spec.HostDependency(owner, c.Main().Spec.HostPool) == "")
		})
	})
	maps.DeleteFunc(volumes, func(_ string, v Volume) bool {
		needsSetup := v.External || (v.Driver != "" && v.Driver != "local")
		return needsSetup && !needed(func(part Container, owner Service) bool {
			at := slices.IndexFunc(part.Mounts, func(m Mount) bool { return m.Source == v.Name })
			return at >= 0 && (owner.Global || spec.isNetworkVolume(part.Mounts[at]))
		})
	})
	spec.Networks = networks
	spec.Volumes = volumes
	return spec
}
