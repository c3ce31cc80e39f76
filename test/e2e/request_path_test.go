package e2e_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// pathSite runs one instance of a service with the default ingress settings.
type pathSite struct {
	*site
	// shared is the directory that instances see as /shared.
	shared string
}

func newPathSite(t *testing.T, name string) pathSite {
	t.Helper()
	binary, _ := build(t)
	shared := t.TempDir()
	if err := os.Chmod(shared, 0o755); err != nil {
		t.Fatal(err)
	}
	s := pathSite{newSite(t, binary, ""), shared}
	s.name = name
	return s
}

func (s pathSite) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s pathSite) define(keys string) {
	s.t.Helper()
	s.check(s.WriteCompose(fmt.Sprintf(`services:
  %s:
    image: %s
    volumes: [%s, "%s:/shared:ro"]
    x-ingress: {hosts: [_], port: 4000, drain: 10m}
    %s
`, s.name, buildApp(s.t), hostTools, s.shared, keys)))
}

func (s pathSite) docker(args ...string) string {
	s.t.Helper()
	out, err := rig.Docker(s.ctx, args...)
	s.check(err)
	return out
}

// send starts a request and returns its connection. The text follows the Host header.
func (s pathSite) send(line, text string) net.Conn {
	s.t.Helper()
	conn, err := net.Dial("tcp", s.Public)
	s.check(err)
	context.AfterFunc(s.ctx, func() { _ = conn.Close() })
	_, err = fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: path.test\r\nConnection: close\r\n%s", line, text)
	s.check(err)
	return conn
}

func (s pathSite) response(conn net.Conn) *http.Response {
	s.t.Helper()
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	s.check(err)
	return resp
}

func (s pathSite) expect(conn net.Conn, status int) {
	s.t.Helper()
	defer conn.Close()
	if resp := s.response(conn); resp.StatusCode != status {
		s.t.Fatalf("got %s, want %d", resp.Status, status)
	}
}

// stallProxy suspends the userland proxy of the site's instance, as a busy host does. The
// kernel still accepts its connections.
func (s pathSite) stallProxy() (resume func()) {
	s.t.Helper()
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	s.check(err)
	for _, file := range files {
		// No other test publishes ports on this site's address.
		if args, err := os.ReadFile(file); err != nil || !strings.Contains(string(args), "-host-ip\x00"+s.address+"\x00") {
			continue
		}
		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(file)))
		s.check(err)
		s.check(syscall.Kill(pid, syscall.SIGSTOP))
		resume = sync.OnceFunc(func() { s.check(syscall.Kill(pid, syscall.SIGCONT)) })
		s.t.Cleanup(resume)
		return resume
	}
	testenv.Missing(s.t, "Docker's userland proxy")
	return nil
}

// staysIn waits until an instance reaches a phase, and checks that it remains there.
func (s pathSite) staysIn(phase state.Phase, id string) {
	s.t.Helper()
	current := func() state.Phase {
		for _, i := range s.instances() {
			if i.ID == id {
				return i.Phase
			}
		}
		s.t.Fatalf("%s is gone, want it %s", id, phase)
		return ""
	}
	s.eventually("wait for "+string(phase), func() string { return strings.TrimPrefix(string(current()), string(phase)) })
	time.Sleep(4 * time.Second) // longer than agent.AssetGrace
	if got := current(); got != phase {
		s.t.Fatalf("%s is %s, want %s", id, got, phase)
	}
}

func TestReadinessAndRequestsDoNotDependOnTheUserlandProxy(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	s := newPathSite(t, "unproxied")
	s.define(`environment: {PLAIN: "1", GATE: /shared/listen}`)
	s.check(s.Start(s.ctx))
	var first api.Instance
	s.eventually("wait for the container", func() string {
		if all := s.instances(); len(all) > 0 && all[0].Address != "" {
			first = all[0]
			return ""
		}
		return "no instance has an address"
	})
	resume := s.stallProxy()
	s.staysIn(state.Starting, first.ID)
	testenv.WriteFiles(t, s.shared, map[string]string{"listen": ""})
	s.ready(1)
	s.answers()
	resume()

	// A new daemon attributes the requests to the instance, and waits for them in a drain.
	held := s.send("GET /held?gate=/shared/respond", "\r\n")
	s.check(s.Kill())
	s.check(s.Start(s.ctx))
	s.eventually("wait for the instance's requests", func() string {
		s.answers()
		got := s.instances()[0].Sample
		if got == nil || got.Use[autoscale.Requests] == 0 || got.Use[autoscale.InFlight] == 0 {
			return fmt.Sprintf("its sample is %+v", got)
		}
		return ""
	})
	s.define(`environment: {PLAIN: "2"}`)
	s.staysIn(state.Draining, first.ID)
	testenv.WriteFiles(t, s.shared, map[string]string{"respond": ""})
	s.expect(held, http.StatusOK)
	s.ready(1)
}

func TestReusedAddressGetsNoRequestsWhileTheDaemonIsDown(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	for _, loss := range []string{"crash", "disconnect"} {
		t.Run(loss, func(t *testing.T) {
			if loss != "crash" {
				testenv.Full(t)
			}
			s := newPathSite(t, "reused-"+loss)
			s.define(`environment: {PLAIN: "1"}`)
			s.check(s.Start(s.ctx))
			name := s.ready(1)[0].Name
			const format = "{{range .NetworkSettings.Networks}}{{.NetworkID}} {{.IPAddress}}{{end}}"
			endpoint := s.docker("inspect", "-f", format, name)
			network, ip, _ := strings.Cut(endpoint, " ")
			resume := s.stallProxy()
			s.answers()
			resume()
			s.check(s.Kill())
			if loss == "crash" {
				s.docker("rm", "-f", name)
			} else {
				s.docker("network", "disconnect", network, name)
			}
			other := s.docker("run", "-d", "--network", network, "-e", "PLAIN=1", buildApp(t))
			defer s.docker("rm", "-f", other)
			if got := s.docker("inspect", "-f", format, other); got != endpoint {
				t.Fatalf("the other container has %s, want %s", got, endpoint)
			}
			s.eventually("wait for the other container", func() string {
				conn, err := net.Dial("tcp", ip+":4000")
				if err != nil {
					return err.Error()
				}
				s.check(conn.Close())
				return ""
			})
			for range 20 {
				s.expect(s.send("GET /", "\r\n"), http.StatusBadGateway)
			}
		})
	}
}

func TestSlowUploadOutlastsADeployWithoutLua(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	s := newPathSite(t, "uploading")
	s.Flags = append(s.Flags, "--nginx-reload")
	s.define(`environment: {PLAIN: "1"}`)
	s.check(s.Start(s.ctx))
	first := s.ready(1)[0]
	s.answers()
	const size = 500_000
	upload := s.send("POST /", fmt.Sprintf("Content-Length: %d\r\n\r\n", size))
	deployed, finish := context.WithCancel(s.ctx)
	var sender sync.WaitGroup
	defer sender.Wait()
	defer finish()
	sender.Go(func() {
		// The response shows whether the writes succeeded.
		left := size
		for ; deployed.Err() == nil; left-- {
			_, _ = upload.Write([]byte{0})
			time.Sleep(100 * time.Millisecond)
		}
		_, _ = upload.Write(make([]byte, left))
	})
	s.define(`environment: {PLAIN: "2"}`)
	s.staysIn(state.Draining, first.ID)
	finish()
	s.expect(upload, http.StatusOK)
	s.ready(1)
}

const downloadsApp = `import os, time

def app(environ, start_response):
    path = environ["PATH_INFO"]
    if path == "/download":
        start_response("200 OK", [("Content-Length", str(60 << 20))])
        yield from [bytes(1 << 20)] * 60
        return
    start_response("200 OK", [("Content-Type", "text" + path)])
    yield b"first\n"
    while path != "/" and not os.path.exists("/shared" + path):
        time.sleep(0.01)
    yield b"last\n"
`

func TestSlowDownloadsOccupyNoGunicornWorker(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	s := newPathSite(t, "downloads")
	testenv.WriteFiles(t, s.shared, map[string]string{"downloads.py": downloadsApp})
	s.define("entrypoint: [" + testenv.Tool(t, "gunicorn") +
		`, --bind, ":4000", --workers, "2", --worker-tmp-dir, /dev/shm, --chdir, /shared, "downloads:app"]`)
	s.check(s.Start(s.ctx))
	name := s.ready(1)[0].Name
	s.answers()
	var downloads []io.Reader
	for range 2 {
		downloads = append(downloads, s.response(s.send("GET /download", "\r\n")).Body)
	}
	for _, kind := range []string{"event-stream", "html"} {
		stream := bufio.NewReader(s.response(s.send("GET /"+kind, "\r\n")).Body)
		for _, want := range []string{"first\n", "last\n"} {
			if got, err := stream.ReadString('\n'); got != want {
				t.Fatalf("text/%s: got %q, want %q: %v", kind, got, want, err)
			}
			testenv.WriteFiles(t, s.shared, map[string]string{kind: ""})
		}
	}
	for range 60 {
		for _, download := range downloads {
			_, err := io.CopyN(io.Discard, download, 1<<20)
			s.check(err)
		}
		s.expect(s.send("GET /", "\r\n"), http.StatusOK)
		time.Sleep(time.Second)
	}
	if got := s.ready(1)[0].Name; got != name {
		t.Errorf("%s was replaced by %s", name, got)
	}
}
