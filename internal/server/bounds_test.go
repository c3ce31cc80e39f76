package server_test

import (
	"context"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

const testToken = "0123456789abcdef"

// overTCP configures a handler for untrusted callers.
func overTCP(o *server.Options) { o.Trusted, o.Token = false, testToken }

func TestContainerOutputRequiresLogPermission(t *testing.T) {
	b := apitest.Example()
	b.Must(state.Note{Event: state.Event{Kind: state.EventInstanceLog, Service: "backend", Instance: "backend-9", Detail: "password=hunter2"}})
	s := serve(t, handler(b, overTCP))
	first := "/v1/events/stream?after=0"
	for name, c := range map[string]struct {
		answer string
		shown  bool
	}{
		"a stranger":        {ask(handler(b, overTCP), http.MethodGet, "/v1/events", "").Body.String(), false},
		"a wrong token":     {ask(handler(b, overTCP), http.MethodGet, "/v1/events", "", "Authorization", "Bearer x").Body.String(), false},
		"the token":         {ask(handler(b, overTCP), http.MethodGet, "/v1/events", "", "Authorization", "Bearer "+testToken).Body.String(), true},
		"the unix socket":   {ask(handler(b), http.MethodGet, "/v1/events", "").Body.String(), true},
		"a stranger's feed": {listen(t, s.URL+first).readUntil("backend-9"), false},
		"a feed with token": {listen(t, s.URL+first, "Authorization", "Bearer "+testToken).readUntil("backend-9"), true},
	} {
		if shown := strings.Contains(c.answer, "hunter2"); shown != c.shown || !strings.Contains(c.answer, "backend-9") {
			t.Errorf("%s: shown %v, want %v: %s", name, shown, c.shown, c.answer)
		}
	}
}

func TestATokenIsNotTakenInPlainTextFromAnotherMachine(t *testing.T) {
	h := handler(apitest.Example(), overTCP)
	from := func(address string) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.RemoteAddr = address
			h.ServeHTTP(w, r)
		})
	}
	for address, code := range map[string]int{"10.0.0.7:999": http.StatusForbidden, "[::1]:999": http.StatusOK} {
		if w := ask(from(address), http.MethodPost, scaleBackend, `{"count": 7}`, "Authorization", "Bearer "+testToken); w.Code != code {
			t.Errorf("from %s: %d %s, want %d", address, w.Code, w.Body, code)
		}
	}
}

// served runs the real server on loopback until the test ends and returns its
// address.
func served(t *testing.T, h http.Handler) (address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(ctx, server.Bounded(l), h, quiet()) }()
	t.Cleanup(func() {
		cancel()
		if err := wait.Receive(t, "Serve returns", ended); err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

func TestConnectionLimitIsPerAddress(t *testing.T) {
	to := served(t, handler(apitest.Example(), overTCP))
	var conns []net.Conn
	for range 70 {
		c, err := net.Dial("tcp", to)
		if err != nil {
			t.Fatal(err)
		}
		conns = append(conns, c)
	}
	testenv.ExpectClosed(t, conns, 70-64)
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	other := &http.Client{Transport: &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}}
	response, err := other.Get("http://" + to + "/v1/status")
	if err != nil {
		t.Fatalf("from another address: %v", err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Errorf("from another address: %s", response.Status)
	}
}

func TestStreamsLeaveRoomForOtherRequests(t *testing.T) {
	stopping := make(chan struct{})
	to := "http://" + served(t, handler(apitest.Example(), overTCP, func(o *server.Options) { o.Stopping = stopping }))
	defer close(stopping)
	get := func(path string) int {
		response, err := http.Get(to + path)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = response.Body.Close() })
		return response.StatusCode
	}
	for n := range 33 {
		want := http.StatusOK
		if n == 32 {
			want = http.StatusTooManyRequests
		}
		if code := get("/v1/events/stream"); code != want {
			t.Fatalf("stream %d: %d, want %d", n+1, code, want)
		}
	}
	if code := get("/v1/status"); code != http.StatusOK {
		t.Errorf("status beside them: %d", code)
	}
	http.DefaultClient.CloseIdleConnections()
}
