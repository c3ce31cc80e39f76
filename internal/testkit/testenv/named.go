package testenv

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/base/wait"
)

// NameServer is a BIND server that is authoritative for the zone example.test and
// accepts updates and transfers signed with the key "svd" (HMAC-SHA256).
type NameServer struct {
	// Address is "IP:port", and KeyFile contains NameServerKey.
	Address, KeyFile string
}

// NameServerKey is the secret of a NameServer's key.
const NameServerKey = "c2VjcmV0LXNlY3JldC1zZWNyZXQ="

// The server never sends a query or notification of its own.
const namedConf = `key "svd" { algorithm hmac-sha256; secret "` + NameServerKey + `"; };
controls { };
options {
	directory "@DIR"; pid-file none; session-keyfile none;
	listen-on port @PORT { @IP; }; listen-on-v6 { none; };
	recursion no; notify no; dnssec-validation no;
};
zone "example.test" { type primary; file "zone"; allow-update { key "svd"; }; allow-transfer { key "svd"; }; };
`

const namedZone = `$TTL 60
@ SOA ns hostmaster 1 3600 600 86400 60
@ NS ns
ns A 127.0.0.1
`

// StartNameServer runs BIND on an IP address of this machine until the test ends. records
// are additional lines of the zone file.
func StartNameServer(t testing.TB, ip string, records ...string) NameServer {
	t.Helper()
	_, port, _ := strings.Cut(FreeAddress(t), ":")
	dir := t.TempDir()
	WriteFiles(t, dir, map[string]string{
		"named.conf": strings.NewReplacer("@DIR", dir, "@PORT", port, "@IP", ip).Replace(namedConf),
		"zone":       namedZone + strings.Join(records, "\n") + "\n",
		"key":        NameServerKey + "\n",
	})
	s := NameServer{Address: net.JoinHostPort(ip, port), KeyFile: filepath.Join(dir, "key")}
	serve(t, s.Address, Tool(t, "named"), "-g", "-4", "-n", "1", "-c", filepath.Join(dir, "named.conf"))
	// The server listens before it has loaded the zone.
	wait.Until(t, "named serves its zone", func(ctx context.Context) error {
		ips, err := s.lookup(ctx, "ns.example.test")
		return wait.Expect(len(ips) > 0, "no address: %v", err)
	})
	return s
}

// Lookup returns the addresses of a domain, sorted and separated by spaces.
func (s NameServer) Lookup(t testing.TB, domain string) string {
	t.Helper()
	ips, err := s.lookup(t.Context(), domain)
	if failure, ok := errors.AsType[*net.DNSError](err); err != nil && (!ok || !failure.IsNotFound) {
		t.Fatal(err)
	}
	slices.Sort(ips)
	return strings.Join(ips, " ")
}

func (s NameServer) lookup(ctx context.Context, domain string) ([]string, error) {
	r := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", s.Address)
	}}
	return r.LookupHost(ctx, domain+".")
}
