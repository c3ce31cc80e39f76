package e2e_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/arrivals"
)

// exampleThresholds is the x-autoscale of docker-compose.prod.yml, with a max that fits on two cores.
const (
	exampleThresholds = "min: 2, max: 4, cpu: {scale_out_above: 70%, scale_in_below: 30%}, memory: {scale_out_above: 80%, scale_in_below: 50%}"
	exampleMin        = 2
)

// heapApps compiles the applications of testdata/heaps.
func heapApps(b *testing.B) (all []*contestant) {
	b.Helper()
	dir := b.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/heaps")); err != nil {
		b.Fatal(err)
	}
	tool := func(name string) string {
		path, err := filepath.EvalSymlinks(testenv.Tool(b, name))
		if err != nil {
			b.Fatal(err)
		}
		return path
	}
	for _, args := range [][]string{{tool("javac"), filepath.Join(dir, "App.java")}, {"go", "build", "-o", dir, "./testdata/heaps"}} {
		if out, err := exec.CommandContext(b.Context(), args[0], args[1:]...).CombinedOutput(); err != nil {
			b.Fatalf("%s: %v\n%s", args[0], err, out)
		}
	}
	for _, app := range []struct{ name, command string }{
		{"node", tool("node") + ", /app/app.js"},
		{"java", tool("java") + ", -Xmx96m, -cp, /app, App"},
		{"go", "/app/heaps"},
		{"gunicorn", tool("gunicorn") + `, --bind, ":4000", --workers, "2", --worker-tmp-dir, /dev/shm, --chdir, /app, "app:app"`},
	} {
		all = append(all, &contestant{name: app.name, keys: exampleThresholds, app: fmt.Sprintf(`entrypoint: [%s]
    volumes: [%s, "/etc/java-17-openjdk:/etc/java-17-openjdk:ro", "%s:/app:ro"]
    deploy: {resources: {limits: {cpus: "0.15", memory: 160M}}}`, app.command, hostTools, dir)})
	}
	return all
}

// BenchmarkThresholds takes Node.js, a JVM, Go and Gunicorn through idle, a peak and idle again. Each
// must scale out only in the peak, and return to its minimum although its heaps have grown.
func BenchmarkThresholds(b *testing.B) {
	for b.Loop() {
		apps := heapApps(b)
		s := contest(b, apps)
		s.ready(exampleMin * len(apps))
		s.thresholdPhase(apps, "idle", arrivals.Step{Rate: 1, For: 20 * time.Second}, false)
		s.thresholdPhase(apps, "peak", arrivals.Step{Rate: 40, For: time.Minute}, true)
		s.thresholdPhase(apps, "idle again", arrivals.Step{Rate: 1, For: 12 * time.Minute}, false)
		s.close()
	}
}

// thresholdPhase sends a load to each service, prints the changes of the counts, and checks the final counts.
// It stops early once all services have been back at their minimum for a minute.
func (s *site) thresholdPhase(apps []*contestant, phase string, step arrivals.Step, scaledOut bool) {
	s.t.Helper()
	var clients sync.WaitGroup
	defer clients.Wait()
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	for n, c := range apps {
		load := arrivals.Load{
			Addresses: []string{s.Public}, Host: c.name + ".test", Schedule: arrivals.Schedule{step}, Timeout: 10 * time.Second,
			Seed: uint64(n), Next: func(*rand.Rand) arrivals.Request { return arrivals.Request{Path: "/"} },
		}
		clients.Go(func() {
			results := load.Run(ctx)
			fmt.Printf("%s: %s got %d requests; %s\n", phase, c.name, len(results), results.Summary(load.Timeout))
		})
	}
	var status api.Status
	counts := map[string]int{}
	var returned time.Time
	for start := time.Now(); time.Since(start) < step.For; time.Sleep(time.Second) {
		var err error
		if status, err = s.Client.Status(s.ctx); err != nil {
			s.t.Fatal(err)
		}
		for _, v := range status.Services {
			if counts[v.Name] != v.Desired {
				fmt.Printf("%s, %s: %s\n", phase, time.Since(start).Round(time.Second), v.Sentence)
			}
			counts[v.Name] = v.Desired
		}
		if slices.ContainsFunc(status.Services, func(v api.Service) bool { return v.Desired > exampleMin }) {
			returned = time.Now()
		} else if !returned.IsZero() && time.Since(returned) > time.Minute {
			break
		}
	}
	for _, v := range status.Services {
		fmt.Printf("%s, at the end: %s\n", phase, v.Sentence)
		if (v.Desired > exampleMin) != scaledOut {
			s.t.Errorf("%s: %s has %d instances", phase, v.Name, v.Desired)
		}
	}
}
