package agent

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func listenOnLoopback(t *testing.T) *net.TCPListener {
	t.Helper()
	l, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.MustParseAddrPort("127.0.0.1:0")))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// A daemon that has waited for the CPU finds its deadline expired.
func TestDialOfAStalledDaemonReachesAnInstance(t *testing.T) {
	l := listenOnLoopback(t)
	expired, cancel := context.WithDeadline(t.Context(), time.Now().Add(-time.Second))
	defer cancel()
	if err := dial(expired, l.Addr().String()); err != nil {
		t.Errorf("a listening instance is unreachable: %v", err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if err := dial(expired, l.Addr().String()); !refused(err) {
		t.Errorf("got %v from a closed port, want a refusal", err)
	}
}

func TestDialTimesOutOnASilentAddress(t *testing.T) {
	l := listenOnLoopback(t)
	raw, err := l.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	// The kernel ignores further connections once the backlog is full.
	var listenErr error
	if err := errors.Join(raw.Control(func(fd uintptr) { listenErr = unix.Listen(int(fd), 1) }), listenErr); err != nil {
		t.Fatal(err)
	}
	for n := 0; n < 10 && err == nil; n++ {
		err = dial(t.Context(), l.Addr().String())
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("got %v, want a timeout", err)
	}
}

func TestDialReturnsOnceCanceled(t *testing.T) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if err := dial(canceled, listenOnLoopback(t).Addr().String()); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
