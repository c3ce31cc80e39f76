package e2e_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
)

// orderEngine has the commands of an application that takes orders, for one database engine. Version N of
// the application writes to ordersN, so neither version works with the other's data.
type orderEngine struct {
	name  string
	image func(testing.TB) string
	// keys are the database's compose keys, and directory is where it stores its data.
	keys, directory string
	// client runs the statement that follows it on the server at HOST.
	client string
	// migrations lead to version 1, with ROWS items, and to version 2.
	migrations [2]string
	// add and count work on TABLE.
	add, count string
}

func orderEngines() []orderEngine {
	const (
		tables = "CREATE TABLE orders1 (n int); CREATE TABLE marks (n int); CREATE TABLE items (id int PRIMARY KEY, v text); " +
			"CREATE VIEW cheap AS SELECT id FROM items WHERE id < 9; "
		rename = `"ALTER TABLE orders1 RENAME TO orders2"`
		insert = `"INSERT INTO TABLE VALUES (1)"`
		count  = `"SELECT count(*) FROM TABLE"`
	)
	return []orderEngine{{
		name: "postgres", image: dbtest.PostgresImage, directory: "/var/lib/postgresql/data",
		keys:   "environment: {POSTGRES_HOST_AUTH_METHOD: trust, POSTGRES_PASSWORD: secret, POSTGRES_DB: shop}, mem_limit: 512M",
		client: "psql -h HOST -U postgres shop -qAtc", add: insert, count: count,
		migrations: [2]string{`"` + tables + `INSERT INTO items SELECT n, repeat(md5(n::text), 30) FROM generate_series(1, ROWS) n"`, rename},
	}, {
		name: "mariadb", image: dbtest.MariaDBImage, directory: "/var/lib/mysql",
		keys:   "environment: {MYSQL_ROOT_PASSWORD: secret, MYSQL_DATABASE: shop}, mem_limit: 768M",
		client: "mariadb -h HOST -uroot -psecret shop -BNe", add: insert, count: count,
		migrations: [2]string{`"` + tables + `CREATE TRIGGER shop.stamp BEFORE INSERT ON shop.marks FOR EACH ROW SET NEW.n = 2; ` +
			`INSERT INTO items SELECT seq, repeat(md5(seq), 30) FROM seq_1_to_ROWS"`, rename},
	}, {
		name: "redis", image: dbtest.RedisImage, directory: "/data",
		keys:   `command: [redis-server, --appendonly, "yes", --protected-mode, "no"], mem_limit: 128M`,
		client: "redis-cli -e -h HOST", count: "LLEN TABLE",
		add: `EVAL "assert(redis.call('RPUSHX', 'TABLE', 1) > 0)" 0`,
		migrations: [2]string{`EVAL "redis.call('RPUSH', 'orders1', 1) redis.call('RPUSH', 'marks', 1) ` +
			`for n = 1, ROWS do redis.call('RPUSH', 'items', string.rep(n, 200)) end" 0`, "RENAME orders1 orders2"},
	}}
}

// orderShop runs testdata/orders with its database.
type orderShop struct {
	*site
	engine orderEngine
	// storage is the source of the database's mount, and host runs all services.
	app, storage, host string
	rows               int
}

// buildOrders returns an image with testdata/orders and the databases' clients.
func buildOrders(t testing.TB) string {
	t.Helper()
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-buildvcs=false", "-o", filepath.Join(dir, "orders"), "./testdata/orders")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build testdata/orders: %v: %s", err, out)
	}
	recipe := fmt.Sprintf("FROM %s\nCOPY orders /orders\nENTRYPOINT [\"/orders\"]\n", dbtest.Image(t))
	if err := os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte(recipe), 0o644); err != nil {
		t.Fatal(err)
	}
	image := "127.0.0.1:1/supervisord-test-orders:" + strings.ToLower(rand.Text()[:12])
	if _, err := rig.Docker(t.Context(), "build", "--quiet", "--tag", image, dir); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { removeImages(t, image) })
	return image
}

func (s orderShop) database() string { return "orders-" + s.engine.name }

func (s orderShop) script(host, statement string) string {
	return strings.NewReplacer("HOST", host, "ROWS", strconv.Itoa(s.rows)).Replace(s.engine.client + " " + statement)
}

// file returns the compose file of a version.
func (s orderShop) file(version int) string {
	order := strings.Replace(s.engine.add, "TABLE", fmt.Sprint("orders", version), 1)
	return strings.NewReplacer(
		"@DB", s.database(), "@IMAGE", s.engine.image(s.t), "@KEYS", s.engine.keys, "@APP", s.app,
		"@MOUNT", s.storage+":"+s.engine.directory, "@BACKUPS", filepath.Join(s.Dir, "backups"),
		"@DEPLOY", "placement: {constraints: [node.hostname=="+s.host+"]}, update_config: {monitor: 1s}",
		"@MIGRATE", strconv.Quote(s.script(s.database(), s.engine.migrations[version-1])),
		"@ORDER", strconv.Quote(s.script(s.database(), order)),
	).Replace(`services:
  @DB: {image: "@IMAGE", @KEYS, volumes: ["@MOUNT"], x-backup: {before_deploy: true, to: [@BACKUPS]}, deploy: {@DEPLOY}}
  @DB-migrate:
    image: "@APP"
    entrypoint: [sh, -c, @MIGRATE]
    restart: "no"
    depends_on: {@DB: {condition: service_healthy}}
    deploy: {@DEPLOY}
  @DB-web:
    image: "@APP"
    environment: {ORDER: @ORDER}
    depends_on: {@DB-migrate: {condition: service_completed_successfully}}
    x-ingress: {hosts: [orders.test], port: 4000}
    tmpfs: [/data]
    deploy: {replicas: 2, @DEPLOY}
`)
}

// query runs a statement about a table on the database.
func (s orderShop) query(statement, table string) string {
	s.t.Helper()
	script := s.script("localhost", strings.Replace(statement, "TABLE", table, 1))
	out, err := rig.Docker(s.ctx, "exec", s.soleInstance(s.database(), state.Ready).Container, "sh", "-c", script)
	if err != nil {
		s.t.Fatal(err)
	}
	return out
}

func (s orderShop) count(table string) int {
	s.t.Helper()
	n, err := strconv.Atoi(s.query(s.engine.count, table))
	if err != nil {
		s.t.Fatal(err)
	}
	return n
}

// order places an order, and returns "" or why it was not acknowledged.
func (s orderShop) order() string { return s.orderNumber(0) }

func (s orderShop) orderNumber(n int) string {
	ctx, cancel := context.WithTimeout(s.ctx, 5*time.Second)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprintf("http://%s/order?n=%d", s.Public, n), nil)
	if err != nil {
		return err.Error()
	}
	r.Host = "orders.test"
	r.Close = true
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	if body, err := io.ReadAll(response.Body); err != nil || response.StatusCode != http.StatusOK {
		return fmt.Sprintf("%s: %s (%v)", response.Status, body, err)
	}
	return ""
}

// orderTally counts what a customer got. down is the time from the first failure to the end of the last.
type orderTally struct {
	acknowledged, failed int
	down                 time.Duration
	// longestGap is the longest time without a good response.
	longestGap time.Duration
	// placed maps the number of each acknowledged order to the time of its request.
	placed map[int]time.Time
}

// keepOrdering places orders, with a pause after each, until stop is called.
func (s orderShop) keepOrdering(pause time.Duration) (stop func() orderTally) {
	ctx, cancel := context.WithCancel(s.ctx)
	tally := orderTally{placed: map[int]time.Time{}}
	var customer sync.WaitGroup
	customer.Go(func() {
		var firstFailure time.Time
		lastGood := time.Now()
		for n := 1; ctxtime.Sleep(ctx, pause) == nil; n++ {
			began := time.Now()
			why := s.orderNumber(n)
			tally.longestGap = max(tally.longestGap, time.Since(lastGood))
			if why == "" {
				tally.acknowledged++
				tally.placed[n], lastGood = began, time.Now()
				continue
			}
			if tally.failed == 0 {
				firstFailure = began
			}
			tally.failed++
			tally.down = time.Since(firstFailure) + pause
		}
	})
	return func() orderTally {
		cancel()
		customer.Wait()
		return tally
	}
}
