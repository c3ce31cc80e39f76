package dnszone_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/ingress/dnszone"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// unusualSRV is the value of an SRV record whose name lacks a service and a protocol. Every zone
// has one, because libdns cannot parse it.
const unusualSRV = "0 0 5060 ns.example.test."

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func keyFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "key")
	must(t, os.WriteFile(path, []byte(text+"\n"), 0o600))
	return path
}

func open(t *testing.T, p state.DNSProvider, client *http.Client) *dnszone.Zone {
	t.Helper()
	z, err := dnszone.Open(t.Context(), p, client)
	must(t, err)
	return z
}

func address(domain, ip string) dnszone.Record {
	return dnszone.Record{Domain: domain, IP: netip.MustParseAddr(ip), TTL: time.Minute}
}

// checkAddresses checks that a provider adds and deletes single records of a name.
func checkAddresses(t *testing.T, z *dnszone.Zone) {
	t.Helper()
	for _, domain := range []string{"example.test", "www.example.test", "*.example.test"} {
		want := func(ips string) {
			t.Helper()
			all, err := z.Addresses(t.Context())
			must(t, err)
			if got := fmt.Sprint(slices.SortedFunc(slices.Values(all[domain]), netip.Addr.Compare)); got != ips {
				t.Fatalf("%s has %s, want %s", domain, got, ips)
			}
		}
		must(t, z.Add(t.Context(), address(domain, "192.0.2.1")))
		must(t, z.Add(t.Context(), address(domain, "192.0.2.2"), address(domain, "192.0.2.10"), address(domain, "2001:db8::1")))
		want("[192.0.2.1 192.0.2.2 192.0.2.10 2001:db8::1]")
		must(t, z.Delete(t.Context(), address(domain, "192.0.2.1"), address(domain, "2001:db8::1")))
		want("[192.0.2.2 192.0.2.10]")
	}
	if err := z.Add(t.Context(), address("badexample.test", "192.0.2.1")); err == nil || !strings.Contains(err.Error(), "not in zone") {
		t.Errorf("a record outside the zone: %v", err)
	}
}

// checkChallenges checks the two concurrent challenges of a domain and its wildcard.
func checkChallenges(t *testing.T, z *dnszone.Zone, texts func() []string) {
	t.Helper()
	one := dnszone.Record{Domain: "_acme-challenge.example.test", Text: "one", TTL: time.Minute}
	two := dnszone.Record{Domain: one.Domain, Text: "two", TTL: time.Minute}
	must(t, z.Add(t.Context(), one))
	must(t, z.Add(t.Context(), two))
	must(t, z.Delete(t.Context(), one))
	if got, want := texts(), []string{`_acme-challenge.example.test "two"`}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func checkRejected(t *testing.T, z *dnszone.Zone, key string) {
	t.Helper()
	_, read := z.Addresses(t.Context())
	for _, err := range []error{read, z.Add(t.Context(), address("example.test", "192.0.2.9"))} {
		if err == nil || !strings.Contains(err.Error(), "zone example.test at") || strings.Contains(err.Error(), key) {
			t.Errorf("with a wrong key: %v", err)
		}
	}
}

func TestRFC2136(t *testing.T) {
	server := testenv.StartNameServer(t, "127.0.0.1", "sip IN SRV "+unusualSRV)
	with := func(file string) *dnszone.Zone {
		return open(t, state.DNSProvider{RFC2136: &state.RFC2136{Server: server.Address, Zone: "example.test", KeyName: "svd", Algorithm: "hmac-sha256", KeyFile: file}}, nil)
	}
	checkAddresses(t, with(server.KeyFile))
	checkRejected(t, with(keyFile(t, "d3Jvbmc=")), "d3Jvbmc=")
	if got := server.Lookup(t, "example.test"); got != "192.0.2.10 192.0.2.2" {
		t.Errorf("clients get %q", got)
	}
}

func TestCloudflare(t *testing.T) {
	mock := &cloudflareMock{t: t, records: []cloudflareRecord{{ID: "srv", Type: "SRV", Name: "sip.example.test", Content: unusualSRV}}}
	with := func(key string, h http.Handler) *dnszone.Zone {
		return open(t, state.DNSProvider{Cloudflare: &state.Cloudflare{Zone: "example.test", TokenFile: keyFile(t, key)}}, clientOf(t, h))
	}
	checkAddresses(t, with(token, mock))
	checkChallenges(t, with(token, mock), mock.texts)
	checkRejected(t, with("wrong-token", mock), "wrong-token")

	incomplete := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"result":[{"id":"z1"}]}`) })
	if _, err := with(token, incomplete).Addresses(t.Context()); err == nil {
		t.Error("a response without paging information was accepted")
	}
}

func TestRoute53(t *testing.T) {
	mock := &route53Mock{t: t, sets: map[string]recordSet{
		"sip":      {Name: "sip.example.test.", Type: "SRV", Values: []struct{ Value string }{{unusualSRV}}},
		"weighted": {Name: "old.example.test.", Type: "A", SetIdentifier: "blue", Values: []struct{ Value string }{{"192.0.2.7"}}},
	}}
	server := httptest.NewServer(mock)
	defer server.Close()
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL": server.URL, "AWS_EC2_METADATA_SERVICE_ENDPOINT": server.URL, "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull, "AWS_PROFILE": "",
	} {
		t.Setenv(name, value)
	}
	with := func(key string) state.DNSProvider {
		return state.DNSProvider{Route53: &state.Route53{Zone: "example.test", CredentialsFile: keyFile(t, "aws_access_key_id="+key+"\naws_secret_access_key=the-secret")}}
	}
	checkAddresses(t, open(t, with(token), nil))
	checkChallenges(t, open(t, with(token), nil), mock.texts)
	checkRejected(t, open(t, with("wrong"), nil), "the-secret")
	if err := open(t, with(token), nil).Add(t.Context(), address("old.example.test", "192.0.2.8")); !strings.Contains(fmt.Sprint(err), "routing policy") {
		t.Errorf("a change of a weighted record: %v", err)
	}

	// The mock rejects requests for the records of Z0.
	for private, want := range map[bool]string{true: "<nil>", false: "set hosted_zone_id"} {
		mock.mu.Lock()
		mock.before = fmt.Sprintf(`<HostedZone><Id>/hostedzone/Z0</Id><Name>example.test.</Name><Config><PrivateZone>%t</PrivateZone></Config></HostedZone>`, private)
		mock.mu.Unlock()
		if _, err := open(t, with(token), nil).Addresses(t.Context()); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("with a second zone (private: %t): got %v, want %s", private, err, want)
		}
	}

	t.Setenv("AWS_PROFILE", "missing")
	if _, err := dnszone.Open(t.Context(), with(token), nil); err == nil {
		t.Error("a broken AWS configuration was accepted")
	}
}

func TestBadKeyFiles(t *testing.T) {
	for _, file := range []string{keyFile(t, ""), keyFile(t, "token = hidden"), filepath.Join(t.TempDir(), "missing")} {
		_, err := dnszone.Open(t.Context(), state.DNSProvider{Cloudflare: &state.Cloudflare{Zone: "example.test", TokenFile: file}}, nil)
		if err == nil || !strings.Contains(err.Error(), file) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: %v", file, err)
		}
	}
}
