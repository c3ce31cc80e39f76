package e2e_test

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale/autoscaletest"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/rig"
	"github.com/supervisord/supervisord/internal/testenv"
	"github.com/supervisord/supervisord/supervisor/state"
)

var benchTargets = flag.String("autoscalers.hpa", "", "scale the runtimes by HPA, with these comma-separated `targets`")

// runtimesDatabase is the service that the applications query.
const runtimesDatabase = `  runtimes-db:
    image: %s
    command: [postgres, -c, fsync=off, -c, max_connections=250]
    environment: {POSTGRES_HOST_AUTH_METHOD: trust, POSTGRES_PASSWORD: unused}
    volumes: ["%s/init.sql:/docker-entrypoint-initdb.d/init.sql:ro"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 5s, retries: 20}
    x-database: {engine: postgres}
`

// runtimeApps compiles the applications of testdata/runtimes into dir. Each has four
// database connections, with which an instance serves fullUse requests per second.
func runtimeApps(b *testing.B, dir string) (all []*contestant) {
	b.Helper()
	if err := os.CopyFS(dir, os.DirFS("testdata/runtimes")); err != nil {
		b.Fatal(err)
	}
	javac := exec.CommandContext(b.Context(), testenv.Tool(b, "javac"), filepath.Join(dir, "App.java"))
	if out, err := javac.CombinedOutput(); err != nil {
		b.Fatalf("javac: %v\n%s", err, out)
	}
	for _, app := range []struct{ name, args string }{
		{"node", "/app/app.js"},
		{"gunicorn", `--bind, ":4000", --workers, "4", --worker-tmp-dir, /dev/shm, --chdir, /app, "app:app"`},
		{"java", "-cp, /app, App"},
	} {
		program, err := filepath.EvalSymlinks(testenv.Tool(b, app.name))
		if err != nil {
			b.Fatal(err)
		}
		all = append(all, &contestant{name: app.name, keys: "min: 1, max: 12", app: fmt.Sprintf(`entrypoint: [%s, %s]
    environment: {PGHOST: runtimes-db, QUERY: "SELECT pg_sleep(0.178) FROM item"}
    depends_on: {runtimes-db: {condition: service_healthy}}
    volumes: [%s, "/etc/java-17-openjdk:/etc/java-17-openjdk:ro", "%s:/app:ro"]
    deploy: {resources: {limits: {cpus: "0.5", memory: 160M}}}`, program, app.args, hostTools, dir)})
	}
	return all
}

// runtimes plays a surge and then an 8-second table lock to Node.js, Gunicorn and a JVM with
// default settings. It prints the flag that repeats the run under HPA at about the same hours.
func runtimes(b *testing.B) {
	surge := surges(*benchSurge, 1)
	calm := slices.Repeat(surge[:1], 45)
	// run returns the contestants with their totals over both parts.
	run := func(dir string, group []*contestant) (totals []contestant) {
		s, begun := contest(b, group, fmt.Sprintf(runtimesDatabase, dbtest.PostgresImage(b), dir)), time.Now()
		defer s.close()
		s.play(group, begun, calm[:10], 1)
		s.play(group, begun, surge, 1)
		fmt.Print("\nThe surge:")
		standings(b, group)
		for _, c := range group {
			totals = append(totals, *c)
		}
		var lock sync.WaitGroup
		defer lock.Wait()
		database := s.soleInstance("runtimes-db", state.Ready).Container
		lock.Go(func() {
			const script = "SELECT pg_sleep(2); LOCK item; SELECT pg_sleep(8)"
			if _, err := rig.Docker(s.ctx, "exec", database, "psql", "-U", "postgres", "-c", script); err != nil {
				b.Error(err)
			}
		})
		s.play(group, begun, calm, 1)
		fmt.Print("\nThe lock:")
		standings(b, group)
		for n, c := range group {
			fmt.Printf("%s: %d instances before the lock, and %d at the end\n", c.name, totals[n].count, c.count)
			totals[n].hours += c.hours
			totals[n].busy += c.busy
		}
		return totals
	}
	for b.Loop() {
		dir := b.TempDir()
		group := runtimeApps(b, dir)
		if *benchTargets != "" {
			scaleByHPA(b, group, strings.Split(*benchTargets, ","))
			run(dir, group)
			continue
		}
		var targets []string
		for _, c := range run(dir, group) {
			targets = append(targets, fmt.Sprintf("%.4f", hpaTarget(slices.Concat(surge, calm), &c)))
		}
		fmt.Println("To compare, add -autoscalers.hpa", strings.Join(targets, ","))
	}
}

func scaleByHPA(b *testing.B, group []*contestant, targets []string) {
	b.Helper()
	if len(targets) != len(group) {
		b.Fatalf("expected %d targets, got %q", len(group), targets)
	}
	for n, c := range group {
		target, err := strconv.ParseFloat(targets[n], 64)
		if err != nil {
			b.Fatal(err)
		}
		c.rule = &autoscaletest.HPA{Target: target}
	}
}
