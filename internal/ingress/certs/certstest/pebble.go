package certstest

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// Options configures the CA.
type Options struct {
	// HTTPPort is the port to which the CA sends http-01 challenges.
	HTTPPort int
	// Life is the certificate lifetime. Zero means 90 days.
	Life time.Duration
	// NonceReject is the percentage of valid nonces that the CA rejects.
	NonceReject int
	// AuthzReuse is the percentage of authorizations that the CA reuses. Pebble
	// adds one percent to it, so no test can rely on a name being validated a
	// second time.
	AuthzReuse int
	// DNS is the "IP:port" of a name server. If it is empty, Start runs one.
	DNS string
	// EABKey, in base64url, makes the CA require an external account binding with EABKeyID.
	EABKey string
	// ShortProfile adds the profile "short", whose certificates are valid for 6 days.
	ShortProfile bool
}

// EABKeyID identifies Options.EABKey.
const EABKeyID = "test-account"

// Pebble is a CA that runs until the test ends.
type Pebble struct {
	// Directory is the ACME directory URL. Roots holds the PEM roots for
	// verifying the CA's TLS connection.
	Directory, Roots string

	t          testing.TB
	options    Options
	dir        string
	address    string
	management string
	names      string // name server's management address
	cmd        *exec.Cmd
	log        *testenv.Log
}

// Start starts a CA, and puts the test into "make test-ci".
func Start(t testing.TB, o Options) *Pebble {
	t.Helper()
	testenv.CI(t)
	return StartInMainJob(t, o)
}

// StartInMainJob is Start for a test of "make test".
func StartInMainJob(t testing.TB, o Options) *Pebble {
	t.Helper()
	testenv.MainJob(t)
	binary := program(t, "pebble")
	p := &Pebble{t: t, options: o, dir: t.TempDir(), address: FreeAddress(t), management: FreeAddress(t), log: &testenv.Log{}}
	if o.DNS == "" {
		p.startNames()
	}
	p.Directory = "https://" + p.address + "/dir"
	p.certify()
	p.configure()
	t.Cleanup(func() {
		p.Stop()
		if t.Failed() {
			text := p.log.String()
			t.Logf("%s says at last:\n%s", binary, text[max(0, len(text)-8000):])
		}
	})
	p.Resume()
	return p
}

// FreeAddress returns a loopback address that is currently unused.
func FreeAddress(t testing.TB) string {
	t.Helper()
	return testenv.FreeAddress(t)
}

func (p *Pebble) startNames() {
	p.t.Helper()
	p.names, p.options.DNS = FreeAddress(p.t), FreeAddress(p.t)
	p.spawn(program(p.t, "pebble-challtestsrv"), nil,
		"-dnsserver", p.options.DNS, "-management", p.names, "-defaultIPv4", "127.0.0.1", "-defaultIPv6", "",
		"-http01", "", "-https01", "", "-tlsalpn01", "", "-doh", "")
	p.await("the name server", func(ctx context.Context) error { return p.dns(ctx, "clear-txt", map[string]any{"host": "none."}) })
}

// spawn runs a program until the test ends or this process exits.
func (p *Pebble) spawn(binary string, env []string, args ...string) *exec.Cmd {
	p.t.Helper()
	cmd := exec.Command(binary, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = p.dir, p.log, p.log
	cmd.Env = append(os.Environ(), env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() {
		// Kill fails only if the process has already exited.
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return cmd
}

// certify creates the CA's TLS certificate, which its clients must trust.
func (p *Pebble) certify() {
	p.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		p.t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "pebble"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour), IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		p.t.Fatal(err)
	}
	secret, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		p.t.Fatal(err)
	}
	p.Roots = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	p.write("cert.pem", []byte(p.Roots))
	p.write("key.pem", pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: secret}))
}

func (p *Pebble) write(name string, data []byte) {
	p.t.Helper()
	if err := os.WriteFile(filepath.Join(p.dir, name), data, 0o600); err != nil {
		p.t.Fatal(err)
	}
}

func (p *Pebble) configure() {
	p.t.Helper()
	life := p.options.Life
	if life == 0 {
		life = 90 * 24 * time.Hour
	}
	profiles := map[string]any{"default": map[string]any{"description": "default", "validityPeriod": int(life.Seconds())}}
	if p.options.ShortProfile {
		profiles["short"] = map[string]any{"description": "short", "validityPeriod": 6 * 24 * 60 * 60}
	}
	eabKeys := map[string]string{}
	if p.options.EABKey != "" {
		eabKeys[EABKeyID] = p.options.EABKey
	}
	config, err := json.Marshal(map[string]any{"pebble": map[string]any{
		"listenAddress": p.address, "managementListenAddress": p.management, "certificate": "cert.pem", "privateKey": "key.pem",
		"httpPort": p.options.HTTPPort, "tlsPort": 1, "ocspResponderURL": "", "keyAlgorithm": "ecdsa",
		"retryAfter": map[string]int{"authz": 1, "order": 1},
		"profiles":   profiles,

		"externalAccountBindingRequired": len(eabKeys) > 0, "externalAccountMACKeys": eabKeys,
	}})
	if err != nil {
		p.t.Fatal(err)
	}
	p.write("config.json", config)
}

// Stop kills the CA, as a power failure would. Resume restarts it with new keys
// and no accounts.
func (p *Pebble) Stop() {
	if p.cmd == nil {
		return
	}
	// Kill fails only if the process has already exited.
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()
	p.cmd = nil
}

// Resume starts a stopped CA.
func (p *Pebble) Resume() {
	p.t.Helper()
	p.cmd = p.spawn(program(p.t, "pebble"), []string{
		"PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=" + strconv.Itoa(p.options.NonceReject),
		"PEBBLE_AUTHZREUSE=" + strconv.Itoa(p.options.AuthzReuse),
	}, "-config", "config.json", "-dnsserver", p.options.DNS, "-strict")
	p.await("the CA", func(ctx context.Context) error {
		_, err := p.get(ctx, p.Directory)
		return err
	})
}

func (p *Pebble) await(what string, is func(context.Context) error) {
	p.t.Helper()
	if err := wait.Poll(p.t.Context(), "start "+what, is); err != nil {
		p.t.Fatalf("%v: %s", err, p.log)
	}
}

// get fetches a public resource from the CA.
func (p *Pebble) get(ctx context.Context, url string) ([]byte, error) {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM([]byte(p.Roots))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool}, DisableKeepAlives: true}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s: %s", url, resp.Status, data)
	}
	return data, err
}

// Trust returns a pool with the CA's current root, for clients of the sites.
func (p *Pebble) Trust() *x509.CertPool {
	p.t.Helper()
	root, err := p.get(p.t.Context(), "https://"+p.management+"/roots/0")
	if err != nil {
		p.t.Fatal(err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(root) {
		p.t.Fatalf("the CA's root is no certificate: %s", root)
	}
	return pool
}

// Point makes name resolve to addresses.
func (p *Pebble) Point(name string, addresses ...string) {
	p.t.Helper()
	ctx := p.t.Context()
	if err := p.dns(ctx, "clear-a", map[string]any{"host": name + "."}); err != nil {
		p.t.Fatal(err)
	}
	if err := p.dns(ctx, "add-a", map[string]any{"host": name + ".", "addresses": addresses}); err != nil {
		p.t.Fatal(err)
	}
}

// Names returns the name server's management URL; see SetTXT.
func (p *Pebble) Names() string { return "http://" + p.names }

func (p *Pebble) dns(ctx context.Context, call string, body map[string]any) error {
	return post(ctx, p.Names()+"/"+call, body)
}

// SetTXT sets a TXT record through a name server's management URL, as a DNS
// hook would. An empty value clears the record.
func SetTXT(ctx context.Context, names, record, value string) error {
	if value == "" {
		return post(ctx, names+"/clear-txt", map[string]any{"host": record + "."})
	}
	return post(ctx, names+"/set-txt", map[string]any{"host": record + ".", "value": value})
}

func post(ctx context.Context, url string, body map[string]any) error {
	data, err := json.Marshal(body)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(data))
	if err != nil {
		return err
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", url, resp.Status)
	}
	return nil
}

// Orders returns the number of orders that the CA has received since it was
// started or resumed.
func (p *Pebble) Orders() int { return strings.Count(p.log.String(), " orders in the db") }

// Replacements returns the number of accepted orders that named a certificate to replace.
func (p *Pebble) Replacements() int { return strings.Count(p.log.String(), " is a replacement of ") }

// FailedValidations returns the number of challenges that the CA has rejected.
func (p *Pebble) FailedValidations() int {
	return strings.Count(p.log.String(), " set INVALID by completed challenge ")
}
