package sample

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"
)

// Listening returns the sorted non-loopback TCP ports on which a process's
// container listens.
func Listening(pid int) ([]int, error) {
	if pid == 0 {
		return nil, errNotRunning
	}
	return listening(filepath.Join("/proc", strconv.Itoa(pid)))
}

var errNotRunning = errors.New("it is not running")

func listening(proc string) ([]int, error) {
	ports, _, err := scanListeners(proc)
	return ports, err
}

// scanListeners also returns the number of listening sockets, including those on loopback.
func scanListeners(proc string) (ports []int, sockets int, err error) {
	err = scanTables(proc, listens, func(s tableSocket) {
		if sockets++; !s.local.Addr().Unmap().IsLoopback() {
			ports = append(ports, int(s.local.Port()))
		}
	})
	if err != nil {
		return nil, 0, err
	}
	slices.Sort(ports)
	return slices.Compact(ports), sockets, nil
}

// ListensOnlyOnLoopback reports whether a process's container listens on a port, and only at loopback addresses.
func ListensOnlyOnLoopback(pid, port int) (bool, error) {
	var local, other bool
	err := scanTables(filepath.Join("/proc", strconv.Itoa(pid)), listens, func(s tableSocket) {
		if int(s.local.Port()) == port {
			isLocal := s.local.Addr().Unmap().IsLoopback()
			local, other = local || isLocal, other || !isLocal
		}
	})
	return local && !other, err
}

// Listeners is Listening for callers that poll. To list a container's sockets, the kernel searches the connection
// table of the entire host, which takes milliseconds. Its counters take microseconds, and show whether the number of
// listening sockets has changed. The zero value is ready for concurrent use.
type Listeners struct {
	mu    sync.Mutex
	known map[string]listed
}

// listed is the result of a scan. first is the time of the container's first scan.
type listed struct {
	ports     []int
	sockets   int
	first, at time.Time
}

// A scan expires, because the counters miss a listening socket that replaces another. That happens mostly during a
// start, so a scan lasts for half of the container's age, within these limits.
const shortestListed, longestListed = time.Second, 10 * time.Second

// Ports is like Listening. The caller must not change the result.
func (l *Listeners) Ports(pid int) ([]int, error) {
	if pid == 0 {
		return nil, errNotRunning
	}
	return l.ports(filepath.Join("/proc", strconv.Itoa(pid)), time.Now())
}

func (l *Listeners) ports(proc string, now time.Time) ([]int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	last, isKnown := l.known[proc]
	if isKnown && now.Sub(last.at) < min(longestListed, max(shortestListed, now.Sub(last.first)/2)) {
		// The scan reports why a container is unreadable.
		if sockets, err := unconnectedSockets(proc); err == nil && sockets == last.sockets {
			return last.ports, nil
		}
	}
	ports, sockets, err := scanListeners(proc)
	if err != nil {
		delete(l.known, proc)
		return nil, err
	}
	if !isKnown {
		last.first = now
		maps.DeleteFunc(l.known, func(_ string, old listed) bool { return now.Sub(old.at) > 6*longestListed })
	}
	if l.known == nil {
		l.known = map[string]listed{}
	}
	l.known[proc] = listed{ports, sockets, last.first, now}
	return ports, nil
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
