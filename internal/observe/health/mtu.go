package health

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// pathEvery is the interval between tests. One host is tested at a time, in
// rotation, so the cost does not grow with the cluster.
const pathEvery = 20 * time.Second

// paths tracks the hosts to which the network drops large packets.
type paths struct {
	mu sync.Mutex
	// dropping is keyed by the address of a host's daemon.
	dropping map[string]bool
}

// run tests the paths until ctx is canceled. A failing test takes seconds, so
// it runs separately from the reports.
func (p *paths) run(ctx context.Context, o Options) {
	for turn := 0; ; turn++ {
		select {
		case <-ctx.Done():
			return
		case <-ctxtime.NextTick(pathEvery):
		}
		c, _ := o.Cluster.Current()
		var others []string
		for h := range c.Hosts.Values() {
			if h.Name != o.Host && h.Peer != "" && !h.IsLost() {
				others = append(others, h.Peer)
			}
		}
		if len(others) > 0 {
			address := others[turn%len(others)]
			p.note(address, o.DropsLargePackets(ctx, address))
		}
	}
}

func (p *paths) note(address string, drops bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dropping == nil {
		p.dropping = map[string]bool{}
	}
	p.dropping[address] = drops
}

// checks returns a failing check if any cluster host is affected.
func (p *paths) checks(c state.Cluster) []check {
	p.mu.Lock()
	defer p.mu.Unlock()
	var names []string
	for h := range c.Hosts.Values() {
		if p.dropping[h.Peer] && !h.IsLost() {
			names = append(names, h.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []check{{"path_mtu", func(context.Context) (string, string) {
		return exchange.Degraded, "only small packets get through to " + strings.Join(names, ", ")
	}}}
}
