package vip

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// callRig is a carrier with its connector. Its nginx is on the loopback network.
type callRig struct {
	*testing.T
	*carrier
	ctx         context.Context
	port, nginx netip.AddrPort
	servers     sync.WaitGroup
}

func newCallRig(t *testing.T) *callRig {
	ctx, cancel := context.WithCancel(context.Background())
	r := &callRig{T: t, ctx: ctx, carrier: &carrier{dir: t.TempDir(), log: slog.New(slog.DiscardHandler)}}
	r.port = netip.MustParseAddrPort(testenv.FreeAddress(t))
	r.nginx = netip.AddrPortFrom(netip.MustParseAddr("127.200.0.9"), netip.MustParseAddrPort(testenv.FreeAddress(t)).Port())
	r.servers.Go(func() {
		if err := Connect(ctx, r.dir, r.nginx, r.log); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() {
		cancel()
		r.servers.Wait()
		r.running.Wait()
	})
	r.check(wait.Poll(ctx, "the connector listens", func(ctx context.Context) error { return CheckConnector(ctx, r.dir) }))
	r.open(false)
	return r
}

func (r *callRig) check(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *callRig) open(refuse bool) {
	r.Helper()
	r.check(r.configure(r.ctx, Config{Calls: Calls{Port: int(r.port.Port()), Refuse: refuse}}, nil))
}

// startNginx runs a server that calls serve for each connection.
func (r *callRig) startNginx(serve func(*net.TCPConn)) {
	r.Helper()
	on, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(r.nginx))
	r.check(err)
	context.AfterFunc(r.ctx, func() { _ = on.Close() })
	r.servers.Go(func() {
		for c, err := on.AcceptTCP(); err == nil; c, err = on.AcceptTCP() {
			serve(c)
			_ = c.Close()
		}
	})
}

// dial connects to the port, and sends a complete request.
func (r *callRig) dial(request string) *net.TCPConn {
	r.Helper()
	c, err := net.DialTCP("tcp", nil, net.TCPAddrFromAddrPort(r.port))
	r.check(err)
	r.Cleanup(func() { _ = c.Close() })
	_, err = io.WriteString(c, request)
	r.check(errors.Join(err, c.SetDeadline(time.Now().Add(wait.Limit)), c.CloseWrite()))
	return c
}

// echoWithSender responds with the client's address and the request, once that has ended.
func echoWithSender(c *net.TCPConn) {
	request, _ := io.ReadAll(c) // the client checks the echo
	_, _ = io.WriteString(c, c.RemoteAddr().(*net.TCPAddr).IP.String()+" "+string(request))
}

func TestCallWaitsForARestartOfNginx(t *testing.T) {
	r := newCallRig(t)
	// However slow the machine is, the outage has only just begun.
	r.failing = time.Now().Add(time.Hour)
	c := r.dial("order")
	time.Sleep(5 * nginxRetry)
	r.startNginx(echoWithSender)
	if got, err := io.ReadAll(c); err != nil || string(got) != "127.200.0.9 order" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestRequestArrivesWellBeforeItsCallersEnd(t *testing.T) {
	r := newCallRig(t)
	ended := make(chan time.Time, 1)
	r.startNginx(func(c *net.TCPConn) {
		echoWithSender(c)
		ended <- time.Now()
	})
	sent := time.Now()
	r.dial("order")
	if waited := (<-ended).Sub(sent); waited < endDelay {
		t.Errorf("the end arrived after %s", waited)
	}
}

func TestResetIsNotForwardedAsAnEnd(t *testing.T) {
	r := newCallRig(t)
	r.startNginx(func(c *net.TCPConn) {
		_, _ = c.Read(make([]byte, 1))
		reset(c)
	})
	c, err := net.Dial("tcp", r.port.String())
	r.check(err)
	defer c.Close()
	_, err = io.WriteString(c, "x")
	r.check(errors.Join(err, c.SetDeadline(time.Now().Add(wait.Limit))))
	if got, err := io.ReadAll(c); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestRefusalKeepsOpenConnections(t *testing.T) {
	r := newCallRig(t)
	accepted, resume := make(chan struct{}), make(chan struct{})
	r.startNginx(func(c *net.TCPConn) {
		close(accepted)
		<-resume
		echoWithSender(c)
	})
	c := r.dial("order")
	<-accepted
	r.open(true)
	close(resume)
	if _, err := net.Dial("tcp", r.port.String()); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a new connection got %v", err)
	}
	if got, err := io.ReadAll(c); err != nil || string(got) != "127.200.0.9 order" {
		t.Errorf("the open connection got %q, %v", got, err)
	}
}

func TestTargetsTakeTurnsOnTheCallersNetwork(t *testing.T) {
	a := netip.MustParseAddr
	k := carrier{
		addresses: []netip.Prefix{netip.MustParsePrefix("10.1.0.2/24"), netip.MustParsePrefix("10.2.0.2/24")},
		config: Config{
			TCP:   []Target{{a("10.2.0.9")}},
			Ports: []Port{{Port: 80, Targets: []Target{{a("10.1.0.3"), a("10.2.0.3")}, {a("10.1.0.4"), a("10.2.0.4")}, {a("10.1.0.5")}}}},
		},
	}
	first := map[netip.Addr]bool{}
	for range 3 {
		all := k.targetsInTurn(a("10.2.0.2"), 80)
		if len(all) != 2 {
			t.Fatalf("got %v", all)
		}
		first[all[0]] = true
	}
	if !first[a("10.2.0.3")] || !first[a("10.2.0.4")] {
		t.Errorf("the first targets were %v", first)
	}
}
