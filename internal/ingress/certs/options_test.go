package certs_test

import (
	"bytes"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/ingress/certs"
	"github.com/supervisord/supervisord/internal/ingress/certs/certstest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func TestRenewalNamesReplacedCertificate(t *testing.T) {
	s := newMemStore()
	h := newHost(t, s)
	p := certstest.Start(t, certstest.Options{HTTPPort: h.port})
	set, last := settings(p), ""
	for i, step := range []struct {
		email        string
		replacements int
	}{
		{"ops@example.com", 0},
		{"ops@example.com", 1},
		{"new@example.com", 1}, // The new account may not replace the old one's certificate.
		{"new@example.com", 2},
	} {
		set.Email = step.email
		if err := h.Order(t.Context(), set, "www.example.com", i > 0, due); err != nil {
			t.Fatalf("order %d: %v", i+1, err)
		}
		now := kept(t, s, "www.example.com").Fingerprint
		if now == last || p.Replacements() != step.replacements {
			t.Fatalf("order %d: renewed: %t, %d replacements, want %d", i+1, now != last, p.Replacements(), step.replacements)
		}
		last = findable(t, h, s, set, "www.example.com").Fingerprint
	}
}

func TestRenewalOfCertificateThatCACannotFind(t *testing.T) {
	s := newMemStore()
	h := newHost(t, s)
	p := certstest.Start(t, certstest.Options{HTTPPort: h.port})
	const name = "www.example.com"
	if err := h.Order(t.Context(), settings(p), name, false, due); err != nil {
		t.Fatal(err)
	}
	b := s.kept[name]
	block, issuers := pem.Decode(b.Chain)
	serial := leafOf(t, s, name).SerialNumber.Bytes()
	block.Bytes[bytes.Index(block.Bytes, serial)+len(serial)-1]++
	b.Chain = append(pem.EncodeToMemory(block), issuers...)
	s.kept[name] = b
	unknown := leafOf(t, s, name)

	if err := h.Order(t.Context(), settings(p), name, true, due); err != nil {
		t.Fatal(err)
	}
	if leafOf(t, s, name).Equal(unknown) {
		t.Error("the certificate was not renewed")
	}
}

func leafOf(t *testing.T, s *memStore, name string) *x509.Certificate {
	t.Helper()
	b, err := s.Certificate(name)
	if err != nil {
		t.Fatal(err)
	}
	block, _ := pem.Decode(b.Chain)
	leaf, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	return leaf
}

// findable renews a certificate until Pebble can look it up. Pebble fails to do that if the DER
// encoding of the serial number starts with a zero byte, which it does for one in 256.
func findable(t *testing.T, h *host, s *memStore, set certs.Settings, name string) certs.Info {
	t.Helper()
	for leafOf(t, s, name).SerialNumber.BitLen()%8 == 0 {
		if err := h.Order(t.Context(), set, name, true, due); err != nil {
			t.Fatal(err)
		}
	}
	return kept(t, s, name)
}

func TestExternalAccountBindingAndProfile(t *testing.T) {
	key := base64.RawURLEncoding.EncodeToString([]byte("0123456789abcdef0123456789abcdef"))
	s := newMemStore()
	h := newHost(t, s)
	p := certstest.Start(t, certstest.Options{HTTPPort: h.port, EABKey: key, ShortProfile: true})
	set := settings(p)
	order := func(wantErr string) {
		t.Helper()
		err := h.Order(t.Context(), set, "www.example.com", false, due)
		if (err == nil) != (wantErr == "") || (err != nil && (!strings.Contains(err.Error(), wantErr) || strings.Contains(err.Error(), key))) {
			t.Fatalf("error %v, want %q", err, wantErr)
		}
	}
	order("externalAccountRequired")
	set.EABKeyID, set.EABKeyFile = certstest.EABKeyID, filepath.Join(t.TempDir(), "eab")
	order("tls.eab.key_file")
	// The file is read for each order, so a corrected key needs no restart.
	for _, c := range []struct{ key, profile, wantErr string }{
		{strings.ToLower(key), "short", "unauthorized"},
		{key, "nonexistent", "nonexistent"},
		{key, "short", ""},
	} {
		if err := os.WriteFile(set.EABKeyFile, []byte(c.key+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		set.Profile = c.profile
		order(c.wantErr)
	}
	if info := kept(t, s, "www.example.com"); info.NotAfter.Sub(info.NotBefore) > 6*24*time.Hour {
		t.Errorf("the certificate is valid from %s to %s, want the short profile", info.NotBefore, info.NotAfter)
	}
}

func TestLongDNSWait(t *testing.T) {
	testenv.Full(t)
	p := certstest.Start(t, certstest.Options{HTTPPort: 1})
	t.Setenv(hookOf, p.Names())
	s, set := newMemStore(), settings(p)
	set.DNS = &certs.DNS{Exec: []string{os.Args[0], "-test.run=^TestHook$"}, Wait: 3*time.Minute + time.Second}
	if err := newHost(t, s).Order(t.Context(), set, "*.example.com", false, due); err != nil {
		t.Fatal(err)
	}
	kept(t, s, "*.example.com")
}
