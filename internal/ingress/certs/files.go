package certs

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
	"io/fs"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/durable"
)

// Files manages the certificate files that nginx reads, in a directory
// accessible only to root. Files are immutable: each certificate gets its own.
type Files struct{ dir string }

// Pair holds the paths of a certificate and its key.
type Pair struct{ Chain, Key string }

// NewFiles returns the Files for dir, which need not exist yet.
func NewFiles(dir string) *Files { return &Files{dir: dir} }

const (
	chainEnd = ".crt"
	keyEnd   = ".key"
)

// Put writes a certificate and its key unless they already exist, and returns
// their paths. It does not validate them; see Check.
func (f *Files) Put(chain, key []byte) (Pair, error) {
	sum := sha256.New()
	for _, part := range [][]byte{chain, key} {
		fmt.Fprintf(sum, "%d\n", len(part))
		sum.Write(part)
	}
	return f.put(hex.EncodeToString(sum.Sum(nil)[:16]), chain, key)
}

func (f *Files) pair(name string) Pair {
	return Pair{Chain: filepath.Join(f.dir, name+chainEnd), Key: filepath.Join(f.dir, name+keyEnd)}
}

func (f *Files) put(name string, chain, key []byte) (Pair, error) {
	p := f.pair(name)
	if f.whole(p) {
		return p, nil
	}
	// Write the chain last, so that its presence means the pair is complete.
	for _, w := range []struct {
		path string
		data []byte
	}{{p.Key, key}, {p.Chain, chain}} {
		if err := durable.WriteFile(w.path, w.data, 0o600); err != nil {
			return Pair{}, fmt.Errorf("write a certificate: %w", err)
		}
	}
	return p, nil
}

func (f *Files) whole(p Pair) bool {
	for _, path := range []string{p.Chain, p.Key} {
		if info, err := os.Stat(path); err != nil || info.Size() == 0 {
			return false
		}
	}
	return true
}

// Remember records which files are served for a host name, for use after a
// restart if the certificate is otherwise unavailable.
func (f *Files) Remember(name string, p Pair) error {
	link := filepath.Join(f.dir, lastPrefix+safe(name))
	target := filepath.Base(p.Chain)
	if now, err := os.Readlink(link); err == nil && now == target {
		return nil
	}
	if err := durable.Symlink(target, link); err != nil {
		return fmt.Errorf("record the certificate of %s: %w", name, err)
	}
	return nil
}

// Recall returns the paths and contents of the files last remembered for a host
// name. The error wraps fs.ErrNotExist if there are none.
func (f *Files) Recall(name string) (p Pair, chain, key []byte, err error) {
	target, err := os.Readlink(filepath.Join(f.dir, lastPrefix+safe(name)))
	if err != nil {
		return Pair{}, nil, nil, fmt.Errorf("last certificate of %s: %w", name, err)
	}
	p = f.pair(strings.TrimSuffix(filepath.Base(target), chainEnd))
	chain, err = os.ReadFile(p.Chain)
	if err == nil {
		key, err = os.ReadFile(p.Key)
	}
	if err != nil {
		return Pair{}, nil, nil, fmt.Errorf("last certificate of %s: %w", name, err)
	}
	return p, chain, key, nil
}

const (
	lastPrefix = "last-"
	selfPrefix = "self-"
	// selfLife is the lifetime of self-signed certificates, which no client
	// trusts anyway.
	selfLife = 10 * 365 * 24 * time.Hour
)

// safe converts a host name for use in a file name.
func safe(name string) string { return strings.ReplaceAll(strings.ToLower(name), "*", "_wildcard") }

// SelfSigned returns a self-signed fallback certificate for a host name,
// creating it on first use. The empty name selects the certificate for unknown
// host names.
func (f *Files) SelfSigned(name string, now time.Time) (Pair, error) {
	file := selfPrefix + safe(name)
	p := f.pair(file)
	if f.whole(p) {
		return p, nil
	}
	chain, key, err := selfSigned(name, now)
	if err != nil {
		return Pair{}, fmt.Errorf("create a self-signed certificate for %s: %w", name, err)
	}
	return f.put(file, chain, key)
}

func selfSigned(name string, now time.Time) (chain, key []byte, err error) {
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, nil, err
	}
	t := &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: "no certificate yet", Organization: []string{"supervisord"}},
		NotBefore: now.Add(-24 * time.Hour), NotAfter: now.Add(selfLife),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}, BasicConstraintsValid: true,
	}
	if name != "" {
		t.DNSNames = []string{name}
	}
	der, err := x509.CreateCertificate(rand.Reader, t, t, k.Public(), k)
	if err != nil {
		return nil, nil, err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(k)
	if err != nil {
		return nil, nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), nil
}

// Clean removes the certificates for whose chain path keep returns false.
// Remembered certificates are never removed.
func (f *Files) Clean(keep func(chain string) bool) error {
	entries, err := os.ReadDir(f.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("look for old certificates: %w", err)
	}
	remembered := map[string]bool{}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), lastPrefix) {
			if target, err := os.Readlink(filepath.Join(f.dir, e.Name())); err == nil {
				remembered[filepath.Base(target)] = true
			}
		}
	}
	var errs []error
	for _, e := range entries {
		name, ok := strings.CutSuffix(e.Name(), chainEnd)
		if !ok || strings.HasPrefix(name, lastPrefix) || remembered[e.Name()] {
			continue
		}
		if p := f.pair(name); !keep(p.Chain) {
			errs = append(errs, os.Remove(p.Chain), os.Remove(p.Key))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("remove old certificates: %w", err)
	}
	return nil
}
