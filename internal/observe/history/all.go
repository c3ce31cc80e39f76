package history

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// Peers calls other hosts by address.
type Peers interface {
	Recorded(ctx context.Context, address string, q exchange.RecordedQuery) (exchange.Recorded, error)
	Decided(ctx context.Context, address string, q exchange.DecidedQuery) (*exchange.Decided, error)
	Replay(ctx context.Context, address string, q exchange.DecidedQuery) (exchange.Replayed, error)
}

// All reads the data recorded by all hosts.
type All struct {
	*Recorder
	// Peers is nil in a single-host cluster.
	Peers Peers
}

const (
	// recordedTimeout is the timeout for another host's data.
	recordedTimeout = 5 * time.Second
	// replayTimeout is the timeout for a replay, which may cover two weeks of
	// decisions.
	replayTimeout = 2 * time.Minute
)

// Recorded returns the sum of all hosts' recorded data. The result lists the
// hosts whose data is missing.
func (a All) Recorded(ctx context.Context, q exchange.RecordedQuery) (exchange.Recorded, error) {
	c, _ := a.Cluster.Current()
	extended := withPoolSubjects(c, q)
	count := len(q.Subjects)
	sum, err := a.Recorder.Recorded(ctx, extended)
	if err != nil {
		return sum, err
	}
	if c.InPool(a.Host) {
		// The leader has recorded the same measurements.
		clear(sum.Subjects)
	}
	var pool [][]exchange.Recording
	for _, own := range sum.Subjects[count:] {
		pool = append(pool, []exchange.Recording{own})
	}
	sum.Subjects = sum.Subjects[:count]
	queryPeers(ctx, a, recordedTimeout, func(ctx context.Context, address string) (exchange.Recorded, error) {
		return a.Peers.Recorded(ctx, address, extended)
	}, func(host string, share exchange.Recorded, err error) {
		if err == nil && len(share.Subjects) != len(extended.Subjects) {
			err = errors.New("it runs a different version")
		}
		if err != nil {
			if sum.Missing == nil {
				sum.Missing = map[string]string{}
			}
			sum.Missing[host] = err.Error()
			return
		}
		for n := range sum.Subjects {
			merge(&sum.Subjects[n], share.Subjects[n], q.Steps)
		}
		for n := range pool {
			pool[n] = append(pool[n], share.Subjects[count+n])
		}
		sum.Events = append(sum.Events, share.Events...)
	})
	for n, shares := range pool {
		mergePool(&sum.Subjects[n], shares, q.Steps)
	}
	a.detailPoolHosts(ctx, c, q, sum.Subjects)
	slices.SortFunc(sum.Events, func(a, b state.Event) int { return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Seq, b.Seq)) })
	sum.Events = slices.CompactFunc(sum.Events, func(a, b state.Event) bool { return a.Seq == b.Seq && a.At.Equal(b.At) })
	return sum, nil
}

// Decided returns the decision that was active for a service at the end of the
// query's range, as recorded by the leader at that time, or nil if none is
// recorded. The missing map holds the error of each host that did not respond.
func (a All) Decided(ctx context.Context, q exchange.DecidedQuery) (latest *exchange.Decided, missing map[string]string, err error) {
	if latest, err = a.Recorder.Decided(ctx, q); err != nil {
		return nil, nil, err
	}
	missing = map[string]string{}
	queryPeers(ctx, a, recordedTimeout, func(ctx context.Context, address string) (*exchange.Decided, error) {
		return a.Peers.Decided(ctx, address, q)
	}, func(host string, share *exchange.Decided, err error) {
		switch {
		case err != nil:
			missing[host] = err.Error()
		case share != nil && (latest == nil || share.Decision.At.After(latest.Decision.At)):
			latest = share
		}
	})
	return latest, missing, nil
}

// Replay replays the decisions that each host recorded while it was the leader.
func (a All) Replay(ctx context.Context, q exchange.DecidedQuery) (exchange.Replayed, error) {
	sum, err := a.Recorder.Replay(ctx, q)
	if err != nil {
		return sum, err
	}
	sum.Missing = map[string]string{}
	queryPeers(ctx, a, replayTimeout, func(ctx context.Context, address string) (exchange.Replayed, error) {
		return a.Peers.Replay(ctx, address, q)
	}, func(host string, share exchange.Replayed, err error) {
		if err != nil {
			sum.Missing[host] = err.Error()
			return
		}
		sum.Decisions += share.Decisions
		sum.Changes += share.Changes
		sum.Different += share.Different
		sum.OtherVersion += share.OtherVersion
		if share.First != nil && (sum.First == nil || share.First.Recorded.At.Before(sum.First.Recorded.At)) {
			sum.First = share.First
		}
		if share.Decisions > 0 && (sum.Oldest.IsZero() || share.Oldest.Before(sum.Oldest)) {
			sum.Oldest = share.Oldest
		}
		if share.Newest.After(sum.Newest) {
			sum.Newest = share.Newest
		}
	})
	return sum, nil
}

// queryPeers queries the other permanent hosts concurrently and calls take with one response at
// a time.
func queryPeers[T any](ctx context.Context, a All, within time.Duration, ask func(ctx context.Context, address string) (T, error), take func(host string, share T, err error)) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	c, _ := a.Cluster.Current()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, h := range c.PermanentHosts() {
		if h.Name == a.Host {
			continue
		}
		wg.Go(func() {
			var share T
			var err error
			switch {
			case h.IsLost():
				err = errors.New("the host is lost")
			case a.Peers == nil || h.Peer == "":
				err = errors.New("the host cannot be reached")
			default:
				share, err = ask(ctx, h.Peer)
			}
			mu.Lock()
			defer mu.Unlock()
			take(h.Name, share, err)
		})
	}
	wg.Wait()
}

// merge adds another host's recording of the same subject to sum.
func merge(sum *exchange.Recording, share exchange.Recording, steps int) {
	for column, figures := range share.Columns {
		if len(figures) != steps {
			continue
		}
		own := sum.Columns[column]
		if own == nil {
			if sum.Columns == nil {
				sum.Columns = map[exchange.Column][]exchange.Figure{}
			}
			sum.Columns[column] = figures
			continue
		}
		everywhere := column == exchange.ColumnReady || column == exchange.ColumnWanted || column == traffic.ColumnServing || column == traffic.ColumnUp
		for n, f := range figures {
			switch {
			case !f.Known():
			case !own[n].Known():
				own[n] = f
			case everywhere:
				own[n] = max(own[n], f)
			default:
				own[n] += f
			}
		}
	}
	if len(share.Buckets) != steps {
		return
	}
	if sum.Buckets == nil {
		sum.Buckets = make([][]uint64, steps)
	}
	if len(sum.Fine) != steps {
		sum.Fine = make([]accesslog.Fine, steps)
	}
	for n := range steps {
		counts := share.Latency(n)
		sum.Buckets[n] = addBuckets(sum.Buckets[n], counts.Buckets)
		sum.Fine[n].Absorb(counts.Fine)
	}
}
