package lead

import (
	"context"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// recallTimeout is the timeout for fetching a host's recent history.
	recallTimeout = 2 * time.Second
	// recallPatience is how long responses are held back for slower hosts. Each
	// batch makes the telemetry merge all frames again.
	recallPatience = 500 * time.Millisecond
	// recallFrames limits the frames that all hosts together may send, so that
	// they can be decoded and merged well within recallTimeout.
	recallFrames = 200_000
)

// inherit takes over the previous leader's frames, and returns the span that
// must be recalled from the hosts.
func (l *Leader) inherit(c state.Cluster) (span time.Duration) {
	var perSecond float64
	for _, s := range c.Services() {
		if s.Autoscale != nil {
			span = max(span, s.Autoscale.Span())
			perSecond += float64(c.Hosts.Len()) / s.Autoscale.WithDefaults().SampleEvery.Seconds()
		}
	}
	if l.Inherit != nil {
		span = l.Inherit()
	}
	if perSecond*span.Seconds() > recallFrames {
		span = time.Duration(recallFrames / perSecond * float64(time.Second))
	}
	return span
}

// recall concurrently fetches the given span of history from all hosts, so that
// this leader decides as its predecessor would have.
func (l *Leader) recall(ctx context.Context, c state.Cluster, span time.Duration) {
	if l.Peers == nil || span <= 0 {
		return
	}
	type response struct {
		host   string
		memory exchange.Memory
		at     time.Time
	}
	responses := make(chan response, c.Hosts.Len())
	deliver := func() {
		for len(responses) > 0 {
			r := <-responses
			// The telemetry takes the age of a response for clock skew.
			r.memory.At = r.memory.At.Add(l.Cluster.Now().Sub(r.at))
			l.Telemetry.Recalled(r.host, r.memory)
		}
		l.Wake()
	}
	var calls, all sync.WaitGroup
	defer all.Wait()
	for h := range c.Hosts.Values() {
		if h.Peer == "" {
			continue
		}
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, recallTimeout)
			defer cancel()
			m, err := l.Peers.Recall(ctx, h.Peer, span)
			if err != nil {
				l.Logger.InfoContext(ctx, "cannot get a host's recent load; scaling decisions will omit it", "host", h.Name, "err", err)
				return
			}
			responses <- response{h.Name, m, l.Cluster.Now()}
		})
	}
	done := make(chan struct{})
	all.Go(func() { calls.Wait(); close(done) })
	for {
		select {
		case <-time.After(recallPatience):
			deliver()
		case <-done:
			deliver()
			return
		}
	}
}
