package resolve

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/cluster/seal"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// askTimeout is the timeout for one request for a key, and keyRetryDelay is the delay
	// between rounds of requests.
	askTimeout    = 2 * time.Second
	keyRetryDelay = 100 * time.Millisecond
	// fetchTimeout is how long a host tries to get a key before its daemon exits.
	fetchTimeout = 30 * time.Second
	// shareTimeout is how long a revision waits for the other hosts to get a new key.
	shareTimeout = 10 * time.Second
)

// KeyPeers requests keys from other hosts by address.
type KeyPeers interface {
	Key(ctx context.Context, address, id string) ([]byte, error)
}

// Keys ensures that the hosts have the key that seals revisions. A host cannot apply the
// Raft log without it.
type Keys struct {
	Host    string
	Ring    *seal.Ring
	Cluster follow.Cluster
	// Peers is nil in a single-host cluster. Addresses lists hosts to ask in addition to
	// those in the state.
	Peers     KeyPeers
	Addresses []string
	// Create ensures that the cluster has a key and that it is on this host.
	Create func(context.Context) error
	Log    *slog.Logger

	// shared is the ID of a key that most hosts are known to have.
	shared atomic.Pointer[string]
}

// Fetch ensures that this host has a key.
func (k *Keys) Fetch(ctx context.Context, c state.Cluster, id string) error {
	_, missing := k.Ring.Key(id)
	addresses := slices.Clone(k.Addresses)
	for h := range c.Hosts.Values() {
		if h.Name != k.Host && h.Peer != "" && !slices.Contains(addresses, h.Peer) {
			addresses = append(addresses, h.Peer)
		}
	}
	if missing == nil || k.Peers == nil || len(addresses) == 0 {
		return missing
	}
	k.Log.InfoContext(ctx, "requesting the key that encrypts revisions from the other hosts", "key", id)
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	for {
		for _, address := range addresses {
			key, err := k.ask(ctx, address, id)
			if err != nil {
				k.Log.DebugContext(ctx, "a host did not provide the key", "address", address, "err", err)
				continue
			}
			if got, err := k.Ring.Add(key); err != nil || got == id {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return missing
		case <-time.After(5 * keyRetryDelay):
		}
	}
}

func (k *Keys) ask(ctx context.Context, address, id string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return k.Peers.Key(ctx, address, id)
}

// Shared returns the ID of the active key once the other hosts have it. If a revision were
// sealed with a key that only this host has, losing the host would stop the cluster.
func (k *Keys) Shared(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, shareTimeout)
	defer cancel()
	if err := k.Create(ctx); err != nil {
		return "", err
	}
	var lacking []string
	for start := time.Now(); ; {
		c, _ := k.Cluster.Current()
		if known := k.shared.Load(); known != nil && *known == c.SealKey {
			return c.SealKey, nil
		}
		if c.SealKey != "" {
			var most bool
			most, lacking = k.holders(ctx, c)
			// A host that cannot get the key must not block every deploy.
			if ctx.Err() == nil && (len(lacking) == 0 || (most && time.Since(start) > askTimeout)) {
				if most {
					k.shared.Store(&c.SealKey)
				}
				return c.SealKey, nil
			}
		}
		select {
		case <-ctx.Done():
			return "", fmt.Errorf("the cluster's key has not reached the other hosts (%s): %w", strings.Join(lacking, ", "), ctx.Err())
		case <-time.After(keyRetryDelay):
		}
	}
}

// holders reports whether most of the permanent hosts that are not lost have the active key, and
// returns those that respond and lack it.
func (k *Keys) holders(ctx context.Context, c state.Cluster) (most bool, lacking []string) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	all := 1
	have := 1
	if c.InPool(k.Host) {
		all = 0
		have = 0
	}
	for _, h := range c.PermanentHosts() {
		if k.Peers == nil || h.Name == k.Host || h.Peer == "" || h.IsLost() {
			continue
		}
		all++
		wg.Go(func() {
			_, err := k.ask(ctx, h.Peer, c.SealKey)
			mu.Lock()
			defer mu.Unlock()
			if _, responded := errors.AsType[*exchange.RemoteError](err); responded {
				lacking = append(lacking, h.Name)
			} else if err == nil {
				have++
			}
		})
	}
	wg.Wait()
	slices.Sort(lacking)
	return 2*have > all, lacking
}
