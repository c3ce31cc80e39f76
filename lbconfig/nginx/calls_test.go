package nginx_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/lbconfig"
)

// internalSite returns a site without hostnames.
func internalSite(service string, backends ...string) lbconfig.Site {
	s := site(service, backends...)
	s.Ingress.Hosts, s.Ingress.Internal = nil, &lbconfig.Internal{}
	return s
}

// calling returns a copy whose requests are the calls of a service.
func (p *private) calling(service string) *private {
	caller := *p
	caller.public = netip.AddrPortFrom(lbconfig.CallAddress(service), netip.MustParseAddrPort(p.status).Port()).String()
	return &caller
}

// post sends a body on a new connection, and returns the status and the response's body.
func (p *private) post(transport *http.Transport, body io.Reader) string {
	p.Helper()
	defer transport.CloseIdleConnections()
	client := http.Client{Transport: transport, Timeout: wait.Limit}
	resp, err := client.Post("http://"+p.public+"/", "text/plain", body)
	if err != nil {
		p.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		p.Fatal(err)
	}
	return fmt.Sprint(resp.StatusCode, " ", string(text))
}

func TestCallsArriveUnchanged(t *testing.T) { t.Parallel(); bothWays(t, testCallsArriveUnchanged) }

func testCallsArriveUnchanged(t *testing.T, p *private) {
	p.serve(internalSite("api", backend(t, "", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Accel-Redirect", "/protected/report.pdf")
		w.Header().Set("Server", "gunicorn")
		fmt.Fprintln(w, r.Host, r.RequestURI, strings.Repeat("compressible ", 200))
		if err := r.Header.Write(w); err != nil {
			t.Error(err)
		}
	})))
	headers := []string{
		"X-Forwarded-For: 203.0.113.7, 10.0.0.1", "X-Forwarded-Proto: https", "Forwarded: for=203.0.113.7", "X-Request-Id: abc",
		"Api_key: k", "Trace.id: 7", "Authorization: Bearer t", "Accept-Encoding: gzip",
	}
	a := p.calling("api").send("127.0.0.1", "GET //a%2Fb/./c?d=%20 HTTP/1.1\r\nHost: Shop.Example.com:8443\r\n"+strings.Join(headers, "\r\n")+"\r\n\r\n")
	for _, want := range append(headers, "Shop.Example.com:8443 //a%2Fb/./c?d=%20 ") {
		if !strings.Contains(a.body, want) {
			t.Errorf("the instance did not get %q:\n%s", want, a.body)
		}
	}
	if got := strings.Count(a.body, "\r\n"); got != len(headers) {
		t.Errorf("the instance got %d headers, want %d:\n%s", got, len(headers), a.body)
	}
	for name, want := range map[string]string{
		"X-Accel-Redirect": "/protected/report.pdf", "Server": "gunicorn",
		"X-Frame-Options": "", "X-Content-Type-Options": "", "Referrer-Policy": "", "Content-Encoding": "", "Vary": "",
	} {
		if got := a.Header.Get(name); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
	if a := p.calling("api").send("127.0.0.1", "GET / HTTP/1.0\r\n\r\n"); !strings.HasPrefix(a.body, "api / ") {
		t.Errorf("without Host: %d %.20q", a.StatusCode, a.body)
	}
}

func TestPublicRequestsReachNoInternalSite(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		p.serve(internalSite("api", backend(t, "secret")), internalSite("other", backend(t, "other")), site("www", backend(t, "www")))
		calls := p.calling("api")
		for _, host := range []string{"api", "api:4000", calls.public, "localhost", "_", "service_api"} {
			if a := p.do("GET /", "Host: "+host); a.StatusCode != http.StatusNotFound {
				t.Errorf("a public request for %s got %d %q", host, a.StatusCode, a.body)
			}
		}
		for _, host := range []string{"other", "www.test"} {
			if a := calls.do("GET /", "Host: "+host); a.body != "secret" {
				t.Errorf("a call with Host: %s reached %q", host, a.body)
			}
		}
	})
}

func TestCallsBypassTheRulesForVisitors(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		guarded, closed, part := site("guarded", mirror(t, "guarded")), site("closed", mirror(t, "closed")), site("part", mirror(t, "part"))
		guarded.Ingress.Allow, guarded.Ingress.MaxBody = []string{"192.0.2.0/24"}, 1
		closed.Closed = true
		part.Ingress.Hosts, part.Ingress.Part = guarded.Ingress.Hosts, lbconfig.Part{Paths: []string{"/v1"}, StripPrefix: true}
		for _, s := range []*lbconfig.Site{&guarded, &closed, &part} {
			s.Ingress.Internal = &lbconfig.Internal{}
		}
		p.serve(guarded, closed, part)
		for host, want := range map[string]int{"guarded.test": http.StatusForbidden, "closed.test": http.StatusServiceUnavailable} {
			if got := p.do("GET /", "Host: "+host).StatusCode; got != want {
				t.Errorf("a visitor of %s got %d, want %d", host, got, want)
			}
		}
		for _, name := range []string{"guarded", "closed", "part"} {
			if a := p.calling(name).raw("POST", "/v1/x", name, "body"); a.body != name+" POST /v1/x 4" {
				t.Errorf("a call of %s got %d %q", name, a.StatusCode, a.body)
			}
		}
	})
}

// Each request meets an instance that refuses it, or is balanced past it.
func TestCallsOfAnySizeSurviveARefusal(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		s := internalSite("api", freeAddress(t), mirror(t, "api"))
		s.Ingress.Balance, s.Ingress.Health.IgnoreErrors = lbconfig.BalanceRoundRobin, true
		p.serve(s)
		for _, size := range []int{0, 10, 99_999, 100_000, 20 << 20} {
			for range 4 {
				sized := bytes.NewReader(make([]byte, size))
				chunked := io.MultiReader(bytes.NewReader(make([]byte, size)))
				for _, body := range []io.Reader{sized, chunked} {
					if got, want := p.calling("api").post(&http.Transport{}, body), fmt.Sprint("200 api POST / ", size); got != want {
						t.Fatalf("%T: got %q, want %q", body, got, want)
					}
				}
			}
		}
		if log, err := os.ReadFile(p.path("error.log")); err != nil || bytes.Contains(log, []byte("temporary file")) {
			t.Errorf("invariant: a body was written to disk: %v\n%s", err, log)
		}
	})
}

func TestCallThatAnInstanceReceivedIsNotRepeated(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		var received atomic.Int32
		crash := func(_ http.ResponseWriter, r *http.Request) {
			received.Add(1)
			_, _ = io.Copy(io.Discard, r.Body)
			panic(http.ErrAbortHandler)
		}
		p.serve(internalSite("api", backend(t, "", crash), backend(t, "", crash)))
		for n, body := range []io.Reader{strings.NewReader("order"), io.MultiReader(strings.NewReader("order")), bytes.NewReader(make([]byte, 1<<20))} {
			if got := p.calling("api").post(&http.Transport{}, body); !strings.HasPrefix(got, "502") || int(received.Load()) != n+1 {
				t.Errorf("%T: got %.3s after %d attempts", body, got, int(received.Load())-n)
			}
		}
	})
}

func TestCallsStreamInBothDirections(t *testing.T) {
	t.Parallel()
	bothWays(t, testCallsStreamInBothDirections)
}

func testCallsStreamInBothDirections(t *testing.T, p *private) {
	started := make(chan struct{})
	upload := backend(t, "", func(w http.ResponseWriter, r *http.Request) {
		close(started)
		size, _ := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, size)
	})
	p.serve(internalSite("upload", upload), internalSite("events", backend(t, "", httpStream)), internalSite("live", mirror(t, "live")))

	body, sender := io.Pipe()
	go func() {
		_, err := io.WriteString(sender, "first")
		select {
		case <-started:
		case <-t.Context().Done():
		}
		sender.CloseWithError(err)
	}()
	if got := p.calling("upload").post(&http.Transport{}, body); got != "200 5" {
		t.Errorf("the upload got %q", got)
	}

	transport := &http.Transport{}
	defer transport.CloseIdleConnections()
	if err := readStream(t, transport, "http://"+p.calling("events").public+"/?type=application/json", "events"); err != nil {
		t.Error(err)
	}

	conn, err := net.Dial("tcp", p.calling("live").public)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(wait.Limit))
	fmt.Fprint(conn, "GET /ws HTTP/1.1\r\nHost: live\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	r := bufio.NewReader(conn)
	if resp, err := http.ReadResponse(r, nil); err != nil || resp.StatusCode != http.StatusSwitchingProtocols {
		t.Fatalf("%v %v", resp, err)
	}
	fmt.Fprint(conn, "ping")
	got := make([]byte, 4)
	if _, err := io.ReadFull(r, got); err != nil || string(got) != "ping" {
		t.Errorf("the WebSocket got %q, %v", got, err)
	}
}

func TestCallsOverGRPC(t *testing.T) { t.Parallel(); bothWays(t, testCallsOverGRPC) }

func testCallsOverGRPC(t *testing.T, p *private) {
	var plainHTTP2 http.Protocols
	plainHTTP2.SetUnencryptedHTTP2(true)
	s := internalSite("rpc", grpcBackend(t, plainHTTP2, "one"), grpcBackend(t, plainHTTP2, "two"))
	s.Ingress.Protocol, s.Ingress.Balance = lbconfig.ProtocolGRPC, lbconfig.BalanceRoundRobin
	p.serve(s)
	transport := &http.Transport{Protocols: &plainHTTP2, MaxConnsPerHost: 1}
	defer transport.CloseIdleConnections()
	served := map[string]int{}
	for n := range 11 {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+p.calling("rpc").public+"/chat.Chat/Talk", strings.NewReader("ping"))
		if err != nil {
			t.Fatal(err)
		}
		req.Host = "rpc:50051"
		resp, err := transport.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil || resp.Trailer.Get("Grpc-Status") != "0" {
			t.Fatalf("%q, trailers %v, %v", body, resp.Trailer, err)
		}
		// A worker starts with random credits, which can give one instance the first two calls.
		if n > 0 {
			served[string(body)]++
		}
	}
	if served["one rpc:50051 ping"] != 5 || served["two rpc:50051 ping"] != 5 {
		t.Errorf("one connection's calls got %v", served)
	}
}

func grpcBackend(t *testing.T, protocols http.Protocols, name string) string {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/grpc")
		w.Header().Set("Trailer", "Grpc-Status")
		body, _ := io.ReadAll(r.Body) // the client checks the echo
		fmt.Fprint(w, name, " ", r.Host, " ", string(body))
		_ = http.NewResponseController(w).Flush()
		w.Header().Set("Grpc-Status", "0")
	}))
	s.Config.Protocols = &protocols
	s.Start()
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

func TestCallsWakeASleepingService(t *testing.T) {
	s := startSleepers(t)
	s.deploy(internalSite("api", mirror(t, "api")))
	for _, size := range []int{10, 1 << 20} {
		s.wakes("api", func() {
			if got, want := s.calling("api").post(&http.Transport{}, bytes.NewReader(make([]byte, size))), fmt.Sprint("200 api POST / ", size); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

func TestCallsIgnoreTheLimitsOfTheMainFile(t *testing.T) {
	t.Parallel()
	// The key is empty for the status server.
	p := startNginx(t, inHTTPBlock("limit_req_zone $http_x_caller zone=own:1m rate=1r/m;\nlimit_req zone=own;"))
	p.serve(internalSite("api", backend(t, "api")))
	for range 3 {
		if a := p.calling("api").do("GET /", "X-Caller: front"); a.body != "api" {
			t.Fatalf("got %d %q", a.StatusCode, a.body)
		}
	}
}
