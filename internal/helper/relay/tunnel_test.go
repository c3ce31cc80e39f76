package relay_test

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/raftstore/pki"
)

// throughSocket sends text to a Unix socket and returns the response, or "" after an error.
func throughSocket(socket, text string) string {
	c, err := net.Dial("unix", socket)
	if err != nil {
		return ""
	}
	defer c.Close()
	if _, err := io.WriteString(c, text); err != nil || c.(*net.UnixConn).CloseWrite() != nil {
		return ""
	}
	got, err := io.ReadAll(c)
	if err != nil {
		return ""
	}
	return string(got)
}

func awaitTunnel(t *testing.T, what string, ok func() bool) {
	t.Helper()
	wait.Until(t, what, wait.True(ok))
}

func TestTunnel(t *testing.T) {
	w := newWorld(t)
	// The path of a socket is limited to 107 bytes.
	sockets, err := os.MkdirTemp("", "tunnel")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(sockets) })
	near, far, foreign, wrong := filepath.Join(sockets, "near"), filepath.Join(sockets, "far"), filepath.Join(sockets, "foreign"), filepath.Join(sockets, "wrong")
	port, tapPort, gateway := w.free(), w.free(), fmt.Sprintf("127.0.0.91:%d", w.free())
	w.service("db", "127.0.0.90", port)
	home := w.identity(w.authority, "a")
	w.run(relay.Options{Identity: home, Listen: gateway}, relay.Config{Instances: []relay.Instance{{ID: "db.1", IP: "127.0.0.92"}}})
	w.run(relay.Options{Tunnel: true, Identity: home, Listen: fmt.Sprintf("127.0.0.92:%d", tapPort)}, relay.Config{
		Instances: []relay.Instance{{ID: "db.1", IP: "127.0.0.90"}},
		Forwards: []relay.Forward{
			{Listen: near, To: fmt.Sprintf("127.0.0.90:%d", port)},
			{Listen: near + "-batched", To: fmt.Sprintf("127.0.0.90:%d", port), Batch: 20 * time.Millisecond},
		},
	})
	forward := func(socket, server string) relay.Forward {
		return relay.Forward{Listen: socket, Via: relay.Endpoint{Instance: "db.1", Gateway: gateway, Server: server}, TapPort: tapPort, Port: port}
	}
	inlet, _ := w.run(relay.Options{Tunnel: true, Identity: w.identity(w.authority, "b")}, relay.Config{Forwards: []relay.Forward{forward(far, "a"), forward(wrong, "c")}})
	other, err := pki.NewAuthority("other", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	w.run(relay.Options{Tunnel: true, Identity: w.identity(other, "b")}, relay.Config{Forwards: []relay.Forward{forward(foreign, "a")}})

	text := strings.Repeat("0123456789", 100_000)
	for _, socket := range []string{near, near + "-batched", far} {
		awaitTunnel(t, socket, func() bool { return throughSocket(socket, text) == "db:"+text })
	}
	for _, socket := range []string{foreign, wrong} {
		awaitTunnel(t, socket, func() bool { _, err := os.Stat(socket); return err == nil })
		if got := throughSocket(socket, "x"); got != "" {
			t.Errorf("%s responded with %q, want no connection", socket, got)
		}
	}

	open, err := net.Dial("unix", far)
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	if _, err := io.WriteString(open, "x"); err != nil {
		t.Fatal(err)
	}
	awaitTunnel(t, "an open connection", func() bool { return w.reading.Load() == 1 })
	w.configure(inlet, relay.Config{})
	awaitTunnel(t, "the removed forward to close its connection", func() bool { return w.reading.Load() == 0 })
}
