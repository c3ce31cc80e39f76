package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"sync"
	"time"
)

// This file signs a browser in on behalf of an operator. The CLI requests
// a code from the daemon and prints it in a link. The browser exchanges the
// code for a key, which it then sends as a bearer token. A code is single-use
// and short-lived.
//
// Codes and keys are held only in memory, so restarting the daemon signs all
// browsers out. The package does not decide what a key allows.

// Lifetimes of codes and keys.
const (
	CodeTTL = 10 * time.Minute
	KeyTTL  = 12 * time.Hour
)

// maxSecrets limits the number of valid codes and the number of valid keys per
// name. At the limit, that name's secret that is closest to expiry is evicted.
const maxSecrets = 100

// SignInDesk issues codes and keys. The zero value is ready to use. A Desk is safe
// for concurrent use.
type SignInDesk struct {
	mu    sync.Mutex
	codes secrets
	keys  secrets
}

// Grant describes on whose behalf a code and its key were issued.
type Grant struct {
	// Name and Role are the identity and role of the key's holder.
	Name, Role string
	// TokenHash identifies the API token that requested the code, if any.
	TokenHash string
	// NotAfter, unless it is zero, limits the lifetime of the code and the key.
	NotAfter time.Time
	// SignOuts is the number of times that all browsers had been signed out when the
	// code was issued.
	SignOuts uint64
}

// CodeFor returns a new code for a grant, and its expiry time.
func (d *SignInDesk) CodeFor(g Grant, now time.Time) (code string, expires time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.codes.issue(g, now, CodeTTL)
}

// Redeem exchanges a code for a key. It returns false if the code is unknown,
// used or expired.
func (d *SignInDesk) Redeem(code string, now time.Time) (key string, expires time.Time, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	found, ok := d.codes.lookup(code, now)
	if !ok {
		return "", time.Time{}, false
	}
	d.codes.forget(code)
	key, expires = d.keys.issue(found.grant, now, KeyTTL)
	return key, expires, true
}

// Lookup returns the grant and the expiry time of a valid key.
func (d *SignInDesk) Lookup(key string, now time.Time) (g Grant, expires time.Time, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	found, ok := d.keys.lookup(key, now)
	return found.grant, found.expires, ok
}

// Forget revokes a key immediately.
func (d *SignInDesk) Forget(key string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.keys.forget(key)
}

// ForgetAll revokes all codes and keys.
func (d *SignInDesk) ForgetAll() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.codes = nil
	d.keys = nil
}

// secrets is keyed by the hash of each secret. Looking up by hash prevents timing
// from leaking the secret.
type secrets map[[sha256.Size]byte]secret

type secret struct {
	grant   Grant
	expires time.Time
}

func (s *secrets) issue(g Grant, now time.Time, ttl time.Duration) (string, time.Time) {
	if *s == nil {
		*s = secrets{}
	}
	s.makeRoom(g.Name, now)
	text := rand.Text()
	expires := now.Add(ttl)
	if !g.NotAfter.IsZero() && g.NotAfter.Before(expires) {
		expires = g.NotAfter
	}
	(*s)[sha256.Sum256([]byte(text))] = secret{g, expires}
	return text, expires
}

func (s secrets) makeRoom(name string, now time.Time) {
	var first [sha256.Size]byte
	count := 0
	for hash, one := range s {
		switch {
		case !now.Before(one.expires):
			delete(s, hash)
		case one.grant.Name == name:
			if count++; count == 1 || one.expires.Before(s[first].expires) {
				first = hash
			}
		}
	}
	if count >= maxSecrets {
		delete(s, first)
	}
}

func (s secrets) lookup(text string, now time.Time) (secret, bool) {
	found, ok := s[sha256.Sum256([]byte(text))]
	if !ok || !now.Before(found.expires) {
		return secret{}, false
	}
	return found, true
}

func (s secrets) forget(text string) { delete(s, sha256.Sum256([]byte(text))) }
