// Package portfilter restricts published ports to the members of a cluster.
//
// The rules are in a dedicated nftables table, which Docker, ufw and firewalld leave alone. They
// only drop packets, so they never open anything that the host's firewall closes. The table also exempts
// internal calls from connection tracking.
package portfilter

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/base/durable"
)

// Rules lists the protected ports of a host and their permitted clients. The host itself is always
// permitted, and so are its containers except for Private.
type Rules struct {
	// Members maps a Raft server ID to the addresses of that host.
	Members map[string]Member `json:"members"`
	// Ports maps an instance ID, or the address of a gateway, to its port.
	Ports map[string]Port `json:"ports"`
	// Bridges maps the name of a Docker network to its interface. A closed network also has its ClosedKey.
	Bridges map[string]string `json:"bridges"`
	// Uplinks lists the interfaces that are only named like Docker's bridges, such as br-lan.
	Uplinks []string `json:"uplinks,omitempty"`
	// PublicPorts, if set, lists the only TCP ports that accept connections from the internet.
	PublicPorts []uint16 `json:"public_ports,omitempty"`
	// Private lists the published ports, on any host, that this host's containers must not reach. Another host
	// would take a container's connection for one of this host's nginx. The list is not saved. While it is nil,
	// Kernel.Apply keeps a table whose other rules are up to date.
	Private []netip.AddrPort `json:"-"`
}

// bridgePrefix starts the names that Docker generates for its bridges.
const bridgePrefix = "br-"

// ClosedKey returns the key in Rules.Bridges that marks a network to which other machines must not route.
// No network has that name.
func ClosedKey(network string) string { return "closed " + network }

// SetBridges sets Bridges, and derives Uplinks from the host's interfaces.
func (r *Rules) SetBridges(bridges map[string]string, interfaces []net.Interface) {
	r.Bridges = bridges
	r.Uplinks = nil
	own := slices.Collect(maps.Values(bridges))
	for _, i := range interfaces {
		id, similar := strings.CutPrefix(i.Name, bridgePrefix)
		generated := len(id) == 12 && strings.Trim(id, "0123456789abcdef") == ""
		if similar && !generated && !slices.Contains(own, i.Name) {
			r.Uplinks = append(r.Uplinks, i.Name)
		}
	}
}

// Member has the source addresses of a host.
type Member struct {
	// Registered has the addresses in the cluster's state.
	Registered []netip.Addr `json:"registered"`
	// Reported has the addresses that the member's routes select for this host.
	Reported []netip.Addr `json:"reported,omitempty"`
	// Observed has the sources of the member's authenticated calls, which reveal address translation.
	Observed []netip.Addr `json:"observed,omitempty"`
}

// Port is a published TCP port.
type Port struct {
	Published netip.AddrPort `json:"published"`
	// Target is the container's port on Networks. Before version 28, Docker lets a neighbor route to it.
	Target   uint16   `json:"target,omitempty"`
	Networks []string `json:"networks,omitempty"`
}

// Kernel is the packet filter of this network namespace. Its methods need CAP_NET_ADMIN.
type Kernel struct{}

const fileName = "ports.json"

// Load returns the rules that are saved in a state directory, and whether there are any.
func Load(stateDir string) (r Rules, found bool, err error) {
	path := filepath.Join(stateDir, fileName)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Rules{}, false, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &r)
	}
	if err != nil {
		return Rules{}, false, fmt.Errorf("read %s: %w", path, err)
	}
	return r, true, nil
}

// Save replaces the rules that are saved in a state directory.
func (r Rules) Save(stateDir string) error {
	data, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("encode the port filter: %w", err)
	}
	return durable.WriteFile(filepath.Join(stateDir, fileName), data, 0o600)
}
