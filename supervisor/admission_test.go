package supervisor

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/raftstore/pki"
	"github.com/supervisord/supervisord/raftstore/wire"
)

// An attacker uses a stolen token of a two-host cluster.
func TestATokenIsWorthOneCertificateThatCanBeRevoked(t *testing.T) {
	t.Parallel()
	testenv.CI(t)
	a, b := newTestHost(t, "a"), newTestHost(t, "b")
	to, token := opened(t, a)
	join := func(dir, host, token string) error {
		_, err := membership.Join(t.Context(), membership.JoinOptions{StateDir: dir, Host: host, Advertise: freeAddress(t), To: to, Token: token})
		return err
	}
	if err := join(b.dir, "b", token); err != nil {
		t.Fatal(err)
	}
	b.start()
	eventually(t, "two hosts", func() string { return b.sees(1, 2) })

	// A host's ID is not secret, since its certificate shows it.
	thief := t.TempDir()
	id, err := os.ReadFile(filepath.Join(a.dir, "server-id"))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(thief, "server-id"), id, 0o600); err != nil {
		t.Fatal(err)
	}
	second, _, err := membership.NewToken(t.Context(), a.node.Cluster, time.Hour, 1)
	if err != nil {
		t.Fatal(err)
	}
	if err := join(thief, "x", second.String()); err == nil || !strings.Contains(err.Error(), `is already host "a"`) {
		t.Errorf("as the host a: %v", err)
	}
	if err := join(t.TempDir(), "x", token); err == nil || !strings.Contains(err.Error(), "has already been used") {
		t.Errorf("with a token that was used: %v", err)
	}

	// An unused token admits whoever holds it, until the theft is noticed.
	thief = t.TempDir()
	if err := join(thief, "x", second.String()); err != nil {
		t.Fatal(err)
	}
	calls := caller(t, thief)
	if err := calls.Ping(t.Context(), to); err != nil {
		t.Fatalf("with a certificate that is valid: %v", err)
	}
	revoke(t, a, "x")
	if err := calls.Ping(t.Context(), to); err == nil {
		t.Error("a revoked certificate is still accepted")
	}

	// A member host continues with a new certificate.
	old, err := b.wire.Identity().Serial()
	if err != nil {
		t.Fatal(err)
	}
	revoke(t, a, "b")
	eventually(t, "b has another certificate, and the old one is revoked", func() string {
		c, _ := a.node.Cluster.Current()
		if now, err := b.wire.Identity().Serial(); err != nil || now == old {
			return "it has the same"
		}
		if was, _ := c.HostCertificates.Get(old); !was.IsRevoked() {
			return "the old one is valid"
		}
		return b.sees(1, 2)
	})
}

// opened starts the first host of a cluster and returns what another host needs
// to join.
func opened(t *testing.T, h *testHost) (address, token string) {
	t.Helper()
	invitation, err := membership.Init(t.Context(), membership.InitOptions{StateDir: h.dir, Host: h.name, Advertise: freeAddress(t), TokenTTL: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	h.start()
	eventually(t, "the token is in force", func() string {
		if c, _ := h.node.Cluster.Current(); c.Tokens.Len() == 0 {
			return "not there"
		}
		return ""
	})
	return invitation.Address, invitation.Token
}

// caller returns a client that uses the certificate in a state directory.
func caller(t *testing.T, dir string) *peer.Client {
	t.Helper()
	identity, err := pki.LoadIdentity(membership.IdentityPath(dir))
	if err != nil {
		t.Fatal(err)
	}
	address := freeAddress(t)
	w, err := wire.Listen(wire.Options{Listen: address, Advertise: address, Identity: identity, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = w.Close() })
	return peer.NewClient(w.Client())
}

// revoke revokes a host's current certificate.
func revoke(t *testing.T, on *testHost, host string) {
	t.Helper()
	eventually(t, "the certificate of "+host+" is known", func() string {
		c, _ := on.node.Cluster.Current()
		for cert := range c.HostCertificates.Values() {
			if cert.Host != host || cert.IsRevoked() {
				continue
			}
			if err := on.node.Cluster.Propose(t.Context(), state.RevokeHostCertificate{Serial: cert.Serial}); err != nil {
				return err.Error()
			}
			return ""
		}
		return "there is none"
	})
}
