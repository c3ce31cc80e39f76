package certs

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/caddyserver/certmagic"
)

const (
	// lease is the lock lease, which limits how long a crashed host blocks the
	// others.
	lease = 15 * time.Second
	// lockRetryInterval is the retry interval for a lock held by another owner.
	lockRetryInterval = 500 * time.Millisecond
)

// storage adapts a Store to certmagic.Storage for one CA.
//
// certmagic stores a certificate's key, chain and metadata one at a time.
// storage activates all three together while the lock is held, so no host ever
// sees a chain with the wrong key.
type storage struct {
	store Store
	ca    string
	// issuer is certmagic's name for the CA.
	issuer string
	// rehearsal makes the storage neither store nor find certificates.
	rehearsal bool

	mu sync.Mutex
	// parts holds the parts of each certificate stored so far, keyed by
	// directory.
	parts map[string]map[string][]byte
	held  map[string]*heldLock
}

type heldLock struct {
	owner string
	token uint64
	stop  context.CancelFunc
	done  chan struct{}
}

var _ certmagic.Storage = (*storage)(nil)

func newStorage(s Store, ca, issuer string, rehearsal bool) *storage {
	return &storage{store: s, ca: ca, issuer: issuer, rehearsal: rehearsal, parts: map[string]map[string][]byte{}, held: map[string]*heldLock{}}
}

// lockName prefixes name so that different CAs use different locks.
func (s *storage) lockName(name string) string { return s.issuer + "/" + name }

// Lock implements certmagic.Locker. The lease is renewed until Unlock. An owner
// that loses the lease anyway cannot store the certificate it orders.
func (s *storage) Lock(ctx context.Context, name string) error {
	owner := rand.Text()
	for {
		token, err := s.store.Lock(ctx, s.lockName(name), owner, lease)
		if err == nil {
			s.hold(ctx, name, owner, token)
			return nil
		}
		if !errors.Is(err, ErrHeld) {
			return fmt.Errorf("lock %s: %w", name, err)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("lock %s: %w", name, errors.Join(err, ctx.Err()))
		case <-time.After(lockRetryInterval):
		}
	}
}

func (s *storage) hold(ctx context.Context, name, owner string, token uint64) {
	ctx, stop := context.WithCancel(ctx)
	l := &heldLock{owner: owner, token: token, stop: stop, done: make(chan struct{})}
	s.mu.Lock()
	s.held[name] = l
	s.mu.Unlock()
	go func() {
		defer close(l.done)
		tick := time.NewTicker(lease / 3)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			if _, err := s.store.Lock(ctx, s.lockName(name), owner, lease); errors.Is(err, ErrHeld) {
				return
			}
		}
	}()
}

// Unlock implements certmagic.Locker.
func (s *storage) Unlock(ctx context.Context, name string) error {
	s.mu.Lock()
	l := s.held[name]
	delete(s.held, name)
	s.mu.Unlock()
	if l == nil {
		return fmt.Errorf("unlock %s: %w", name, fs.ErrNotExist)
	}
	l.stop()
	<-l.done
	return s.store.Unlock(ctx, s.lockName(name), l.owner)
}

// ofCertificate reports whether key is part of a certificate from this CA. It
// returns the certificate's directory and the part: ".key", ".crt" or ".json".
func (s *storage) ofCertificate(key string) (dir, part string, ok bool) {
	dir = path.Dir(key)
	if path.Dir(dir) != certmagic.StorageKeys.CertsPrefix(s.issuer) {
		return "", "", false
	}
	return dir, path.Ext(key), true
}

// Store implements certmagic.Storage.
func (s *storage) Store(ctx context.Context, key string, value []byte) error {
	dir, part, ok := s.ofCertificate(key)
	if !ok {
		return s.store.Put(ctx, key, value)
	}
	if s.rehearsal {
		return nil
	}
	s.mu.Lock()
	if s.parts[dir] == nil {
		s.parts[dir] = map[string][]byte{}
	}
	parts := s.parts[dir]
	parts[part] = value
	if len(parts) < 3 {
		s.mu.Unlock()
		return nil
	}
	delete(s.parts, dir)
	name := unsafeName(path.Base(dir))
	lock := "issue_cert_" + name
	held := s.held[lock]
	s.mu.Unlock()
	if held == nil {
		return fmt.Errorf("store the certificate of %s: its lock is not held", name)
	}
	return s.store.Keep(ctx, name, Bundle{Chain: parts[".crt"], Key: parts[".key"], Meta: parts[".json"], CA: s.ca}, s.lockName(lock), held.token)
}

// unsafeName converts a name in a certmagic storage key back to a host name,
// restoring the wildcard.
func unsafeName(safe string) string {
	if rest, ok := strings.CutPrefix(safe, "wildcard_"); ok {
		return "*" + rest
	}
	return safe
}

// Load implements certmagic.Storage.
func (s *storage) Load(_ context.Context, key string) ([]byte, error) {
	dir, part, ok := s.ofCertificate(key)
	if !ok {
		f, err := s.store.Load(key)
		return f.Data, err
	}
	b, err := s.certificate(dir)
	if err != nil {
		return nil, err
	}
	switch part {
	case ".crt":
		return b.Chain, nil
	case ".key":
		return b.Key, nil
	}
	return b.Meta, nil
}

// certificate returns the certificate for a directory, if this CA issued it.
func (s *storage) certificate(dir string) (Bundle, error) {
	name := unsafeName(path.Base(dir))
	if s.rehearsal {
		return Bundle{}, fmt.Errorf("certificate of %s: %w", name, fs.ErrNotExist)
	}
	b, err := s.store.Certificate(name)
	if err == nil && b.CA != s.ca {
		err = fmt.Errorf("certificate of %s by %s: %w", name, s.ca, fs.ErrNotExist)
	}
	return b, err
}

// Delete implements certmagic.Storage. It does not remove certificates.
func (s *storage) Delete(ctx context.Context, key string) error {
	if dir, _, ok := s.ofCertificate(key); ok {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.parts, dir)
		return nil
	}
	return s.store.Delete(ctx, key)
}

// Exists implements certmagic.Storage.
func (s *storage) Exists(ctx context.Context, key string) bool {
	_, err := s.Stat(ctx, key)
	return err == nil
}

// List implements certmagic.Storage.
func (s *storage) List(_ context.Context, dir string, recursive bool) ([]string, error) {
	var out []string
	seen := map[string]bool{}
	for _, key := range s.store.List(dir) {
		if !recursive {
			rest := strings.TrimPrefix(key, dir+"/")
			key = path.Join(dir, strings.SplitN(rest, "/", 2)[0])
		}
		if !seen[key] {
			seen[key] = true
			out = append(out, key)
		}
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("list %s: %w", dir, fs.ErrNotExist)
	}
	return out, nil
}

// Stat implements certmagic.Storage.
func (s *storage) Stat(ctx context.Context, key string) (certmagic.KeyInfo, error) {
	if _, _, ok := s.ofCertificate(key); ok {
		data, err := s.Load(ctx, key)
		return certmagic.KeyInfo{Key: key, Size: int64(len(data)), IsTerminal: true}, err
	}
	f, err := s.store.Load(key)
	if err == nil {
		return certmagic.KeyInfo{Key: key, Size: int64(len(f.Data)), Modified: f.Modified, IsTerminal: true}, nil
	}
	if errors.Is(err, fs.ErrNotExist) && len(s.store.List(key)) > 0 {
		return certmagic.KeyInfo{Key: key}, nil
	}
	return certmagic.KeyInfo{}, err
}
