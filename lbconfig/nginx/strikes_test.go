package nginx_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/ingress/strikes"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

// mostHurt is the number of requests that a sick instance or a broken release may hurt.
const mostHurt = 12

// cluster is a site of three instances behind several hosts, each of which is an nginx with its daemon's relay.
type cluster struct {
	*testing.T
	hosts []*private
	site  lbconfig.Site
	// fails reports whether a request through a host fails on an instance. /bad fails on all.
	fails atomic.Pointer[func(instance, host int) bool]
	// silent makes the daemons drop nginx's connections.
	silent atomic.Bool
	// got counts the requests of the first instance, hurt the failures of all, and messages the calls between hosts.
	got, hurt, messages atomic.Int64
	// underWay counts the messages that nginx has sent and other hosts have not received.
	underWay atomic.Int64
	random   *rand.Rand
}

func startCluster(t *testing.T, hosts int, edit ...func(*lbconfig.Site)) *cluster {
	t.Parallel()
	c := &cluster{T: t, random: rand.New(rand.NewPCG(1, uint64(hosts)))}
	c.sicken(func(int, int) bool { return false })
	var statuses, instances []string
	for range hosts {
		p := startNginx(t)
		c.hosts, statuses = append(c.hosts, p), append(statuses, p.status)
	}
	for n := range 3 {
		instances = append(instances, backend(t, "", func(w http.ResponseWriter, r *http.Request) { c.respond(n, w, r) }))
	}
	c.site = site("a", instances...)
	for _, change := range edit {
		change(&c.site)
	}
	for n, p := range c.hosts {
		p.daemon = c.startDaemon(slices.Delete(slices.Clone(statuses), n, n+1))
		cfg := p.config(c.site)
		cfg.Frontend.TrustedProxies = []string{"127.0.0.1"}
		if out, err := p.applier(withLua).Apply(t.Context(), cfg); err != nil || len(out.Rejected) > 0 {
			t.Fatal(out.Rejected, err)
		}
		t.Cleanup(func() {
			if log, err := os.ReadFile(p.path("error.log")); err != nil || strings.Contains(string(log), "stack traceback") {
				t.Errorf("%v: %s", err, log)
			}
		})
	}
	return c
}

// startDaemon returns the address of a relay to the status servers of the other hosts.
func (c *cluster) startDaemon(others []string) string {
	relay := strikes.NewRelay(strikes.Options{
		Others: func() []string { return others },
		Send: func(_ context.Context, address, message string) error {
			defer c.underWay.Add(-1)
			c.messages.Add(1)
			return nginx.Hear(c.Context(), address, message)
		},
		Log: discard(),
	})
	var running sync.WaitGroup
	running.Go(func() {
		if err := relay.Run(c.Context()); !errors.Is(err, context.Canceled) {
			c.Error(err)
		}
	})
	c.Cleanup(running.Wait)
	return backend(c, "", func(w http.ResponseWriter, r *http.Request) {
		if c.silent.Load() || r.URL.Path != lbconfig.StrikesPath {
			panic(http.ErrAbortHandler)
		}
		c.underWay.Add(int64(len(others)))
		relay.Accept(w, r)
	})
}

func (c *cluster) respond(instance int, w http.ResponseWriter, r *http.Request) {
	if instance == 0 {
		c.got.Add(1)
	}
	host := slices.IndexFunc(c.hosts, func(p *private) bool { return p.public == r.Header.Get("Through") })
	if r.URL.Path == "/bad" || (*c.fails.Load())(instance, host) {
		c.hurt.Add(1)
		w.WriteHeader(http.StatusInternalServerError)
	}
}

func (c *cluster) sicken(fails func(instance, host int) bool) { c.fails.Store(&fails) }

func firstInstance(instance, _ int) bool { return instance == 0 }

// get sends a request through a host. It then waits for the hosts' messages, which a busy machine may delay.
func (c *cluster) get(host int, path string, client int) {
	p := c.hosts[host]
	if p.do("GET "+path, "Host: a.test", "Through: "+p.public, fmt.Sprintf("X-Forwarded-For: 10.0.%d.1", client)).StatusCode != http.StatusOK {
		time.Sleep(10 * time.Millisecond)
	}
	wait.Until(c, "the messages arrive", wait.True(func() bool { return c.underWay.Load() == 0 }), wait.Every(time.Millisecond))
}

// visit sends requests from random clients through random hosts, for any of 26 pages.
func (c *cluster) visit(requests int) {
	for range requests {
		c.get(c.random.IntN(len(c.hosts)), fmt.Sprintf("/%c", 'a'+c.random.IntN(26)), c.random.IntN(256))
	}
}

// avoided merges the hosts' reports as the leader does.
func (c *cluster) avoided() map[string]lbconfig.AvoidedServer {
	all := map[string]lbconfig.AvoidedServer{}
	for _, p := range c.hosts {
		sites, err := nginx.Conditions(c.Context(), p.status)
		if err != nil {
			c.Fatal(err)
		}
		for address, a := range sites["a"].Avoided {
			a.Hurt, a.Seconds = a.Hurt+all[address].Hurt, max(a.Seconds, all[address].Seconds)
			all[address] = a
		}
	}
	return all
}

// hurtsFewUntil sends about 30 requests per second until an instance has failed its tests for some seconds.
func (c *cluster) hurtsFewUntil(seconds float64) {
	c.Helper()
	wait.Until(c, "an instance keeps failing its tests", func(context.Context) error {
		for range 15 {
			c.visit(1)
			time.Sleep(30 * time.Millisecond)
		}
		all := c.avoided()
		for _, a := range all {
			if a.Seconds >= seconds {
				return nil
			}
		}
		return fmt.Errorf("the hosts report %v", all)
	}, wait.Every(time.Millisecond))
	c.Logf("%d requests were hurt on %d hosts, which exchanged %d messages", c.hurt.Load(), len(c.hosts), c.messages.Load())
	if c.hurt.Load() > mostHurt {
		c.Errorf("%d requests were hurt, want at most %d", c.hurt.Load(), mostHurt)
	}
}

// inClusters runs a test with three hosts, and in the release tier also with one and with eight.
func inClusters(t *testing.T, test func(t *testing.T, hosts int)) {
	t.Parallel()
	sizes := []int{3}
	if testenv.IsRelease() {
		sizes = []int{1, 3, 8}
	}
	for _, hosts := range sizes {
		t.Run(fmt.Sprint(hosts, " hosts"), func(t *testing.T) { test(t, hosts) })
	}
}

func TestSickInstanceHurtsFewRequestsOnAnyNumberOfHosts(t *testing.T) {
	inClusters(t, func(t *testing.T, hosts int) {
		c := startCluster(t, hosts)
		c.visit(40 * hosts)
		if c.messages.Load() > 0 {
			t.Errorf("a healthy site has caused %d messages", c.messages.Load())
		}
		c.sicken(firstInstance)
		const replacedAfter = 20
		c.hurtsFewUntil(replacedAfter)
	})
}

func TestBrokenReleaseHurtsFewRequestsOnAnyNumberOfHosts(t *testing.T) {
	inClusters(t, func(t *testing.T, hosts int) {
		c := startCluster(t, hosts, func(s *lbconfig.Site) {
			s.Servers, s.Reserve = s.Servers[:2], s.Servers[2:]
			s.Servers[0].Trial, s.Servers[1].Trial = true, true
		})
		c.sicken(func(instance, _ int) bool { return instance < 2 })
		const rolledBackAfter = 9
		c.hurtsFewUntil(rolledBackAfter)
	})
}

func TestRecoveredInstanceReturnsOnEveryHost(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"least_conn", "sticky"} {
		t.Run(name, func(t *testing.T) {
			c := startCluster(t, 3, siteVariants()[name])
			c.sicken(firstInstance)
			c.hurtsFewUntil(1)
			c.sicken(func(int, int) bool { return false })
			for host := range c.hosts {
				wait.Until(t, "the host uses the instance", func(context.Context) error {
					before := c.got.Load()
					for client := range 30 {
						c.get(host, "/page", client)
					}
					return wait.Expect(c.got.Load() > before+3, "it got %d of 30 requests", c.got.Load()-before)
				})
			}
			wait.Until(t, "no host reports it", wait.True(func() bool { c.visit(30); return len(c.avoided()) == 0 }))
		})
	}
}

func TestHostsDecideAloneIfTheirDaemonsAreSilent(t *testing.T) {
	c := startCluster(t, 3)
	c.silent.Store(true)
	c.sicken(firstInstance)
	began := time.Now()
	c.visit(300)
	if hurt := c.hurt.Load(); hurt < 3*4 || hurt > 3*(4+int64(time.Since(began).Seconds())) {
		t.Errorf("%d requests were hurt, want four on each host", hurt)
	}
}

func TestInstanceThatFailsOneHostKeepsServingTheOthers(t *testing.T) {
	c := startCluster(t, 3)
	c.visit(120)
	c.sicken(func(instance, host int) bool { return instance == 0 && host == 0 })
	began := time.Now()
	// At first, the other hosts have no request that could contradict it.
	for client := range 60 {
		c.get(0, "/page", client)
	}
	wait.Until(t, "the other hosts use the instance", func(context.Context) error {
		before := c.got.Load()
		c.visit(60)
		return wait.Expect(c.got.Load() > before+8, "it got %d of 60 requests", c.got.Load()-before)
	})
	before := c.got.Load()
	c.visit(300)
	if got, hurt := c.got.Load()-before, c.hurt.Load(); got < 50 || hurt > 5+int64(time.Since(began).Seconds()) {
		t.Errorf("the instance got %d of 300 requests, and %d were hurt", got, hurt)
	}
}

func TestPooledEvidenceSparesGoodInstances(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"round_robin", "ip_hash"} {
		t.Run(name, func(t *testing.T) {
			c := startCluster(t, 5, siteVariants()[name])
			spared := func(from string, times int, requests func(n int)) {
				t.Helper()
				for n := range times {
					if requests(n); len(c.avoided()) > 0 {
						t.Fatalf("after %s, the hosts avoid %v", from, c.avoided())
					}
				}
			}
			c.visit(200)
			spared("the usual errors", 30, func(int) {
				var sent atomic.Int32
				c.sicken(func(int, int) bool { return sent.Add(1) == 1 })
				c.visit(15 + c.random.IntN(10))
			})
			c.visit(200)
			spared("one client's bad requests", 30, func(n int) { c.get(n%len(c.hosts), "/bad", 7) })
			c.visit(200)
			c.sicken(func(int, int) bool { return true })
			c.visit(100)
			spared("an outage", 10, func(int) { c.visit(5) })
		})
	}
}

func TestUnknownEvidenceIsIgnored(t *testing.T) {
	c := startCluster(t, 1)
	address := c.site.Servers[0].Address
	lines := "a\n\na b\nb " + address + " error 3.900 0.000 0 0 0\na 10.0.0.1:1 error 3.900 0.000 0 0 0\n" +
		"a " + address + " newer 3.900 0.000 0 0 0\na " + address + " error nan -1 0 0 0\n"
	if err := nginx.Hear(t.Context(), c.hosts[0].status, strings.Repeat(lines, 10)); err != nil {
		t.Fatal(err)
	}
	if c.visit(30); c.got.Load() < 5 {
		t.Errorf("the instance got %d of 30 requests", c.got.Load())
	}
}
