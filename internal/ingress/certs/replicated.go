package certs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// replicated implements Store on the replicated state. It seals values before
// storing them.
type replicated struct{ *Certifier }

var _ Store = replicated{}

func sealedBlob(key string) string { return "blob/" + key }

func sealedKey(name string) string { return "certificate/" + name }

// Load implements Store.
func (s replicated) Load(key string) (File, error) {
	c, _ := s.cluster.Current()
	b, ok := c.Blobs.Get(key)
	if !ok {
		return File{}, fmt.Errorf("%s: %w", key, fs.ErrNotExist)
	}
	data, err := s.keys.open(b.Data, sealedBlob(key))
	return File{Data: data, Modified: b.Modified}, err
}

// List implements Store.
func (s replicated) List(dir string) []string {
	c, _ := s.cluster.Current()
	var out []string
	for key := range c.Blobs.Prefix(dir + "/") {
		out = append(out, key)
	}
	return out
}

// Changed implements Store.
func (s replicated) Changed() <-chan struct{} {
	_, changed := s.cluster.Current()
	return changed
}

// Put implements Store.
func (s replicated) Put(ctx context.Context, key string, value []byte) error {
	data, err := s.keys.seal(ctx, value, sealedBlob(key))
	if err != nil {
		return err
	}
	return s.propose(ctx, state.PutBlob{Key: key, Data: data, Size: int64(len(value))})
}

// Delete implements Store.
func (s replicated) Delete(ctx context.Context, key string) error {
	return s.propose(ctx, state.DeleteBlob{Key: key})
}

// Lock implements Store. After the proposal commits, it reads the lock back
// from this host's state.
func (s replicated) Lock(ctx context.Context, name, owner string, lease time.Duration) (uint64, error) {
	owner = s.host + "/" + owner
	err := s.propose(ctx, state.TakeLock{Name: name, Owner: owner, For: lease})
	if errors.Is(err, state.ErrRefused) {
		return 0, fmt.Errorf("%w: %w", ErrHeld, err)
	}
	if err != nil {
		return 0, err
	}
	c, _ := s.cluster.Current()
	l, ok := c.Locks.Get(name)
	if !ok || l.Owner != owner {
		return 0, fmt.Errorf("%w, or it has not replicated to this host yet", ErrHeld)
	}
	return l.Token, nil
}

// Unlock implements Store.
func (s replicated) Unlock(ctx context.Context, name, owner string) error {
	return s.propose(ctx, state.ReleaseLock{Name: name, Owner: s.host + "/" + owner})
}

// Certificate implements Store.
func (s replicated) Certificate(name string) (Bundle, error) {
	c, _ := s.cluster.Current()
	cert, ok := c.Certificates.Get(name)
	if !ok {
		return Bundle{}, fmt.Errorf("certificate of %s: %w", name, fs.ErrNotExist)
	}
	return s.bundle(cert)
}

func (s replicated) bundle(cert state.Certificate) (Bundle, error) {
	key, err := s.keys.open(cert.Key, sealedKey(cert.Name))
	return Bundle{Chain: []byte(cert.Chain), Key: key, CA: cert.CA, Meta: cert.Meta}, err
}

// Keep implements Store. It rejects a certificate that could not be served.
func (s replicated) Keep(ctx context.Context, name string, b Bundle, lock string, token uint64) error {
	return s.keep(ctx, name, b, &state.Fence{Lock: lock, Token: token})
}

func (k *Certifier) keep(ctx context.Context, name string, b Bundle, fence *state.Fence) error {
	cert, err := k.sealed(ctx, name, b)
	if err != nil {
		return err
	}
	return k.propose(ctx, state.KeepCertificate{Certificate: cert, Fence: fence})
}

// sealed checks a bundle, and returns it in the form that the state stores.
func (k *Certifier) sealed(ctx context.Context, name string, b Bundle) (state.Certificate, error) {
	info, err := Check(b.Chain, b.Key, name, k.cluster.Now())
	if err != nil {
		return state.Certificate{}, err
	}
	key, err := k.keys.seal(ctx, b.Key, sealedKey(name))
	if err != nil {
		return state.Certificate{}, err
	}
	cert := state.Certificate{
		Name: name, Chain: string(b.Chain), Key: key, CA: b.CA, Meta: b.Meta,
		Names: info.Names, Issuer: info.Issuer, Fingerprint: info.Fingerprint, NotBefore: info.NotBefore, NotAfter: info.NotAfter,
	}
	if b.CA != "" {
		cert.RenewAt = RenewAt(info)
	}
	return cert, nil
}

// propose commits one command.
func (k *Certifier) propose(ctx context.Context, cmd state.Command) error {
	return k.cluster.Propose(ctx, cmd)
}
