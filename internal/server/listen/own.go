package listen

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/durable"
	"github.com/supervisord/supervisord/raftstore/pki"
)

// Names of the files in Own.Dir.
const (
	caFile        = "api-ca.pem"
	authorityFile = "api-authority.pem"
)

// Own issues the API's certificate if the operator provides none, and reissues
// it after two thirds of its lifetime. The certificate's key is never written
// to disk.
type Own struct {
	// Dir is the directory in which the CA certificate is written for clients.
	Dir string
	// Host is this host's name.
	Host string
	// Authority returns the cluster's CA. A host that others cannot join has
	// none, and gets a dedicated CA that is stored in Dir.
	Authority func() pki.Authority
	// Member is set if the host belongs to a cluster with a CA. Until the state is loaded, the dedicated
	// CA then signs the certificate, but does not replace the cluster's CA in the file.
	Member bool
	// Changed returns a channel that is closed when Authority may have changed. It may be nil.
	Changed func() <-chan struct{}
	// Now is the clock for issuing certificates.
	Now func() time.Time

	mu      sync.Mutex
	current *tls.Certificate
	issuer  []byte
	renewAt time.Time
}

// CAFile returns the path of the CA certificate with which clients verify the
// API.
func (o *Own) CAFile() string { return filepath.Join(o.Dir, caFile) }

// get returns the certificate for a connection.
func (o *Own) get(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	at := localIP(hello)
	a := o.Authority()
	provisional := len(a.Cert) == 0 && o.Member
	if len(a.Cert) == 0 {
		var err error
		if a, err = o.authority(); err != nil {
			return nil, fmt.Errorf("certificate of the API: %w", err)
		}
	}
	if now := o.Now(); o.current != nil && now.After(o.current.Leaf.NotBefore) && now.Before(o.renewAt) && bytes.Equal(a.Cert, o.issuer) && o.covers(at) {
		return o.current, nil
	}
	if !provisional && !bytes.Equal(a.Cert, o.issuer) {
		if err := durable.WriteFile(o.CAFile(), a.Cert, 0o644); err != nil {
			return nil, fmt.Errorf("CA of the API: %w", err)
		}
	}
	if err := o.issue(a, at); err != nil {
		return nil, fmt.Errorf("certificate of the API: %w", err)
	}
	return o.current, nil
}

// follow rewrites the CA file whenever the cluster's CA changes, until ctx is canceled. Clients need
// the file before their first connection.
func (o *Own) follow(ctx context.Context, log *slog.Logger) {
	for written := []byte(nil); o.Changed != nil; {
		changed := o.Changed()
		if ca := o.Authority().Cert; !bytes.Equal(ca, written) {
			if _, err := o.get(nil); err != nil {
				log.WarnContext(ctx, "cannot update the CA file of the API", "err", err)
			} else {
				written = ca
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// localIP returns the local address that a client connected to, or nil if there
// is no connection.
func localIP(hello *tls.ClientHelloInfo) net.IP {
	if hello == nil || hello.Conn == nil {
		return nil
	}
	if at, ok := hello.Conn.LocalAddr().(*net.TCPAddr); ok {
		return at.IP
	}
	return nil
}

// covers reports whether the current certificate is valid for an address. The
// host may have gained an address since it was issued.
func (o *Own) covers(at net.IP) bool {
	return at == nil || slices.ContainsFunc(o.current.Leaf.IPAddresses, at.Equal)
}

func (o *Own) issue(a pki.Authority, at net.IP) error {
	all, err := net.InterfaceAddrs()
	if err != nil {
		return fmt.Errorf("addresses of this host: %w", err)
	}
	var addresses []net.IP
	for _, address := range all {
		if n, ok := address.(*net.IPNet); ok {
			addresses = append(addresses, n.IP)
		}
	}
	if at != nil && !slices.ContainsFunc(addresses, at.Equal) {
		addresses = append(addresses, at)
	}
	key, request, err := pki.NewRequest()
	if err != nil {
		return err
	}
	cert, err := a.IssueNames(request, []string{"localhost", o.Host}, addresses, o.Now())
	if err != nil {
		return err
	}
	issued := pki.Identity{CA: a.Cert, Cert: cert, Key: key}
	pair, _, err := issued.TLS()
	if err != nil {
		return err
	}
	renewAt, err := issued.RenewAt()
	if err != nil {
		return err
	}
	o.current = &pair
	o.issuer = a.Cert
	o.renewAt = renewAt
	return nil
}

// authority returns the dedicated CA of a standalone host, creating it on first
// use.
func (o *Own) authority() (pki.Authority, error) {
	path := filepath.Join(o.Dir, authorityFile)
	text, err := os.ReadFile(path)
	if err == nil {
		key, cert := pem.Decode(text)
		if key == nil || len(cert) == 0 {
			return pki.Authority{}, fmt.Errorf("%s: expected a private key and its certificate; remove the file to regenerate it", path)
		}
		return pki.Authority{Cert: cert, Key: pem.EncodeToMemory(key)}, nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return pki.Authority{}, err
	}
	a, err := pki.NewAuthority(o.Host, o.Now())
	if err != nil {
		return a, err
	}
	return a, durable.WriteFile(path, slices.Concat(a.Key, a.Cert), 0o600)
}
