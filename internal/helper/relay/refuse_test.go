package relay_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// within runs do in a new network namespace, which is reachable from this one
// at 198.51.100.250.
func within(t *testing.T, do func() error) {
	t.Helper()
	name := fmt.Sprintf("refuse-%d", os.Getpid())
	ip := func(args ...string) {
		if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
			t.Fatalf("ip %q: %v: %s", args, err, out)
		}
	}
	ip("netns", "add", name)
	t.Cleanup(func() { ip("netns", "del", name) })
	ip("link", "add", "refuse0", "type", "veth", "peer", "name", "eth0", "netns", name)
	ip("addr", "add", "198.51.100.249/30", "dev", "refuse0")
	ip("link", "set", "refuse0", "up")
	for _, args := range [][]string{{"addr", "add", "198.51.100.250/30", "dev", "eth0"}, {"link", "set", "eth0", "up"}, {"link", "set", "lo", "up"}} {
		ip(append([]string{"-n", name}, args...)...)
	}
	failed := make(chan error)
	go func() {
		// Never unlock the thread, so that it exits with the goroutine and no
		// other goroutine inherits the namespace.
		runtime.LockOSThread()
		f, err := os.Open("/run/netns/" + name)
		if err == nil {
			err = errors.Join(unix.Setns(int(f.Fd()), unix.CLONE_NEWNET), f.Close())
		}
		if err == nil {
			err = do()
		}
		failed <- err
	}()
	if err := <-failed; err != nil {
		t.Fatal(err)
	}
}

// echo runs an echo server until the test ends.
func echo(t *testing.T) (port string, err error) {
	l, err := net.Listen("tcp4", ":0")
	if err != nil {
		return "", err
	}
	t.Cleanup(func() { _ = l.Close() })
	go serve(l, func(c net.Conn) { _, _ = io.Copy(c, c) })
	_, port, err = net.SplitHostPort(l.Addr().String())
	return port, err
}

func TestNewConnectionsAreRefusedAndOpenOnesGoOn(t *testing.T) {
	if os.Getuid() != 0 {
		testenv.Missing(t, "root, to create network namespaces")
	}
	port := ""
	answers := func(c net.Conn) error {
		if err := c.SetDeadline(time.Now().Add(time.Minute)); err != nil {
			return err
		}
		got := make([]byte, 4)
		if _, err := io.WriteString(c, "ping"); err != nil {
			return err
		}
		if _, err := io.ReadFull(c, got); err != nil || string(got) != "ping" {
			return fmt.Errorf("got %q: %w", got, err)
		}
		return nil
	}
	var open net.Conn
	within(t, func() (err error) {
		if port, err = echo(t); err != nil {
			return err
		}
		dialed := make(chan error)
		// This goroutine is in the test's own namespace.
		go func() {
			open, err = net.Dial("tcp", "198.51.100.250:"+port)
			dialed <- err
		}()
		if err := <-dialed; err != nil {
			return err
		}
		if err := relay.Refuse(); err != nil {
			return err
		}
		inside, err := net.Dial("tcp", "127.0.0.1:"+port)
		if err != nil {
			return fmt.Errorf("within the namespace: %w", err)
		}
		return errors.Join(answers(inside), inside.Close())
	})
	defer open.Close()
	if err := answers(open); err != nil {
		t.Errorf("the open connection: %v", err)
	}
	if c, err := net.Dial("tcp", "198.51.100.250:"+port); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a new connection: got %v, want it to be refused", err)
		if err == nil {
			_ = c.Close()
		}
	}
}
