package relay

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/supervisord/supervisord/raftstore/pki"
)

// protocol is the ALPN protocol that both sides must offer. A new protocol
// version gets a new name.
const protocol = "supervisord-link/1"

// trust holds this host's identity, which the daemon renews in dir.
type trust struct {
	dir string

	// sessions lets a local proxy resume TLS sessions with a gateway and skip
	// the costly part of the handshake, because some applications connect for
	// every request. The peer's identity and the denylist are still checked
	// every time.
	sessions tls.ClientSessionCache

	mu    sync.Mutex
	pair  tls.Certificate
	roots *x509.CertPool
	// keys holds a gateway's session ticket keys, newest first.
	keys [][32]byte
}

// maxSessions exceeds the number of gateways that a local proxy uses.
const maxSessions = 64

func newTrust(dir string) (*trust, error) {
	t := &trust{dir: dir, sessions: tls.NewLRUClientSessionCache(maxSessions)}
	return t, t.load()
}

func (t *trust) load() error {
	i, err := pki.LoadIdentity(t.dir)
	if err != nil {
		return err
	}
	pair, roots, err := i.TLS()
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pair = pair
	t.roots = roots
	var key [32]byte
	_, _ = rand.Read(key[:]) // never fails
	// Keep the previous key, so that a session survives one rotation.
	t.keys = append([][32]byte{key}, t.keys[:min(1, len(t.keys))]...)
	return nil
}

// renewEvery is the interval at which the identity is reloaded. The daemon
// renews it a month before it expires.
const renewEvery = time.Minute

func (t *trust) follow(ctx context.Context, log *slog.Logger) error {
	tick := time.NewTicker(renewEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		if err := t.load(); err != nil {
			log.ErrorContext(ctx, "cannot read this host's certificate; the previous one stays in use", "err", err)
		}
	}
}

// config returns the TLS configuration for one side of a connection. The
// welcome function accepts or rejects the peer by its ID.
func (t *trust) config(use x509.ExtKeyUsage, welcome func(pki.Peer) error) *tls.Config {
	t.mu.Lock()
	defer t.mu.Unlock()
	roots := t.roots
	c := &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{t.pair}, NextProtos: []string{protocol},
		// Servers are identified by the IDs in their certificates rather than
		// by host names. VerifyConnection checks them on both sides.
		InsecureSkipVerify: true, ClientAuth: tls.RequireAnyClientCert, ClientSessionCache: t.sessions,
		// Small initial records only help browsers, and each costs a system
		// call.
		DynamicRecordSizingDisabled: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			if s.NegotiatedProtocol != protocol {
				return errors.New("it does not speak " + protocol)
			}
			p, err := verify(s, roots, use)
			if err != nil {
				return err
			}
			return welcome(p)
		},
	}
	c.SetSessionTicketKeys(t.keys)
	return c
}

// verify verifies the peer's certificate and returns its identity.
func verify(s tls.ConnectionState, roots *x509.CertPool, use x509.ExtKeyUsage) (pki.Peer, error) {
	if len(s.PeerCertificates) == 0 {
		return pki.Peer{}, errors.New("it has no certificate")
	}
	cert := s.PeerCertificates[0]
	if _, err := cert.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{use}}); err != nil {
		return pki.Peer{}, fmt.Errorf("its certificate does not belong to this cluster: %w", err)
	}
	return pki.PeerOf(cert)
}
