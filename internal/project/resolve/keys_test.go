package resolve_test

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/cluster/seal"
	"github.com/supervisord/supervisord/internal/project/resolve"
	"github.com/supervisord/supervisord/internal/state"
)

// slowPeer has a key from its third request on.
type slowPeer struct {
	ring     *seal.Ring
	requests atomic.Int32
}

func (p *slowPeer) Key(_ context.Context, address, id string) ([]byte, error) {
	if p.requests.Add(1) < 3 {
		return nil, &exchange.RemoteError{Address: address, Message: "no such key"}
	}
	return p.ring.Key(id)
}

func newKeys(t *testing.T) (keys *resolve.Keys, peer *slowPeer, id string) {
	k, peer := replicatest.New(t, "a"), &slowPeer{ring: seal.New(t.TempDir())}
	id, err := peer.ring.Make()
	must(t, err)
	k.Must(t, state.RegisterHost{Name: "b", Server: "b", Peer: "b:7946", Format: state.Format}, state.SetSealKey{ID: id})
	return &resolve.Keys{
		Host: "a", Ring: seal.New(t.TempDir()), Cluster: k, Peers: peer, Log: slog.New(slog.DiscardHandler),
		Create: func(context.Context) error { return nil },
	}, peer, id
}

func TestKeyIsUsedOnlyOnceOthersHaveIt(t *testing.T) {
	t.Parallel()
	keys, peer, id := newKeys(t)
	for range 2 {
		if got, err := keys.Shared(t.Context()); got != id || err != nil || peer.requests.Load() != 3 {
			t.Errorf("key %q after %d requests: %v", got, peer.requests.Load(), err)
		}
	}
}

func TestMissingKeyIsFetched(t *testing.T) {
	t.Parallel()
	keys, _, id := newKeys(t)
	c, _ := keys.Cluster.Current()
	if err := keys.Fetch(t.Context(), c, id); err != nil || !keys.Ring.Has(id) {
		t.Errorf("the key was not fetched: %v", err)
	}
	keys.Peers = nil
	if _, missing := errors.AsType[*seal.MissingKeyError](keys.Fetch(t.Context(), c, "0123456789abcdef")); !missing {
		t.Error("a single host does not report its missing key")
	}
}
