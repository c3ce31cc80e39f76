package certs

import (
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/seal"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// keyTimeout is the timeout for requesting a key from another host.
	keyTimeout = 2 * time.Second
	// keyRetryDelay is the delay before requesting the key again.
	keyRetryDelay = 2 * time.Second
)

// keyring seals the secrets in the state and ensures that this host has the
// keys.
type keyring struct {
	host    string
	cluster Cluster
	peers   Peers // nil in a single-host cluster
	ring    *seal.Ring
	log     *slog.Logger
}

// Key returns a key that seals secrets in the state, on behalf of another host
// that lacks it.
func (k *Certifier) Key(_ context.Context, id string) ([]byte, error) { return k.keys.ring.Key(id) }

// Derive returns 32 secret bytes for a purpose. They are derived from the
// active key, so they are the same on all hosts, and they reveal nothing about
// the key.
func (k *Certifier) Derive(ctx context.Context, purpose string) ([]byte, error) {
	id, err := k.keys.ensure(ctx)
	if err != nil {
		return nil, err
	}
	secret, err := k.keys.ring.Key(id)
	if err != nil {
		return nil, err
	}
	return hkdf.Key(sha256.New, secret, nil, "supervisord: "+purpose, 32)
}

// watch fetches the active key from the other hosts whenever this host lacks
// it, which happens if the cluster predates the key or hosts joined
// concurrently.
func (k *keyring) watch(ctx context.Context) error {
	complained := ""
	have := ""
	for {
		c, changed := k.cluster.Current()
		var again <-chan time.Time
		if c.SealKey != have {
			if err := k.get(ctx, c); err != nil {
				// Wait for the retry delay, not the next state change, which is
				// too frequent.
				again = time.After(keyRetryDelay)
				changed = nil
				if ctx.Err() == nil && complained != err.Error() {
					complained = err.Error()
					k.log.WarnContext(ctx, "cannot get the cluster's encryption key yet", "err", err)
				}
			} else {
				have = c.SealKey
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-again:
		}
	}
}

// get ensures that the active key is on this host.
func (k *keyring) get(ctx context.Context, c state.Cluster) error {
	if k.ring.Has(c.SealKey) {
		return nil
	}
	if err := k.fetch(ctx, c); err != nil {
		return err
	}
	k.log.InfoContext(ctx, "received the cluster's encryption key", "key", c.SealKey)
	return nil
}

// fetch requests the active key from each host in turn until one has it.
func (k *keyring) fetch(ctx context.Context, c state.Cluster) error {
	var errs []error
	for h := range c.Hosts.Values() {
		if k.peers == nil || h.Name == k.host || h.Peer == "" || h.IsLost() {
			continue
		}
		key, err := k.ask(ctx, h.Peer, c.SealKey)
		if err == nil {
			var id string
			if id, err = k.ring.Add(key); err == nil && id != c.SealKey {
				err = fmt.Errorf("%s sent a different key", h.Name)
			}
		}
		if err == nil {
			return nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", h.Name, err))
	}
	return errors.Join(append(errs, k.missing(c.SealKey))...)
}

func (k *keyring) ask(ctx context.Context, address, id string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, keyTimeout)
	defer cancel()
	return k.peers.Key(ctx, address, id)
}

// missing returns the reason a key is unusable, or nil if it is usable.
func (k *keyring) missing(id string) error {
	_, err := k.ring.Key(id)
	return err
}

// ensure returns the ID of the active key, creating a key if there is none. On
// success the key is on this host.
func (k *keyring) ensure(ctx context.Context) (string, error) {
	c, _ := k.cluster.Current()
	if c.SealKey == "" {
		id, err := k.ring.Make()
		if err != nil {
			return "", err
		}
		err = k.cluster.Propose(ctx, state.SetSealKey{ID: id})
		// If the command was rejected, another host was first; use its key.
		if !errors.Is(err, state.ErrRefused) {
			return id, err
		}
		c, _ = k.cluster.Current()
	}
	if err := k.missing(c.SealKey); err == nil {
		return c.SealKey, nil
	}
	return c.SealKey, k.fetch(ctx, c)
}

// open decrypts sealed data.
func (k *keyring) open(s state.Sealed, as string) ([]byte, error) {
	return k.ring.Open(s.Key, s.Data, as)
}

// seal encrypts plain with the active key.
func (k *keyring) seal(ctx context.Context, plain []byte, as string) (state.Sealed, error) {
	id, err := k.ensure(ctx)
	if err != nil {
		return state.Sealed{}, err
	}
	data, err := k.ring.Seal(id, plain, as)
	return state.Sealed{Key: id, Data: data}, err
}
