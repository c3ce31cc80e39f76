package images

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
)

// shownFor is how long a finished pull is still reported, so that polling
// clients see the result.
const shownFor = 10 * time.Second

// Tracker tracks this host's current and just-finished image pulls. The zero
// value is ready to use.
type Tracker struct {
	mu  sync.Mutex
	all []*exchange.ImagePull
}

// begin records the start of a pull. Call onProgress with layer progress and end with
// the result.
func (p *Tracker) begin(host, image, source string) (onProgress func(exchange.ImageLayer), end func(error)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.forget()
	pull := &exchange.ImagePull{Host: host, Image: image, Source: source, Began: time.Now()}
	p.all = append(p.all, pull)
	onProgress = func(l exchange.ImageLayer) {
		p.mu.Lock()
		defer p.mu.Unlock()
		update(pull, l)
	}
	return onProgress, func(err error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		pull.Ended = time.Now()
		if err != nil {
			pull.Error = err.Error()
			return
		}
		for i := range pull.Layers {
			// Docker does not report the last step of some layers.
			if l := &pull.Layers[i]; l.Phase != exchange.LayerPresent {
				l.Phase, l.Done = exchange.LayerComplete, l.Size
			}
		}
	}
}

// update replaces the recorded progress of a layer.
func update(pull *exchange.ImagePull, l exchange.ImageLayer) {
	at := slices.IndexFunc(pull.Layers, func(k exchange.ImageLayer) bool { return k.ID == l.ID })
	if at < 0 {
		pull.Layers = append(pull.Layers, l)
		return
	}
	known := &pull.Layers[at]
	if l.Size == 0 {
		// This message marks the end of a step and omits the layer size.
		l.Done = known.Size
		l.Size = known.Size
	}
	*known = l
}

// forget drops the pulls that ended more than shownFor ago.
func (p *Tracker) forget() {
	p.all = slices.DeleteFunc(p.all, func(pull *exchange.ImagePull) bool {
		return !pull.Ended.IsZero() && time.Since(pull.Ended) > shownFor
	})
}

// Pulls returns the tracked pulls, oldest first.
func (p *Tracker) Pulls() []exchange.ImagePull {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.forget()
	out := make([]exchange.ImagePull, 0, len(p.all))
	for _, pull := range p.all {
		now := *pull
		now.Layers = slices.Clone(pull.Layers)
		out = append(out, now)
	}
	return out
}

// Overview collects the pulls of all hosts.
type Overview struct {
	Host    string
	Cluster follow.Cluster
	Here    *Tracker
	// Peers is nil in a single-host cluster.
	Peers Peers
}

// peerPullsTimeout is the timeout for querying the other hosts.
const peerPullsTimeout = time.Second

// AllPulls returns the pulls of all hosts that respond, sorted by host.
func (a Overview) AllPulls(ctx context.Context) []exchange.ImagePull {
	out := a.Here.Pulls()
	if a.Peers == nil {
		return out
	}
	ctx, cancel := context.WithTimeout(ctx, peerPullsTimeout)
	defer cancel()
	c, _ := a.Cluster.Current()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for h := range c.Hosts.Values() {
		if h.Name == a.Host || h.IsLost() || h.Peer == "" {
			continue
		}
		wg.Go(func() {
			there, err := a.Peers.Pulls(ctx, h.Peer)
			if err != nil {
				// The caller that requested the images reports whether the host
				// gets them.
				return
			}
			mu.Lock()
			defer mu.Unlock()
			out = append(out, there...)
		})
	}
	wg.Wait()
	slices.SortStableFunc(out, func(x, y exchange.ImagePull) int { return strings.Compare(x.Host, y.Host) })
	return out
}
