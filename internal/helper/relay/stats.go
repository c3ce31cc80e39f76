package relay

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/supervisord/supervisord/internal/helper/socket"
)

// Status is a relay's status and traffic counters.
type Status struct {
	// Open is the number of current connections. Total and Failed are counted
	// since the relay started.
	Open int64 `json:"open"`
	// Waiting counts the connections that are still waiting for an instance.
	Waiting int64 `json:"waiting,omitempty"`
	Total   int64 `json:"total"`
	Failed  int64 `json:"failed"`
	// Sent and Received count the bytes to and from other hosts.
	Sent     int64 `json:"sent"`
	Received int64 `json:"received"`
	// ConnectP95 is the 95th percentile of the time that recent connections
	// took to reach an instance. It is 0 for a gateway.
	ConnectP95 time.Duration `json:"connect_p95,omitempty"`
	// Ports lists the ports that a local proxy listens on. It is empty while the
	// proxy waits for its instances to open their first port.
	Ports []int `json:"ports,omitempty"`
	// Direct is the ID of the instance to which the kernel forwards new connections. Such
	// connections count only in Open.
	Direct string `json:"direct,omitempty"`
	// Endpoints lists a local proxy's instances.
	Endpoints []EndpointStatus `json:"endpoints,omitempty"`
}

// EndpointStatus is the status of an instance as seen by a local proxy.
type EndpointStatus struct {
	Instance string `json:"instance"`
	Open     int    `json:"open"`
	// Problem is the reason the instance is unreachable, or empty if it is
	// reachable.
	Problem string `json:"problem,omitempty"`
}

// NotProbed is the Problem of an endpoint that was just added.
const NotProbed = "not probed yet"

// recent is the number of connect times retained.
const recent = 256

type stats struct {
	open, waiting, total, failures, sent, received atomic.Int64

	mu    sync.Mutex
	times []time.Duration
	next  int
	// hops is the set of open connections.
	hops map[socket.Hop]bool
}

// forwards records the origin of a connection until done is called.
func (s *stats) forwards(h socket.Hop) (done func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hops == nil {
		s.hops = map[socket.Hop]bool{}
	}
	s.hops[h] = true
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.hops, h)
	}
}

func (s *stats) forwarded() []socket.Hop {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.hops))
}

// opened counts a connection as open until done is called.
func (s *stats) opened() (done func()) {
	s.open.Add(1)
	s.total.Add(1)
	return func() { s.open.Add(-1) }
}

func (s *stats) failed() { s.failures.Add(1) }

func (s *stats) connected(took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.times) < recent {
		s.times = append(s.times, took)
		return
	}
	s.times[s.next] = took
	s.next = (s.next + 1) % recent
}

func (s *stats) status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := Status{
		Open: s.open.Load(), Waiting: s.waiting.Load(), Total: s.total.Load(), Failed: s.failures.Load(),
		Sent: s.sent.Load(), Received: s.received.Load(),
	}
	if n := len(s.times); n > 0 {
		sorted := slices.Sorted(slices.Values(s.times))
		out.ConnectP95 = sorted[(n*95+99)/100-1]
	}
	return out
}
