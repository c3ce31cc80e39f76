package supervisor

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// BenchmarkSleepingPreviews measures the CPU usage of an idle daemon with a real Raft log, Docker and
// nginx. One iteration is one second. Run it with -cpu 1, as an idle daemon runs, and -benchtime 20x.
func BenchmarkSleepingPreviews(b *testing.B) {
	const site = "services:\n  web: {image: 127.0.0.1:1/web, x-ingress: {hosts: [%s.test], port: 80}}\n"
	const stack = site + "  db: {image: 127.0.0.1:1/postgres, volumes: [data:/var/lib/postgresql/data]}\nvolumes: {data: {}}\n"
	// A cluster's previews can have 400 services in total.
	for _, size := range []struct {
		previews int
		file     string
	}{{0, ""}, {40, stack}, {400, site}} {
		b.Run(fmt.Sprint(size.previews), func(b *testing.B) {
			s := startIdleDaemon(b)
			addSleepingPreviews(b, s, size.previews, size.file)
			wait.Until(b, "nginx to serve the previews", func(ctx context.Context) error {
				sites, err := s.balance.Activity(ctx)
				return wait.Expect(len(sites) == size.previews, "it has %d sites: %v", len(sites), err)
			})
			time.Sleep(2 * time.Second)
			runtime.GC()
			settled, _ := s.replica.Current()
			before := processCPU(b)
			for b.Loop() {
				time.Sleep(time.Second)
			}
			b.ReportMetric(100*(processCPU(b)-before).Seconds()/b.Elapsed().Seconds(), "%core")
			b.ReportMetric(0, "ns/op")
			if c, _ := s.replica.Current(); c.Instances.Len() > 0 || c.Projects.Len() != size.previews || c.LastEvent != settled.LastEvent {
				last, _ := c.SleepOf("pr-0.web")
				b.Errorf("the cluster was not idle: %d instances, %d projects, pr-0 changed for %q, %s",
					c.Instances.Len(), c.Projects.Len(), last.Why, s.node.Waker.Obstacle())
			}
		})
	}
}

func processCPU(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// startIdleDaemon runs a daemon without a project in this process.
func startIdleDaemon(b testing.TB) *Daemon {
	dir, err := os.MkdirTemp("", "idle")
	if err != nil {
		b.Fatal(err)
	}
	n := &demo.PrivateNginx{Dir: filepath.Join(dir, "nginx")}
	if err := errors.Join(os.Chmod(dir, 0o755), os.Mkdir(n.Dir, 0o755), n.Start(b.Context())); err != nil {
		b.Fatal(err)
	}
	late := context.WithoutCancel(b.Context())
	b.Cleanup(func() {
		if err := errors.Join(n.Stop(late), os.RemoveAll(dir)); err != nil {
			b.Error(err)
		}
	})
	o := Options{HostGrace: plan.DefaultGrace, Log: slog.New(slog.DiscardHandler), Getenv: os.Getenv, Environ: os.Environ()}
	o.Config, o.StateDir, o.RunDir = filepath.Join(dir, "compose.yml"), filepath.Join(dir, "state"), filepath.Join(dir, "run")
	o.Nginx = NginxOptions{
		Binary: "/usr/sbin/nginx", Conf: n.Conf(), Dir: n.Root(), PIDFile: n.PIDFile(), ErrorLog: n.ErrorLog(), AccessLog: n.AccessLog(),
		Listen: []string{testenv.FreeAddress(b)}, ListenTLS: []string{testenv.FreeAddress(b)}, Status: testenv.FreeAddress(b), Challenge: "127.0.0.1:0",
	}
	s, err := New(b.Context(), o)
	if err != nil {
		b.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- s.Run(b.Context()) }()
	b.Cleanup(func() {
		if err := <-done; err != nil && !errors.Is(err, context.Canceled) {
			b.Error(err)
		}
		if err := s.Close(late); err != nil {
			b.Error(err)
		}
	})
	wait.Until(b, "the first round", func(context.Context) error { return s.node.Alive() })
	return s
}

// addSleepingPreviews replaces the daemon's state, because deploying the previews would take many minutes.
func addSleepingPreviews(b *testing.B, s *Daemon, count int, file string) {
	c, _ := s.replica.Current()
	now := s.replica.Now()
	for n := range count {
		name := fmt.Sprint("pr-", n)
		o := compose.Options{FS: fstest.MapFS{}, Side: compose.Side{Name: name, Preview: true}}
		parsed, err := compose.Parse(b.Context(), "/acme/compose.yml", fmt.Appendf(nil, file, name), o)
		if err != nil {
			b.Fatal(err)
		}
		p := state.Project{Name: name, Created: now, Spec: parsed.Spec, Expire: time.Hour, Expires: now.Add(time.Hour), Idle: time.Minute}
		p.Spec.Revision = 1
		p.Releases = p.Releases.Put(state.ReleaseKey(1), state.Release{Revision: 1, At: now, Ended: now, Spec: p.Spec, State: state.ReleaseHealthy})
		c.Projects, c.ProjectChanges = c.Projects.Put(name, p), c.ProjectChanges+1
		for service := range p.Spec.Services {
			c.Scales = c.Scales.Put(service, state.Scale{Service: service, Desired: 1, Asleep: true, Sleep: state.Sleep{Since: now, Project: true}})
		}
	}
	var snapshot bytes.Buffer
	if _, err := c.WriteTo(&snapshot); err != nil {
		b.Fatal(err)
	}
	if err := s.replica.Restore(&snapshot); err != nil {
		b.Fatal(err)
	}
}
