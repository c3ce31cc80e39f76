//go:build hosts

package hosts_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// yearStack is the compose file of TestYear. The service copy receives the restores of random moments.
// The separate networks and dnsrr save a dozen helper containers, which a small machine needs.
const yearStack = `name: shop
services:
  app:
    image: $SHOP
    environment: &app {DB_PASSWORD: $PASSWORD, VERSION: "$APP", MIGRATION: "$MIGRATION"}
    depends_on: {migrate: {condition: service_completed_successfully}, db: {condition: service_started}, cache: {condition: service_started}}
    deploy: {endpoint_mode: dnsrr, resources: {limits: {cpus: "0.5"}}, update_config: {parallelism: 0, monitor: 1s}}
    x-deploy: {ready_within: 5m}
    x-autoscale: {min: 2, max: 4, requests: {per_instance: 50/s}}
    x-ingress: {hosts: [shop.test], port: 4000, drain: 20s, health: {path: /health, timeout: 5s}}
  migrate:
    image: $SHOP
    command: [migrate]
    environment: *app
    depends_on: [db]
    restart: "no"
  db:
    image: $POSTGRES
    command: [postgres, -c, max_connections=$CONNECTIONS, -c, shared_buffers=16MB]
    environment: {POSTGRES_PASSWORD: $PASSWORD, POSTGRES_DB: shop, VERSION: "$DB"}
    volumes: ["db:/var/lib/postgresql/data"]
    deploy: {update_config: {monitor: 1s}}
    x-database: {standby: true}
    x-backup:
      <<: &backup {to: ["s3://shop/prod"], encrypt_to: [$RECIPIENT], schedule: "*/10 * * * *", verify: never, keep: {last: 5}}
      continuous: {keep: 1h, base_every: 15m}
      before_deploy: true
  copy:
    image: $POSTGRES
    environment: {POSTGRES_PASSWORD: copy}
    volumes: ["copy:/var/lib/postgresql/data"]
    networks: [copy]
  cache:
    image: $REDIS
    command: [redis-server, --appendonly, "yes", --appendfsync, always]
    volumes: ["cache:/data"]
    x-backup: *backup
  uploads:
    image: $SHOP
    command: [uploads]
    volumes: ["uploads:/uploads"]
    networks: [uploads]
    deploy: {endpoint_mode: dnsrr}
    x-ingress: {hosts: [uploads.test], port: 4000, drain: 5s, health: {path: /health, timeout: 5s}}
    x-backup: {<<: *backup, engine: files}
volumes: {db: {}, copy: {}, cache: {}, uploads: {}}
networks: {copy: {}, uploads: {}}
x-supervisor:
  backup:
    s3: {endpoint: "http://$BUCKET", region: test, credentials_file: /etc/supervisord/s3}
    age_identity_file: /etc/supervisord/age.key
`

const (
	yearFile = "/etc/supervisord/docker-compose.prod.yml"
	// yearWait is the limit for a command, and for the cluster to recover from a step.
	yearWait = 8 * time.Minute
)

// yearProject holds the parts of yearStack that steps change.
type yearProject struct {
	app, db, connections, password int
	migration                      string
}

// year is the state that the steps of TestYear share.
type year struct {
	root *scene
	// stack is yearStack with the values that never change.
	stack   string
	project yearProject
	// healthyRevisions maps the healthy revisions to their projects.
	healthyRevisions map[uint64]yearProject

	db, cache, uploads *ledger
	ledgers            []*ledger
	daemons            map[*hosts.Host]*api.Client
	bucketDown         atomic.Bool
	watch              statusWatch
	// copied delivers the result of the restore to the copy that is running, if any.
	copied chan error
	// dropping has the periods of DROP DATABASE, which are documented as not restorable.
	dropping  [][2]time.Time
	lastStart time.Time
	workers   sync.WaitGroup
}

// yearStep is one step of a year.
type yearStep struct {
	*year
	*pairScene
	rand  *rand.Rand
	start time.Time
	// stops has the services that may stop. If it has app, requests to any service may fail.
	stops []string
	// stalls returns this machine's longest stall during the step.
	stalls func() time.Duration
}

// part runs a subtest, and logs the cluster's state if the subtest fails.
func (y *year) part(t *testing.T, n int, name string, run func(*yearStep)) bool {
	return t.Run(fmt.Sprintf("%d-%s", n, name), func(t *testing.T) {
		s := &yearStep{
			year: y, pairScene: &pairScene{scene: &scene{T: t, Fleet: y.root.Fleet, dir: y.root.dir}},
			rand: rand.New(rand.NewPCG(*yearSeed, uint64(n))), start: time.Now(), stalls: watchStalls(),
		}
		defer s.stalls()
		defer func() {
			if y.lastStart = s.start; t.Failed() {
				s.diagnose()
			}
		}()
		run(s)
	})
}

func startYear(t *testing.T) *year {
	y := &year{
		root: bootWith(t, 3, false), project: yearProject{connections: 100}, daemons: map[*hosts.Host]*api.Client{},
		db:      &ledger{service: "db", site: "shop.test", every: 500 * time.Millisecond},
		cache:   &ledger{service: "cache", site: "shop.test", every: 2 * time.Second},
		uploads: &ledger{service: "uploads", site: "uploads.test", every: 2 * time.Second},
	}
	y.ledgers = []*ledger{y.db, y.cache, y.uploads}
	y.install()
	t.Cleanup(y.workers.Wait)
	ok := y.part(t, 0, "start", func(s *yearStep) {
		s.must(s.Hosts[0].Write(s.Context(), yearFile, s.text(s.project)))
		s.formCluster()
		for _, h := range s.Hosts {
			for _, l := range s.ledgers {
				y.workers.Go(func() { l.write(t.Context(), h.Name, h.IP) })
			}
			y.workers.Go(func() { y.compareStatus(t.Context(), h) })
		}
		s.settle()
		s.announce("app", "db", "cache", "uploads")
		s.checkStores()
		s.recordRevision()
	})
	if !ok {
		t.FailNow()
	}
	return y
}

func (y *year) install() {
	s := y.root
	shop, postgres, redis := s.shopImage("year"), dbtest.PostgresImage(s.T), dbtest.RedisImage(s.T)
	archive := filepath.Join(s.dir, "year.tar")
	s.command("docker", "save", "-o", archive, shop, postgres, redis)
	key, err := age.GenerateHybridIdentity()
	s.must(err)
	s.onAll(func(ctx context.Context, h *hosts.Host) error {
		// Longer timeouts keep a busy machine from causing elections and failovers.
		const settings = "[Service]\nEnvironment=SUPERVISORD_WAN=true SUPERVISORD_HOST_GRACE=20s\n"
		if err := h.Write(ctx, "/etc/systemd/system/supervisord.service.d/wan.conf", settings); err != nil {
			return err
		}
		if err := h.Write(ctx, "/etc/supervisord/age.key", key.String()); err != nil {
			return err
		}
		return h.Load(ctx, archive)
	})
	s.installDaemon()
	bucket := s.bucketBehind(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if y.bucketDown.Load() {
				http.Error(w, "the bucket is down", http.StatusServiceUnavailable)
				return
			}
			next.ServeHTTP(w, r)
		})
	})
	y.stack = strings.NewReplacer("$SHOP", shop, "$POSTGRES", postgres, "$REDIS", redis, "$BUCKET", bucket,
		"$RECIPIENT", key.Recipient().String()).Replace(yearStack)
	for _, h := range s.Hosts {
		y.daemons[h] = api.NewClientWithDialer(h.Name, &hostSocket{host: h})
		s.Cleanup(y.daemons[h].Close)
	}
}

// hostSocket connects to a daemon's socket. That costs far less CPU than a command on the host.
type hostSocket struct{ host *hosts.Host }

func (d *hostSocket) Dial(ctx context.Context) (net.Conn, error) {
	root, err := d.host.Root(ctx)
	if err != nil {
		return nil, err
	}
	return new(net.Dialer).DialContext(ctx, "unix", root+"/run/supervisord/supervisord.sock")
}

func (*hostSocket) Close() error { return nil }

func (y *year) text(p yearProject) string {
	return strings.NewReplacer("$APP", fmt.Sprint(p.app), "$DB", fmt.Sprint(p.db), "$CONNECTIONS", fmt.Sprint(p.connections),
		"$PASSWORD", p.secret(), "$MIGRATION", p.migration).Replace(y.stack)
}

func (p yearProject) secret() string { return fmt.Sprint("password-", p.password) }

// formCluster joins the other hosts to the first.
func (s *yearStep) formCluster() {
	join := strings.Fields(s.exec(s.Hosts[0], "supervisord", "init", "--token-hosts", "2"))
	for _, h := range s.Hosts[1:] {
		s.exec(h, join...)
	}
	s.healthyRevisions = map[uint64]yearProject{}
}

func (s *yearStep) note(format string, args ...any) {
	s.Helper()
	s.Logf("%s %s", clockTime(time.Now()), fmt.Sprintf(format, args...))
}

// announce allows services to stop during this step.
func (s *yearStep) announce(services ...string) { s.stops = append(s.stops, services...) }

func (s *yearStep) pick(from []*hosts.Host) *hosts.Host { return from[s.rand.IntN(len(from))] }

// attempt runs supervisord on a host. As a script would, it tries again if the cluster has no
// leader, or is busy with a scheduled backup.
func attempt(ctx context.Context, h *hosts.Host, args ...string) (string, error) {
	var out string
	err := wait.Poll(ctx, "supervisord "+strings.Join(args, " "), func(ctx context.Context) (err error) {
		out, err = h.Exec(ctx, append([]string{"sh", "-c", `cd /root && exec supervisord "$@" 2>&1`, "sh"}, args...)...)
		if err != nil && !strings.Contains(err.Error(), "exit status 6") && !busyText.MatchString(out) {
			return wait.Stop(err)
		}
		return err
	}, wait.Within(yearWait), wait.Every(2*time.Second))
	return out, err
}

// operate runs supervisord on a random host, and expects success.
func (s *yearStep) operate(args ...string) string {
	s.Helper()
	return s.operateOn(s.pick(s.Hosts), args...)
}

func (s *yearStep) operateOn(h *hosts.Host, args ...string) string {
	s.Helper()
	s.note("%s: supervisord %s", h.Name, strings.Join(args, " "))
	out, err := attempt(s.Context(), h, args...)
	s.note("%s", strings.TrimSpace(out))
	s.must(err)
	return out
}

// until waits until is returns nil, and logs each new reason for waiting.
func (s *yearStep) until(what string, is func(context.Context) error) {
	s.Helper()
	last := ""
	wait.Until(s, what, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		err := is(ctx)
		if err == nil {
			return nil
		}
		if now := digits.ReplaceAllString(err.Error(), ""); now != last {
			s.note("%s: %v", what, err)
			last = now
		}
		return err
	}, wait.Within(yearWait), wait.Every(2*time.Second))
}

// yearQuery repeats a request to the daemons until one of them responds.
func yearQuery[T any](s *yearStep, request func(*api.Client, context.Context) (T, error)) (response T) {
	s.Helper()
	s.until("a daemon responds", func(ctx context.Context) (err error) {
		for _, h := range s.Hosts {
			if response, err = request(s.daemons[h], ctx); err == nil {
				break
			}
		}
		return err
	})
	return response
}

// pair returns the hosts of the primary and the standby, and the remaining host.
func (s *yearStep) pair() (primary, standby, third *hosts.Host) {
	s.Helper()
	var p api.Standby
	s.until("a standby", func(context.Context) error {
		if p = yearQuery(s, getDatabases).Standbys[0]; p.Host == "" {
			return errors.New(p.State)
		}
		return nil
	})
	primary, standby = s.host(p.Primary), s.host(p.Host)
	return primary, standby, slices.DeleteFunc(s.without(primary), func(h *hosts.Host) bool { return h == standby })[0]
}

// dataOn returns the services whose data is on a host.
func (s *yearStep) dataOn(h *hosts.Host) []string {
	s.Helper()
	var services []string
	for _, service := range []string{"db", "copy", "cache", "uploads"} {
		if s.home(service) == h {
			services = append(services, service)
		}
	}
	return services
}

// home returns the host with a service's data. For db, that is the primary.
func (s *yearStep) home(service string) *hosts.Host {
	s.Helper()
	if service == "db" {
		if all := yearQuery(s, getDatabases).Standbys; len(all) > 0 {
			return s.host(all[0].Primary)
		}
	}
	for _, h := range yearQuery(s, (*api.Client).Status).Hosts {
		if slices.Contains(h.Data, service) {
			return s.host(h.Name)
		}
	}
	s.Fatalf("no host has the data of %s", service)
	return nil
}

// psql runs statements in a service's container, which needs no password.
func psql(ctx context.Context, h *hosts.Host, service, database string, statements ...string) (string, error) {
	const script = `id=$(docker ps -q -f label=io.supervisord.service=$1); shift; exec docker exec "$id" psql -U postgres -qAt -v ON_ERROR_STOP=1 "$@"`
	argv := []string{"sh", "-c", script, "sh", service, "-d", database}
	for _, statement := range statements {
		argv = append(argv, "-c", statement)
	}
	ctx, cancel := context.WithTimeout(ctx, yearWait)
	defer cancel()
	out, err := h.Exec(ctx, argv...)
	return strings.TrimSpace(out), err
}

// sql runs statements on the primary.
func (s *yearStep) sql(statements ...string) string {
	s.Helper()
	out, err := psql(s.Context(), s.home("db"), "db", "shop", statements...)
	s.must(err)
	return out
}

func (s *yearStep) diagnose() {
	const script = `supervisord status; supervisord databases; docker ps -a --format '{{.Names}} {{.Status}}'
for id in $(docker ps -aq -f label=io.supervisord.service=db); do docker logs --since "$1" --tail 40 $id 2>&1; done
journalctl -u supervisord --no-pager -o short-precise --since "@$1" | tail -n 150 | cut -c 1-600`
	since := s.start.Add(-30 * time.Second)
	ctx, cancel := context.WithTimeout(s.Context(), 2*time.Minute)
	defer cancel()
	for _, h := range s.Hosts {
		out, err := h.Exec(ctx, "sh", "-c", script, "sh", fmt.Sprint(since.Unix()))
		s.Logf("%s (error: %v):\n%s", h.Name, err, out)
	}
	out, err := s.Hosts[0].Exec(ctx, "supervisord", "events", "--since", since.UTC().Format(time.RFC3339))
	s.Logf("events (error: %v):\n%s", err, out)
}

func getDatabases(c *api.Client, ctx context.Context) (api.Databases, error) {
	return api.Data{Client: c}.Databases(ctx)
}
