//go:build hosts

package hosts_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// store is the compose file of a typical application: a backend with connection
// pools to PostgreSQL and Redis, which are on an internal network.
const store = `services:
  backend:
    image: supervisord-test-shop:1
    stop_grace_period: 5s
    networks: [front, data]
    depends_on: {orders: {condition: service_healthy}, carts: {condition: service_healthy}}
    deploy: {replicas: 3}
    x-ingress: {hosts: [_], port: 4000, drain: 5s, health: {path: /health, every: 5s}}
  orders:
    image: supervisord-test/postgres:1
    command: [postgres]
    stop_signal: SIGINT
    environment: {POSTGRES_PASSWORD: secret, POSTGRES_DB: shop}
    volumes: ["orders:/data"]
    networks: {data: {aliases: [db]}}
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 10s}
    x-backup: {engine: postgres, verify: never, to: ["s3://shop"]}
  carts:
    image: supervisord-test/redis:1
    command: [redis-server, --protected-mode, "no", --appendonly, "yes"]
    volumes: ["carts:/data"]
    networks: {data: {aliases: [cache]}}
    healthcheck: {test: [CMD, redis-cli, ping], interval: 10s}
    x-backup: {engine: redis, verify: never, to: ["s3://shop"]}
  mail: &stranger
    image: supervisord-test/postgres:1
    command: [tail, -f, /dev/null]
    stop_grace_period: 1s
    networks: [front]
    x-database: false
    deploy: {placement: {constraints: [node.hostname == h3]}}
  guest:
    <<: *stranger
    networks: [alone]
networks: {front: {}, alone: {}, data: {internal: true}}
volumes: {orders: {}, carts: {}}
x-supervisor:
  backup: {s3: {endpoint: "http://ENDPOINT", region: test, credentials_file: /etc/supervisord/s3}}
`

// images loads the database and application images on all hosts.
func (s *scene) images() {
	s.Helper()
	databases, archive := dbtest.Image(s.T), filepath.Join(s.dir, "shop.tar")
	names := []string{s.shopImage("1"), "supervisord-test/postgres:1", "supervisord-test/redis:1"}
	for _, name := range names[1:] {
		s.command("docker", "tag", databases, name)
	}
	s.command("docker", append([]string{"save", "-o", archive}, names...)...)
	for _, h := range s.Hosts {
		s.must(h.Load(s.Context(), archive))
	}
}

// shopImage builds the application's image on this machine, and returns its name.
func (s *scene) shopImage(tag string) string {
	s.Helper()
	name := "supervisord-test-shop:" + tag
	s.build(module+"test/hosts/testdata/shop", "shop", "")
	s.must(os.WriteFile(filepath.Join(s.dir, "Dockerfile"), []byte("FROM scratch\nCOPY shop /shop\nENTRYPOINT [\"/shop\"]\n"), 0o644))
	s.command("docker", "build", "-q", "-t", name, s.dir)
	return name
}

// bucket starts an S3 server that the hosts can reach.
func (s *scene) bucket() (address string) {
	s.Helper()
	return s.bucketBehind(func(h http.Handler) http.Handler { return h })
}

// bucketBehind is bucket with a handler in front of the server.
func (s *scene) bucketBehind(front func(http.Handler) http.Handler) (address string) {
	s.Helper()
	mem := s3mem.New()
	s.must(mem.CreateBucket("shop"))
	l, err := net.Listen("tcp", s.Hosts[0].IP[:strings.LastIndex(s.Hosts[0].IP, ".")]+".1:0")
	s.must(err)
	server := &http.Server{Handler: front(gofakes3.New(mem, gofakes3.WithLogger(gofakes3.DiscardLog())).Server())}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(l) })
	s.Cleanup(func() {
		_ = server.Close()
		serving.Wait()
	})
	for _, h := range s.Hosts {
		s.exec(h, "sh", "-ec", `printf '[default]\naws_access_key_id = key\naws_secret_access_key = secret\n' >/etc/supervisord/s3; chmod 600 /etc/supervisord/s3`)
	}
	return l.Addr().String()
}

// sales records the outcomes of customer requests.
type sales struct {
	mu      sync.Mutex
	next    int
	sold    []int
	all     int
	failed  []string
	slowest time.Duration
	// succeeded is the time of the last success, and outage the longest time between two.
	succeeded time.Time
	outage    time.Duration
}

// buy sends one request. Every other request writes.
func (r *sales) buy(ctx context.Context, host string) {
	r.mu.Lock()
	r.next++
	id := r.next
	r.mu.Unlock()
	method := http.MethodGet
	if id%2 == 0 {
		method = http.MethodPost
	}
	begin := time.Now()
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, fmt.Sprintf("http://%s/?id=%d", host, id), nil)
	if err != nil {
		panic(err)
	}
	answer, err := http.DefaultClient.Do(request)
	why := ""
	if err != nil {
		why = err.Error()
	} else {
		text, err := io.ReadAll(answer.Body)
		if _ = answer.Body.Close(); err != nil || answer.StatusCode != http.StatusOK {
			why = fmt.Sprintf("%s: %.200s", answer.Status, text)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all++
	r.slowest = max(r.slowest, time.Since(begin))
	if why != "" {
		r.failed = append(r.failed, why)
		return
	}
	r.outage, r.succeeded = max(r.outage, time.Since(r.succeeded)), time.Now()
	if method == http.MethodPost {
		r.sold = append(r.sold, id)
	}
}

// during sends customer requests to the given hosts while do runs. Every
// request must succeed.
func (r *sales) during(s *scene, what string, through []*hosts.Host, do func()) {
	s.Helper()
	begin := time.Now()
	stalls := watchStalls()
	defer stalls()
	r.served(s, through, do)
	s.Logf("%s: %d requests in %s, %d failed, the slowest took %s", what, r.all, time.Since(begin).Round(time.Second), len(r.failed), r.slowest.Round(time.Millisecond))
	if len(r.failed) > 0 && stalls() >= harmfulStall {
		testenv.Inapplicable(s, fmt.Sprintf("inconclusive: %s: this machine stalled for %s", what, stalls()))
	}
	if len(r.failed) > 0 {
		slices.Sort(r.failed)
		s.Errorf("invariant: %s: %d of %d requests failed:\n%s", what, len(r.failed), r.all, strings.Join(slices.Compact(r.failed), "\n"))
	}
}

// served sends customer requests to the given hosts while do runs.
func (r *sales) served(s *scene, through []*hosts.Host, do func()) {
	r.mu.Lock()
	r.all, r.failed, r.slowest = 0, nil, 0
	r.succeeded, r.outage = time.Now(), 0
	r.mu.Unlock()
	ctx, end := context.WithCancel(s.Context())
	var customers sync.WaitGroup
	defer customers.Wait()
	defer end()
	for _, h := range through {
		for range 3 {
			customers.Go(func() {
				for ctx.Err() == nil {
					r.buy(context.WithoutCancel(ctx), h.IP)
					time.Sleep(200 * time.Millisecond)
				}
			})
		}
	}
	time.Sleep(time.Second)
	do()
	time.Sleep(time.Second)
}

// serves returns a check that a service has exactly the given number of
// instances, all ready.
func (s *scene) serves(on *hosts.Host, service string, ready int) func() string {
	return func() string {
		st, err := on.Status(s.Context())
		if err != nil {
			return err.Error()
		}
		for _, one := range st.Services {
			if one.Name == service && one.Phases == (api.Phases{Ready: ready}) {
				return ""
			}
		}
		return fmt.Sprintf("%s sees not %d of %s", on.Name, ready, service)
	}
}

// home returns the host that has a service's data.
func (s *scene) home(service string) *hosts.Host {
	s.Helper()
	for _, h := range s.Hosts {
		st, err := h.Status(s.Context())
		if err != nil {
			continue
		}
		for _, one := range st.Hosts {
			for _, other := range s.Hosts {
				if slices.Contains(one.Data, service) && other.Name == one.Name {
					return other
				}
			}
		}
	}
	s.Fatalf("no host has the data of %s", service)
	return nil
}

// ask runs a query in the database on whichever host has it.
func (s *scene) ask(query string) string {
	s.Helper()
	return strings.TrimSpace(s.exec(s.home("orders"), "docker", "exec", "-e", "PGPASSWORD=secret", "orders-1", "psql", "-h", "127.0.0.1", "-U", "postgres", "-qtA", "shop", "-c", query))
}

// sell runs an application across all hosts while each host goes down once.
func sell(s *scene) {
	text := s.open()
	r := &sales{}
	r.grow(s)
	s.isolated()
	// Remove the pinned unrelated services, which would prevent draining their
	// host.
	before, _, _ := strings.Cut(text, "  mail:")
	_, after, _ := strings.Cut(text, "networks: {front")
	s.deploy(s.Hosts[0], before+"networks: {front"+after)
	r.killDaemons(s)
	r.drainEmpty(s)
	r.move(s)
	r.loseData(s)
	s.exec(s.Hosts[0], "supervisord", "scale", "backend", "auto")
	s.deploy(s.Hosts[0], file)
	s.eventually("all is well", 3*time.Minute, s.healthy(s.Hosts...))
}

// open deploys the shop and returns its compose file.
func (s *scene) open() (text string) {
	s.Helper()
	return s.openWith(store)
}

// openWith is open for a variant of the compose file.
func (s *scene) openWith(file string) (text string) {
	s.Helper()
	s.images()
	text = strings.ReplaceAll(file, "ENDPOINT", s.bucket())
	s.deploy(s.Hosts[0], text)
	s.ask("CREATE TABLE sales (id bigint PRIMARY KEY, what text)")
	return text
}

func (r *sales) grow(s *scene) {
	s.Helper()
	first := s.Hosts[0]
	r.during(s, "from three backends to nine on all hosts, and back", s.Hosts, func() {
		s.exec(first, "supervisord", "scale", "backend", "9")
		s.eventually("nine serve", 5*time.Minute, s.serves(first, "backend", 9))
		s.exec(first, "supervisord", "scale", "backend", "3")
		s.eventually("three serve", 5*time.Minute, s.serves(first, "backend", 3))
	})
}

func (r *sales) killDaemons(s *scene) {
	s.Helper()
	r.during(s, "each daemon is killed, the leader's first", s.Hosts, func() {
		leader := s.leader()
		for _, h := range append([]*hosts.Host{leader}, s.without(leader)...) {
			s.must(h.KillDaemon(s.Context()))
			s.eventually("it is back", time.Minute, s.serves(h, "backend", 3))
		}
	})
}

// empty returns a host without data.
func (s *scene) empty() *hosts.Host {
	s.Helper()
	for _, h := range s.Hosts {
		if h != s.home("orders") && h != s.home("carts") {
			return h
		}
	}
	s.Fatal("all hosts have data")
	return nil
}

func (r *sales) drainEmpty(s *scene) {
	s.Helper()
	empty := s.empty()
	r.during(s, "a host without data is drained", s.without(empty), func() { s.vacate(empty) })
}

// vacate drains a host and then resumes it.
func (s *scene) vacate(h *hosts.Host) {
	s.Helper()
	other := s.without(h)[0]
	s.exec(other, "supervisord", "hosts", "drain", h.Name, "--wait")
	s.exec(other, "supervisord", "hosts", "resume", h.Name)
}

// move moves all data to another host, so that the original host can be
// drained.
func (r *sales) move(s *scene) {
	s.Helper()
	first, from, to := s.Hosts[0], s.home("orders"), s.empty()
	for _, service := range []string{"orders", "carts"} {
		r.during(s, service+" move to "+to.Name, s.Hosts, func() {
			s.exec(first, "supervisord", "data", "move", service, "--to", to.Name)
			s.eventually("it serves", 3*time.Minute, s.serves(first, service, 1))
		})
		s.eventually("the events say how long it was away", wait.Limit, func() string {
			out := s.exec(first, "sh", "-c", "supervisord events | grep -E '"+service+" (stops for about|is serving on "+to.Name+")'")
			if strings.Count(out, "\n") != 2 {
				return out
			}
			s.Logf("%s", out)
			return ""
		})
	}
	r.during(s, "the host that had the data is drained", s.without(from), func() { s.vacate(from) })
	r.complete(s)
}

// loseData kills the host with the data and recovers the data from backups.
func (r *sales) loseData(s *scene) {
	s.Helper()
	gone := s.home("orders")
	others := s.without(gone)
	for _, service := range []string{"orders", "carts"} {
		s.exec(gone, "supervisord", "backup", "now", service)
		id := s.exec(gone, "sh", "-c", "supervisord backup list --json | grep -o '"+service+"-[0-9-]*' | head -n 1")
		s.exec(gone, "supervisord", "backup", "verify", strings.TrimSpace(id))
	}
	rows, keys := s.ask("SELECT count(*), sum(id) FROM sales"), s.keys()
	s.must(gone.Kill(s.Context()))
	begin := time.Now()
	s.eventually("the host is lost", 3*time.Minute, func() string {
		st, err := others[0].Status(s.Context())
		for _, h := range st.Hosts {
			if h.Name == gone.Name && h.State == api.HostLost {
				return ""
			}
		}
		return fmt.Sprint("it is not ", err)
	})
	for n, service := range []string{"orders", "carts"} {
		s.exec(others[n], "sh", "-ec", "docker volume ls -q | grep "+service+" | xargs -r docker volume rm")
		s.exec(others[0], "supervisord", "data", "recover", service, "--on", others[n].Name, "--yes")
		s.eventually("it serves", 3*time.Minute, s.serves(others[0], service, 1))
		s.Logf("%s answered on %s %s after its host was killed", service, others[n].Name, time.Since(begin).Round(time.Second))
	}
	if got := s.ask("SELECT count(*), sum(id) FROM sales"); got != rows {
		s.Errorf("the recovered database has %s rows, want %s", got, rows)
	}
	if got := s.keys(); got != keys {
		s.Errorf("the recovered cache has %s keys, want %s", got, keys)
	}
	s.Logf("the database has its %s rows (count|sum), the cache its %s keys", rows, keys)
	r.during(s, "after the loss of a host", others, func() {})
	s.must(gone.PowerOn(s.Context()))
}

// deploy deploys a compose file and returns when the release is healthy.
func (s *scene) deploy(on *hosts.Host, text string, flags ...string) {
	s.Helper()
	argv := append([]string{"supervisord", "deploy", "-f", "-", "--no-backup"}, flags...)
	if out, err := on.Feed(s.Context(), strings.NewReader(text), argv...); err != nil {
		s.Fatalf("%s: %v", out, err)
	}
}

func (s *scene) keys() string {
	s.Helper()
	return strings.TrimSpace(s.exec(s.home("carts"), "docker", "exec", "carts-1", "redis-cli", "dbsize"))
}

// complete checks that every confirmed sale is in the database.
func (r *sales) complete(s *scene) {
	s.Helper()
	stored := map[string]bool{}
	for id := range strings.FieldsSeq(s.ask("SELECT id FROM sales")) {
		stored[id] = true
	}
	missing := slices.DeleteFunc(slices.Clone(r.sold), func(id int) bool { return stored[strconv.Itoa(id)] })
	s.Logf("%d of %d confirmed sales are missing in the database", len(missing), len(r.sold))
	if len(missing) > 0 {
		s.Errorf("invariant: sales were lost, the first is %d", missing[0])
	}
}

// isolated checks from each network that only members of the data network reach
// the databases, by name or by any address.
func (s *scene) isolated() {
	s.Helper()
	third := s.Hosts[2]
	targets := []string{"db", "orders"}
	for _, h := range s.Hosts {
		out := s.exec(h, "sh", "-ec", `for id in $(docker ps -q --filter label=io.supervisord.relay; docker ps -q --filter name=orders-1); do docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}} {{end}}' $id; done`)
		if h == third || h == s.home("orders") {
			targets = append(targets, strings.Fields(out)...)
		}
	}
	for _, from := range []string{"mail-1", "guest-1"} {
		for _, to := range targets {
			if out, err := third.Exec(s.Context(), "docker", "exec", "-e", "PGPASSWORD=secret", "-e", "PGCONNECT_TIMEOUT=2", from, "psql", "-h", to, "-U", "postgres", "-c", "SELECT 1", "shop"); err == nil {
				s.Errorf("%s reached the database at %s: %s", from, to, out)
			}
		}
	}
	s.Logf("services of two other networks tried %d names and addresses of the database in vain", len(targets))
}
