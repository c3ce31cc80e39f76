package supervisor

import (
	"io"
	"net"
	"os"
	"testing"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/ingress/balance"
	"github.com/supervisord/supervisord/internal/observe/probe"
	"github.com/supervisord/supervisord/internal/observe/sample"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

func TestDefaultCheckPassesOnlyOnceTheApplicationListens(t *testing.T) {
	listen := func(address string) *net.TCPAddr {
		l, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		return l.Addr().(*net.TCPAddr)
	}
	// Docker's proxy on a busy host accepts a connection and leaves it open.
	proxy := listen("127.0.43.1:0")
	c := agent.Container{Address: proxy.String(), IP: "127.0.43.2", PID: os.Getpid()}
	s := state.Service{Ingress: &lbconfig.Ingress{Port: proxy.Port}}
	p := prober{probe.New(), &balance.DirectRoutes{}, &sample.Listeners{}}
	if applies, err := p.Probe(t.Context(), s, c); !applies || err == nil {
		t.Fatalf("the check passes before the application listens: %v, %v", applies, err)
	}
	listen((&net.TCPAddr{IP: net.ParseIP(c.IP), Port: proxy.Port}).String())
	if _, err := p.Probe(t.Context(), s, c); err != nil {
		t.Errorf("the application listens: %v", err)
	}
}

func TestFailedCheckNamesBothPorts(t *testing.T) {
	for want, listening := range map[string][]int{
		"EOF": {4000, 8080},
		"EOF (x-ingress.port is 8080, but the container listens on 4000, 9100)": {4000, 9100},
	} {
		if got := withOtherPorts(io.EOF, 8080, listening); got.Error() != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
