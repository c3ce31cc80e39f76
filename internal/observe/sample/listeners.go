package sample

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"
)

// Listening is the addresses of a container's listening TCP sockets.
type Listening []netip.AddrPort

// Ports returns the sorted ports, without those that are bound only to loopback.
func (l Listening) Ports() (ports []int) {
	for _, a := range l {
		if !a.Addr().Unmap().IsLoopback() {
			ports = append(ports, int(a.Port()))
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// IsOnlyOnLoopback reports whether a port is open, and only at loopback addresses.
func (l Listening) IsOnlyOnLoopback(port int) bool {
	isOpen := slices.ContainsFunc(l, func(a netip.AddrPort) bool { return int(a.Port()) == port })
	return isOpen && !slices.Contains(l.Ports(), port)
}

func scanListeners(proc string) (all Listening, err error) {
	if err := scanTables(proc, listens, func(s tableSocket) { all = append(all, s.local) }); err != nil {
		return nil, err
	}
	return all, nil
}

// listening returns the ports of the container with a proc directory.
func listening(proc string) ([]int, error) {
	all, err := scanListeners(proc)
	return all.Ports(), err
}

// Listeners finds the listening sockets of containers. To list a container's sockets, the kernel searches the connection
// table of the entire host, which takes milliseconds. Its counters take microseconds, and show whether the number of
// listening sockets has changed. The zero value is ready for concurrent use.
type Listeners struct {
	mu    sync.Mutex
	known map[string]listed
}

// listed is the result of a scan. first is the time of the container's first scan, at that of this one, and checked
// the last time that the counters agreed with it.
type listed struct {
	sockets            Listening
	first, at, checked time.Time
}

// A scan expires, because the counters miss a listening socket that replaces another. That happens mostly during a
// start, so a scan lasts for half of the container's age, within these limits.
const shortestListed, longestListed = time.Second, 10 * time.Second

// Of returns the listening sockets of a process's container. Unless fresh is set, it looks less often as the
// container ages. The caller must not change the result.
func (l *Listeners) Of(pid int, fresh bool) (Listening, error) {
	if pid == 0 {
		return nil, errors.New("it is not running")
	}
	return l.of(filepath.Join("/proc", strconv.Itoa(pid)), fresh, time.Now())
}

// Ports returns the ports of the sockets that Of finds.
func (l *Listeners) Ports(pid int, fresh bool) ([]int, error) {
	all, err := l.Of(pid, fresh)
	return all.Ports(), err
}

func (l *Listeners) of(proc string, fresh bool, now time.Time) (Listening, error) {
	l.mu.Lock()
	last := l.known[proc]
	l.mu.Unlock()
	next, err := last.update(proc, fresh, now)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		delete(l.known, proc)
		return nil, err
	}
	if l.known == nil {
		l.known = map[string]listed{}
	}
	if last.first.IsZero() {
		maps.DeleteFunc(l.known, func(_ string, old listed) bool { return now.Sub(old.at) > 6*longestListed })
	}
	if !next.checked.Before(l.known[proc].checked) {
		l.known[proc] = next
	}
	return next.sockets, nil
}

// update returns a container's sockets with as little work as their age allows.
func (s listed) update(proc string, fresh bool, now time.Time) (_ listed, err error) {
	if s.first.IsZero() {
		s.first = now
	}
	age := now.Sub(s.first)
	if !fresh && now.Sub(s.checked) < min(longestListed, age/60) {
		return s, nil
	}
	s.checked = now
	if now.Sub(s.at) < min(longestListed, max(shortestListed, age/2)) {
		// The scan reports why a container is unreadable.
		if n, err := unconnectedSockets(proc); err == nil && n == len(s.sockets) {
			return s, nil
		}
	}
	s.at = now
	s.sockets, err = scanListeners(proc)
	return s, err
}

var (
	socketsInUse = regexp.MustCompile(`(?m)^TCP6?: inuse (\d+)`)
	// CurrEstab is the ninth value.
	socketsEstablished = regexp.MustCompile(`(?m)^Tcp:(?: -?\d+){8} (\d+)`)
)

// unconnectedSockets counts a container's TCP sockets that listen, are connecting or are closing.
func unconnectedSockets(proc string) (int, error) {
	sum := 0
	for _, counter := range []struct {
		file    string
		pattern *regexp.Regexp
		sign    int
	}{{"sockstat", socketsInUse, 1}, {"sockstat6", socketsInUse, 1}, {"snmp", socketsEstablished, -1}} {
		text, err := os.ReadFile(filepath.Join(proc, "net", counter.file))
		if counter.file == "sockstat6" && errors.Is(err, os.ErrNotExist) {
			continue // the host has no IPv6
		}
		if err != nil {
			return 0, err
		}
		match := counter.pattern.FindSubmatch(text)
		if match == nil {
			return 0, fmt.Errorf("%s has no count of TCP sockets", counter.file)
		}
		sum += counter.sign * int(digits(match[1]))
	}
	return sum, nil
}
