//go:build hosts

package hosts_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/arrivals"
	"github.com/supervisord/supervisord/test/internal/haproxy"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// checkedFile takes the version of the front end. Each host has a front end and a backend, and h1 has the databases.
const checkedFile = `services:
  front:
    image: front:%d
    environment: {BACKEND: "http://backend:4000"}
    deploy: {mode: global, update_config: {monitor: 1s, parallelism: 3}}
    x-ingress:
      hosts: [shop.test]
      port: 4000
      drain: 1s
      health: {path: /front/health}
      files: [{path: /static/, image_dir: /static}]
  backend:
    image: supervisord-test-shop:1
    depends_on: [orders, cache]
    deploy: {mode: global, update_config: {monitor: 1s}}
    x-ingress: {internal: true, port: 4000, health: {path: /health}}
  orders:
    image: supervisord-test/postgres:1
    command: [postgres]
    environment: {POSTGRES_PASSWORD: secret, POSTGRES_DB: shop}
    volumes: ["orders:/data"]
    networks: {default: {aliases: [db]}}
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 10s}
    deploy: &first {placement: {constraints: [node.hostname == h1]}, update_config: {monitor: 1s}}
  cache:
    image: supervisord-test/redis:1
    command: [redis-server, --protected-mode, "no"]
    deploy: *first
volumes: {orders: {}}
`

// checkLag is how long HAProxy takes to leave a host that fails its check, with a margin.
const checkLag = 8 * time.Second

// checkedSite is a cluster behind an HAProxy that checks /health.
type checkedSite struct {
	*scene
	address string
	// version is the front end's version, whose script the clients request.
	version int
}

// TestExternalLoadBalancer counts the requests that the clients of a load balancer lose while hosts boot and are partitioned.
func TestExternalLoadBalancer(t *testing.T) {
	testenv.Full(t)
	s := startCheckedSite(t)
	last := s.Hosts[2]
	s.stopDaemons()
	s.killStableAddress(last)
	s.bootAfterDeploy(last)
	s.partition()
	s.retire(last)
}

func startCheckedSite(t *testing.T) *checkedSite {
	s := &checkedSite{scene: bootWith(t, 3, false)}
	s.installDaemon()
	first := s.Hosts[0]
	join := strings.Fields(s.exec(first, "supervisord", "init", "--token-hosts", "2"))
	for _, h := range s.Hosts[1:] {
		s.exec(h, join...)
	}
	// The other hosts must copy the images from the first.
	databases, archive := dbtest.Image(t), filepath.Join(s.dir, "shop.tar")
	names := []string{s.shopImage("1"), "supervisord-test/postgres:1", "supervisord-test/redis:1"}
	for _, name := range names[1:] {
		s.command("docker", "tag", databases, name)
	}
	s.command("docker", append([]string{"save", "-o", archive}, names...)...)
	s.must(first.Load(s.Context(), archive))
	s.must(first.Copy(s.Context(), s.build(module+"test/e2e/testdata/app", "app", ""), "/root/app", "755"))
	s.eventually("three voters", 3*time.Minute, s.voters(3))
	s.release()
	s.ask("CREATE TABLE sales (id bigint PRIMARY KEY, what text)")
	s.awaitInstances()
	s.address = haproxy.InFrontOf(t, first.IP+":80", s.Hosts[1].IP+":80", s.Hosts[2].IP+":80")
	return s
}

// release deploys the next version of the front end, which has a new script.
func (s *checkedSite) release() {
	s.version++
	const build = `cd /root; rm -rf static; mkdir static; echo >static/%[1]d.js; tar -c app static | docker import -c 'ENTRYPOINT ["/app"]' - front:%[1]d`
	s.exec(s.Hosts[0], "sh", "-ec", fmt.Sprintf(build, s.version))
	s.deploy(s.Hosts[0], fmt.Sprintf(checkedFile, s.version))
}

func (s *checkedSite) awaitInstances() {
	for _, service := range []string{"front", "backend"} {
		s.eventually("each host has a "+service, 3*time.Minute, s.serves(s.Hosts[0], service, 3))
	}
}

// awaitCheck waits until the hosts respond to /health with a status.
func (s *checkedSite) awaitCheck(status int, on ...*hosts.Host) (took time.Duration) {
	for _, h := range on {
		took += s.eventually(fmt.Sprintf("/health of %s is %d", h.Name, status), 2*time.Minute, s.responds(h, "/health", status))
	}
	return took.Round(100 * time.Millisecond)
}

// count sends reads, inserts and requests for the script while do runs, and for 8 seconds afterward. No request may be
// lost that starts after the time that do returns.
func (s *checkedSite) count(what string, do func() (recovered time.Time)) {
	load := arrivals.Load{
		Addresses: []string{s.address}, Host: "shop.test", Timeout: 5 * time.Second, Seed: rand.Uint64(),
		Schedule: arrivals.Schedule{{Rate: 20, For: 10 * time.Minute}},
	}
	script := fmt.Sprintf("/static/%d.js", s.version)
	load.Next = func(random *rand.Rand) arrivals.Request {
		path := fmt.Sprint("/?id=", random.Int32())
		return []arrivals.Request{{Path: path}, {Path: path, Form: "buy=1"}, {Path: script}}[random.IntN(3)]
	}
	ctx, stop := context.WithCancel(s.Context())
	defer stop()
	done := make(chan arrivals.Results, 1)
	go func() { done <- load.Run(ctx) }()
	recovered := do()
	time.Sleep(max(0, time.Until(recovered)) + checkLag)
	stop()
	results := <-done
	s.Logf("%s: %s", what, results.Summary(load.Timeout))
	if hurt := results.Hurt(load.Timeout); len(hurt) > 0 && hurt[len(hurt)-1].Start.After(recovered) {
		s.Errorf("invariant: %s: requests were lost after the time allowed, the last being %+v\n%s",
			what, hurt[len(hurt)-1], s.Hosts[2].Journal(s.Context(), 60))
	}
}

func (s *checkedSite) expectCheck(when string, status int, on ...*hosts.Host) {
	for _, h := range on {
		if why := s.responds(h, "/health", status)(); why != "" {
			s.Errorf("%s: /health: %s", when, why)
		}
	}
}

// stopDaemons leaves one daemon without a leader, and without the daemon of the databases' host.
func (s *checkedSite) stopDaemons() {
	s.count("two daemons are down", func() time.Time {
		for _, action := range []string{"stop", "start"} {
			for _, h := range s.Hosts[:2] {
				s.exec(h, "systemctl", action, "--no-block", "supervisord")
			}
			for end := time.Now().Add(checkLag); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
				s.expectCheck("after the daemons' "+action, http.StatusOK, s.Hosts...)
			}
		}
		return time.Time{}
	})
}

func (s *checkedSite) killStableAddress(h *hosts.Host) {
	const find = `$(docker ps -q --filter 'name=supervisord-vip-backend-[0-9a-f]*$')`
	s.count("a stable address is killed", func() time.Time {
		killed := strings.TrimSpace(s.exec(h, "sh", "-c", "docker kill "+find))
		took := s.eventually("its container runs again", time.Minute, func() string {
			if now := strings.TrimSpace(s.exec(h, "sh", "-c", "echo "+find)); now != killed {
				return fmt.Sprintf("found %q, want %s", now, killed)
			}
			return ""
		})
		s.Logf("the stable address was back after %s", took.Round(100*time.Millisecond))
		return time.Now().Add(5 * time.Second)
	})
}

func (s *checkedSite) bootAfterDeploy(h *hosts.Host) {
	s.exec(h, "sync")
	s.must(h.Kill(s.Context()))
	s.awaitHost(s.Hosts[0], "the host is lost", func(h api.Host) bool { return h.State == api.HostLost })
	s.release()
	s.count("a host boots after a deploy", func() time.Time {
		start := time.Now()
		s.must(h.PowerOn(s.Context()))
		s.awaitCheck(http.StatusOK, h)
		s.Logf("/health passed %s after the power came on", time.Since(start).Round(100*time.Millisecond))
		s.awaitInstances()
		return time.Time{}
	})
}

// retire removes a host whose nginx keeps running.
func (s *checkedSite) retire(h *hosts.Host) {
	s.awaitInstances()
	s.exec(h, "supervisord", "leave")
	s.Logf("/health failed %s after the host had left", s.awaitCheck(http.StatusServiceUnavailable, h))
	s.eventually("its daemon has exited", 2*time.Minute, func() string {
		return strings.TrimSpace(s.exec(h, "sh", "-c", "systemctl is-failed --quiet supervisord || echo it has not"))
	})
	s.expectCheck("after the daemon's exit", http.StatusServiceUnavailable, h)
}

// partition isolates the last host, and then the other two from each other. Clients still reach all hosts.
func (s *checkedSite) partition() {
	cut := func(h *hosts.Host, from ...*hosts.Host) (recovered time.Time) {
		for _, other := range from {
			_, err := h.CutLink(s.Context(), other)
			s.must(err)
		}
		s.Logf("/health of %s failed %s after the cut", h.Name, s.awaitCheck(http.StatusServiceUnavailable, h))
		return time.Now().Add(checkLag)
	}
	s.count("a host is isolated", func() time.Time { return cut(s.Hosts[2], s.Hosts[:2]...) })
	s.expectCheck("while one host is isolated", http.StatusOK, s.Hosts[:2]...)
	s.count("all hosts are isolated", func() time.Time { return cut(s.Hosts[1], s.Hosts[0]) })
	s.expectCheck("while all hosts are isolated", http.StatusOK, s.Hosts[0])
	s.onAll(func(ctx context.Context, h *hosts.Host) error {
		_, err := h.Exec(ctx, "sh", "-ec", "iptables -t raw -F PREROUTING; iptables -t mangle -F POSTROUTING")
		return err
	})
	s.Logf("every /health passed %s after the partition", s.awaitCheck(http.StatusOK, s.Hosts...))
}
