package relay_test

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"github.com/google/nftables"

	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// The addresses of the two ends of the link to the proxy's network namespace.
const outsideIP, insideIP = "198.51.100.245", "198.51.100.246"

// isolatedProxy runs the calling test again as a local proxy in a new network namespace.
func isolatedProxy(w *world, dir string) (_ *os.Process, namespace *os.File) {
	proxy := exec.CommandContext(w.Context(), os.Args[0], "-test.run=^"+w.Name()+"$")
	proxy.Env = append(os.Environ(), "PROXY_DIR="+dir, "PROXY_IDENTITY="+w.identity(w.authority, "a"))
	proxy.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	proxy.Stderr = w.Output()
	if err := proxy.Start(); err != nil {
		w.Fatal(err)
	}
	// The exit status is irrelevant, because the end of the test kills the process.
	w.Cleanup(func() { _ = proxy.Wait() })
	// The open file keeps the link after the proxy's exit. Closing it would remove the link too late
	// for the next test, which has the same addresses.
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", proxy.Process.Pid))
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() {
		remove := exec.Command("ip", "link", "delete", fmt.Sprint("direct", proxy.Process.Pid))
		if err := errors.Join(remove.Run(), namespace.Close()); err != nil {
			w.Error(err)
		}
	})
	const script = `ip link add direct$1 type veth peer name eth0 netns $1
ip addr add $2/30 dev direct$1; ip link set direct$1 up
nsenter -t $1 -n sh -ec "ip addr add $3/30 dev eth0; ip link set eth0 up; echo 1 >/proc/sys/net/ipv4/ip_forward"`
	setup := exec.Command("sh", "-ec", script, "sh", fmt.Sprint(proxy.Process.Pid), outsideIP, insideIP)
	if out, err := setup.CombinedOutput(); err != nil {
		w.Fatalf("%v: %s", err, out)
	}
	return proxy.Process, namespace
}

// forwarded is a proxy in its own network namespace, and a server behind it.
type forwarded struct {
	*world
	dir       string
	server    *net.TCPListener
	proxy     *os.Process
	namespace *os.File
}

func (f forwarded) port() int { return f.server.Addr().(*net.TCPAddr).Port }

// lead makes the server the proxy's instance, or leaves the proxy without one if id is empty.
func (f forwarded) lead(id string) {
	c := relay.Config{Direct: true, Exclusive: true, Hold: time.Minute}
	if id != "" {
		c.Instances = []relay.Instance{{ID: id, IP: outsideIP, Ports: []int{f.port()}}}
	}
	f.configure(f.dir, c)
	f.await(func(s relay.Status) bool { return s.Direct == id })
}

func (f forwarded) await(ok func(relay.Status) bool) {
	f.Helper()
	f.eventually("the status", func() error {
		if s, err := relay.Ask(f.Context(), f.dir); err != nil || !ok(s) {
			return fmt.Errorf("%+v, %v", s, err)
		}
		return nil
	})
}

func (f forwarded) own(c net.Conn, err error) net.Conn {
	f.Helper()
	if err == nil {
		f.Cleanup(func() { _ = c.Close() })
		// A keepalive probe would provoke the reset that the proxy must send unprompted.
		err = errors.Join(c.SetDeadline(time.Now().Add(time.Minute)), c.(*net.TCPConn).SetKeepAlive(false))
	}
	if err != nil {
		f.Fatal(err)
	}
	return c
}

func (f forwarded) send(c net.Conn) net.Conn {
	_, err := c.Write([]byte{1})
	return f.own(c, err)
}

// accept returns the next connection that carries data. A reset can leave an empty connection.
func (f forwarded) accept() net.Conn {
	for {
		c := f.own(f.server.Accept())
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			return f.own(c, err)
		}
	}
}

func (f forwarded) expectReset(when string, ends ...net.Conn) {
	for _, c := range ends {
		if _, err := io.ReadAll(c); !errors.Is(err, syscall.ECONNRESET) {
			f.Errorf("%s, the connection at %s ended with %v", when, c.LocalAddr(), err)
		}
	}
}

// newForwarded starts the proxy and the server. In the proxy's process, it does not return.
func newForwarded(t *testing.T) forwarded {
	if dir := os.Getenv("PROXY_DIR"); dir != "" {
		ctx, stop := signal.NotifyContext(t.Context(), syscall.SIGTERM)
		defer stop()
		err := relay.Run(ctx, relay.Options{Dir: dir, Identity: os.Getenv("PROXY_IDENTITY"), Log: slog.Default()})
		slog.Info("the proxy has exited", "err", err)
		testenv.Inapplicable(t, "this process is the proxy")
	}
	if os.Getuid() != 0 {
		testenv.Missing(t, "root, to create network namespaces")
	}
	f := forwarded{world: newWorld(t), dir: t.TempDir()}
	f.proxy, f.namespace = isolatedProxy(f.world, f.dir)
	var err error
	if f.server, err = net.ListenTCP("tcp", &net.TCPAddr{IP: net.ParseIP(outsideIP)}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.server.Close() })
	if err := f.server.SetDeadline(time.Now().Add(5 * time.Minute)); err != nil {
		t.Fatal(err)
	}
	return f
}

func (f forwarded) connect() net.Conn { return f.send(f.own(dial(insideIP, f.port()))) }

func TestKernelForwardsToALocalPrimary(t *testing.T) {
	f := newForwarded(t)
	f.lead("old")
	client, server := f.connect(), f.accept()
	f.await(func(s relay.Status) bool { return s.Open == 1 && s.Sent == 0 })

	// During a restart, open connections continue and new connections wait.
	f.lead("")
	f.send(server)
	if _, err := client.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	held := f.connect()
	f.await(func(s relay.Status) bool { return s.Waiting == 1 })

	// The successor has the same address.
	f.lead("new")
	f.expectReset("after the replacement", client, server)
	f.send(f.accept())
	if _, err := held.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}

	client, server = f.connect(), f.accept()
	if err := f.proxy.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	f.expectReset("after the proxy's stop", client, server)
}

func TestProxyExitsIfItCannotStopForwarding(t *testing.T) {
	f := newForwarded(t)
	f.lead("old")
	f.lead("")
	pooled := f.connect()
	f.lead("old")
	f.accept()

	// The proxy cannot redefine a chain that has no hook.
	rules, err := nftables.New(nftables.WithNetNSFd(int(f.namespace.Fd())))
	if err != nil {
		t.Fatal(err)
	}
	table := &nftables.Table{Family: nftables.TableFamilyIPv4, Name: "supervisord_vip"}
	rules.DelTable(table)
	rules.AddChain(&nftables.Chain{Table: rules.AddTable(table), Name: "prerouting"})
	if err := rules.Flush(); err != nil {
		t.Fatal(err)
	}
	f.configure(f.dir, relay.Config{Direct: true})
	if _, err := io.ReadAll(pooled); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the proxy keeps running without its listeners")
	}
}
