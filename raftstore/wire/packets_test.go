package wire_test

import (
	"io"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// tunnel starts a proxy and returns its address. It forwards connections whose
// segment size is at most largest, and drops the data of others, until the server closes
// them. If delay is set, it forwards the others after that time.
func tunnel(t *testing.T, to string, largest int, delay time.Duration) string {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	t.Cleanup(func() { _ = l.Close(); all.Wait() })
	all.Go(func() {
		for {
			c, err := l.AcceptTCP()
			if err != nil {
				return
			}
			all.Go(func() {
				defer c.Close()
				large := segmentOf(t, c) > largest
				if large {
					time.Sleep(delay)
				}
				other, err := net.Dial("tcp", to)
				if err != nil {
					t.Error(err)
					return
				}
				defer other.Close()
				all.Go(func() { _, _ = io.Copy(c, other); _ = c.Close() })
				if large && delay == 0 {
					_, _ = io.Copy(io.Discard, c)
					return
				}
				_, _ = io.Copy(other, c)
			})
		}
	})
	return l.Addr().String()
}

func segmentOf(t *testing.T, c *net.TCPConn) (size int) {
	raw, err := c.SyscallConn()
	if err == nil {
		_ = raw.Control(func(fd uintptr) { size, err = syscall.GetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG) })
	}
	if err != nil {
		t.Error(err)
	}
	return size
}

func TestANetworkThatDropsLargePackets(t *testing.T) {
	testenv.CI(t)
	// This is an MTU of 1280 minus the IPv6 and TCP headers.
	const inTunnel = 1220
	for _, tc := range []struct {
		name           string
		largest        int
		calls, dropped bool
		delay          time.Duration
	}{
		{"all arrive", 1 << 16, true, false, 0},
		{"small ones arrive", inTunnel, true, true, 0},
		{"none arrive", 0, false, false, 0},
		{"large ones meet a busy host", inTunnel, true, false, 2500 * time.Millisecond},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			ca := authority(t)
			a, b := serve(t, identity(t, ca, "a", time.Now())), serve(t, identity(t, ca, "b", time.Now()))
			address := tunnel(t, b.address, tc.largest, tc.delay)
			client := a.Client()
			defer client.CloseIdleConnections()
			if _, err := call(t, client, address, strings.Repeat("x", 1<<16)); (err == nil) != tc.calls {
				t.Errorf("a large call: %v", err)
			}
			if got := a.DropsLargePackets(t.Context(), address); got != tc.dropped {
				t.Errorf("it drops large packets: %v, want %v", got, tc.dropped)
			}
		})
	}
}
