package peer

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
)

// This file keeps the routes of a host without a leader up to date, with the state of any member that it
// can reach. If it reaches none, it keeps what it has.

const (
	checkInterval = time.Second
	// newerWait is how long a member waits for a newer state before it responds.
	newerWait = time.Second
	// askTimeout is the timeout for that response, and transferTimeout for the state.
	askTimeout, transferTimeout = 2 * newerWait, 30 * time.Second
	// minPause is the shortest time between two transfers.
	minPause = 50 * time.Millisecond
)

// BorrowerCluster is this host's view of the cluster. *replica.Cluster implements it.
type BorrowerCluster interface {
	Freshness
	Newest() (c state.Cluster, changed <-chan struct{}, borrowed bool)
	Lend(to io.Writer) error
	Borrow(from io.Reader) error
}

// Freshness reports how recent a host's state is.
type Freshness interface {
	Connected() bool
	Settled() bool
	HasBorrowed() bool
}

// isRoutable reports whether a host's newest state is more than its last snapshot.
func isRoutable(f Freshness) bool { return f.Settled() || f.HasBorrowed() }

// Lenders calls other hosts by address.
type Lenders interface {
	Newer(ctx context.Context, address string, q StateQuery) (bool, error)
	State(ctx context.Context, address string, to io.Writer) error
}

// StateLender provides this host's state to the members that have no leader.
type StateLender struct{ BorrowerCluster }

// Newer serves the call Newer.
func (l StateLender) Newer(ctx context.Context, q StateQuery) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, newerWait)
	defer cancel()
	for {
		eligible := isRoutable(l) && (!q.Current || l.Connected())
		c, changed, _ := l.Newest()
		if eligible && c.Index > q.After {
			return true, nil
		}
		select {
		case <-ctx.Done():
			return false, nil
		case <-changed:
		}
	}
}

// Borrower follows the other members while this host has no leader.
type Borrower struct {
	Cluster BorrowerCluster
	Peers   Lenders
	// Members returns the addresses of other members. It must work before the host has any state.
	Members func() []string
	Log     *slog.Logger
}

// Run runs until ctx is canceled.
func (b Borrower) Run(ctx context.Context) error {
	for wasConnected := true; ; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ctxtime.NextTick(checkInterval):
		}
		// A host that has a leader is briefly behind after each commit.
		connected := b.Cluster.Connected()
		if !connected && !wasConnected {
			b.follow(ctx)
		}
		wasConnected = connected
	}
}

// follow borrows every newer state until this host has a leader.
func (b Borrower) follow(ctx context.Context) {
	borrowing, failing := false, false
	for pause := time.Duration(0); ctxtime.Sleep(ctx, pause) == nil && !b.Cluster.Connected(); {
		start := time.Now()
		lender := b.findLender(ctx)
		if lender == "" {
			// Members that refuse the connection respond immediately.
			pause = max(0, checkInterval-time.Since(start))
			continue
		}
		start = time.Now()
		err := b.borrow(ctx, lender)
		// A large state must not keep the lender busy.
		pause = max(minPause, time.Since(start))
		switch {
		case err != nil && !failing && ctx.Err() == nil:
			b.Log.WarnContext(ctx, "cannot get the routes from another host, retrying", "err", err)
		case err == nil && !borrowing:
			borrowing = true
			b.Log.InfoContext(ctx, "this host has no leader, and gets its routes from another host", "address", lender)
		}
		if failing = err != nil; failing {
			pause = max(pause, checkInterval)
		}
	}
}

// findLender returns the address of the first member that has a newer state, or "".
func (b Borrower) findLender(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	// After a restart, nginx's routes may be newer than anything but a current state.
	q := StateQuery{Current: true}
	if isRoutable(b.Cluster) {
		c, _, _ := b.Cluster.Newest()
		q = StateQuery{After: c.Index}
	}
	var lender string
	var first sync.Once
	var asking sync.WaitGroup
	for _, address := range b.Members() {
		asking.Go(func() {
			// Some members are unreachable, or this host would have a leader.
			if newer, err := b.Peers.Newer(ctx, address, q); newer && err == nil {
				first.Do(func() { lender = address })
				cancel()
			}
		})
	}
	asking.Wait()
	return lender
}

func (b Borrower) borrow(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	var snapshot bytes.Buffer
	err := b.Peers.State(ctx, address, &snapshot)
	if err == nil {
		err = b.Cluster.Borrow(&snapshot)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", address, err)
	}
	return nil
}
