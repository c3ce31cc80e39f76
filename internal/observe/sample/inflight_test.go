package sample

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// TestInFlight counts the requests waiting at a server that responds on
// command. An idle keep-alive connection must not count.
func TestInFlight(t *testing.T) {
	arrived, release := make(chan struct{}), make(chan struct{})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			arrived <- struct{}{}
			<-release
		}
		_, _ = io.WriteString(w, "done")
	}), ReadHeaderTimeout: time.Minute}
	ended := make(chan error)
	go func() { ended <- server.Serve(l) }()
	defer func() {
		if err := server.Close(); err != nil {
			t.Error(err)
		}
		if err := <-ended; !errors.Is(err, http.ErrServerClosed) {
			t.Error(err)
		}
	}()
	address := l.Addr().String()
	count := func(want int) {
		t.Helper()
		wait.Until(t, fmt.Sprint(want, " requests in flight"), func(context.Context) error {
			all, err := InFlight(false)
			if err != nil {
				testenv.Inapplicable(t, "the kernel does not report requests in flight: "+err.Error())
			}
			return wait.Expect(all[address] == want, "there are %d", all[address])
		})
	}
	var clients []net.Conn
	for range 3 {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		clients = append(clients, conn)
		ask(t, conn, "/fast")
		answer(t, conn)
	}
	count(0)
	for _, conn := range clients[:2] {
		ask(t, conn, "/slow")
		wait.Receive(t, "a request arrives", arrived)
	}
	count(2)
	if old, err := InFlightFor(time.Hour, false); err != nil || old[address] > 0 {
		t.Errorf("%d requests are an hour old: %v", old[address], err)
	}
	release <- struct{}{}
	count(1)
	release <- struct{}{}
	count(0)
}

func ask(t *testing.T, conn net.Conn, path string) {
	t.Helper()
	if _, err := io.WriteString(conn, "GET "+path+" HTTP/1.1\r\nHost: a\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
}

func answer(t *testing.T, conn net.Conn) {
	t.Helper()
	r, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, r.Body); err != nil {
		t.Fatal(err)
	}
	if err := r.Body.Close(); err != nil {
		t.Fatal(err)
	}
}
