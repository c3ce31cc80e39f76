package sample

import (
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
)

// closeWait is the state of a connection whose client has finished sending.
const closeWait = "08"

// Inbound counts the open TCP connections that a process's container has accepted from the
// given addresses. A half-closed connection counts, because it may await a response.
func Inbound(pid int, from []netip.Addr) (int, error) {
	proc := filepath.Join("/proc", strconv.Itoa(pid))
	ports, err := listening(proc)
	if err != nil {
		return 0, err
	}
	return countInbound(proc, established+" "+closeWait, ports, from)
}

// Accepted counts the established TCP connections from the given addresses to a port of a
// process's container.
func Accepted(pid, port int, from []netip.Addr) (int, error) {
	return countInbound(filepath.Join("/proc", strconv.Itoa(pid)), established, []int{port}, from)
}

// Established returns the established TCP connections of a process's container, each as its local and remote address.
func Established(pid int) (all [][2]netip.AddrPort, err error) {
	err = scanTables(filepath.Join("/proc", strconv.Itoa(pid)), established, func(s tableSocket) {
		all = append(all, [2]netip.AddrPort{s.local, s.remote})
	})
	return all, err
}

func countInbound(proc, states string, ports []int, from []netip.Addr) (int, error) {
	open := 0
	err := scanTables(proc, states, func(s tableSocket) {
		if slices.Contains(ports, int(s.local.Port())) && slices.Contains(from, s.remote.Addr().Unmap()) {
			open++
		}
	})
	return open, err
}
