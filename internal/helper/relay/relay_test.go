package relay_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/raftstore/pki"
)

// world is a cluster CA with relays on loopback addresses.
type world struct {
	testing.TB
	authority pki.Authority
	// reading counts the connections from which services have read some data.
	reading atomic.Int64
}

func newWorld(t testing.TB) *world {
	t.Helper()
	a, err := pki.NewAuthority("test", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return &world{TB: t, authority: a}
}

// identity returns a directory with a server's certificate.
func (w *world) identity(a pki.Authority, id string) string {
	w.Helper()
	key, request, err := pki.NewRequest()
	if err != nil {
		w.Fatal(err)
	}
	cert, err := a.Issue(request, id, id, time.Now())
	if err != nil {
		w.Fatal(err)
	}
	dir := w.TempDir()
	if err := (pki.Identity{CA: a.Cert, Cert: cert, Key: key}).Save(dir); err != nil {
		w.Fatal(err)
	}
	return dir
}

// run starts a relay and returns its directory and a function that stops it.
func (w *world) run(o relay.Options, c relay.Config) (dir string, stop func()) {
	w.Helper()
	o.Dir, o.Log = w.TempDir(), slog.New(slog.DiscardHandler)
	w.configure(o.Dir, c)
	ctx, cancel := context.WithCancel(w.Context())
	ended := make(chan error, 1)
	go func() { ended <- relay.Run(ctx, o) }()
	var once sync.Once
	stop = func() {
		once.Do(func() {
			cancel()
			if err := <-ended; !errors.Is(err, context.Canceled) {
				w.Errorf("a relay ended with %v", err)
			}
		})
	}
	w.Cleanup(stop)
	return o.Dir, stop
}

func (w *world) configure(dir string, c relay.Config) {
	w.Helper()
	if err := relay.Write(dir, c); err != nil {
		w.Fatal(err)
	}
}

// free returns a port that is unused on all loopback addresses.
func (w *world) free() int {
	w.Helper()
	l, err := net.Listen("tcp", ":0")
	if err != nil {
		w.Fatal(err)
	}
	defer l.Close()
	return l.Addr().(*net.TCPAddr).Port
}

// service responds to each connection with its name and the data received,
// after the client has closed its side.
func (w *world) service(name, ip string, port int) (stop func()) {
	w.Helper()
	l, err := net.Listen("tcp", net.JoinHostPort(ip, fmt.Sprint(port)))
	if err != nil {
		w.Fatal(err)
	}
	go serve(l, func(c net.Conn) {
		first, err := io.ReadAll(io.LimitReader(c, 1))
		if err != nil {
			return
		}
		w.reading.Add(int64(len(first)))
		rest, err := io.ReadAll(c)
		w.reading.Add(-int64(len(first)))
		if err == nil {
			_, _ = fmt.Fprintf(c, "%s:%s%s", name, first, rest)
		}
	})
	w.Cleanup(func() { _ = l.Close() })
	return func() { _ = l.Close() }
}

// serve handles each connection with answer until the listener is closed.
func serve(l net.Listener, answer func(net.Conn)) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer c.Close()
			answer(c)
		}()
	}
}

func dial(ip string, port int) (*net.TCPConn, error) {
	c, err := net.DialTimeout("tcp", net.JoinHostPort(ip, fmt.Sprint(port)), time.Minute)
	if err != nil {
		return nil, err
	}
	return c.(*net.TCPConn), c.SetDeadline(time.Now().Add(time.Minute))
}

// call sends text, closes the write side and returns the entire response.
func call(ip string, port int, text string) (string, error) {
	c, err := dial(ip, port)
	if err != nil {
		return "", err
	}
	defer c.Close()
	if _, err := io.WriteString(c, text); err != nil {
		return "", err
	}
	if err := c.CloseWrite(); err != nil {
		return "", err
	}
	answer, err := io.ReadAll(c)
	return string(answer), err
}

func (w *world) eventually(what string, is func() error) {
	w.Helper()
	wait.Until(w, what, func(context.Context) error { return is() })
}

const standInIP = "127.0.7.1"

// answers returns a check that the local proxy leads to an instance whose name
// starts with name.
func answers(port int, name string) func() error {
	return func() error {
		got, err := call(standInIP, port, "hello")
		if err == nil && (!strings.HasPrefix(got, name) || !strings.HasSuffix(got, ":hello")) {
			err = fmt.Errorf("the answer is %q", got)
		}
		return err
	}
}

func gatewayAt(ip string, port int) relay.Options {
	return relay.Options{Listen: net.JoinHostPort(ip, fmt.Sprint(port))}
}

func TestAServiceOfAnotherHostIsReachedAtItsOwnPorts(t *testing.T) {
	testenv.CI(t)
	w := newWorld(t)
	port, second, gate := w.free(), w.free(), w.free()
	w.service("db", "127.0.7.2", port)
	o := gatewayAt("127.0.7.3", gate)
	o.Identity = w.identity(w.authority, "h1")
	instance := relay.Instance{ID: "db-1", IP: "127.0.7.2", Ports: []int{port}}
	gateway, _ := w.run(o, relay.Config{Instances: []relay.Instance{instance}})
	w.run(relay.Options{Identity: w.identity(w.authority, "h2"), Bind: standInIP},
		relay.Config{Endpoints: []relay.Endpoint{{Instance: "db-1", Gateway: o.Listen, Server: "h1"}}})
	w.eventually("the first port", answers(port, "db"))

	// Send more than any buffer holds, in both directions.
	long := strings.Repeat("0123456789abcdef", 1<<17)
	if got, err := call(standInIP, port, long); err != nil || got != "db:"+long {
		t.Errorf("of %d bytes came back %d, %v", len(long), len(got), err)
	}

	// The instance opens another port later.
	w.service("db", "127.0.7.2", second)
	instance.Ports = append(instance.Ports, second)
	w.configure(gateway, relay.Config{Instances: []relay.Instance{instance}})
	w.eventually("the second port", answers(second, "db"))

	// A removed server's connections are closed immediately.
	open, err := dial(standInIP, port)
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	w.eventually("it is carried", func() error {
		s, err := relay.Ask(t.Context(), gateway)
		if err == nil && s.Open != 1 {
			err = fmt.Errorf("%d connections are open", s.Open)
		}
		return err
	})
	w.configure(gateway, relay.Config{Instances: []relay.Instance{instance}, Denied: []string{"h2"}})
	if _, err := io.ReadAll(open); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the connection of a removed server ended with %v, want a reset", err)
	}
	if got, err := call(standInIP, port, "hello"); err == nil {
		t.Errorf("a removed server got %q", got)
	}
}

// An instance without a health check replaces another before it listens.
func TestClientsWaitForSuccessorToListen(t *testing.T) {
	w := newWorld(t)
	port, gate := w.free(), w.free()
	w.service("old", "127.0.7.2", port)
	o := gatewayAt("127.0.7.3", gate)
	o.Identity = w.identity(w.authority, "h1")
	instances := []relay.Instance{{ID: "old", IP: "127.0.7.2", Ports: []int{port}}, {ID: "new", IP: "127.0.7.5"}}
	gateway, _ := w.run(o, relay.Config{Instances: instances})
	to := func(instance string) relay.Config {
		return relay.Config{Hold: time.Minute, Endpoints: []relay.Endpoint{{Instance: instance, Gateway: o.Listen, Server: "h1"}}}
	}
	proxy, _ := w.run(relay.Options{Identity: w.identity(w.authority, "h2"), Bind: standInIP}, to("old"))
	w.eventually("the old instance", answers(port, "old"))

	w.configure(proxy, to("new"))
	w.eventually("the proxy reports no port", func() error {
		s, err := relay.Ask(t.Context(), proxy)
		if err == nil && len(s.Ports) > 0 {
			err = fmt.Errorf("its status is %+v", s)
		}
		return err
	})
	client, err := dial(standInIP, port)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.SetDeadline(time.Time{}); err != nil {
		t.Fatal(err)
	}
	w.service("new", "127.0.7.5", port)
	instances[1].Ports = []int{port}
	w.configure(gateway, relay.Config{Instances: instances})
	if _, err := io.WriteString(client, "x"); err != nil {
		t.Fatal(err)
	}
	// The proxy drops a waiting client that has closed its side.
	w.eventually("the new instance reads", func() error {
		if w.reading.Load() != 1 {
			return errors.New("it has no data")
		}
		return nil
	})
	if err := errors.Join(client.SetDeadline(time.Now().Add(time.Minute)), client.CloseWrite()); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(client); string(got) != "new:x" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestUnauthenticatedPeersAreRejected(t *testing.T) {
	w := newWorld(t)
	port, gate := w.free(), w.free()
	w.service("db", "127.0.7.2", port)
	o := gatewayAt("127.0.7.3", gate)
	o.Identity = w.identity(w.authority, "h1")
	gateway, _ := w.run(o, relay.Config{Instances: []relay.Instance{{ID: "db-1", IP: "127.0.7.2", Ports: []int{port}}}})
	other, err := pki.NewAuthority("other", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	end := []relay.Endpoint{{Instance: "db-1", Gateway: o.Listen, Server: "h1"}}
	stranger, _ := w.run(relay.Options{Identity: w.identity(other, "h2"), Bind: standInIP}, relay.Config{Endpoints: end})
	// A gateway with the wrong server ID is also rejected.
	end = []relay.Endpoint{{Instance: "db-1", Gateway: o.Listen, Server: "h3"}}
	misled, _ := w.run(relay.Options{Identity: w.identity(w.authority, "h2"), Bind: "127.0.7.4"}, relay.Config{Endpoints: end})
	for who, dir := range map[string]string{"not belong to this cluster": stranger, "is server h1, expected h3": misled} {
		w.eventually(who, func() error {
			s, err := relay.Ask(t.Context(), dir)
			if err == nil && (len(s.Endpoints) != 1 || !strings.Contains(s.Endpoints[0].Problem, who) || len(s.Ports) > 0) {
				err = fmt.Errorf("its status is %+v", s)
			}
			return err
		})
	}
	if s, err := relay.Ask(t.Context(), gateway); err != nil || s.Total != 0 {
		t.Errorf("the gateway has carried %d connections, %v", s.Total, err)
	}
}

func TestConnectionsAreSpreadAndFindTheNextInstance(t *testing.T) {
	w := newWorld(t)
	port := w.free()
	var ends []relay.Endpoint
	stops := map[string]func(){}
	for n, name := range []string{"a", "b"} {
		ip := fmt.Sprintf("127.0.7.%d", 10+n)
		stops[name] = w.service(name, ip, port)
		o := gatewayAt(fmt.Sprintf("127.0.7.%d", 20+n), w.free())
		o.Identity = w.identity(w.authority, "h"+name)
		w.run(o, relay.Config{Instances: []relay.Instance{{ID: name, IP: ip, Ports: []int{port}}}})
		ends = append(ends, relay.Endpoint{Instance: name, Gateway: o.Listen, Server: "h" + name})
	}
	standIn, stop := w.run(relay.Options{Identity: w.identity(w.authority, "h"), Bind: standInIP}, relay.Config{Endpoints: ends})
	w.eventually("both can be reached", func() error {
		s, err := relay.Ask(t.Context(), standIn)
		for _, e := range s.Endpoints {
			if e.Problem != "" {
				err = errors.New(e.Problem)
			}
		}
		return errors.Join(err, answers(port, "")())
	})
	var open []*net.TCPConn
	for range 10 {
		c, err := dial(standInIP, port)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		open = append(open, c)
		if _, err := io.WriteString(c, "early, "); err != nil {
			t.Fatal(err)
		}
	}
	// Closing a listener resets the connections that it has not accepted yet.
	w.eventually("the services have accepted all", func() error {
		if n := w.reading.Load(); n != 10 {
			return fmt.Errorf("they read from %d of 10 connections", n)
		}
		return nil
	})
	w.eventually("both have some", func() error {
		s, err := relay.Ask(t.Context(), standIn)
		sum := 0
		for _, e := range s.Endpoints {
			if sum += e.Open; e.Open == 0 {
				err = fmt.Errorf("%s has none of 10 connections", e.Instance)
			}
		}
		if err == nil && sum != 10 {
			err = fmt.Errorf("%d of 10 connections are carried", sum)
		}
		return err
	})
	stops["a"]()
	for range 10 {
		if err := answers(port, "b")(); err != nil {
			t.Errorf("after the other has ended: %v", err)
		}
	}
	// A stopping local proxy finishes its open connections.
	ended := make(chan struct{})
	go func() { stop(); close(ended) }()
	w.eventually("it takes no more", func() error {
		if c, err := dial(standInIP, port); err == nil {
			return errors.Join(errors.New("it does"), c.Close())
		}
		return nil
	})
	for _, c := range open {
		_, err := io.WriteString(c, "late")
		if err = errors.Join(err, c.CloseWrite()); err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(c); err != nil || !strings.HasSuffix(string(got), ":early, late") {
			t.Errorf("an open connection got %q, %v", got, err)
		}
	}
	<-ended
}

// TestClientsWaitForAServiceThatReturns holds a connection while the local
// instance is replaced.
func TestClientsWaitForAServiceThatReturns(t *testing.T) {
	testenv.CI(t)
	w := newWorld(t)
	port := w.free()
	stop := w.service("old", "127.0.7.2", port)
	standIn, _ := w.run(relay.Options{Identity: w.identity(w.authority, "h"), Bind: standInIP},
		relay.Config{Instances: []relay.Instance{{ID: "db-1", IP: "127.0.7.2", Ports: []int{port}}}})
	w.eventually("the instance of this host", answers(port, "old"))
	stop()
	w.configure(standIn, relay.Config{Hold: time.Minute})
	waiting := func(want int64) func() error {
		return func() error {
			s, err := relay.Ask(t.Context(), standIn)
			if err == nil && s.Waiting != want {
				err = fmt.Errorf("%d clients wait, want %d", s.Waiting, want)
			}
			return err
		}
	}
	patient, err := dial(standInIP, port)
	if err != nil {
		t.Fatal(err)
	}
	defer patient.Close()
	other, err := dial(standInIP, port)
	if err != nil {
		t.Fatal(err)
	}
	w.eventually("both wait", waiting(2))
	if err := other.Close(); err != nil {
		t.Fatal(err)
	}
	// This takes longer than a client would wait without a hold.
	w.eventually("who has given up is forgotten", waiting(1))
	w.service("new", "127.0.7.3", port)
	w.configure(standIn, relay.Config{Instances: []relay.Instance{{ID: "db-2", IP: "127.0.7.3", Ports: []int{port}}}})
	w.eventually("it has an instance", waiting(0))
	_, err = io.WriteString(patient, "hello")
	if err = errors.Join(err, patient.SetDeadline(time.Now().Add(time.Minute)), patient.CloseWrite()); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(patient); err != nil || string(got) != "new:hello" {
		t.Errorf("the answer is %q, %v", got, err)
	}
}
