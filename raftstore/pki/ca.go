package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/url"
	"time"
)

const (
	authorityLife = 10 * 365 * 24 * time.Hour
	serverLife    = 90 * 24 * time.Hour
	// early is how far a certificate for API clients is backdated, since their
	// clocks may be behind.
	early = 24 * time.Hour
)

// Authority is the CA for one cluster's servers, in PEM format.
type Authority struct{ Cert, Key []byte }

// NewAuthority creates a cluster's CA, valid for ten years.
func NewAuthority(cluster string, now time.Time) (Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Authority{}, fmt.Errorf("generate a key: %w", err)
	}
	serial, err := serialNumber()
	if err != nil {
		return Authority{}, err
	}
	t := &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: "supervisord " + cluster},
		NotBefore: now.Add(-authorityLife), NotAfter: now.Add(authorityLife),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	if err != nil {
		return Authority{}, fmt.Errorf("create the CA certificate: %w", err)
	}
	keyPEM, err := encodeKey(key)
	return Authority{Cert: encode("CERTIFICATE", der), Key: keyPEM}, err
}

// Issue issues a server certificate, valid for 90 days. It verifies the
// request's signature and uses only its public key. The validity starts with
// the CA's, because the clock may have been ahead at issuance.
func (a Authority) Issue(request []byte, id, host string, now time.Time) ([]byte, error) {
	if id == "" {
		return nil, errors.New("a server ID is required")
	}
	return a.sign(request, now, func(t, ca *x509.Certificate) {
		t.NotBefore = ca.NotBefore
		t.Subject, t.URIs = pkix.Name{CommonName: host}, []*url.URL{serverURI(id)}
		t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth}
	})
}

// IssueNames issues a certificate for DNS names and IP addresses, valid for 90
// days. Other servers do not accept it as a server's identity.
func (a Authority) IssueNames(request []byte, names []string, addresses []net.IP, now time.Time) ([]byte, error) {
	return a.sign(request, now, func(t, _ *x509.Certificate) {
		t.DNSNames = names
		t.IPAddresses = addresses
		t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	})
}

func (a Authority) sign(request []byte, now time.Time, fill func(t, ca *x509.Certificate)) ([]byte, error) {
	der, err := decode("CERTIFICATE REQUEST", request)
	if err != nil {
		return nil, err
	}
	r, err := x509.ParseCertificateRequest(der)
	if err != nil {
		return nil, fmt.Errorf("read the request: %w", err)
	}
	if err := r.CheckSignature(); err != nil {
		return nil, fmt.Errorf("the request is not signed with its own key: %w", err)
	}
	ca, err := parseCertificate(a.Cert)
	if err != nil {
		return nil, fmt.Errorf("CA: %w", err)
	}
	key, err := parseKey(a.Key)
	if err != nil {
		return nil, fmt.Errorf("CA: %w", err)
	}
	serial, err := serialNumber()
	if err != nil {
		return nil, err
	}
	t := &x509.Certificate{
		SerialNumber: serial, NotBefore: now.Add(-early), NotAfter: now.Add(serverLife),
		KeyUsage: x509.KeyUsageDigitalSignature,
	}
	fill(t, ca)
	cert, err := x509.CreateCertificate(rand.Reader, t, ca, r.PublicKey, key)
	if err != nil {
		return nil, fmt.Errorf("issue a certificate: %w", err)
	}
	return encode("CERTIFICATE", cert), nil
}

// Fingerprint returns the hex SHA-256 of a CA certificate, which identifies the
// CA.
func Fingerprint(ca []byte) (string, error) {
	der, err := decode("CERTIFICATE", ca)
	if err != nil {
		return "", err
	}
	return FingerprintOf(der), nil
}

// FingerprintOf is like Fingerprint for a DER certificate.
func FingerprintOf(der []byte) string {
	sum := sha256.Sum256(der)
	return hex.EncodeToString(sum[:])
}

func serverURI(id string) *url.URL {
	return &url.URL{Scheme: "supervisord", Host: "server", Path: "/" + id}
}

// ServerOf returns the server ID in a certificate.
func ServerOf(c *x509.Certificate) (string, error) {
	for _, u := range c.URIs {
		if u.Scheme == "supervisord" && u.Host == "server" && len(u.Path) > 1 {
			return u.Path[1:], nil
		}
	}
	return "", errors.New("not a server certificate")
}

// SerialOf returns a certificate's serial number in hex.
func SerialOf(c *x509.Certificate) string { return fmt.Sprintf("%032x", c.SerialNumber) }

// Peer identifies the server at the other end of a connection by its ID and its
// certificate's serial number.
type Peer struct{ Server, Serial string }

// PeerOf returns the Peer for a certificate.
func PeerOf(c *x509.Certificate) (Peer, error) {
	id, err := ServerOf(c)
	return Peer{id, SerialOf(c)}, err
}

func serialNumber() (*big.Int, error) {
	n, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, fmt.Errorf("generate a serial number: %w", err)
	}
	return n, nil
}

func encode(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

func decode(kind string, text []byte) ([]byte, error) {
	for {
		var b *pem.Block
		b, text = pem.Decode(text)
		if b == nil {
			return nil, fmt.Errorf("no PEM-encoded %s found", kind)
		}
		if b.Type == kind {
			return b.Bytes, nil
		}
	}
}

func encodeKey(key *ecdsa.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode a key: %w", err)
	}
	return encode("PRIVATE KEY", der), nil
}

func parseKey(text []byte) (*ecdsa.PrivateKey, error) {
	der, err := decode("PRIVATE KEY", text)
	if err != nil {
		return nil, err
	}
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, fmt.Errorf("read a key: %w", err)
	}
	k, ok := key.(*ecdsa.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("unsupported key type %T; expected ECDSA", key)
	}
	return k, nil
}

func parseCertificate(text []byte) (*x509.Certificate, error) {
	der, err := decode("CERTIFICATE", text)
	if err != nil {
		return nil, err
	}
	c, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("read a certificate: %w", err)
	}
	return c, nil
}
