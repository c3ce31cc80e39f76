package relay_test

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/helper/relay"
)

func TestLoans(t *testing.T) {
	for n, removed := range []string{"the standby's tap", "the inlet", "the primary's tap"} {
		// The name is a part of the sockets' paths.
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			w := newWorld(t)
			// The path of a socket is limited to 107 bytes.
			sockets, err := os.MkdirTemp("", "lend")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = os.RemoveAll(sockets) })
			port, tapPort, gateway := w.free(), w.free(), fmt.Sprintf("127.0.0.94:%d", w.free())
			entry, socket := fmt.Sprintf("127.0.0.96:%d", w.free()), filepath.Join(sockets, "db")
			w.service("db", "127.0.0.93", port)
			// The gateway's TCP connection to the tap leads to another server, so the data can only take the loan.
			w.service("not the tap", "127.0.0.95", tapPort)
			home, dirs := w.identity(w.authority, "a"), map[string]string{}
			gatewayDir, _ := w.run(relay.Options{Identity: home, Listen: gateway},
				relay.Config{Instances: []relay.Instance{{ID: "db.1", IP: "127.0.0.95"}}})
			lender := filepath.Join(sockets, "lender")
			dirs["the primary's tap"], _ = w.run(relay.Options{Tunnel: true, Identity: home},
				relay.Config{Instances: []relay.Instance{{ID: "db.1", IP: "127.0.0.93"}}, Lend: lender})
			awaitTunnel(t, "the link", func() bool { return os.Link(lender, filepath.Join(gatewayDir, relay.LenderSocket("db.1"))) == nil })
			via := relay.Endpoint{Instance: "db.1", Gateway: gateway, Server: "a"}
			dirs["the inlet"], _ = w.run(relay.Options{Tunnel: true, Identity: w.identity(w.authority, "b")},
				relay.Config{Forwards: []relay.Forward{{Listen: socket, Via: via, TapPort: tapPort, Port: port}}})
			text := strings.Repeat("0123456789", 1_000_000)
			awaitTunnel(t, "a response", func() bool { return throughSocket(socket, text) == "db:"+text })

			// Without this socket, only a loan reaches the inlet.
			if err := os.Remove(socket); err != nil {
				t.Fatal(err)
			}
			dirs["the standby's tap"], _ = w.run(relay.Options{Tunnel: true},
				relay.Config{Forwards: []relay.Forward{{Listen: entry, To: socket}}})
			connect := func(text string) (c net.Conn) {
				awaitTunnel(t, "the tap", func() bool { c, err = net.Dial("tcp", entry); return err == nil })
				t.Cleanup(func() { _ = c.Close() })
				if _, err := io.WriteString(c, text); err != nil {
					t.Fatal(err)
				}
				return c
			}
			c := connect(text)
			if err := c.(*net.TCPConn).CloseWrite(); err != nil {
				t.Fatal(err)
			}
			if got, err := io.ReadAll(c); err != nil || string(got) != "db:"+text {
				t.Fatalf("got %d bytes, %v", len(got), err)
			}

			c = connect("x")
			awaitTunnel(t, "an open connection", func() bool { return w.reading.Load() == 1 })
			w.configure(dirs[removed], relay.Config{})
			awaitTunnel(t, "the server's end to close", func() bool { return w.reading.Load() == 0 })
			if got, err := io.ReadAll(c); err == nil {
				t.Errorf("the client got %q and a clean end", got)
			}
		})
	}
}
