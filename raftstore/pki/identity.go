package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/supervisord/supervisord/internal/base/durable"
)

// identityFile holds the key, the certificate and the CA together, so that they
// are replaced atomically.
const identityFile = "identity.pem"

// Identity is a server's CA certificate, certificate and key, in PEM format.
type Identity struct{ CA, Cert, Key []byte }

// NewRequest generates a key and a certificate request for it.
func NewRequest() (key, request []byte, err error) {
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("generate a key: %w", err)
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, k)
	if err != nil {
		return nil, nil, fmt.Errorf("create a certificate request: %w", err)
	}
	key, err = encodeKey(k)
	return key, encode("CERTIFICATE REQUEST", der), err
}

// ID returns the server ID.
func (i Identity) ID() (string, error) {
	c, err := parseCertificate(i.Cert)
	if err != nil {
		return "", err
	}
	return ServerOf(c)
}

// Serial returns the certificate's serial number.
func (i Identity) Serial() (string, error) {
	c, err := parseCertificate(i.Cert)
	if err != nil {
		return "", err
	}
	return SerialOf(c), nil
}

// Expires returns when the certificate expires.
func (i Identity) Expires() (time.Time, error) {
	c, err := parseCertificate(i.Cert)
	if err != nil {
		return time.Time{}, err
	}
	return c.NotAfter, nil
}

// RenewAt returns the time at which two thirds of the certificate's lifetime
// have passed.
func (i Identity) RenewAt() (time.Time, error) {
	c, err := parseCertificate(i.Cert)
	if err != nil {
		return time.Time{}, err
	}
	return c.NotAfter.Add(-serverLife / 3), nil
}

// TLS returns the certificate for connections and a pool with only the CA. The
// chain includes the CA, so that a joining host can identify the cluster.
func (i Identity) TLS() (tls.Certificate, *x509.CertPool, error) {
	pair, err := tls.X509KeyPair(append(append([]byte{}, i.Cert...), i.CA...), i.Key)
	if err != nil {
		return tls.Certificate{}, nil, fmt.Errorf("certificate and key: %w", err)
	}
	ca, err := parseCertificate(i.CA)
	if err != nil {
		return tls.Certificate{}, nil, fmt.Errorf("CA: %w", err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(ca)
	return pair, pool, nil
}

// Save writes the identity to a directory that only its owner can read.
func (i Identity) Save(dir string) error {
	var text []byte
	for _, part := range [][]byte{i.Key, i.Cert, i.CA} {
		text = append(text, part...)
	}
	if err := durable.WriteFile(filepath.Join(dir, identityFile), text, 0o600); err != nil {
		return fmt.Errorf("save the identity: %w", err)
	}
	return nil
}

// LoadIdentity reads an identity written by Save. The error wraps
// fs.ErrNotExist if there is none.
func LoadIdentity(dir string) (Identity, error) {
	path := filepath.Join(dir, identityFile)
	text, err := os.ReadFile(path)
	if err != nil {
		return Identity{}, fmt.Errorf("load the identity: %w", err)
	}
	var i Identity
	certs := 0
	for rest := text; ; {
		b, after := nextBlock(rest)
		if b == nil {
			break
		}
		rest = after
		switch {
		case b.kind == "PRIVATE KEY":
			i.Key = b.text
		case b.kind == "CERTIFICATE" && certs == 0:
			i.Cert = b.text
			certs = 1
		case b.kind == "CERTIFICATE":
			i.CA = b.text
		}
	}
	if _, _, err := i.TLS(); err != nil {
		return Identity{}, fmt.Errorf("load the identity: %s: expected a private key, its certificate and the CA certificate: %w", path, err)
	}
	if _, err := i.ID(); err != nil {
		return Identity{}, errors.Join(fmt.Errorf("load the identity: %s", path), err)
	}
	return i, nil
}
