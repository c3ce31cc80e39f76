package certs

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/caddyserver/certmagic"
	"github.com/mholt/acmez/v3/acme"

	"github.com/supervisord/supervisord/internal/cluster/seal"
	"github.com/supervisord/supervisord/internal/decide/domains"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// sizedCA generates certificates as large as a public CA's: a P-256 leaf of about 0.9 kB
// with two signed timestamps, and a P-384 intermediate of about 1.1 kB.
type sizedCA struct {
	testing.TB
	key  *ecdsa.PrivateKey
	cert *x509.Certificate
}

func (ca sizedCA) check(err error) {
	ca.Helper()
	if err != nil {
		ca.Fatal(err)
	}
}

// sign adds padding in place of a public CA's extensions, and returns the certificate in PEM.
func (ca sizedCA) sign(template *x509.Certificate, key *ecdsa.PrivateKey, padding int) []byte {
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(90*24*time.Hour)
	template.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 999, 1}, Value: make([]byte, padding)}}
	der, err := x509.CreateCertificate(rand.Reader, template, ca.cert, key.Public(), ca.key)
	ca.check(err)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func (ca sizedCA) issue(name string, intermediate []byte) Bundle {
	const base = "https://acme-v02.api.authority.test"
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	ca.check(err)
	b := Bundle{CA: base + "/directory", Chain: append(ca.sign(&x509.Certificate{DNSNames: []string{name}}, key, 520), intermediate...)}
	b.Key, err = certmagic.PEMEncodePrivateKey(key)
	ca.check(err)
	now := time.Now()
	renewal := &acme.RenewalInfo{UniqueIdentifier: strings.Repeat("i", 52), RetryAfter: &now, SelectedTime: now}
	issuer, err := json.Marshal(acme.Certificate{
		URL: base + "/acme/cert/" + strings.Repeat("0", 36), CA: b.CA, Account: base + "/acme/acct/1234567890", RenewalInfo: renewal,
	})
	ca.check(err)
	b.Meta, err = json.MarshalIndent(certmagic.CertificateResource{SANs: []string{name}, IssuerData: issuer}, "", "\t")
	ca.check(err)
	return b
}

// withCustomers returns a state in which each name has completed an order.
func withCustomers(t testing.TB, names []string) state.Cluster {
	key, err := ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	ca := sizedCA{t, key, &x509.Certificate{
		Subject: pkix.Name{Organization: []string{"Test Authority"}, CommonName: "E1"}, IsCA: true, BasicConstraintsValid: true,
	}}
	ca.check(err)
	intermediate := ca.sign(ca.cert, key, 620)
	p := &previews{c: state.New(), now: time.Now()}
	k := &Certifier{cluster: p, keys: &keyring{cluster: p, ring: seal.New(t.TempDir())}}
	ca.check(p.Propose(t.Context(), state.CreateCluster{ID: "c"},
		state.RegisterHost{Name: "a", Format: state.Format}, state.ListDomains{Add: names}))
	for _, name := range names {
		// The pause keeps the orders within their limit.
		p.now = p.now.Add(time.Minute)
		cert, err := k.sealed(t.Context(), name, ca.issue(name, intermediate))
		ca.check(err)
		ca.check(p.Propose(t.Context(),
			state.OrderDomain{Begin: &state.BeginCertOrder{Name: name, Host: "a"}},
			state.OrderDomain{Keep: &state.KeepCertificate{Certificate: cert}}))
	}
	return p.c
}

func customerNames(count int, suffix string) (names []string) {
	for n := range count {
		names = append(names, fmt.Sprintf("shop.customer-%04d.%s", n, suffix))
	}
	return names
}

// The limits are the sizes that TestLargeEntriesAndSnapshotReachAFollower replicates. Peers accept proposals of 16 MiB.
func TestLongestListOfDomainsCanBeReplicated(t *testing.T) {
	testenv.CI(t)
	names := customerNames(domains.Max, strings.Repeat(strings.Repeat("x", 56)+".", 4)+"sample")
	if _, err := domains.Normalize(names[0]); err != nil || len(names[0]) != 253 {
		t.Fatalf("a name has %d characters: %v", len(names[0]), err)
	}
	entry, err := state.Encode(state.Proposal{Commands: []state.Command{state.ListDomains{Add: names, Remove: names, Forget: names}}})
	if err != nil || len(entry) > 4<<20 {
		t.Errorf("the command has %d bytes: %v", len(entry), err)
	}
	size, err := withCustomers(t, names).WriteTo(io.Discard)
	if err != nil || size > 48<<20 {
		t.Errorf("the snapshot has %d bytes: %v", size, err)
	}
	t.Logf("the command has %d bytes, and the snapshot %d", len(entry), size)
}

func liveHeap() float64 {
	// The second collection empties the encoder's pool of buffers.
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

// BenchmarkDomainsSnapshot writes and reads a snapshot in memory, and reports its size and the heap of the restored state.
func BenchmarkDomainsSnapshot(b *testing.B) {
	for _, count := range []int{500, domains.Max} {
		c := withCustomers(b, customerNames(count, "test"))
		var snapshot bytes.Buffer
		if _, err := c.WriteTo(&snapshot); err != nil {
			b.Fatal(err)
		}
		b.Run(fmt.Sprint(count, "/write"), func(b *testing.B) {
			for b.Loop() {
				if _, err := c.WriteTo(io.Discard); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(snapshot.Len())/(1<<20), "snapshot-MiB")
		})
		b.Run(fmt.Sprint(count, "/read"), func(b *testing.B) {
			before := liveHeap()
			var restored state.Cluster
			for b.Loop() {
				var err error
				if restored, err = state.Read(bytes.NewReader(snapshot.Bytes())); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric((liveHeap()-before)/(1<<20), "heap-MiB")
			if n := restored.Domains.Len(); n != count {
				b.Errorf("%d of %d names were restored", n, count)
			}
		})
	}
}
