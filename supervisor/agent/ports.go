package agent

import (
	"cmp"
	"fmt"
	"net"
	"strconv"
	"sync"
)

// The range host ports are taken from: from 4000 up, below the range that
// Linux gives to outgoing connections (32768 and up).
const (
	FirstPort = 4000
	LastPort  = 32767
)

// ports hands out host ports of this host to launches. It keeps launches of
// this agent from racing each other; against other programs the engine's own
// bind at start is the judge, and a port found taken is passed over.
//
// A port comes up again only after all others, also across restarts. An nginx with an outdated
// configuration may still send to it, and must not reach another service there.
type ports struct {
	mu sync.Mutex
	// last is the port that was tried most recently; 0 before the first.
	last int
	held map[int]bool
}

func newPorts() *ports { return &ports{held: map[int]bool{}} }

// take returns a port that no launch holds and no container in use has. The first comes after
// the recorded one, which is the last that an earlier daemon took.
func (p *ports) take(recorded int, inUse map[int]bool) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = cmp.Or(p.last, recorded)
	for range LastPort - FirstPort + 1 {
		if p.last++; p.last < FirstPort || p.last > LastPort {
			p.last = FirstPort
		}
		if port := p.last; !p.held[port] && !inUse[port] {
			p.held[port] = true
			return port, nil
		}
	}
	return 0, fmt.Errorf("no host port from %d to %d is free", FirstPort, LastPort)
}

// release gives a port back once its launch has ended: by then the container
// is known by its address, or the port was not used.
func (p *ports) release(port int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.held, port)
}

// portOf is the port of "IP:port"; 0 where there is none.
func portOf(address string) int {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return 0
	}
	n, err := strconv.Atoi(port)
	if err != nil {
		return 0
	}
	return n
}
