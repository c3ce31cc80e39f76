package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// built holds the daemon binary and the backend image, which all tests share.
// The daemon has the race detector only if the test binary has it.
var built struct {
	sync.Once
	binary, image string
	err           error
}

// app holds the image of testdata/app, which all tests share.
var app struct {
	sync.Once
	image string
	err   error
}

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "supervisord-e2e-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	built.binary = filepath.Join(dir, "supervisord")
	testenv.Main(m, func() error {
		errs := []error{os.RemoveAll(dir)}
		for _, image := range []string{built.image, app.image} {
			if image != "" {
				errs = append(errs, demo.Image{}.Remove(context.Background(), image))
			}
		}
		return errors.Join(errs...)
	})
}

func build(t testing.TB) (binary, image string) {
	t.Helper()
	built.Do(func() {
		args := append([]string{"build"}, testenv.BuildFlags()...)
		out, err := exec.CommandContext(t.Context(), "go", append(args, "-o", built.binary, "github.com/supervisord/supervisord/cmd/supervisord")...).CombinedOutput()
		if err != nil {
			built.err = fmt.Errorf("build the daemon: %w: %s", err, out)
			return
		}
		built.image, built.err = demo.Image{Source: ".", Environ: os.Environ()}.Build(t.Context())
	})
	if built.err != nil {
		t.Fatal(built.err)
	}
	return built.binary, built.image
}

// site is a rig with test helpers.
type site struct {
	*rig.Rig
	t   testing.TB
	ctx context.Context
	// healthEvery is the health check interval.
	healthEvery string
	// name is the name of the service in the compose file; see startNamed.
	name string
	// address is the loopback address on which instances are published.
	address string
	// log is the daemon's log.
	log *testenv.Log
}

// start runs a daemon with a compose file built from the service's keys, and
// waits until the service is fully ready.
func start(t testing.TB, keys string) *site {
	t.Helper()
	return startNamed(t, "backend", keys)
}

// startNamed is start with another service name. Parallel tests share the engine's
// container names, and each name that is taken costs the daemon a failed launch. A test
// that launches many containers or depends on their names needs a unique service name.
func startNamed(t testing.TB, name, keys string) *site {
	t.Helper()
	binary, image := build(t)
	s := newSite(t, binary, "1s")
	s.name = name
	s.write(image, keys)
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	return s
}

func startWith(t testing.TB, binary, image, keys, healthEvery string) *site {
	t.Helper()
	s := newSite(t, binary, healthEvery)
	s.write(image, keys)
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	return s
}

// newSite sets up a site without starting its daemon.
func newSite(t testing.TB, binary, healthEvery string) *site {
	t.Helper()
	// This is far longer than the slowest test, so only a hang hits it, and
	// then the log is printed.
	limit := 20 * time.Minute
	if _, benchmark := t.(*testing.B); benchmark || *soakScales+*soakDeploys+*soakKills > 0 || *soakBackups > 20 {
		limit = 40 * time.Minute
	}
	limit += 2 * *soakDuration
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	log := &testenv.Log{}
	r, err := rig.New(ctx, binary, log)
	if err != nil {
		cancel()
		t.Fatal(err)
	}
	t.Cleanup(func() {
		end, stop := context.WithTimeout(context.Background(), time.Minute)
		defer stop()
		if err := r.Close(end); err != nil {
			t.Error(err)
		}
		cancel()
		if t.Failed() {
			t.Logf("the daemon's log:\n%s", log)
		}
		if strings.Contains(log.String(), "DATA RACE") {
			t.Errorf("the daemon has a data race:\n%s", log)
		}
	})
	// Every daemon publishes instances from port 4000 up. A dedicated loopback address keeps
	// parallel tests from competing for those ports.
	address := fmt.Sprintf("127.%d.%d.%d", 64+rand.IntN(64), rand.IntN(256), 1+rand.IntN(254))
	r.Env = append(r.Env, "SUPERVISORD_ADDRESS="+address)
	return &site{Rig: r, t: t, ctx: ctx, healthEvery: healthEvery, name: "backend", address: address, log: log}
}

// file returns a compose file with one backend.
func (s *site) file(image, environment, keys string) string {
	return "services:\n  " + s.name + ":\n    image: " + image + "\n    environment: {" + environment + "}\n" + keys + `
    x-ingress:
      hosts: [_]
      port: 4000
      health: {path: /admin/monitoring/health, timeout: 25s, every: ` + s.healthEvery + `}
`
}

func (s *site) write(image, keys string) {
	s.t.Helper()
	if err := s.WriteCompose(s.file(image, `WORK_MS: "5"`, keys)); err != nil {
		s.t.Fatal(err)
	}
}

// slowTimer is the limit of a wait that spans product timers of a minute or more.
const slowTimer = 6 * time.Minute

// eventually waits until f returns "". On timeout it fails with the last
// result.
func (s *site) eventually(what string, f func() string, options ...wait.Option) {
	s.t.Helper()
	defaults := []wait.Option{wait.Backoff(50*time.Millisecond, 250*time.Millisecond)}
	if _, benchmark := s.t.(*testing.B); benchmark {
		// Benchmarks measure the default timers, such as the delay of a scale-in.
		defaults = append(defaults, wait.Within(20*time.Minute))
	}
	if err := wait.Poll(s.ctx, what, wait.Reason(f), append(defaults, options...)...); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) service() api.Service {
	s.t.Helper()
	d, err := s.Client.Service(s.ctx, s.name)
	if err != nil {
		s.t.Fatal(err)
	}
	return d.Service
}

func (s *site) instances() []api.Instance {
	s.t.Helper()
	all, err := s.Client.Instances(s.ctx)
	if err != nil {
		s.t.Fatal(err)
	}
	return all.Instances
}

// ready waits until exactly n instances exist and all are ready.
func (s *site) ready(n int) []api.Instance {
	s.t.Helper()
	var got []api.Instance
	s.eventually(fmt.Sprintf("wait for %d ready instances", n), func() string {
		// Ignore a job's last run, which is retained only for its log.
		got = slices.DeleteFunc(s.instances(), func(i api.Instance) bool { return i.Phase == state.Done })
		ready := 0
		for _, i := range got {
			if i.Phase == state.Ready {
				ready++
			}
		}
		if ready == n && len(got) == n {
			return ""
		}
		return fmt.Sprintf("%d of %d are ready", ready, len(got))
	})
	return got
}

// event waits for an event whose message contains text.
func (s *site) event(kind state.EventKind, text string, options ...wait.Option) {
	s.t.Helper()
	s.eventually(fmt.Sprintf("wait for %s with %q", kind, text), func() string {
		all, err := s.Client.EventsAfter(s.ctx, 0, 1000)
		if err != nil {
			return err.Error()
		}
		var said []string
		for _, e := range all.Events {
			if e.Kind == kind && strings.Contains(e.Message, text) {
				return ""
			}
			said = append(said, e.Message)
		}
		return "the events are:\n" + strings.Join(said, "\n")
	}, options...)
}

// answers waits until nginx can route to an instance, which happens shortly
// after the instance is ready.
func (s *site) answers() {
	s.t.Helper()
	s.eventually("wait for the first answer", func() string {
		req, err := http.NewRequestWithContext(s.ctx, http.MethodGet, "http://"+s.Public+"/", nil)
		if err != nil {
			return err.Error()
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err.Error()
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return resp.Status
		}
		return ""
	})
}

// load starts a load. Calling end stops it and returns the report.
func (s *site) load(o demo.LoadOptions) (l *demo.Load, end func() demo.Report) {
	s.t.Helper()
	return s.loadPath("/", o)
}

// lightLoad is load with requests that spend their time waiting instead of using CPU.
// They are in flight just as long, and leave the CPU to parallel tests.
func (s *site) lightLoad(o demo.LoadOptions) (l *demo.Load, end func() demo.Report) {
	s.t.Helper()
	return s.loadPath("/?ms=0&wait_ms=5", o)
}

func (s *site) loadPath(path string, o demo.LoadOptions) (l *demo.Load, end func() demo.Report) {
	s.t.Helper()
	s.answers()
	o.URL = "http://" + s.Public + path
	if o.Timeout == 0 {
		// A slow request on a busy machine must not count as lost.
		o.Timeout = time.Minute
	}
	l, err := demo.NewLoad(o)
	if err != nil {
		s.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(s.ctx)
	done := make(chan demo.Report, 1)
	go func() { done <- l.Run(ctx) }()
	var once sync.Once
	var report demo.Report
	end = func() demo.Report {
		once.Do(func() {
			// The slowest load needs over a minute for this.
			err := wait.Poll(ctx, "enough responses", func(context.Context) error {
				n := l.Snapshot().OK
				return wait.Expect(n >= enough, "%d of %d", n, enough)
			}, wait.Within(slowTimer))
			if err != nil && ctx.Err() == nil {
				s.t.Error(err)
			}
			cancel()
			report = <-done
		})
		return report
	}
	s.t.Cleanup(func() { cancel(); end() })
	return l, end
}

// enough is the minimum number of responses for a load to be meaningful.
const enough = 200

// lossless fails the test if a request was lost. Resets of idle connections,
// which nginx causes on reload, are counted separately.
func lossless(t *testing.T, r demo.Report) {
	t.Helper()
	t.Logf("%d requests, %d on idle connections that nginx closed at a reload, p50 %s, p99 %s, max %s",
		r.Requests, r.ResetIdle, r.Latency.P50, r.Latency.P99, r.Latency.Max)
	if r.OK < enough {
		t.Errorf("only %d answers: the load tested nothing", r.OK)
	}
	if len(r.NonOK) > 0 || r.FailedFresh > 0 || r.Timeouts > 0 || r.Broken > 0 || r.Shed > 0 {
		t.Errorf("invariant: requests were lost: other than 2xx %v, failed fresh %d, timeouts %d, broken %d, shed %d",
			r.NonOK, r.FailedFresh, r.Timeouts, r.Broken, r.Shed)
	}
}
