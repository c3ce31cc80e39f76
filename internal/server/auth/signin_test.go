package auth

import (
	"testing"
	"time"
)

func TestACodeWorksOnceAndExpires(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	var d SignInDesk
	code, expires := d.CodeFor(Grant{}, now)
	if !expires.Equal(now.Add(CodeTTL)) {
		t.Errorf("the code expires at %s", expires)
	}
	if _, _, ok := d.Redeem("something else", now); ok {
		t.Error("an unknown code is taken")
	}
	key, expires, ok := d.Redeem(code, now.Add(CodeTTL-time.Second))
	if !ok || !isValid(&d, key, now) {
		t.Fatalf("the code gives no key that works: %v", ok)
	}
	if isValid(&d, code, now) {
		t.Error("the code itself works as a key")
	}
	if _, _, again := d.Redeem(code, now); again {
		t.Error("the code works twice")
	}
	if isValid(&d, key, expires) || !isValid(&d, key, expires.Add(-time.Second)) {
		t.Error("the key does not end when it was said to")
	}
	d.Forget(key)
	if isValid(&d, key, now) {
		t.Error("the key works after signing out")
	}
	late, _ := d.CodeFor(Grant{}, now)
	if _, _, ok := d.Redeem(late, now.Add(CodeTTL)); ok {
		t.Error("an expired code is taken")
	}
}

// The newest keys stay valid no matter how many are requested.
func TestTheNewestKeysRemain(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	var d SignInDesk
	var keys []string
	for n := range 3 * maxSecrets {
		at := now.Add(time.Duration(n) * time.Second)
		code, _ := d.CodeFor(Grant{}, at)
		key, _, _ := d.Redeem(code, at)
		keys = append(keys, key)
	}
	if len(d.keys) != maxSecrets {
		t.Errorf("%d keys are kept, want %d", len(d.keys), maxSecrets)
	}
	end := now.Add(3 * maxSecrets * time.Second)
	if isValid(&d, keys[0], end) || !isValid(&d, keys[len(keys)-1], end) {
		t.Error("the oldest keys do not go first")
	}
}

func isValid(d *SignInDesk, key string, now time.Time) bool {
	_, _, ok := d.Lookup(key, now)
	return ok
}
