package relay_test

import (
	"net"
	"testing"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/helper/socket"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func TestRelaysReportTheOriginOfOpenConnections(t *testing.T) {
	testenv.CI(t)
	for _, server := range []string{"", "h2"} {
		t.Run("from "+server, func(t *testing.T) {
			w := newWorld(t)
			on, err := net.Listen("tcp", "127.0.7.2:0")
			if err != nil {
				t.Fatal(err)
			}
			defer on.Close()
			port := on.Addr().(*net.TCPAddr).Port
			config := relay.Config{Instances: []relay.Instance{{ID: "db-1", IP: "127.0.7.2", Ports: []int{port}}}}
			proxy := relay.Options{Identity: w.identity(w.authority, "h2"), Bind: standInIP}
			var last string
			if server == "" {
				last, _ = w.run(proxy, config)
			} else {
				o := gatewayAt("127.0.7.3", w.free())
				o.Identity = w.identity(w.authority, "h1")
				last, _ = w.run(o, config)
				w.run(proxy, relay.Config{Endpoints: []relay.Endpoint{{Instance: "db-1", Gateway: o.Listen, Server: "h1"}}})
			}
			var client net.Conn
			w.eventually("the proxy listens", func() (err error) { client, err = dial(standInIP, port); return err })
			accepted, err := on.Accept()
			if err != nil {
				t.Fatal(err)
			}
			want := socket.Hop{
				In:  socket.OriginBetween(client.LocalAddr(), client.RemoteAddr()),
				Out: socket.OriginBetween(accepted.RemoteAddr(), accepted.LocalAddr()), Server: server,
			}
			w.eventually("the origin is known", func() error {
				hops, err := socket.AskOrigin(t.Context(), last, []socket.Conn{want.Out})
				return wait.Expect(len(hops) == 1 && hops[0] == want, "got %v and %v, want %v", hops, err, want)
			})
			_, _ = client.Close(), accepted.Close()
			w.eventually("the origin is forgotten", func() error {
				hops, err := socket.AskOrigin(t.Context(), last, []socket.Conn{want.Out})
				return wait.Expect(len(hops) == 0 && err == nil, "got %v and %v", hops, err)
			})
		})
	}
}
