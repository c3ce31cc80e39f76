package e2e_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

var setRows = flag.Int("sets.rows", 3000, "the rows of 1 KB in the database of TestRestoreOfSet")

// uploadShop is an orderShop whose orders first store a file, and then name it in each database.
type uploadShop struct {
	orderShop
	// others are the databases after the first one.
	others []orderShop
}

// TestRestoreOfSet restores all stores of an application with one command, while clients upload files.
func TestRestoreOfSet(t *testing.T) {
	testenv.CI(t)
	app, engines := buildOrders(t), orderEngines()
	postgres, mariadb, redis := engines[0], engines[1], engines[2]
	for _, used := range [][]orderEngine{{postgres, redis}, {mariadb}} {
		t.Run(used[0].name, func(t *testing.T) {
			if used[0].name != postgres.name {
				testenv.Release(t)
			}
			s := startUploadShop(t, app, used)
			stop := s.keepOrdering(50 * time.Millisecond)
			time.Sleep(time.Second)
			t.Log(s.succeeds("backup", "now"))
			if tally := stop(); tally.failed > 0 {
				t.Errorf("%d orders have failed during the backup", tally.failed)
			}
			s.succeeds("backup", "verify", "--at", "latest")
			if out := s.succeeds("backup", "list"); !strings.Contains(out, "\nset-") {
				t.Errorf("the list has no set:\n%s", out)
			}

			s.interruptsOnce("backup", "restore", "--at", "latest", "--yes")
			if out := s.succeeds("backup", "restore", "--at", "latest", "--yes"); !strings.Contains(out, "--again") {
				t.Errorf("the repeated command says: %s", out)
			}
			s.hasEveryFile("orders1")

			s.destroyStores()
			t.Log(s.succeeds("backup", "restore", "--at", "latest", "--yes"))
			s.hasEveryFile("orders1")

			s.deploys(s.file(2), 0, "is healthy")
			s.interruptsOnce("rollback", "--with-data", "--yes")
			s.hasEveryFile("orders1")
		})
	}
}

func startUploadShop(t *testing.T, app string, engines []orderEngine) uploadShop {
	t.Helper()
	binary, image := build(t)
	front := newSite(t, binary, "1s")
	front.write(image, "    deploy: {replicas: 1}")
	if err := front.Start(front.ctx); err != nil {
		t.Fatal(err)
	}
	s := uploadShop{orderShop: orderShop{site: front, engine: engines[0], app: app, rows: *setRows}}
	for _, engine := range engines[1:] {
		s.others = append(s.others, orderShop{site: front, engine: engine})
	}
	s.deploys(s.file(1), 0, "is healthy")
	return s
}

func (s uploadShop) databases() []orderShop { return append([]orderShop{s.orderShop}, s.others...) }

// file returns the compose file of a version.
func (s uploadShop) file(version int) string {
	const deploy = "update_config: {monitor: 1s}"
	backup := fmt.Sprintf("before_deploy: true, verify: never, to: [%s]", filepath.Join(s.Dir, "backups"))
	file, volumes, order := "services:\n", "uploads: {x-shared: host}", "echo NUMBER >/uploads/NUMBER"
	var needs, migrations []string
	for _, db := range s.databases() {
		add := map[bool]string{false: `"INSERT INTO TABLE VALUES (NUMBER)"`, true: "RPUSH TABLE NUMBER"}[db.engine.name == "redis"]
		order += " && " + db.script(db.database(), strings.Replace(add, "TABLE", fmt.Sprint("orders", version), 1))
		migrations = append(migrations, db.script(db.database(), db.engine.migrations[version-1]))
		needs = append(needs, db.database()+": {condition: service_healthy}")
		volumes += ", " + db.engine.name + ": {}"
		file += fmt.Sprintf("  %s: {image: %q, %s, volumes: [\"%s:%s\"], x-backup: {%s}, deploy: {%s}}\n",
			db.database(), db.engine.image(s.t), db.engine.keys, db.engine.name, db.engine.directory, backup, deploy)
	}
	return file + strings.NewReplacer(
		"@APP", s.app, "@DEPLOY", deploy, "@BACKUP", backup, "@NEEDS", strings.Join(needs, ", "), "@VOLUMES", volumes,
		"@MIGRATE", strconv.Quote(strings.Join(migrations, " && ")), "@ORDER", strconv.Quote(order),
	).Replace(`  migrate: {image: "@APP", entrypoint: [sh, -c, @MIGRATE], restart: "no", tmpfs: [/data], depends_on: {@NEEDS}, deploy: {@DEPLOY}}
  shop:
    image: "@APP"
    environment: {ORDER: @ORDER}
    depends_on: {migrate: {condition: service_completed_successfully}}
    x-ingress: {hosts: [orders.test], port: 4000}
    x-backup: {engine: files, @BACKUP}
    volumes: ["uploads:/uploads"]
    tmpfs: [/data]
    deploy: {replicas: 2, @DEPLOY}
volumes: {@VOLUMES}
`)
}

// interruptsOnce runs a command while clients order. Each instance of the shop may start once.
func (s uploadShop) interruptsOnce(args ...string) {
	s.t.Helper()
	stop, began := s.keepOrdering(50*time.Millisecond), time.Now()
	out, code := s.command("", args...)
	took := time.Since(began)
	time.Sleep(time.Second)
	tally := stop()
	s.t.Logf("%s took %s; the longest gap was %s, and %d of %d orders failed\n%s",
		strings.Join(args, " "), took.Round(100*time.Millisecond), tally.longestGap.Round(100*time.Millisecond), tally.failed, tally.failed+tally.acknowledged, out)
	if code != 0 {
		s.t.Fatalf("exit code %d", code)
	}
	starts := slices.DeleteFunc(s.eventsAbout("shop", state.EventInstanceReady), func(e state.Event) bool { return e.At.Before(began) })
	if len(starts) != 2 {
		s.t.Errorf("%d instances of shop have started, want 2", len(starts))
	}
}

// directoryOf returns the directory of a service's volume on the host.
func (s uploadShop) directoryOf(service, target string) string {
	s.t.Helper()
	all := s.instances()
	at := slices.IndexFunc(all, func(i api.Instance) bool { return i.Service == service && i.Phase == state.Ready })
	if at < 0 {
		s.t.Fatalf("no instance of %s is ready: %+v", service, all)
	}
	return s.mountSource(all[at].Instance, target)
}

// destroyStores deletes the contents of every volume, and kills the databases.
func (s uploadShop) destroyStores() {
	s.t.Helper()
	dirs := []string{s.directoryOf("shop", "/uploads")}
	var servers []state.Instance
	for _, db := range s.databases() {
		dirs = append(dirs, s.directoryOf(db.database(), db.engine.directory))
		servers = append(servers, s.soleInstance(db.database(), state.Ready))
	}
	for _, i := range servers {
		s.onContainer("pause", i)
	}
	for _, dir := range dirs {
		entries, err := os.ReadDir(dir)
		for n := 0; err == nil && n < len(entries); n++ {
			err = os.RemoveAll(filepath.Join(dir, entries[n].Name()))
		}
		if err != nil {
			s.t.Fatal(err)
		}
	}
	for _, i := range servers {
		s.onContainer("kill", i)
	}
	s.eventually("status names the restore", func() string {
		if out, _ := s.command("", "status"); strings.Count(strings.Join(strings.Fields(out), " "), "supervisord backup restore") < len(servers) {
			return out
		}
		return ""
	})
}

// hasEveryFile checks that the shop works, and that each order in a table has its file.
func (s uploadShop) hasEveryFile(table string) {
	s.t.Helper()
	uploads := s.directoryOf("shop", "/uploads")
	for _, db := range s.databases() {
		// The first entry of a list is from the migration.
		list := map[bool]string{false: `"SELECT n FROM TABLE"`, true: "LRANGE TABLE 1 -1"}[db.engine.name == "redis"]
		orders := strings.Fields(db.query(list, table))
		for _, n := range orders {
			if content, err := os.ReadFile(filepath.Join(uploads, n)); err != nil || string(content) != n+"\n" {
				s.t.Errorf("order %s in %s has the file %q: %v", n, db.database(), content, err)
			}
		}
		if s.t.Logf("%s has %d orders", db.database(), len(orders)); len(orders) == 0 {
			s.t.Error("no order is restored")
		}
	}
	if items, failure := s.count("items"), s.order(); items != s.rows || failure != "" {
		s.t.Errorf("%d of %d items are restored, and an order gets %q", items, s.rows, failure)
	}
}
