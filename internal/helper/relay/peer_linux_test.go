package relay_test

import (
	"errors"
	"io"
	"net"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// throughRelays returns both ends of a connection through a local proxy and a gateway.
func throughRelays(t *testing.T) (near, far *net.TCPConn) {
	w := newWorld(t)
	port, gate := w.free(), w.free()
	l, err := net.Listen("tcp", net.JoinHostPort("127.0.7.2", strconv.Itoa(port)))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	o := gatewayAt("127.0.7.3", gate)
	o.Identity = w.identity(w.authority, "h1")
	w.run(o, relay.Config{Instances: []relay.Instance{{ID: "db-1", IP: "127.0.7.2", Ports: []int{port}}}})
	w.run(relay.Options{Identity: w.identity(w.authority, "h2"), Bind: standInIP},
		relay.Config{Endpoints: []relay.Endpoint{{Instance: "db-1", Gateway: o.Listen, Server: "h1"}}})
	w.eventually("the service is reached", func() (err error) {
		near, err = dial(standInIP, port)
		return err
	})
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	far = accepted.(*net.TCPConn)
	for _, c := range []*net.TCPConn{near, far} {
		t.Cleanup(func() { _ = c.Close() })
		if err := c.SetDeadline(time.Now().Add(3 * time.Minute)); err != nil {
			t.Fatal(err)
		}
	}
	return near, far
}

// Both ends pause, so every hop has a closed window in both directions.
func TestPausedReadersKeepTheirConnection(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	near, far := throughRelays(t)
	const size, pause = 64 << 20, 25 * time.Second
	var all errgroup.Group
	for _, c := range []*net.TCPConn{near, far} {
		all.Go(func() error {
			_, err := c.Write(make([]byte, size))
			return err
		})
		all.Go(func() error {
			time.Sleep(pause)
			_, err := io.CopyN(io.Discard, c, size)
			return err
		})
	}
	if err := all.Wait(); err != nil {
		t.Error(err)
	}
}

// The response fits into the kernel's buffers, so the relays are done while the client still pauses.
func TestPausedReaderGetsTheEndOfAResponse(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	near, far := throughRelays(t)
	const size, pause = 512 << 10, 25 * time.Second
	var all errgroup.Group
	all.Go(func() error {
		_, err := far.Write(make([]byte, size))
		return errors.Join(err, far.CloseWrite(), near.CloseWrite())
	})
	time.Sleep(pause)
	n, err := io.Copy(io.Discard, near)
	if err := errors.Join(err, all.Wait()); err != nil || n != size {
		t.Errorf("got %d of %d bytes: %v", n, size, err)
	}
}

func TestDeadPeerOfABusyConnectionIsDetected(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	near, far := throughRelays(t)
	// The socket drops all packets, and without keepalive it sends none.
	raw, err := far.SyscallConn()
	if err != nil || far.SetKeepAlive(false) != nil {
		t.Fatal("cannot configure the socket: ", err)
	}
	drop := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	if closed := raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &drop)
	}); closed != nil || err != nil {
		t.Fatal(closed, err)
	}
	start := time.Now()
	if _, err := near.Write([]byte("query")); err != nil {
		t.Fatal(err)
	}
	// The kernel alone would take 15 minutes.
	_, err = near.Read(make([]byte, 1))
	t.Logf("%v after %s", err, time.Since(start))
	if failure, ok := err.(*net.OpError); !ok || failure.Timeout() {
		t.Errorf("got %v, want a reset", err)
	}
}
