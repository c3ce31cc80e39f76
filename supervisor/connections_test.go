package supervisor

import (
	"net"
	"os"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
)

func TestOnlyConnectionsOfOtherHostsCountAsForwarded(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.43.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for _, from := range []string{"127.0.43.1", "127.0.43.2", "127.0.43.3", "127.0.43.4"} {
		client, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}).Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		server, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()
	}
	c := state.New()
	c.Hosts = c.Hosts.Put("own", state.Host{Name: "own", Address: "127.0.43.1", Format: state.Format}).
		Put("other", state.Host{Name: "other", Address: "127.0.43.2", Format: state.Format}).
		Put("lost", state.Host{Name: "lost", Address: "127.0.43.3", Lost: time.Now(), Format: state.Format})
	c.Instances = c.Instances.Put("web-1.1", state.Instance{Host: "own"})
	for pid, want := range map[int]int{os.Getpid(): 1, 0: 0} {
		k := agent.Container{Instance: "web-1.1", PID: pid, Port: l.Addr().(*net.TCPAddr).Port}
		if n, err := forwardedConnections(c, k); n != want || err != nil {
			t.Errorf("process %d has %d connections, want %d: %v", pid, n, want, err)
		}
	}
}
