package portfilter

import (
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/lbconfig"
)

// The test's thread moves to a new network namespace, and ends with the test.
func TestOnlyInternalCallsAreNotTracked(t *testing.T) {
	testenv.CI(t)
	tool := testenv.Tool(t, "ip")
	runtime.LockOSThread()
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		testenv.Missing(t, "network namespaces: "+err.Error())
	}
	must(t, exec.CommandContext(t.Context(), tool, "link", "set", "lo", "up").Run())
	// A host that is closed to the internet must still accept the calls.
	must(t, Kernel{}.Apply(Rules{PublicPorts: []uint16{22}}))
	l, err := net.Listen("tcp4", ":9371")
	must(t, err)
	defer l.Close()
	tracked := func() int {
		text, err := os.ReadFile("/proc/sys/net/netfilter/nf_conntrack_count")
		must(t, err)
		n, err := strconv.Atoi(strings.TrimSpace(string(text)))
		must(t, err)
		return n
	}

	const connections = 50
	call, other := lbconfig.CallAddress("api"), netip.MustParseAddr("127.0.0.1")
	for _, tc := range []struct {
		from, to netip.Addr
		want     int
	}{{call, call, 0}, {other, call, connections}, {call, other, connections}, {other, other, connections}} {
		before := tracked()
		for range connections {
			d := net.Dialer{LocalAddr: &net.TCPAddr{IP: tc.from.AsSlice()}, Timeout: 10 * time.Second}
			client, err := d.Dial("tcp4", netip.AddrPortFrom(tc.to, 9371).String())
			must(t, err)
			server, err := l.Accept()
			must(t, err)
			must(t, client.Close())
			must(t, server.Close())
		}
		if got := tracked() - before; got != tc.want {
			t.Errorf("%d connections from %s to %s left %d entries, want %d", connections, tc.from, tc.to, got, tc.want)
		}
	}
}
