package nginx_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

func TestNginxRefusesOneSite(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	one, two := backend(t, "one"), backend(t, "two")
	p.serve(site("a", one), site("b", one))

	refused := site("a", two)
	refused.Ingress.Directives = text("./own.conf", "foo bar;\n")
	newcomer := site("c", two)
	newcomer.Ingress.Directives = refused.Ingress.Directives
	out, err := p.applier().Apply(t.Context(), p.config(refused, site("b", two), newcomer))
	if err != nil {
		t.Fatal(err)
	}
	for _, service := range []string{"a", "c"} {
		if reason := out.Rejected[service]; !strings.Contains(reason, `unknown directive "foo" in ./own.conf:1`) || strings.Contains(reason, "gen-") {
			t.Errorf("%s is rejected because %q, want nginx's own words", service, reason)
		}
	}
	for host, want := range map[string]string{"a": "one", "b": "two", "c": "no such site\n"} {
		if a := p.do("GET /", "Host: "+host+".test"); a.body != want {
			t.Errorf("%s answers %q, want %q", host, a.body, want)
		}
	}
}

// TestReloadUnderLoad checks that no request is lost on a constant stream of
// new connections while servers are added and removed.
func TestReloadUnderLoad(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	one, two := backend(t, "ok"), backend(t, "ok")
	p.serve(site("a", one))
	var served, lost atomic.Int64
	var wg sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	for range 4 {
		wg.Go(func() {
			for ctx.Err() == nil {
				a, err := p.try("GET /", "Host: a.test")
				if err != nil || a.StatusCode != 200 {
					lost.Add(1)
					t.Errorf("invariant: lost: %v %v", a.Response, err)
				}
				served.Add(1)
			}
		})
	}
	for range 3 {
		p.serve(site("a", one, two))
		p.serve(site("a", two))
		p.serve(site("a", one))
	}
	cancel()
	wg.Wait()
	if served.Load() < 100 || lost.Load() > 0 {
		t.Errorf("invariant: %d of %d requests lost", lost.Load(), served.Load())
	}
	log, err := os.ReadFile(p.path("error.log"))
	if err != nil || len(log) > 0 {
		t.Errorf("nginx complains of being reloaded: %s %v", log, err)
	}
}

func TestSettledMeansThatRemovedServersGetNothing(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	kept := backend(t, "kept")
	for i := range 4 {
		removed := backend(t, fmt.Sprint("removed ", i))
		p.serve(site("a", kept, removed))
		p.serve(site("a", kept))
		for range 50 {
			if a := p.do("GET /", "Host: a.test"); a.body != "kept" {
				t.Fatalf("round %d: %q answers after it was removed", i, a.body)
			}
		}
	}
}

// TestWorkersDoNotPileUp checks how the master handles workers that this
// package signaled to finish.
func TestWorkersDoNotPileUp(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	one, two := backend(t, "one"), backend(t, "two")
	for range 5 {
		p.serve(site("a", one))
		p.serve(site("a", two))
	}
	// Expect two workers, the cache manager and, for the first minute, the cache loader. The
	// loader is counted apart, or an old worker could take its place.
	wait.Until(t, "the old workers exit", func(context.Context) error {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", p.cmd.Process.Pid))
		if err != nil {
			return wait.Stop(err)
		}
		children, loaders := strings.Fields(string(text)), 0
		for _, pid := range children {
			title, err := os.ReadFile("/proc/" + pid + "/cmdline")
			if err != nil {
				return err
			}
			if strings.Contains(string(title), "cache loader") {
				loaders++
			}
		}
		return wait.Expect(len(children)-loaders == 3 && loaders <= 1, "nginx has %d processes, including %d cache loaders", len(children), loaders)
	})
}

func TestNginxRestarts(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	one, two := backend(t, "one"), backend(t, "two")
	p.serve(site("a", one))
	p.stop()
	_, err := p.applier().Apply(t.Context(), p.config(site("a", two)))
	if !errors.Is(err, nginx.ErrNotRunning) {
		t.Fatalf("error %v while nginx is stopped", err)
	}
	p.start()
	if a := p.do("GET /", "Host: a.test"); a.body != "two" {
		t.Errorf("after the restart %q answers", a.body)
	}
	// The files were written for any nginx version. A newer version is reloaded
	// to enable its features.
	out := p.serve(site("a", two))
	common, err := os.ReadFile(p.path("supervisord.d/current/" + lbconfig.CommonFile))
	if newer := strings.Contains(string(common), "keepalive_min_timeout"); err != nil || out.Changed != newer {
		t.Errorf("outcome %+v, %v: nginx has started with the newest files, want a reload: %v", out, err, newer)
	}
}

func TestReloadThatFailsSilently(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	one, two := backend(t, "one"), backend(t, "two")
	good := p.serve(site("a", one)).Generation
	// An address in use passes nginx -t but fails a reload.
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	cfg := p.config(site("a", two))
	cfg.Listen = append(cfg.Listen, taken.Addr().String())
	a := nginx.NewApplier(nginx.Options{
		Root: p.path("supervisord.d"), Conf: p.path("nginx.conf"), ErrorLog: p.path("error.log"), AnswerWithin: time.Second,
	}, p.host(), discard())
	out, err := a.Apply(t.Context(), cfg)
	if !errors.Is(err, nginx.ErrNotServed) || !strings.Contains(err.Error(), "Address already in use") {
		t.Errorf("error %v, want ErrNotServed with nginx's own words", err)
	}
	if out.Changed || out.Generation != good {
		t.Errorf("outcome %+v", out)
	}
	if target, err := os.Readlink(p.path("supervisord.d/current")); err != nil || target != fmt.Sprint("gen-", good) {
		t.Errorf("current is %q, %v; want it rolled back", target, err)
	}
	if a := p.do("GET /", "Host: a.test"); a.body != "one" {
		t.Errorf("%q answers, want the last good site", a.body)
	}
	p.serve(site("a", two))
	if a := p.do("GET /", "Host: a.test"); a.body != "two" {
		t.Errorf("%q answers after the next change", a.body)
	}
}

func TestOperatorBreaksTheMainFile(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	one, two := backend(t, "one"), backend(t, "two")
	p.serve(site("a", one))
	good, err := os.ReadFile(p.path("nginx.conf"))
	if err != nil {
		t.Fatal(err)
	}
	p.writeConf("spoilt;\n" + string(good))
	_, err = p.applier().Apply(t.Context(), p.config(site("a", two)))
	var refused *nginx.ConfigError
	if !errors.As(err, &refused) || refused.Reason != `unknown directive "spoilt" in `+p.path("nginx.conf")+":1" {
		t.Errorf("error %v", err)
	}
	if a := p.do("GET /", "Host: a.test"); a.body != "one" {
		t.Errorf("%q answers, want the last good site", a.body)
	}
	p.writeConf(string(good))
	p.serve(site("a", two))
}

// TestLimitsOfNames checks that nginx accepts the longest valid names and the
// longest possible upstream.
func TestLimitsOfNames(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	label := strings.Repeat("a", 63)
	s := site("s" + strings.Repeat("-", 62))
	s.Ingress.Hosts = []string{label + "." + label + "." + label + "." + label[:61]}
	s.Ingress.StickyCookie = label + "A"
	s.Ingress.CORS = &lbconfig.CORS{Origins: []string{"https://" + s.Ingress.Hosts[0] + ":65535"}}
	s.Ingress.RateLimit = &lbconfig.RateLimit{PerSecond: 1e6, Burst: 1e6}
	s.Ingress.Static = []lbconfig.Static{{Path: "/" + strings.Repeat("b", 511), MaxAge: time.Hour}}
	for i := range 1000 {
		s.Servers = append(s.Servers, lbconfig.Server{Instance: fmt.Sprint("s-", i), Address: fmt.Sprintf("[2001:db8:1111:2222:3333:4444:5555:%x]:65535", i+0x1000)})
	}
	p.serve(s)
}

func TestHostReload(t *testing.T) {
	for name, text := range map[string]string{
		"no such process":     "999999999\n",
		"another program":     strconv.Itoa(os.Getpid()),
		"not a 64-bit number": "x",
		"everyone":            "-1",
		"the first process":   "1",
		"there is no file":    "",
		"a group of process":  "0",
	} {
		t.Run(name, func(t *testing.T) {
			h := nginx.Host{PIDFile: t.TempDir() + "/nginx.pid"}
			if text != "" {
				if err := os.WriteFile(h.PIDFile, []byte(text), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := h.Reload(t.Context()); !errors.Is(err, nginx.ErrNotRunning) {
				t.Errorf("error %v, want ErrNotRunning", err)
			}
		})
	}
}

func TestHostTestWithoutNginx(t *testing.T) {
	err := nginx.Host{Binary: "/no/such/nginx"}.Test(t.Context(), "x")
	var refused *nginx.ConfigError
	if err == nil || errors.As(err, &refused) {
		t.Errorf("error %v, want one that blames no configuration", err)
	}
}

func TestGenerationOfSomethingElse(t *testing.T) {
	for _, address := range []string{backend(t, "hello"), freeAddress(t), ""} {
		if n, err := (nginx.Host{Status: address}).Generation(t.Context()); err == nil {
			t.Errorf("%q answers with generation %d", address, n)
		}
	}
}

func TestGenerationEndsWithItsContext(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if _, err := (nginx.Host{Status: silent.Addr().String()}).Generation(ctx); err == nil {
		t.Error("no error of a server that never answers")
	}
}

// local is a Container whose nginx runs on this host.
type local struct{ pid int }

func (l local) Exec(ctx context.Context, argv []string) ([]byte, int, error) {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	output, err := cmd.CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return output, exit.ExitCode(), nil
	}
	return output, 0, err
}

func (l local) Signal(_ context.Context, signal string) error {
	if signal != "HUP" {
		return fmt.Errorf("signal %q", signal)
	}
	return syscall.Kill(l.pid, syscall.SIGHUP)
}

func TestContained(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	a := nginx.NewApplier(nginx.Options{Root: p.path("supervisord.d"), Conf: p.path("nginx.conf"), AnswerWithin: time.Minute},
		nginx.Contained{Container: local{p.cmd.Process.Pid}, Status: p.status}, discard())
	out, err := a.Apply(t.Context(), p.config(site("a", backend(t, "ok"))))
	serves := p.do("GET http://" + p.status + "/generation").body
	if err != nil || fmt.Sprintln(out.Generation) != serves || p.do("GET /", "Host: a.test").body != "ok" {
		t.Fatalf("outcome %+v, error %v", out, err)
	}
	p.writeConf("spoilt;\n include " + p.path("supervisord.d") + "/current/*.conf;")
	_, err = a.Apply(t.Context(), p.config())
	var refused *nginx.ConfigError
	if !errors.As(err, &refused) {
		t.Errorf("error %v, want a *ConfigError", err)
	}
	gone := nginx.Contained{Container: noContainer{}}
	_, reload := gone.Reload(t.Context())
	if err := errors.Join(gone.Test(t.Context(), "x"), reload); !errors.Is(err, nginx.ErrNotRunning) || errors.As(err, &refused) {
		t.Errorf("error %v without a container", err)
	}
}

type noContainer struct{}

func (noContainer) Exec(context.Context, []string) ([]byte, int, error) {
	return nil, 0, nginx.ErrNotRunning
}
func (noContainer) Signal(context.Context, string) error { return nginx.ErrNotRunning }

// A fake container returns canned output for nginx -t.
func TestConfigTestOutputIsParsed(t *testing.T) {
	for _, tt := range []struct {
		name, output string
		code         int
		reason       string // expected *ConfigError reason
		fails        bool   // expect another error
	}{
		{name: "fine", output: "nginx: [warn] conflicting server name"},
		{name: "terminal", output: "nginx: [warn] x\nnginx: [emerg] no \"events\" in /n.conf\nnginx: test failed\n", code: 1, reason: `no "events" in /n.conf`},
		{name: "log", output: "2026/01/01 00:00:00 [emerg] 12#12: host not found in /n.conf:3\n", code: 1, reason: "host not found in /n.conf:3"},
		{name: "other words", output: "what?\n", code: 1, reason: "what?"},
		{name: "no such program", output: "exec failed", code: 126, fails: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			err := nginx.Contained{Container: canned{tt.output, tt.code}}.Test(t.Context(), "/n.conf")
			var refused *nginx.ConfigError
			if errors.As(err, &refused) != (tt.reason != "") || (err != nil) != (tt.fails || tt.reason != "") {
				t.Fatalf("error %v", err)
			}
			if refused != nil && refused.Reason != tt.reason {
				t.Errorf("reason %q, want %q", refused.Reason, tt.reason)
			}
		})
	}
}

type canned struct {
	output string
	code   int
}

func (c canned) Exec(context.Context, []string) ([]byte, int, error) {
	return []byte(c.output), c.code, nil
}
func (canned) Signal(context.Context, string) error { return nil }
