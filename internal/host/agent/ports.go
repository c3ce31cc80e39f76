package agent

import (
	"cmp"
	"fmt"
	"net"
	"strconv"
	"sync"
)

// The range of host ports for instances. It ends below Linux's ephemeral port
// range, which starts at 32768.
const (
	FirstPort = 4000
	LastPort  = 32767
)

// ports allocates host ports to launches. It prevents races between this
// agent's launches. Conflicts with other programs are detected when Docker
// binds the port, which is then skipped.
//
// A port is reused only after all others, even across restarts, because an
// nginx with an outdated configuration may still send to it and must not reach
// another service.
type ports struct {
	mu sync.Mutex
	// last is the most recently tried port, or 0 before the first.
	last int
	held map[int]bool
}

func newPorts() *ports { return &ports{held: map[int]bool{}} }

// take returns a port that is neither held by a launch nor in inUse. The first
// call continues after recorded, the last port that an earlier daemon took.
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

// release releases a port after its launch. By then, either the container's
// address marks the port as in use, or the port was not used.
func (p *ports) release(port int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.held, port)
}

// portOf returns the port of an "IP:port" address, or 0 if it has none.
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
