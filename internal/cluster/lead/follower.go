package lead

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// Place reports this host's role in the cluster.
type Place interface {
	Leading() bool
	// LeaderAddress returns "" if no leader is known.
	LeaderAddress() string
}

// Source fetches the leader's latest round for a follower.
type Source interface {
	Round(ctx context.Context, address string) (exchange.Round, error)
}

// View provides the latest round on any host: the host's own while it is the
// leader, and a copy of the leader's otherwise. The copy is fetched in the
// background, frequently while it has readers and rarely otherwise, so that no
// response waits for another host.
type View struct {
	place  Place
	own    func() exchange.Round
	source Source // nil in a single-host cluster
	log    *slog.Logger
	// read is the time of the last read, in Unix nanoseconds.
	read atomic.Int64

	mu   sync.Mutex
	copy exchange.Round
}

const (
	// fetchInterval is the time between fetches while there are readers.
	// idleFetchInterval applies once there has been no read for readersGone.
	fetchInterval     = time.Second
	idleFetchInterval = 10 * time.Second
	readersGone       = time.Minute
	fetchTimeout      = time.Second
)

// NewView returns a View of a Leader's rounds. Call Run to keep the copy fresh.
func NewView(p Place, l *Leader, s Source, log *slog.Logger) *View {
	return &View{place: p, own: l.Round, source: s, log: log}
}

// Round returns the latest round known to this host. The caller must not modify
// its maps.
func (v *View) Round() exchange.Round {
	v.read.Store(time.Now().UnixNano())
	if v.place.Leading() {
		return v.own()
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.copy
}

// Run fetches copies until ctx is canceled.
func (v *View) Run(ctx context.Context) error {
	if v.source == nil {
		<-ctx.Done()
		return ctx.Err()
	}
	var last time.Time
	failing := false
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ctxtime.NextTick(fetchInterval):
		}
		address := v.place.LeaderAddress()
		if v.place.Leading() || address == "" {
			continue
		}
		if unread := time.Since(time.Unix(0, v.read.Load())); unread > readersGone && time.Since(last) < idleFetchInterval {
			continue
		}
		last = time.Now()
		err := v.fetch(ctx, address)
		if err != nil && !failing && ctx.Err() == nil {
			v.log.InfoContext(ctx, "cannot get the leader's last round, retrying", "err", err)
		}
		failing = err != nil
	}
}

func (v *View) fetch(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	r, err := v.source.Round(ctx, address)
	if err != nil {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.copy = r
	return nil
}

// Endpoint serves other hosts while this host is the leader, and refers them to
// the leader otherwise.
type Endpoint struct {
	Place interface {
		Leading() bool
		// NotLeader returns an error with the leader's address.
		NotLeader() error
	}
	Leader *Leader
	// Reported receives a host's measurements.
	Reported func(exchange.Report)
}

// Report records another host's measurements.
func (e Endpoint) Report(_ context.Context, r exchange.Report) error {
	if !e.Place.Leading() {
		return e.Place.NotLeader()
	}
	e.Reported(r)
	return nil
}

// Round returns the latest planning round.
func (e Endpoint) Round(context.Context) (exchange.Round, error) {
	if !e.Place.Leading() {
		return exchange.Round{}, e.Place.NotLeader()
	}
	return e.Leader.Round(), nil
}
