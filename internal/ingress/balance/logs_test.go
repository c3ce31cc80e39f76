package balance_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/ingress/balance"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

type fixed state.Cluster

func (f fixed) Current() (state.Cluster, <-chan struct{}) { return state.Cluster(f), nil }

// shop returns an nginx with logs in a directory, for a cluster with one
// instance that has run since noon.
func shop(t *testing.T) *balance.Nginx {
	t.Helper()
	c := state.New()
	c.Spec.Services = map[string]state.Service{
		"shop": {Name: "shop", Ingress: &lbconfig.Ingress{Hosts: []string{"shop.example.com"}}},
		"cart": {Name: "cart", Ingress: &lbconfig.Ingress{Hosts: []string{"shop.example.com"}, Paths: []string{"/cart"}}},
		"db":   {Name: "db"},
	}
	c.Instances = c.Instances.Put("cart-1.7", state.Instance{ID: "cart-1.7", Name: "cart-1", Service: "cart", Address: "10.0.0.1:4000", PlacedAt: noon})
	dir := t.TempDir()
	return balance.New(balance.Options{AccessLog: filepath.Join(dir, "access.log"), ErrorLog: filepath.Join(dir, "error.log"), Cluster: fixed(c)})
}

func write(t *testing.T, path string, lines ...string) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range lines {
		if _, err := io.WriteString(f, line+"\n"); err != nil {
			t.Fatal(err)
		}
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}

// request returns a log line in lbconfig's format, timestamped the given number
// of minutes after noon.
func request(minute int, uri string, status int, upstream string) string {
	return fmt.Sprintf(`{"time":"%s","request_id":"3f2a","remote_addr":"192.0.2.7","host":"shop.example.com","method":"GET","uri":"%s","status":"%d","request_time":"0.013","upstream":"%s"}`,
		noon.Add(time.Duration(minute)*time.Minute).Format(time.RFC3339), uri, status, upstream)
}

func TestNginxLogsAreFormatted(t *testing.T) {
	b := shop(t)
	write(t, b.AccessLog+".1", request(-5, "/cart", 200, "10.0.0.1:4000"))
	write(t, b.AccessLog,
		request(1, "/", 503, ""),
		`192.0.2.7 - - "GET /other HTTP/1.1" 200`,
		request(2, `/cart?a=\u001b[31m`, 404, "10.0.0.9:4003, 10.0.0.1:4000"),
		request(3, "/cart/7", 200, "10.0.0.1:4000"),
	)
	write(t, filepath.Join(filepath.Dir(b.AccessLog), "supervisord.log"), request(4, "/cart/8", 200, "10.0.0.1:4000"))
	at := noon.Add(time.Minute).Local().Format("2006/01/02 15:04:05")
	write(t, b.ErrorLog,
		at+" [notice] 7#7: start worker processes",
		"of no time",
		at+` [error] 8#8: *9 connect() failed (111: Connection refused) while connecting to upstream, client: 192.0.2.7, server: shop.example.com, request: "GET /cart/9 HTTP/1.1", upstream: "http://10.0.0.1:4000/cart/9", host: "shop.example.com:8080"`,
	)
	const (
		former = "GET shop.example.com/cart 200 level=info time=0.013 client=192.0.2.7 instance=10.0.0.1:4000 request_id=3f2a"
		closed = "GET shop.example.com/ 503 level=error time=0.013 client=192.0.2.7 instance=- request_id=3f2a"
		odd    = "GET shop.example.com/cart?a=�[31m 404 level=warn time=0.013 client=192.0.2.7 instance=10.0.0.9:4003,cart-1 request_id=3f2a"
		latest = "GET shop.example.com/cart/7 200 level=info time=0.013 client=192.0.2.7 instance=cart-1 request_id=3f2a"
		failed = `[error] 8#8: *9 connect() failed (111: Connection refused) while connecting to upstream, client: 192.0.2.7, server: shop.example.com, request: "GET /cart/9 HTTP/1.1", upstream: "http://10.0.0.1:4000/cart/9", host: "shop.example.com:8080"`
	)
	for _, c := range []struct {
		name  string
		query exchange.LogQuery
		want  []string
	}{
		{"all", exchange.LogQuery{Nginx: exchange.NginxAccess}, []string{former, closed, odd, latest}},
		{"of a service", exchange.LogQuery{Nginx: exchange.NginxAccess, Service: "cart"}, []string{former, odd, latest}},
		{"since", exchange.LogQuery{Nginx: exchange.NginxAccess, Since: noon.Add(2 * time.Minute)}, []string{odd, latest}},
		{"the last two", exchange.LogQuery{Nginx: exchange.NginxAccess, Tail: 2}, []string{odd, latest}},
		{"more than the newest file has", exchange.LogQuery{Nginx: exchange.NginxAccess, Tail: 9, Service: "cart"}, []string{former, odd, latest}},
		{"the last ones since", exchange.LogQuery{Nginx: exchange.NginxAccess, Tail: 9, Since: noon.Add(3 * time.Minute)}, []string{latest}},
		{"requests of sites with a log of their own", exchange.LogQuery{Nginx: exchange.NginxRequests}, []string{strings.Replace(latest, "/cart/7", "/cart/8", 1)}},
		{"errors", exchange.LogQuery{Nginx: exchange.NginxErrors}, []string{"[notice] 7#7: start worker processes", "of no time", failed}},
		{"errors of a service, with times", exchange.LogQuery{Nginx: exchange.NginxErrors, Service: "cart", Timestamps: true}, []string{"2026-03-01T12:01:00Z " + failed}},
	} {
		t.Run(c.name, func(t *testing.T) {
			var out bytes.Buffer
			if err := b.Logs(t.Context(), c.query, &out); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(c.want, strings.Split(strings.TrimSpace(out.String()), "\n")); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestLogsOfNginxAreFollowed(t *testing.T) {
	b := shop(t)
	write(t, b.AccessLog, request(1, "/cart/1", 200, ""), request(2, "/cart/2", 200, ""))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	read, written := io.Pipe()
	done := make(chan error, 1)
	go func() {
		done <- b.Logs(ctx, exchange.LogQuery{Nginx: exchange.NginxAccess, Follow: true, Tail: 1}, written)
	}()
	sees := func(uri string) {
		t.Helper()
		got := make([]byte, 1000)
		n, err := read.Read(got)
		if err != nil || !strings.HasPrefix(string(got[:n]), "GET shop.example.com"+uri+" ") {
			t.Fatalf("%q, %v: want %s", got[:n], err, uri)
		}
	}
	sees("/cart/2")
	write(t, b.AccessLog, request(3, "/cart/3", 200, ""))
	sees("/cart/3")
	if err := os.Rename(b.AccessLog, b.AccessLog+".1"); err != nil {
		t.Fatal(err)
	}
	write(t, b.AccessLog, request(4, "/cart/4", 200, ""))
	sees("/cart/4")
	cancel()
	if err := wait.Receive(t, "the reader stops", done); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

func TestTheLogsOfAnNginxInAContainerAreInside(t *testing.T) {
	c := state.New()
	c.Spec.Nginx.Container = "edge"
	err := balance.New(balance.Options{AccessLog: "/dev/null", Cluster: fixed(c)}).Logs(t.Context(), exchange.LogQuery{Nginx: exchange.NginxAccess}, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "docker logs edge") {
		t.Error(err)
	}
}

// oneRoute leads to the instance of shop.
type oneRoute struct{ balance.Routes }

func (oneRoute) PublishedAt(address string, _ time.Time) string {
	return strings.Replace(address, "172.18.0.2:80", "10.0.0.1:4000", 1)
}

func TestLogsNameTheInstanceAtAContainerAddress(t *testing.T) {
	b := shop(t)
	b.Routes = oneRoute{}
	write(t, b.AccessLog, request(1, "/cart", 200, "172.18.0.3:80 : 172.18.0.2:80"))
	var out bytes.Buffer
	err := b.Logs(t.Context(), exchange.LogQuery{Nginx: exchange.NginxAccess}, &out)
	if err != nil || !strings.Contains(out.String(), " instance=172.18.0.3:80,cart-1 ") {
		t.Errorf("got %q, %v", &out, err)
	}
}
