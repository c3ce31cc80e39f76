package telemetry

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/observe/history"
	"github.com/supervisord/supervisord/internal/state"
)

// StandbyOptions configures a Standby.
type StandbyOptions struct {
	Cluster interface {
		Leader
		Current() (state.Cluster, <-chan struct{})
		// Now returns the cluster time.
		Now() time.Time
	}
	// Collector is this host's collector.
	Collector *Collector
	// Electable reports whether this host can become the leader.
	Electable func() bool
	// Fetch calls [Standby.After] on the host at address.
	Fetch func(ctx context.Context, address string, newest map[string]time.Time) (exchange.Memory, error)
	Log   *slog.Logger
}

// Standby maintains a copy of the leader's frames on a host that may succeed
// it. A new leader then has the recent load of all services immediately, and
// recalls only the last few seconds from the hosts.
type Standby struct {
	o StandbyOptions

	mu sync.Mutex
	// copies maps service name to its frames. They are dated in the cluster
	// time after the given number of corrections.
	copies      map[string]*history.Store
	corrections int
}

// NewStandby returns a Standby without frames. Call Run to fill it.
func NewStandby(o StandbyOptions) *Standby {
	return &Standby{o: o, copies: map[string]*history.Store{}}
}

const (
	// standbyEvery is the interval between updates of the copy.
	standbyEvery   = 5 * time.Second
	standbyTimeout = 2 * time.Second
	// standbyBatch is the number of frames after which a response includes no
	// further service.
	standbyBatch = 20_000
)

// Run updates the copy until ctx is canceled.
func (s *Standby) Run(ctx context.Context) error {
	failing := false
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ctxtime.NextTick(standbyEvery):
		}
		err := s.Update(ctx)
		if err != nil && !failing && ctx.Err() == nil {
			s.o.Log.InfoContext(ctx, "cannot copy the leader's record of recent load, retrying", "err", err)
		}
		failing = err != nil
	}
}

// Update fetches the frames that the copy lacks. The leader copies its own
// frames, because it may be elected again.
func (s *Standby) Update(ctx context.Context) error {
	for {
		c, _ := s.o.Cluster.Current()
		newest := map[string]time.Time{}
		for name, frames := range s.frames(c) {
			newest[name] = time.Time{}
			if len(frames) > 0 {
				newest[name] = frames[len(frames)-1].At
			}
		}
		if len(newest) == 0 || c.Hosts.Len() < 2 || !s.o.Electable() {
			return nil
		}
		m, err := s.fetch(ctx, newest)
		if err != nil || s.record(c, m, newest) < standbyBatch {
			return err
		}
	}
}

func (s *Standby) fetch(ctx context.Context, newest map[string]time.Time) (exchange.Memory, error) {
	address := s.o.Cluster.LeaderAddress()
	if s.o.Cluster.Leading() || address == "" {
		return s.After(ctx, newest)
	}
	ctx, cancel := context.WithTimeout(ctx, standbyTimeout)
	defer cancel()
	return s.o.Fetch(ctx, address, newest)
}

// After returns the leader's frames that are newer than the time in newest for
// their service. It omits further services if the result is already large, and
// returns no frames if this host is not the leader.
func (s *Standby) After(_ context.Context, newest map[string]time.Time) (exchange.Memory, error) {
	m := exchange.Memory{At: s.o.Cluster.Now(), Frames: map[string][]autoscale.Frame{}}
	if !s.o.Cluster.Leading() {
		return m, nil
	}
	c, _ := s.o.Cluster.Current()
	framesOf := s.o.Collector.framesOf(c)
	total := 0
	for _, name := range slices.Sorted(maps.Keys(newest)) {
		frames := framesOf(name)
		if frames = frames[firstFrom(frames, newest[name].Add(time.Millisecond)):]; len(frames) > 0 {
			m.Frames[name] = frames
		}
		if total += len(frames); total >= standbyBatch {
			break
		}
	}
	return m, nil
}

// record appends fetched frames to the copy and returns their number.
func (s *Standby) record(c state.Cluster, m exchange.Memory, newest map[string]time.Time) (added int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, frames := range m.Frames {
		store := s.copies[name]
		if store == nil || c.Corrections != s.corrections {
			continue
		}
		for _, f := range frames[firstFrom(frames, newest[name].Add(time.Millisecond)):] {
			store.RecordFrame(name, f)
			added++
		}
	}
	return added
}

// frames returns the copy of each autoscaled service. It first discards the
// copies of other services, and copies that are dated in another cluster time.
func (s *Standby) frames(c state.Cluster) map[string][]autoscale.Frame {
	s.mu.Lock()
	defer s.mu.Unlock()
	future := s.o.Cluster.Now().Add(sameClock)
	maps.DeleteFunc(s.copies, func(name string, store *history.Store) bool {
		frames := store.Frames(name)
		return c.Corrections != s.corrections || policyOf(c, name) == nil || firstFrom(frames, future) < len(frames)
	})
	s.corrections = c.Corrections
	all := map[string][]autoscale.Frame{}
	for name, service := range awake(c) {
		if service.Autoscale == nil {
			continue
		}
		if s.copies[name] == nil {
			s.copies[name] = history.New()
		}
		s.copies[name].Keep(name, service.Autoscale.Span())
		all[name] = s.copies[name].Frames(name)
	}
	return all
}

// HandOver passes the copy to the collector at the start of a leadership term.
// It returns how far back the hosts' own frames are needed to complete it.
func (s *Standby) HandOver() (missing time.Duration) {
	c, _ := s.o.Cluster.Current()
	all := s.frames(c)
	now := s.o.Cluster.Now()
	for name, frames := range all {
		p := policyOf(c, name)
		gap := p.Span()
		if n := len(frames); n > 0 {
			gap = min(gap, now.Sub(frames[n-1].At)+p.SampleEvery)
		}
		missing = max(missing, gap)
	}
	s.o.Collector.inherit(all)
	return missing
}
