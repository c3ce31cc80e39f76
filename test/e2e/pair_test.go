package e2e_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/internal/ingress/certs/certstest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// pair is two daemons of one cluster, each with its own nginx. They share the
// machine's Docker, so no service may have instances: each daemon would treat
// the other's containers as leftovers.
type pair struct {
	a, b *site
	// engine is the second daemon's connection to Docker.
	engine *line
	// ahead sets the second daemon's clock offset.
	ahead func(time.Duration)
}

// idleFile returns a compose file for a site without instances, whose problems
// are raised immediately.
func idleFile(image, hooks string) string {
	return strings.NewReplacer("IMAGE", image, "HOOKS", hooks).Replace(`services:
  shop:
    image: IMAGE
    deploy: {replicas: 0}
    x-ingress: {hosts: [shop.test], port: 4000}
x-supervisor:
  alerts: {engine_down: {for: 1s}, host_disk: {for: 1s}, clock_skew: {for: 1s}}
  notify: {receivers: {hook: {type: webhook, url: "HOOKS/hook", events: [problems]}}}
`)
}

// startPair starts two daemons. The second stores its state on a small dedicated
// disk.
func startPair(t *testing.T, hooks string) *pair {
	t.Helper()
	binary, image := build(t)
	p := &pair{a: newSite(t, binary, "1s"), b: newSite(t, binary, "1s")}
	p.a.Flags = []string{"--host", "a"}
	if err := p.a.WriteCompose(idleFile(image, hooks)); err != nil {
		t.Fatal(err)
	}
	member := func(s *site, args ...string) []string {
		return append(args, "--state-dir", filepath.Join(s.Dir, "state"), "--advertise", certstest.FreeAddress(t), "--no-start", "--json")
	}
	out, code := p.a.command("", member(p.a, "init", "--host", "a")...)
	var invitation struct{ Address, Token string }
	if err := json.NewDecoder(strings.NewReader(out[max(0, strings.Index(out, "{")):])).Decode(&invitation); code != 0 || err != nil {
		t.Fatalf("init ends with %d: %v: %s", code, err, out)
	}
	if err := p.a.Start(p.a.ctx); err != nil {
		t.Fatal(err)
	}
	p.b.smallDisk()
	p.a.eventually("the second host joins", func() string {
		out, code := p.b.command("", member(p.b, "join", invitation.Address, "--token", invitation.Token, "--host", "b")...)
		if code != 0 {
			return out
		}
		return ""
	})
	p.ahead = p.b.adjustableClock()
	p.engine = newLine(t, filepath.Join(p.b.Dir, "engine.sock"))
	p.b.Flags = []string{"--host", "b", "--docker-host", "unix://" + p.engine.path}
	if err := p.b.Start(p.b.ctx); err != nil {
		t.Fatal(err)
	}
	p.a.eventually("both are there", func() string {
		status, err := p.a.Client.Status(p.a.ctx)
		if err != nil {
			return err.Error()
		}
		if len(status.Hosts) != 2 || slices.ContainsFunc(status.Hosts, func(h api.Host) bool { return h.State != "ready" }) {
			return fmt.Sprintf("%+v", status.Hosts)
		}
		return ""
	})
	return p
}

// smallDisk mounts a small file system for the daemon's state.
func (s *site) smallDisk() {
	s.t.Helper()
	dir := filepath.Join(s.Dir, "state")
	err := os.MkdirAll(dir, 0o700)
	if err == nil {
		err = syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=512m")
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			s.t.Error(err)
		}
	})
}

// ballast fills most of the remaining space on the small disk.
func (s *site) ballast() (path string) {
	s.t.Helper()
	path = filepath.Join(s.Dir, "state", "ballast")
	f, err := os.Create(path)
	if err != nil {
		s.t.Fatal(err)
	}
	defer f.Close()
	var disk unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &disk); err != nil {
		s.t.Fatal(err)
	}
	size := int64(disk.Bfree)*disk.Bsize - int64(disk.Blocks)*disk.Bsize/20
	if err := unix.Fallocate(int(f.Fd()), 0, 0, size); err != nil {
		s.t.Fatal(err)
	}
	return path
}

// line is a proxy to the machine's Docker that can be cut.
type line struct {
	t    *testing.T
	path string

	mu       sync.Mutex
	listener net.Listener
	open     []net.Conn
	copies   sync.WaitGroup
}

func newLine(t *testing.T, path string) *line {
	l := &line{t: t, path: path}
	l.mend()
	t.Cleanup(func() { l.cut(); l.copies.Wait() })
	return l
}

func (l *line) mend() {
	l.t.Helper()
	listener, err := net.Listen("unix", l.path)
	if err != nil {
		l.t.Fatal(err)
	}
	l.mu.Lock()
	l.listener = listener
	l.mu.Unlock()
	l.copies.Go(func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			engine, err := net.Dial("unix", testenv.DockerSocket())
			if err != nil {
				_ = c.Close()
				continue
			}
			l.mu.Lock()
			if l.listener != listener {
				_ = c.Close()
				_ = engine.Close()
			}
			l.open = append(l.open, c, engine)
			l.mu.Unlock()
			for _, way := range [][2]net.Conn{{c, engine}, {engine, c}} {
				l.copies.Go(func() {
					_, _ = io.Copy(way[0], way[1])
					_ = way[0].Close()
				})
			}
		}
	})
}

// cut closes all connections and refuses new ones.
func (l *line) cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.listener != nil {
		_ = l.listener.Close()
	}
	l.listener = nil
	for _, c := range l.open {
		_ = c.Close()
	}
	l.open = nil
}

// A host's Docker, disk and clock fail, then the entire host, and finally the
// leader.
func TestAlertsForHostOutagesAreSentOnce(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	box := &inbox{got: map[string][]string{}}
	p := startPair(t, box.webhooks(t))
	p.logs()

	ballast := p.b.ballast()
	p.engine.cut()
	p.ahead(-10 * time.Second)
	told := []string{"engine_down host b", "host_disk host b", "clock_skew host b"}
	p.a.awaitRaised(told)
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	p.engine.mend()
	p.ahead(0)
	p.a.clears(box, told)

	if err := p.b.Kill(); err != nil {
		t.Fatal(err)
	}
	p.a.awaitRaised([]string{"host_lost host b"})
	if out, _ := p.a.command("", "logs", "nginx"); !strings.Contains(out, "/of-a") || !strings.Contains(out, "the log of b is incomplete") {
		t.Errorf("without the other host, the log of nginx is:\n%s", out)
	}
	if err := p.b.Start(p.b.ctx); err != nil {
		t.Fatal(err)
	}
	p.a.clears(box, []string{"host_lost host b"})

	// No leader is left to record the problem, so the host reports it itself.
	if err := p.a.Kill(); err != nil {
		t.Fatal(err)
	}
	p.b.eventually("the other one misses its leader", func() string {
		out, code := p.b.command("", "status", "--check")
		if code != 2 || !strings.Contains(out, "cannot reach a leader") {
			return out
		}
		return ""
	})
	p.b.shown([]string{"no_leader host b"})
	if err := p.a.Start(p.a.ctx); err != nil {
		t.Fatal(err)
	}
	p.b.eventually("it has a leader again", func() string {
		out, _ := p.b.command("", "status", "--check")
		if strings.Contains(out, "cannot reach a leader") {
			return out
		}
		return ""
	})
}

// logs checks that the requests to both hosts' nginx appear in one log.
func (p *pair) logs() {
	p.a.t.Helper()
	for name, s := range map[string]*site{"a": p.a, "b": p.b} {
		s.eventually("nginx knows the site", func() string {
			// The site has no instances, so expect a 5xx response.
			if status, body := s.ask("shop.test", "/of-"+name); status < 500 {
				return fmt.Sprintf("%d: %s", status, body)
			}
			return ""
		})
	}
	for name, s := range map[string]*site{"a": p.a, "b": p.b} {
		s.eventually("the log of both is on "+name, func() string {
			out, code := s.command("", "logs", "nginx", "--service", "shop", "--level", "error")
			for _, want := range []string{"a | GET shop.test/of-a 50", "b | GET shop.test/of-b 50"} {
				if code != 0 || !strings.Contains(out, want) {
					return fmt.Sprintf("%q is missing (%d):\n%s", want, code, out)
				}
			}
			return ""
		})
	}
}
