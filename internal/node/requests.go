package node

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// longRequestsTimeout is the timeout for the other hosts' counts.
const longRequestsTimeout = 2 * time.Second

// longRequests finds the requests that have outlasted a drain, on any host.
type longRequests struct {
	host    string
	current func() (state.Cluster, <-chan struct{})
	local   func() (map[string]int, error)
	// peers may be nil.
	peers trafficPeers
	log   *slog.Logger
}

// awaited implements agent.Options.Awaited. A host that does not respond delays no stop.
func (l *longRequests) awaited(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, longRequestsTimeout)
	defer cancel()
	c, _ := l.current()
	var found atomic.Bool
	var calls sync.WaitGroup
	for _, h := range slices.DeleteFunc(slices.Collect(c.Hosts.Values()), state.Host.IsLost) {
		calls.Go(func() {
			counts, err := l.on(ctx, h)
			if err != nil {
				l.log.InfoContext(ctx, "cannot count the requests of a draining instance", "host", h.Name, "err", err)
			}
			if counts[address] > 0 {
				found.Store(true)
			}
		})
	}
	calls.Wait()
	return found.Load()
}

func (l *longRequests) on(ctx context.Context, h state.Host) (map[string]int, error) {
	switch {
	case h.Name == l.host:
		return l.local()
	case l.peers == nil || h.Peer == "":
		return nil, nil
	}
	return l.peers.LongRequests(ctx, h.Peer)
}
