package certs

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/seal"
	"github.com/supervisord/supervisord/internal/ingress/certs/certstest"
	"github.com/supervisord/supervisord/internal/state"
)

// clusterAt is a Cluster that has only a time.
type clusterAt struct {
	Cluster
	now time.Time
}

func (c clusterAt) Now() time.Time { return c.now }

func TestDomainCertificateIsChecked(t *testing.T) {
	ring, ca := seal.New(t.TempDir()), certstest.NewAuthority(t)
	id, err := ring.Make()
	if err != nil {
		t.Fatal(err)
	}
	chain, key := ca.Issue(t, "shop.test")
	_, otherKey := ca.Issue(t, "shop.test")
	for name, tc := range map[string]struct {
		domain, key string
		after       time.Duration
		served      bool
	}{
		"valid":         {"shop.test", key, 0, true},
		"expired":       {"shop.test", key, 48 * time.Hour, true},
		"not yet valid": {"shop.test", key, -48 * time.Hour, false},
		"another name":  {"other.test", key, 0, false},
		"another key":   {"shop.test", otherKey, 0, false},
	} {
		sealed, err := ring.Seal(id, []byte(tc.key), sealedKey(tc.domain))
		if err != nil {
			t.Fatal(err)
		}
		k := &Certifier{cluster: clusterAt{now: time.Now().Add(tc.after)}, keys: &keyring{ring: ring}}
		cert := state.Certificate{Name: tc.domain, Chain: chain, Key: state.Sealed{Key: id, Data: sealed}}
		got, err := k.openDomain(state.Domain{Name: tc.domain, Certificate: cert})
		if (err == nil) != tc.served || (string(got) == tc.key) != tc.served {
			t.Errorf("%s: got a key of %d bytes, %v", name, len(got), err)
		}
	}
}
