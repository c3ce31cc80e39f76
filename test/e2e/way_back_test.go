package e2e_test

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// wayBack is a rollback or a restore with something in its way.
type wayBack struct {
	name string
	// engine is an index into orderEngines.
	engine int
	// file returns the compose file of a version. It is orderShop.file if it is nil.
	file func(s wayBackShop, version int) string
	// prepare runs before the first order, and returns what runs while a customer keeps ordering.
	prepare func(s wayBackShop) (act func())
}

type wayBackShop struct {
	orderShop
	wayBack
}

func (s wayBackShop) compose(version int) string {
	if s.wayBack.file == nil {
		return s.orderShop.file(version)
	}
	return s.wayBack.file(s, version)
}

func (s wayBackShop) runs(code int, says string, args ...string) {
	s.t.Helper()
	if out, got := s.command("", args...); got != code || !strings.Contains(out, says) {
		s.t.Errorf("%v ended with %d, want %d and %q:\n%s", args, got, code, says, out)
	}
}

func (s wayBackShop) backUp() string {
	s.t.Helper()
	s.runs(0, "", "backup", "now", s.database())
	all, err := s.Client.Backups(s.ctx, s.database())
	if err != nil {
		s.t.Fatal(err)
	}
	return all.Backups[0].ID
}

// beginRestore starts a restore without waiting for it, as a command that gets Ctrl-C does.
func (s wayBackShop) beginRestore(id string) {
	s.t.Helper()
	if _, err := s.Client.RestoreBackup(s.ctx, id, api.BackupUse{}); err != nil {
		s.t.Fatal(err)
	}
}

// withCache returns the first version with a Redis cache and further keys of the site.
func (s wayBackShop) withCache(cacheKeys, siteKeys string, isBroken bool) string {
	// The migration runs with every release.
	s.orderShop.engine.migrations[0] = `"CREATE TABLE IF NOT EXISTS orders1 (n int)"`
	file := strings.Replace(s.orderShop.file(1), "depends_on: {"+s.database()+"-migrate:", "depends_on: {orders-cache: {condition: service_started}, "+s.database()+"-migrate:", 1)
	if isBroken {
		file = strings.Replace(file, "INSERT INTO orders1", "INSERT INTO misspelled", 1)
	}
	return file + siteKeys + fmt.Sprintf("\n  orders-cache: {image: %q, volumes: [\"%s-cache:/data\"], x-database: {engine: redis}, %s}\n",
		dbtest.RedisImage(s.t), s.storage, cacheKeys)
}

func waysBack() []wayBack {
	const postgres, mariadb = 0, 1
	return []wayBack{{
		name: "cache that cannot go back", engine: postgres,
		file: func(s wayBackShop, version int) string {
			persistence := []string{`--save, ""`, `--appendonly, "yes"`}[version-1]
			file := s.withCache("command: [redis-server, --dir, /data, "+persistence+"]", "", version == 2)
			return strings.Replace(file, "replicas: 2, placement: {constraints: [node.hostname==demo]}, update_config: {monitor: 1s}", "replicas: 2", 1)
		},
		prepare: func(s wayBackShop) func() {
			return func() { s.deploys(s.compose(2), 1, "orders-cache was not rolled back") }
		},
	}, {
		name: "slow worker", engine: postgres,
		file: func(s wayBackShop, version int) string {
			return s.orderShop.file(version) + fmt.Sprintf(`  orders-worker:
    image: %q
    entrypoint: [sh, -c, "trap 'sleep %d; exit' TERM; while true; do sleep 1; done"]
    stop_grace_period: 5m
    tmpfs: [/data]
    deploy: {update_config: {monitor: 1s}}
`, s.app, 90*(version-1))
		},
		prepare: func(s wayBackShop) func() {
			s.deploys(s.compose(2), 0, "is healthy")
			return func() { s.runs(0, "revision 3 is healthy", "rollback", "--with-data", "--yes") }
		},
	}, {
		name: "cache without memory", engine: postgres,
		file: func(s wayBackShop, version int) string {
			tenth := machineMemory(s.t) / 10
			cache, site := []int64{6 * tenth, 64 << 20}[version-1], []int64{64 << 20, 5 * tenth / 2}[version-1]
			keys := fmt.Sprintf(`command: [redis-server, --dir, /data, --maxmemory, "%d"], mem_limit: %d`, cache/2, cache)
			return s.withCache(keys, fmt.Sprint("    mem_limit: ", site), version == 2)
		},
		prepare: func(s wayBackShop) func() {
			s.deploys(s.compose(2), 0, "is healthy")
			return func() { s.runs(0, "revision 3 is healthy", "rollback") }
		},
	}, {
		name: "idle transaction", engine: mariadb,
		prepare: func(s wayBackShop) func() {
			id := s.backUp()
			idle := `(echo 'BEGIN; SELECT 1 FROM items LIMIT 1;'; sleep 600) | mariadb -uroot -psecret shop`
			if _, err := rig.Docker(s.ctx, "exec", "-d", s.soleInstance(s.database(), state.Ready).Container, "sh", "-c", idle); err != nil {
				s.t.Fatal(err)
			}
			s.eventually("the transaction is open", func() string {
				return strings.TrimPrefix(s.query(`"SELECT count(*) FROM TABLE"`, "information_schema.innodb_trx"), "1")
			})
			return func() { s.runs(0, "session", "backup", "restore", id, "--yes") }
		},
	}, {
		name: "repeated restore", engine: postgres,
		prepare: func(s wayBackShop) func() {
			id := s.backUp()
			return func() {
				s.beginRestore(id)
				s.runs(0, "", "backup", "restore", id, "--yes")
				s.awaitOrders()
				s.runs(0, "already done", "backup", "restore", id, "--yes")
			}
		},
	}, {
		name: "repeated rollback", engine: postgres,
		prepare: func(s wayBackShop) func() {
			s.deploys(s.compose(2), 0, "is healthy")
			return func() {
				s.runs(0, "revision 3 is healthy", "rollback", "--with-data", "--yes")
				s.awaitOrders()
				s.runs(0, "already done", "rollback", "--with-data", "--yes")
			}
		},
	}, {
		name: "canceled restore", engine: postgres,
		prepare: func(s wayBackShop) func() {
			s.query(`"CREATE TABLE slow (n int); INSERT INTO slow VALUES (1); ALTER TABLE slow ADD CHECK (pg_catalog.pg_sleep(10)::text = '')"`, "TABLE")
			id := s.backUp()
			return func() {
				s.beginRestore(id)
				s.awaitOrders()
				s.runs(0, "is canceled, and has changed no data", "cancel")
				s.eventually("the copy is removed", func() string {
					const others = `"SELECT datname FROM TABLE WHERE NOT datistemplate AND datname NOT IN ('shop', 'postgres')"`
					return s.query(others, "pg_database")
				})
			}
		},
	}, {
		name: "earlier state directory", engine: postgres,
		file: func(s wayBackShop, version int) string {
			return strings.Replace(s.orderShop.file(version), "before_deploy: true", "continuous: true", 1)
		},
		prepare: func(s wayBackShop) func() {
			dir, earlier := filepath.Join(s.Dir, "state"), filepath.Join(s.t.TempDir(), "state")
			whileStopped := func(script string) {
				if err := cmp.Or(s.Stop(), exec.CommandContext(s.ctx, "sh", "-ec", script, dir, earlier).Run(), s.Start(s.ctx)); err != nil {
					s.t.Fatal(err)
				}
			}
			s.event(state.EventBaseBackup, "")
			return func() {
				whileStopped(`cp -a "$0" "$1"`)
				s.awaitOrders()
				whileStopped(`mv "$0" "$0.upgraded"; mv "$1" "$0"`)
				for range 10 {
					s.awaitOrders()
				}
				if out, _ := s.command("", "status"); strings.Contains(out, "gone back in time") {
					s.t.Errorf("a current database counts as rewound:\n%s", out)
				}
			}
		},
	}}
}

func machineMemory(t testing.TB) (bytes int64) {
	t.Helper()
	info, err := os.ReadFile("/proc/meminfo")
	if err == nil {
		_, err = fmt.Sscanf(string(info), "MemTotal: %d", &bytes)
	}
	if err != nil {
		t.Fatal(err)
	}
	return bytes << 10
}

// awaitOrders waits until the first version's table has got 20 more orders.
func (s wayBackShop) awaitOrders() {
	s.t.Helper()
	want := s.count("orders1") + 20
	s.eventually("orders arrive", func() string {
		if n := s.count("orders1"); n < want {
			return fmt.Sprintf("%d of %d", n, want)
		}
		return ""
	})
}

// play runs the case, and checks that only the first restore has discarded orders.
func (w wayBack) play(t testing.TB, app string) (tally orderTally, lost int) {
	binary, _ := build(t)
	s := wayBackShop{orderShop{engine: orderEngines()[w.engine], app: app, storage: filepath.Join(t.TempDir(), "data"), host: "demo", rows: 3000}, w}
	s.orderShop.engine.add = `"INSERT INTO TABLE VALUES (NUMBER)"`
	s.site = newSite(t, binary, "1s")
	if err := cmp.Or(s.WriteCompose(s.compose(1)), s.Start(s.ctx)); err != nil {
		t.Fatal(err)
	}
	s.event(state.EventReleaseHealthy, "revision 1")
	act := w.prepare(s)
	stop := s.keepOrdering(50 * time.Millisecond)
	defer stop()
	act()
	s.awaitOrders()
	tally = stop()

	var restored time.Time
	if all := s.eventsAbout(s.database(), state.EventRestored); len(all) > 0 {
		restored = all[0].At
	}
	stored := strings.Fields(s.query(`"SELECT n FROM TABLE"`, "orders1"))
	for n, at := range tally.placed {
		if at.After(restored) && !slices.Contains(stored, strconv.Itoa(n)) {
			lost++
		}
	}
	if lost > 0 {
		t.Errorf("invariant: %d of %d acknowledged orders are lost", lost, tally.acknowledged)
	}
	return tally, lost
}

func TestWayBack(t *testing.T) {
	testenv.Full(t)
	app := buildOrders(t)
	for _, w := range waysBack() {
		t.Run(w.name, func(t *testing.T) { w.play(t, app) })
	}
}

// BenchmarkWayBack measures how long a customer gets no good response in each case.
func BenchmarkWayBack(b *testing.B) {
	app := buildOrders(b)
	for _, w := range waysBack() {
		b.Run(w.name, func(b *testing.B) {
			tally, lost := w.play(b, app)
			fmt.Printf("%s: the longest gap was %.1f s; %d of %d orders failed, and %d were lost\n",
				w.name, tally.longestGap.Seconds(), tally.failed, tally.failed+tally.acknowledged, lost)
		})
	}
}
