package balance

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/lbconfig"
)

const interfacesDir = "/sys/class/net"

// Kernel finds containers on Linux bridges by their IPv4 addresses. It needs no privileges.
type Kernel struct{}

// Exists implements Network.
func (Kernel) Exists(r lbconfig.DirectRoute) bool {
	return exists("/proc", strconv.Itoa(r.PID)) && exists(interfacesDir, r.Interface)
}

func exists(path ...string) bool {
	_, err := os.Stat(filepath.Join(path...))
	return err == nil
}

// Interface implements Network.
func (Kernel) Interface(ctx context.Context, pid int, address string) (string, error) {
	ip, _, err := net.SplitHostPort(address)
	if err != nil {
		return "", err
	}
	if !exists("/proc", strconv.Itoa(pid)) {
		return "", fmt.Errorf("this host has no process %d", pid)
	}
	bridge, gateway, err := bridgeTo(net.ParseIP(ip))
	if err != nil {
		return "", err
	}
	// The connection also fills the tables that are read below.
	conn, err := new(net.Dialer).DialContext(ctx, "tcp4", address)
	if err != nil {
		return "", err
	}
	_ = conn.Close() // nothing was sent
	// A rootless or nested engine may use the same subnet on a bridge that is not the host's.
	seen, err := neighbor(strconv.Itoa(pid), gateway)
	if err != nil {
		return "", err
	}
	if !bytes.Equal(seen, bridge.HardwareAddr) {
		return "", fmt.Errorf("process %d is not attached to %s", pid, bridge.Name)
	}
	mac, err := neighbor("self", ip)
	if err != nil {
		return "", err
	}
	return portOf(bridge.Name, mac)
}

// bridgeTo returns the bridge whose subnet contains ip, and the host's address on it.
func bridgeTo(ip net.IP) (bridge net.Interface, gateway string, err error) {
	all, err := net.Interfaces()
	if err != nil {
		return net.Interface{}, "", fmt.Errorf("list network interfaces: %w", err)
	}
	for _, candidate := range all {
		if !exists(interfacesDir, candidate.Name, "bridge") {
			continue
		}
		addresses, err := candidate.Addrs()
		if err != nil {
			return net.Interface{}, "", fmt.Errorf("list the addresses of %s: %w", candidate.Name, err)
		}
		for _, address := range addresses {
			if subnet, ok := address.(*net.IPNet); ok && subnet.Contains(ip) {
				return candidate, subnet.IP.String(), nil
			}
		}
	}
	return net.Interface{}, "", fmt.Errorf("no bridge of this host leads to %s", ip)
}

// neighbor looks up an address in the ARP table of a process's network namespace.
func neighbor(process, ip string) (net.HardwareAddr, error) {
	path := filepath.Join("/proc", process, "net", "arp")
	table, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	const incomplete = "0x0"
	for line := range strings.Lines(string(table)) {
		// The columns are the IP address, the type, the flags and the MAC address.
		if fields := strings.Fields(line); len(fields) >= 4 && fields[0] == ip && fields[2] != incomplete {
			return net.ParseMAC(fields[3])
		}
	}
	return nil, fmt.Errorf("%s has no entry for %s", path, ip)
}

// The layout of struct __fdb_entry in linux/if_bridge.h, which starts with the MAC address.
const entrySize, offsetPortLow, offsetPortHigh = 16, 6, 12

// portOf returns the interface to which a bridge forwards frames for a MAC address.
func portOf(bridge string, mac net.HardwareAddr) (string, error) {
	table, err := forwardingTable(bridge)
	if err != nil {
		return "", err
	}
	number := 0 // ports start at 1
	for entry := range slices.Chunk(table, entrySize) {
		if len(entry) == entrySize && bytes.HasPrefix(entry, mac) {
			number = int(entry[offsetPortHigh])<<8 | int(entry[offsetPortLow])
		}
	}
	dir := filepath.Join(interfacesDir, bridge, "brif")
	ports, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}
	for _, port := range ports {
		// Other containers' ports may disappear at any time.
		text, err := os.ReadFile(filepath.Join(dir, port.Name(), "port_no"))
		if err == nil && string(text) == fmt.Sprintf("%#x\n", number) {
			return port.Name(), nil
		}
	}
	return "", fmt.Errorf("%s has no port for %s", bridge, mac)
}

// forwardingTable reads a bridge's table. The kernel returns only complete entries, so each
// read needs a buffer with room for some, which os.ReadFile does not promise.
func forwardingTable(bridge string) ([]byte, error) {
	file, err := os.Open(filepath.Join(interfacesDir, bridge, "brforward"))
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // read-only
	var table bytes.Buffer
	_, err = table.ReadFrom(file)
	return table.Bytes(), err
}
