//go:build hosts

package hosts_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/supervisord/supervisord/test/internal/hosts"
)

// pair has databases on the first host, which the second host reaches by name
// and, for comparison, through published ports. It also has a service with an
// instance on each of those hosts, which the third host uses.
const pair = `services:
  rows: &database
    image: supervisord-test/postgres:1
    command: [postgres, -c, fsync=off]
    environment: {POSTGRES_PASSWORD: secret, POSTGRES_DB: shop}
    networks: [data]
    ports: ["15432:5432"]
    deploy: {placement: {constraints: [node.hostname == h1]}}
  keys:
    <<: *database
    image: supervisord-test/redis:1
    command: [redis-server, --protected-mode, "no", --save, ""]
    ports: ["0.0.0.0:16379:6379"]
  twins:
    image: supervisord-test/redis:1
    command: [redis-server, --protected-mode, "no", --save, ""]
    networks: [data]
    tmpfs: [/data]
    deploy: {replicas: 2, placement: {constraints: [node.hostname != h3], max_replicas_per_node: 1}}
  client: &client
    image: supervisord-test/postgres:1
    command: [tail, -f, /dev/null]
    stop_grace_period: 1s
    environment: {PGPASSWORD: secret, PGUSER: postgres, PGDATABASE: shop}
    x-database: false
    networks: [data]
    deploy: {placement: {constraints: [node.hostname == h2]}}
  watcher:
    <<: *client
    image: supervisord-test-shop:1
    command: [answers, "twins:6379", 1000h]
    deploy: {placement: {constraints: [node.hostname == h3]}}
networks: {data: {}}
`

// measure alternates between connections to another host by service name and
// direct connections. It only logs the timings, because the machine may be busy
// with other work.
func measure(s *scene) {
	first, second, third := s.Hosts[0], s.Hosts[1], s.Hosts[2]
	s.images()
	s.deploy(first, pair)
	client := func(argv ...string) string {
		s.Helper()
		return s.exec(second, append([]string{"docker", "exec", "client-1"}, argv...)...)
	}
	s.eventually("the database answers", 5*time.Minute, func() string {
		_, err := second.Exec(s.Context(), "docker", "exec", "client-1", "psql", "-h", "rows", "-c", "SELECT 1")
		if err != nil {
			return err.Error()
		}
		return ""
	})
	s.eventually("so do both twins", time.Minute, s.serves(third, "twins", 2))
	client("pgbench", "-h", "rows", "-i", "-q", "-s", "5")

	ways := []struct{ name, rows, keys, port, cache string }{
		{"direct", first.IP, first.IP, "15432", "16379"}, {"by name", "rows", "keys", "5432", "6379"},
	}
	queries, gets, streams := map[string][]float64{}, map[string][]float64{}, map[string][]float64{}
	const size = 1 << 20
	stream := func(keys, port, over string) {
		out := client("redis-benchmark", "-h", keys, "-p", port, "-c", "1", "-n", "300", "-t", "set,get", "-d", fmt.Sprint(size), "--csv")
		for _, test := range []string{"GET", "SET"} {
			streams[over+test] = append(streams[over+test], redis(s, out, test, "rps")*size/1e6)
		}
	}
	for range 5 {
		for _, w := range ways {
			client("sh", "-c", "rm -f /tmp/log.*")
			client("pgbench", "-h", w.rows, "-p", w.port, "-n", "-S", "-M", "prepared", "-T", "3", "-l", "--log-prefix=/tmp/log")
			var times []float64
			for line := range strings.Lines(client("sh", "-c", "cat /tmp/log.*")) {
				took, err := strconv.ParseFloat(strings.Fields(line)[2], 64)
				s.must(err)
				times = append(times, took)
			}
			queries[w.name] = append(queries[w.name], median(times))
			gets[w.name] = append(gets[w.name], 1000*redis(s, client("redis-benchmark", "-h", w.keys, "-p", w.cache, "-c", "1", "-n", "5000", "-t", "set,get", "--csv"), "GET", "p50_latency_ms"))
			stream(w.keys, w.cache, w.name+", ")
		}
	}
	// Limit the bandwidth, since real networks are slower than loopback.
	s.onAll(func(ctx context.Context, h *hosts.Host) error {
		_, err := h.Exec(ctx, "tc", "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", "1gbit", "burst", "256kb", "latency", "20ms")
		return err
	})
	for range 5 {
		for _, w := range ways {
			stream(w.keys, w.cache, w.name+" over 1 Gbit/s, ")
		}
	}
	s.onAll(func(ctx context.Context, h *hosts.Host) error {
		_, err := h.Exec(ctx, "tc", "qdisc", "del", "dev", "eth0", "root")
		return err
	})
	s.Logf("p50 of a query: %.0f µs direct, %.0f µs by name", median(queries["direct"]), median(queries["by name"]))
	s.Logf("p50 of a GET: %.0f µs direct, %.0f µs by name", median(gets["direct"]), median(gets["by name"]))
	for _, what := range []string{", GET", ", SET", " over 1 Gbit/s, GET", " over 1 Gbit/s, SET"} {
		direct, named := median(streams["direct"+what]), median(streams["by name"+what])
		s.Logf("one stream%s: %.0f MB/s direct, %.0f MB/s by name: %.0f %%", what, direct, named, 100*named/direct)
	}
	for _, h := range []*hosts.Host{first, second, third} {
		// A container's total also has the shared pages of the binary that it was the first to read.
		const private = `docker inspect -f '{{.Name}} {{.State.Pid}}' $(docker ps -q --filter label=io.supervisord.relay) |
while read -r name pid; do echo "$name $(grep RssAnon /proc/$pid/status)"; done`
		for line := range strings.Lines(s.exec(h, "sh", "-ec", private)) {
			var name string
			var kib int
			_, err := fmt.Sscanf(line, "%s RssAnon: %d kB", &name, &kib)
			s.must(err)
			s.Logf("%s: %s has %d KiB of private memory", h.Name, name, kib)
			if strings.Contains(name, "link") && kib > 15<<10 {
				s.Errorf("%s uses %d KiB, want at most 15 MiB", name, kib)
			}
		}
	}

	// When one of two instances dies, new connections reach the other.
	said := make(chan string, 1)
	go func() {
		out, err := third.Exec(s.Context(), "docker", "exec", "watcher-1", "/shop", "answers", "twins:6379", "8s")
		said <- fmt.Sprint(out, err)
	}()
	time.Sleep(3 * time.Second)
	s.exec(first, "sh", "-ec", "docker kill $(docker ps -q --filter name=twins)")
	var longest time.Duration
	var tries, failed int
	out := <-said
	if _, err := fmt.Sscan(out, &longest, &tries, &failed); err != nil {
		s.Fatalf("%q: %v", out, err)
	}
	s.Logf("one of two instances was killed: of %d new connections %d failed, the longest wait was %s", tries, failed, longest)
	if failed > 0 {
		s.Errorf("%d connections failed", failed)
	}
	s.deploy(first, file, "--replace-project", "supervisord")
	s.eventually("all is well", 3*time.Minute, s.healthy(s.Hosts...))
}

func median(all []float64) float64 {
	slices.Sort(all)
	return all[len(all)/2]
}

// redis extracts one value of a test from redis-benchmark's table.
func redis(s *scene, table, test, figure string) float64 {
	s.Helper()
	var columns []string
	for line := range strings.Lines(table) {
		fields := strings.Split(strings.ReplaceAll(strings.TrimSpace(line), `"`, ""), ",")
		if fields[0] == "test" {
			columns = fields
		}
		if n := slices.Index(columns, figure); fields[0] == test && n >= 0 {
			f, err := strconv.ParseFloat(fields[n], 64)
			s.must(err)
			return f
		}
	}
	s.Fatalf("redis-benchmark says nothing of %s %s:\n%s", test, figure, table)
	return 0
}
