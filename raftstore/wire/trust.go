package wire

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/supervisord/supervisord/raftstore/pki"
)

// trust is an identity parsed for use with TLS.
type trust struct {
	identity pki.Identity
	pair     tls.Certificate
	roots    *x509.CertPool
	// named caches the certificate for JoinServerName.
	named atomic.Pointer[tls.Certificate]
}

// Identity returns the current identity.
func (w *Wire) Identity() pki.Identity { return w.trust.Load().identity }

// SetIdentity replaces the identity for subsequent handshakes.
func (w *Wire) SetIdentity(i pki.Identity) error {
	pair, roots, err := i.TLS()
	if err != nil {
		return fmt.Errorf("wire: %w", err)
	}
	w.trust.Store(&trust{identity: i, pair: pair, roots: roots})
	return nil
}

// server returns the TLS configuration for incoming connections.
func (t *trust) server(o Options) *tls.Config {
	conf := &tls.Config{
		MinVersion: tls.VersionTLS13, Time: o.Now, Certificates: []tls.Certificate{t.pair},
		SessionTicketsDisabled: true,
		ClientAuth:             tls.RequireAndVerifyClientCert, ClientCAs: t.roots,
		NextProtos:       []string{protoRaft, protoRPC},
		VerifyConnection: func(s tls.ConnectionState) error { return checkPeer(s, o.Denied) },
	}
	conf.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		switch {
		case hello.ServerName == JoinServerName:
			return &tls.Config{
				MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true, NextProtos: []string{protoHTTP},
				GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return t.joinCertificate(o) },
			}, nil
		case slices.Equal(hello.SupportedProtos, []string{protoJoin}):
			open := conf.Clone()
			open.GetConfigForClient = nil
			open.ClientAuth = tls.NoClientCert
			open.ClientCAs = nil
			open.VerifyConnection = nil
			open.NextProtos = []string{protoJoin}
			return open, nil
		case !slices.ContainsFunc(hello.SupportedProtos, func(p string) bool { return p == protoRaft || p == protoRPC }):
			return nil, errors.New("it supports none of the cluster protocols")
		}
		return nil, nil
	}
	return conf
}

// joinCertificate returns a certificate for JoinServerName. A server's own certificate has no name
// that an HTTPS client could verify.
func (t *trust) joinCertificate(o Options) (*tls.Certificate, error) {
	const margin = 12 * time.Hour
	now := o.Now()
	if c := t.named.Load(); c != nil && now.Sub(c.Leaf.NotBefore) > margin && c.Leaf.NotAfter.Sub(now) > margin {
		return c, nil
	}
	if o.Authority == nil {
		return nil, errors.New("this server does not serve HTTPS")
	}
	key, request, err := pki.NewRequest()
	if err != nil {
		return nil, err
	}
	ca := o.Authority()
	cert, err := ca.IssueNames(request, []string{JoinServerName}, nil, now)
	if err != nil {
		return nil, err
	}
	pair, _, err := pki.Identity{CA: ca.Cert, Cert: cert, Key: key}.TLS()
	if err != nil {
		return nil, err
	}
	t.named.Store(&pair)
	return &pair, nil
}

// client returns the TLS configuration for connecting to another server.
// Servers are identified by certificate, not by hostname.
func (t *trust) client(proto string, o Options) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{t.pair}, NextProtos: []string{proto},
		InsecureSkipVerify: true, // VerifyConnection verifies without a hostname.
		VerifyConnection: func(s tls.ConnectionState) error {
			if err := chain(s.PeerCertificates, t.roots, o.Now()); err != nil {
				return err
			}
			return checkPeer(s, o.Denied)
		},
	}
}

// chain verifies that a server's certificate was issued by the CA.
func chain(certs []*x509.Certificate, roots *x509.CertPool, now time.Time) error {
	if len(certs) == 0 {
		return errors.New("it has no certificate")
	}
	_, err := certs[0].Verify(x509.VerifyOptions{Roots: roots, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}})
	return err
}

// checkPeer verifies that the peer is a server that has not been removed.
func checkPeer(s tls.ConnectionState, denied func(Peer) bool) error {
	peer, err := pki.PeerOf(s.PeerCertificates[0])
	if err != nil {
		return err
	}
	if denied(peer) {
		return removedError(peer.Server)
	}
	return nil
}

// admission returns the TLS configuration for a host that has no certificate
// yet. It trusts only servers of the CA that its token names.
func admission(fingerprint string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{protoJoin},
		InsecureSkipVerify: true, // VerifyConnection checks the fingerprint.
		VerifyConnection: func(s tls.ConnectionState) error {
			for _, c := range s.PeerCertificates {
				if c.IsCA && pki.FingerprintOf(c.Raw) == fingerprint {
					roots := x509.NewCertPool()
					roots.AddCert(c)
					return chain(s.PeerCertificates, roots, time.Now())
				}
			}
			return errors.New("it does not belong to the cluster that issued the token")
		},
	}
}

// strangers logs rejected connections, with rate limiting because there may be
// many.
type strangers struct {
	log *slog.Logger

	mu    sync.Mutex
	count int
	told  time.Time
}

const tellStrangers = 10 * time.Second

func (s *strangers) turnedAway(from net.Addr, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count++
	if time.Since(s.told) < tellStrangers {
		return
	}
	s.log.Info("refused a connection", "from", from, "err", err, "since_last_told", s.count)
	s.count = 0
	s.told = time.Now()
}
