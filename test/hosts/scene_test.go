//go:build hosts

package hosts_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// scene is a fleet with the daemon on every host, plus test helpers. Subtests
// share it, so each must leave it healthy.
type scene struct {
	*testing.T
	*hosts.Fleet
	dir string
}

const image = "supervisord-test-backend:1"

// file has enough instances for three hosts.
const file = `services:
  backend:
    image: ` + image + `
    user: "10001:10001"
    read_only: true
    cap_drop: [ALL]
    stop_grace_period: 5s
    deploy:
      replicas: 6
      resources:
        limits: {cpus: "0.5", memory: 64M}
    x-ingress:
      hosts: [_]
      port: 4000
      drain: 5s
      health: {path: /admin/monitoring/health, every: 5s, timeout: 10s}
`

const replicas = 6

// build compiles a binary of this project.
func (s *scene) build(pkg, name, version string, flags ...string) string {
	s.Helper()
	return s.compile(pkg, name, append([]string{"build", "-trimpath", "-ldflags", "-s -w -X main.version=" + version}, flags...)...)
}

// compile builds a static binary with the go command.
func (s *scene) compile(pkg, name string, args ...string) string {
	s.Helper()
	to := filepath.Join(s.dir, name)
	cmd := exec.Command("go", append(args, "-o", to, pkg)...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		s.Fatalf("build %s: %v: %s", pkg, err, out)
	}
	return to
}

const module = "github.com/supervisord/supervisord/"

// install puts the binary, built with the extra flags, and the backend's image
// on all hosts.
func (s *scene) install(flags ...string) {
	s.Helper()
	s.loadBackend()
	s.installDaemon(flags...)
}

// installDaemon builds supervisord with additional flags and installs it on all hosts.
func (s *scene) installDaemon(flags ...string) {
	s.Helper()
	program := s.build(module+"cmd/supervisord", "supervisord", "v0.0.1", flags...)
	s.onAll(func(ctx context.Context, h *hosts.Host) error {
		if err := h.Copy(ctx, program, "/root/supervisord", "755"); err != nil {
			return err
		}
		_, err := h.Exec(ctx, "sh", "-ec", "rm -f /etc/nginx/sites-enabled/default; /root/supervisord install")
		return err
	})
}

// loadBackend loads the backend's image on all hosts.
func (s *scene) loadBackend() {
	s.Helper()
	s.build(module+"examples/backend", "backend", "")
	recipe := "FROM scratch\nCOPY backend /backend\nENTRYPOINT [\"/backend\"]\n"
	s.must(os.WriteFile(filepath.Join(s.dir, "Dockerfile"), []byte(recipe), 0o644))
	archive := filepath.Join(s.dir, "backend.tar")
	s.command("docker", "build", "-q", "-t", image, s.dir)
	s.command("docker", "save", "-o", archive, image)
	s.onAll(func(ctx context.Context, h *hosts.Host) error { return h.Load(ctx, archive) })
}

// onAll calls do for all hosts concurrently.
func (s *scene) onAll(do func(context.Context, *hosts.Host) error) {
	s.Helper()
	all, ctx := errgroup.WithContext(s.Context())
	for _, h := range s.Hosts {
		all.Go(func() error { return do(ctx, h) })
	}
	s.must(all.Wait())
}

func (s *scene) command(name string, args ...string) {
	s.Helper()
	if out, err := exec.CommandContext(s.Context(), name, args...).CombinedOutput(); err != nil {
		s.Fatalf("%s %s: %v: %s", name, strings.Join(args, " "), err, out)
	}
}

func (s *scene) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *scene) exec(h *hosts.Host, argv ...string) string {
	s.Helper()
	out, err := h.Exec(s.Context(), argv...)
	if err != nil {
		s.Fatalf("on %s: %v", h.Name, err)
	}
	return out
}

func (s *scene) deployText(h *hosts.Host, text string) {
	s.Helper()
	s.must(h.Write(s.Context(), "/etc/supervisord/next.yml", text))
	s.exec(h, "supervisord", "deploy", "-f", "/etc/supervisord/next.yml")
}

// eventually waits until is returns "", and returns how long that took.
func (s *scene) eventually(what string, within time.Duration, is func() string) time.Duration {
	s.Helper()
	begin := time.Now()
	// Polling slows down, because each docker exec takes CPU from the hosts that it waits for.
	err := wait.Poll(context.WithoutCancel(s.Context()), what, wait.Reason(is),
		wait.Within(within), wait.Backoff(100*time.Millisecond, time.Second))
	if err != nil {
		for _, h := range s.Hosts {
			s.Logf("%s:\n%s", h.Name, h.Journal(context.WithoutCancel(s.Context()), 40))
		}
		s.Fatal(err)
	}
	return time.Since(begin)
}

// healthy returns a check that all given hosts see the service as fully healthy.
// The check returns "" or describes what is wrong.
func (s *scene) healthy(up ...*hosts.Host) func() string {
	return func() string {
		for _, h := range up {
			st, err := h.Status(s.Context())
			if err != nil {
				return err.Error()
			}
			if !st.Connected || st.Raft.Leader == "" {
				return h.Name + " is cut off"
			}
			if len(st.Services) != 1 {
				return h.Name + " knows no service"
			}
			p := st.Services[0].Phases
			if len(up) < len(s.Hosts) {
				// Failed or draining instances on the other hosts cannot be
				// removed yet.
				p.Failed, p.Draining = 0, 0
			}
			if p != (api.Phases{Ready: replicas}) {
				return fmt.Sprintf("%s sees %+v", h.Name, p)
			}
			for _, one := range st.Hosts {
				if wanted := contains(up, one.Name); wanted == (one.State == api.HostLost) {
					return fmt.Sprintf("%s sees %s %s", h.Name, one.Name, one.State)
				}
			}
			if why := s.runs(h, st); why != "" {
				return why
			}
		}
		return ""
	}
}

// runs returns "" if h runs exactly the containers assigned to it, and
// otherwise describes the difference.
func (s *scene) runs(h *hosts.Host, st api.Status) string {
	out, err := h.Exec(s.Context(), "docker", "ps", "-q")
	if err != nil {
		return err.Error()
	}
	for _, one := range st.Hosts {
		if n := len(strings.Fields(out)); one.Name == h.Name && n != one.Instances {
			return fmt.Sprintf("%s runs %d containers, the cluster wants %d", h.Name, n, one.Instances)
		}
	}
	return ""
}

func contains(all []*hosts.Host, name string) bool {
	for _, h := range all {
		if h.Name == name {
			return true
		}
	}
	return false
}

// without returns all hosts except gone.
func (s *scene) without(gone *hosts.Host) []*hosts.Host {
	var others []*hosts.Host
	for _, h := range s.Hosts {
		if h != gone {
			others = append(others, h)
		}
	}
	return others
}

// leader waits for a leader and returns it.
func (s *scene) leader() *hosts.Host {
	s.Helper()
	var leader *hosts.Host
	s.eventually("a leader is elected", 3*time.Minute, func() string {
		for _, h := range s.Hosts {
			st, err := h.Status(s.Context())
			if err == nil && st.Raft.IsLeader {
				leader = h
				return ""
			}
		}
		return "the cluster has no leader"
	})
	return leader
}

// load sends requests through every host's nginx until the returned function is
// called, which returns a report per host.
func (s *scene) load() (end func() map[string]demo.Report) {
	s.Helper()
	ctx, cancel := context.WithCancel(s.Context())
	reports := map[string]demo.Report{}
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, h := range s.Hosts {
		l, err := demo.NewLoad(demo.LoadOptions{
			URL: "http://" + h.IP + "/", Open: true, Rate: 20, Fresh: 0.5, Timeout: 8 * time.Second,
			Duration: 5 * time.Minute, Methods: []demo.Method{{Name: "GET", Weight: 3}, {Name: "POST", Weight: 1}},
		})
		s.must(err)
		all.Go(func() {
			r := l.Run(ctx)
			mu.Lock()
			defer mu.Unlock()
			reports[h.Name] = r
		})
	}
	time.Sleep(time.Second)
	return func() map[string]demo.Report {
		time.Sleep(time.Second)
		cancel()
		all.Wait()
		s.table(reports)
		return reports
	}
}

// table logs the request outcomes by kind.
func (s *scene) table(reports map[string]demo.Report) {
	s.Logf("%-6s %8s %8s %8s %12s %10s %9s %7s %9s", "host", "requests", "ok", "non-2xx", "failed fresh", "reset idle", "timed out", "broken", "p99")
	for _, h := range s.Hosts {
		r := reports[h.Name]
		var non int64
		for _, n := range r.NonOK {
			non += n
		}
		s.Logf("%-6s %8d %8d %8d %12d %10d %9d %7d %9s", h.Name, r.Requests, r.OK, non, r.FailedFresh, r.ResetIdle, r.Timeouts, r.Broken, r.Latency.P99.Round(time.Millisecond))
	}
}

// course logs, for each host, the seconds in which requests were lost.
func (s *scene) course(reports map[string]demo.Report) {
	s.Helper()
	for _, h := range s.Hosts {
		r := reports[h.Name]
		for n, second := range r.Seconds {
			if second.Failed > 0 {
				s.Logf("%s %s: %+v", h.Name, r.Start.Add(time.Duration(n)*time.Second).UTC().Format(time.TimeOnly), second)
			}
		}
	}
}

// lossless checks that every request through the given hosts succeeded. It
// tolerates resets of idle connections, which nginx causes on reload.
func (s *scene) lossless(reports map[string]demo.Report, through ...*hosts.Host) {
	s.Helper()
	for _, h := range through {
		r := reports[h.Name]
		if lost := r.Failed() - r.ResetIdle; lost > 0 || r.Requests == 0 {
			s.Errorf("invariant: %d of %d requests through %s were lost: %v", lost, r.Requests, h.Name, r.NonOK)
		}
	}
}

// bounded checks that few requests were lost. Losing those in flight when a
// host goes silent is unavoidable.
func (s *scene) bounded(reports map[string]demo.Report, most float64, through ...*hosts.Host) {
	s.Helper()
	for _, h := range through {
		r := reports[h.Name]
		if lost := r.Failed() - r.ResetIdle; float64(lost) > most*float64(r.Requests) || r.FailedFresh > 0 {
			s.Errorf("invariant: %d of %d requests through %s were lost (%d of them on fresh connections)", lost, r.Requests, h.Name, r.FailedFresh)
		}
	}
}

// happened checks that there is an event of the given kind.
func (s *scene) happened(on *hosts.Host, kind state.EventKind) {
	s.Helper()
	if out := s.exec(on, "supervisord", "events", "--json"); !strings.Contains(out, string(kind)) {
		s.Errorf("there is no event %s", kind)
	}
}
