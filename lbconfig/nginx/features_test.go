package nginx_test

import (
	"context"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

// luaFake is a fake with the Lua module.
type luaFake struct {
	*fake
	t *testing.T
	// The next ignored reloads have no effect, and neither do those of a common file that contains breaks.
	// Each of them logs logged.
	ignored        int
	breaks, logged string
	// breaksBoth does the same for a common file with either feature.
	breaksBoth bool
	// silent is the number of queries for the list that time out.
	silent int
	list   uint32
}

func (f *luaFake) has(text string) bool {
	common, err := os.ReadFile(filepath.Join(f.root(), "current", lbconfig.CommonFile))
	return err == nil && strings.Contains(string(common), text)
}

func (f *luaFake) hasBoth() bool { return f.has("init_by_lua") && f.has("listen [::]") }

func (f *luaFake) Reload(ctx context.Context) (time.Duration, error) {
	hasEither := f.has("init_by_lua") || f.has("listen [::]")
	broken := (f.breaks != "" && f.has(f.breaks)) || (f.breaksBoth && hasEither)
	if f.ignored--; f.ignored < 0 && (f.stopped || !broken) {
		return f.fake.Reload(ctx)
	}
	log, err := os.ReadFile(f.logs())
	f.write(f.t, "error.log", string(log)+f.logged+"\n")
	return 0, err
}

func (f *luaFake) Instances(_ context.Context, reread bool) (uint32, error) {
	if f.silent--; f.silent >= 0 {
		return 0, os.ErrDeadlineExceeded
	}
	list, err := os.ReadFile(filepath.Join(f.root(), "instances"))
	if reread {
		f.list = crc32.ChecksumIEEE(list)
	}
	return f.list, err
}

// withFeatures runs a test in virtual time, with an applier that wants Lua and IPv6.
func withFeatures(t *testing.T, name string, test func(t *testing.T, f *luaFake, a *nginx.Applier)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := &luaFake{fake: newFake(t), t: t}
			f.write(t, "error.log", "")
			o := nginx.Options{Root: f.root(), Conf: f.conf(), ErrorLog: f.logs(), Lua: true, IPv6: true, PollEvery: time.Second}
			test(t, f, nginx.NewApplier(o, f, discard()))
		})
	})
}

func mustServe(t *testing.T, a *nginx.Applier, c lbconfig.Config) {
	t.Helper()
	if out, err := a.Apply(t.Context(), c); err != nil || len(out.Rejected) > 0 {
		t.Fatalf("%v, rejected: %v", err, out.Rejected)
	}
}

func TestPassingFaultTurnsNoFeatureOff(t *testing.T) {
	// A failed attempt reloads twice.
	for name, inject := range map[string]func(*luaFake){
		"slow reload":      func(f *luaFake) { f.ignored = 2 },
		"two slow reloads": func(f *luaFake) { f.ignored = 4 },
		"slow list":        func(f *luaFake) { f.silent = 2 },
		"unrelated error":  func(f *luaFake) { f.ignored, f.logged = 4, `[emerg] 7#7: open() "/x" failed (24: Too many open files)` },
		"client's text": func(f *luaFake) {
			f.ignored, f.logged = 4, `[error] 7#7: *1 open() "/resty.core/[::]:80" failed, client: ::1`
		},
		"one error of Lua": func(f *luaFake) { f.ignored, f.logged = 2, "[error] 7#7: init_by_lua error: not enough memory" },
		"typo in the main file": func(f *luaFake) {
			time.Sleep(25 * time.Hour)
			f.testErr = &nginx.ConfigError{Reason: `unknown directive "gizp" in nginx.conf:7`}
		},
	} {
		withFeatures(t, name, func(t *testing.T, f *luaFake, a *nginx.Applier) {
			mustServe(t, a, config(1, "a=a.test"))
			inject(f)
			next := config(2, "a=a.test", "b=b.test")
			for range 3 {
				if _, err := a.Apply(t.Context(), next); !f.hasBoth() || a.Mode().Reloads {
					t.Fatalf("a feature is off: %+v, %v", a.Mode(), err)
				}
				f.testErr = nil
			}
			mustServe(t, a, next)
		})
	}
	withFeatures(t, "slow first reload", func(t *testing.T, f *luaFake, a *nginx.Applier) {
		f.ignored = 2
		if mustServe(t, a, config(1, "a=a.test")); !f.hasBoth() {
			t.Errorf("a feature is off: %+v", a.Mode())
		}
	})
}

func TestFailedFeatureIsSuspendedAndReturns(t *testing.T) {
	for _, tc := range []struct{ name, breaks, stays, logged string }{
		{"Lua", "init_by_lua", "listen [::]", "[alert] 7#7: failed to load the 'resty.core' module"},
		{"IPv6", "listen [::]", "init_by_lua", "[emerg] 7#7: bind() to [::]:80 failed (98: Address already in use)"},
		{"Lua without a log", "init_by_lua", "listen [::]", ""},
		{"IPv6 without a log", "listen [::]", "init_by_lua", ""},
	} {
		withFeatures(t, tc.name, func(t *testing.T, f *luaFake, a *nginx.Applier) {
			if tc.logged != "" {
				mustServe(t, a, config(1))
			}
			f.breaks, f.logged = tc.breaks, tc.logged
			cfg := config(2, "a=a.test")
			for range 2 {
				if mustServe(t, a, cfg); f.has(tc.breaks) || !f.has(tc.stays) || a.Mode().Reloads == f.has("init_by_lua") {
					t.Fatalf("the wrong feature is off: %+v", a.Mode())
				}
				f.breaks = ""
			}
			time.Sleep(30 * time.Second)
			if mustServe(t, a, cfg); !f.hasBoth() || a.Mode().Reloads {
				t.Errorf("the feature is still off: %+v", a.Mode())
			}
		})
	}
}

// Only a running nginx can try a feature. A stopped one would fail to start with it.
func TestFeatureStaysSuspendedWhileNginxIsStopped(t *testing.T) {
	for _, breaks := range []string{"init_by_lua", "listen [::]"} {
		withFeatures(t, breaks, func(t *testing.T, f *luaFake, a *nginx.Applier) {
			cfg := config(1, "a=a.test")
			f.breaks = breaks
			mustServe(t, a, cfg)
			for _, repaired := range []bool{false, true} {
				f.stopped = true
				time.Sleep(2 * time.Hour)
				if _, err := a.Apply(t.Context(), cfg); !errors.Is(err, nginx.ErrNotRunning) || f.has(breaks) != repaired {
					t.Fatalf("repaired: %v, configured: %v, %v", repaired, f.has(breaks), err)
				}
				f.stopped, f.breaks = false, ""
				mustServe(t, a, cfg)
			}
		})
	}
}

func TestBothFeaturesCanBeSuspended(t *testing.T) {
	withFeatures(t, "both", func(t *testing.T, f *luaFake, a *nginx.Applier) {
		cfg := config(1, "a=a.test")
		f.breaksBoth = true
		mustServe(t, a, cfg)
		f.breaksBoth = false
		time.Sleep(time.Minute)
		if mustServe(t, a, cfg); !f.hasBoth() {
			t.Errorf("a feature is still off: %+v", a.Mode())
		}
	})
}

func TestUnansweredQueryConfirmsNoInstances(t *testing.T) {
	withFeatures(t, "lua", func(t *testing.T, f *luaFake, a *nginx.Applier) {
		cfg := config(1, "a=a.test")
		mustServe(t, a, cfg)
		cfg.Sites[0].Servers[0].Address = "10.0.0.2:4000"
		before := f.list
		f.silent = 1
		if _, err := a.Apply(t.Context(), cfg); err == nil && f.list == before {
			t.Error("the change is confirmed, although nginx has the old list")
		}
	})
}

func TestLuaWithoutSetByLuaServesBehindAProxy(t *testing.T) {
	withFeatures(t, "lua", func(t *testing.T, f *luaFake, a *nginx.Applier) {
		f.refuses = "set_by_lua_block"
		cfg := config(1, "a=a.test")
		cfg.Frontend.TrustedProxies = []string{"192.0.2.1"}
		if mustServe(t, a, cfg); !f.hasBoth() {
			t.Errorf("a feature is off: %+v", a.Mode())
		}
	})
}

// stalled is an nginx whose master gets one of signals before each reload.
type stalled struct {
	nginx.Host
	master  *os.Process
	signals []os.Signal
}

func (s *stalled) Reload(ctx context.Context) (time.Duration, error) {
	if len(s.signals) > 0 {
		if err := s.master.Signal(s.signals[0]); err != nil {
			return 0, err
		}
		s.signals = s.signals[1:]
	}
	return s.Host.Reload(ctx)
}

func TestStalledMasterKeepsTheLuaModule(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	p.change = append(p.change, withLua)
	s := site("a", backend(t, "ok"))
	p.serve(s)
	process := &stalled{p.host(), p.cmd.Process, []os.Signal{syscall.SIGSTOP, syscall.SIGCONT}}
	a := nginx.NewApplier(nginx.Options{
		Root: p.path("supervisord.d"), Conf: p.path("nginx.conf"), ErrorLog: p.path("error.log"), Lua: true, AnswerWithin: 3 * time.Second,
	}, process, discard())
	s.Ingress.MaxBody = 20 << 20
	if _, err := a.Apply(t.Context(), p.config(s)); !errors.Is(err, nginx.ErrNotServed) {
		t.Errorf("while the master is stopped: %v", err)
	}
	wait.Until(t, "the retry succeeds", func(ctx context.Context) error {
		_, err := a.Apply(ctx, p.config(s))
		return err
	})
	if _, err := p.host().Instances(t.Context(), false); err != nil || a.Mode().Reloads {
		t.Errorf("Lua is off: %+v, %v", a.Mode(), err)
	}
}
