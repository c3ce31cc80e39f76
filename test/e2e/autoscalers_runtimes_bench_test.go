package e2e_test

import (
	"flag"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale/autoscaletest"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

var benchKeys = flag.String("autoscalers.keys", "", "more keys of x-autoscale for the runtimes, such as 'spares: 2'")

var benchRounds = flag.Int("autoscalers.rounds", 3, "the most runs in which HPA's targets are adjusted to equal hours")

// runtimesDatabase is the service that the applications query.
const runtimesDatabase = `  runtimes-db:
    image: %s
    command: [postgres, -c, fsync=off, -c, max_connections=400]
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
		all = append(all, &contestant{name: app.name, keys: "min: 1, max: 12, " + *benchKeys, app: fmt.Sprintf(`entrypoint: [%s, %s]
    environment: {PGHOST: runtimes-db, QUERY: "SELECT pg_sleep(0.178) FROM item"}
    depends_on: {runtimes-db: {condition: service_healthy}}
    volumes: [%s, "/etc/java-17-openjdk:/etc/java-17-openjdk:ro", "%s:/app:ro"]
    deploy: {resources: {limits: {cpus: "0.5", memory: 160M}}}`, program, app.args, hostTools, dir)})
	}
	return all
}

// runtimes plays a surge and then an 8-second table lock to Node.js, Gunicorn and a JVM with default
// settings. It repeats that under HPA, and corrects each target until the instance-hours are about equal.
func runtimes(b *testing.B) {
	// The surges follow each other, because concurrent starts would measure the host instead of the rule.
	const stagger, tolerance = 35, 0.1
	for b.Loop() {
		dir := b.TempDir()
		ours := slices.DeleteFunc(runtimeApps(b, dir), func(c *contestant) bool {
			return *benchOnly != "" && !slices.Contains(strings.Split(*benchOnly, ","), c.name)
		})
		load := surges(*benchSurge, 1)
		// The quiet half of the period gives way to the other surges and the lock.
		load = append(load[:len(load)/2], slices.Repeat(load[:1], 10+stagger*(len(ours)-1))...)
		for n, c := range ours {
			c.delay = n * stagger
		}
		surgeAndLock(b, dir, ours, load)
		targets := map[*contestant]float64{}
		for _, c := range ours {
			played := slices.Repeat(load[:1], len(load)+lockPeriod)
			copy(played[c.delay:], load)
			targets[c] = hpaTarget(played, c)
		}
		for round := 1; round <= *benchRounds && len(ours) > 0; round++ {
			var theirs, unequal []*contestant
			for _, c := range ours {
				theirs = append(theirs, &contestant{
					name: fmt.Sprint(c.name, "-hpa", round), keys: c.keys, app: c.app, delay: c.delay,
					rule: &autoscaletest.HPA{Target: targets[c]},
				})
			}
			surgeAndLock(b, dir, theirs, load)
			for n, c := range ours {
				ratio := theirs[n].hours / c.hours
				fmt.Printf("%s: a target of %.2f%% used %.2f times supervisord's hours\n", theirs[n].name, 100*targets[c], ratio)
				if math.Abs(ratio-1) > tolerance {
					// Idle and startup CPU feed back into HPA's count, so a full correction would overshoot.
					targets[c] *= math.Pow(ratio, 0.7)
					unequal = append(unequal, c)
				}
			}
			ours = unequal
		}
		for _, c := range ours {
			fmt.Printf("%s: no run under HPA had equal hours\n", c.name)
		}
	}
}

// lockPeriod is the number of seconds in which the lock and its aftermath are measured.
const lockPeriod = 30

// surgeAndLock plays the load and then the lock, and prints the results of each. It leaves the hours
// and the CPU usage of both parts in the contestants.
func surgeAndLock(b *testing.B, dir string, group []*contestant, load []float64) {
	b.Helper()
	s := contest(b, group, fmt.Sprintf(runtimesDatabase, dbtest.PostgresImage(b), dir))
	defer s.close()
	// HPA does not see the warm-up, whose CPU usage would buy it instances ahead of the surge.
	var warming []*contestant
	for _, c := range group {
		warming = append(warming, &contestant{name: c.name})
	}
	s.play(warming, time.Now(), slices.Repeat(load[:1], 15), 1)
	begun := time.Now()
	s.play(group, begun, load, 1)
	fmt.Print("\nThe surge:")
	standings(b, group)
	var surged []contestant
	for _, c := range group {
		surged = append(surged, *c)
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
	s.play(group, begun, slices.Repeat(load[:1], lockPeriod), 1)
	fmt.Print("\nThe lock:")
	standings(b, group)
	for n, c := range group {
		c.hours, c.busy = c.hours+surged[n].hours, c.busy+surged[n].busy
		fmt.Printf("%s: %d instances before the lock and %d at the end; %.3f instance-hours in all\n",
			c.name, surged[n].count, c.count, c.hours)
	}
}
