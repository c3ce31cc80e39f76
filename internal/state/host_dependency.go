package state

import (
	"slices"
	"strings"
)

// HostDependency returns what a service of the spec or one of its sidecars uses that a new machine
// would lack, or "". Storage is left to Cluster.NeedsPermanentHost. A constraint that selects one
// of the pool's labels declares that the machines have everything.
func (s Spec) HostDependency(def Service, pool *HostPool) string {
	selectsPool := func(k Constraint) bool {
		return pool != nil && k.Label != "" && !k.Not && k.Allows(Host{Labels: pool.Labels})
	}
	// A sidecar runs wherever its owner does.
	if def.SidecarOf() != "" || slices.ContainsFunc(def.Placement.Constraints, selectsPool) {
		return ""
	}
	for _, part := range append([]Service{def}, s.Sidecars(def.Name)...) {
		what := s.hostService(part.Container)
		// Global agents use the devices and namespaces of whichever host they observe.
		if what == "" && !def.Global {
			what = hostFacility(part.Container)
		}
		if what != "" {
			return what
		}
	}
	return ""
}

// hostService returns the address or network that a container uses to reach what was set up on its host, or "".
func (s Spec) hostService(c Container) string {
	const defaultBridge = "172.17.0.1"
	for _, entry := range c.ExtraHosts {
		if _, address, _ := strings.Cut(entry, ":"); address == "host-gateway" || address == defaultBridge {
			return address + " in extra_hosts"
		}
	}
	for _, a := range c.Networks {
		for _, n := range s.Networks {
			switch {
			case n.Name != a.Network:
			case n.External:
				return "the external network " + n.Name
			case n.Driver != "" && n.Driver != "bridge":
				return "the " + n.Driver + " network " + n.Name
			}
		}
	}
	return ""
}

// hostFacility returns the hardware, runtime or namespace of its host that a container uses, or "".
func hostFacility(c Container) string {
	// The kernel provides these devices on every machine.
	everywhere := []string{"/dev/fuse", "/dev/net/tun", "/dev/null", "/dev/zero", "/dev/random", "/dev/urandom"}
	device := slices.IndexFunc(c.Settings.Devices, func(d Device) bool { return !slices.Contains(everywhere, d.Host) })
	switch set := c.Settings; {
	case device >= 0:
		return "the device " + set.Devices[device].Host
	case len(set.GPUs) > 0:
		return "a GPU"
	case set.Runtime != "" && set.Runtime != "runc" && set.Runtime != "io.containerd.runc.v2":
		return "the runtime " + set.Runtime
	case slices.ContainsFunc(c.Networks, func(a Attachment) bool { return a.Network == "host" }):
		return "the host's network"
	}
	return ""
}
