package portfilter

import (
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// The test's thread moves between two new network namespaces, and ends with the test.
func TestClosedHostAcceptsOnlyMembersAndPrivateNetworks(t *testing.T) {
	testenv.CI(t)
	tool := testenv.Tool(t, "ip")
	runtime.LockOSThread()
	enterNew := func() *nsFile {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			testenv.Missing(t, "network namespaces: "+err.Error())
		}
		return currentNamespace(t)
	}
	ip := func(commands string) {
		cmd := exec.CommandContext(t.Context(), tool, "-batch", "-")
		cmd.Stdin = strings.NewReader(commands)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	outside := enterNew()
	host := enterNew()
	ip("link add host type veth peer name outside netns " + outside.path + "\naddr add 10.0.0.1/24 dev host\nlink set host up\nroute add default dev host\n")
	for _, port := range []string{":22", ":80"} {
		l, err := net.Listen("tcp4", port)
		must(t, err)
		defer l.Close()
	}
	member := Member{Registered: []netip.Addr{netip.MustParseAddr("192.0.2.7")}}
	must(t, Kernel{}.Apply(Rules{Members: map[string]Member{"a": member}, PublicPorts: []uint16{22}}))

	outside.enter(t)
	ip("addr add 10.0.0.2/24 dev outside\naddr add 192.0.2.7/32 dev outside\naddr add 192.0.2.9/32 dev outside\nlink set outside up\n")
	connects := func(from, to string, want bool) {
		t.Helper()
		timeout := map[bool]time.Duration{true: 10 * time.Second, false: 500 * time.Millisecond}[want]
		conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}, Timeout: timeout}).Dial("tcp4", to)
		if (err == nil) != want {
			t.Errorf("from %s to %s: %v", from, to, err)
		}
		if err == nil {
			must(t, conn.Close())
		}
	}
	connects("10.0.0.2", "10.0.0.1:80", true)
	connects("192.0.2.7", "10.0.0.1:80", true)
	connects("192.0.2.9", "10.0.0.1:22", true)
	connects("192.0.2.9", "10.0.0.1:80", false)
	l, err := net.Listen("tcp4", ":443")
	must(t, err)
	defer l.Close()

	host.enter(t)
	connects("10.0.0.1", "192.0.2.9:443", true)
}

// nsFile is an open network namespace.
type nsFile struct {
	fd   int
	path string
}

func currentNamespace(t *testing.T) *nsFile {
	fd, err := unix.Open("/proc/thread-self/ns/net", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	must(t, err)
	t.Cleanup(func() { must(t, unix.Close(fd)) })
	return &nsFile{fd, fmt.Sprintf("/proc/%d/fd/%d", unix.Getpid(), fd)}
}

func (n *nsFile) enter(t *testing.T) { must(t, unix.Setns(n.fd, unix.CLONE_NEWNET)) }
