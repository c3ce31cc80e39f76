package e2e_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/arrivals"
)

const (
	internalKey = "x-ingress: {internal: true, port: 4000}"
	// mostHurtCalls is the number of requests that a sick instance or a broken release of an internal service may hurt.
	mostHurtCalls = 20
)

// tiersFile returns a stack whose site passes each request to three instances of a backend, over connections that it
// keeps open. keys and variables are the backend's.
func tiersFile(backend, image, keys, variables string) string {
	return fmt.Sprintf(`services:
  %[1]s:
    image: %[2]s
    deploy: {replicas: 3}
    environment: {SHOP: "1", %[4]s}
    %[3]s
  %[1]s-front:
    image: %[2]s
    environment: {BACKEND: "http://%[1]s:4000"}
    x-ingress: {hosts: [_], port: 4000, health: {path: /front/health}}
`, backend, image, keys, variables)
}

// tiers is the stack of tiersFile. Its name is the backend's.
type tiers struct {
	pathSite
	image string
	// front is the address of the front end's container, which does not depend on nginx.
	front string
}

func startTiers(t testing.TB, name, keys string) *tiers {
	t.Helper()
	binary, _ := build(t)
	s := &tiers{site: newSite(t, binary, ""), image: buildApp(t)}
	s.name = name
	s.check(s.WriteCompose(s.file(keys, "")))
	s.check(s.Start(s.ctx))
	s.event(state.EventReleaseHealthy, "revision 1")
	s.front = s.ip(s.soleInstance(name+"-front", state.Ready).Container) + ":4000"
	return s
}

func (s *tiers) file(keys, variables string) string {
	return tiersFile(s.name, s.image, keys, variables)
}

func (s *tiers) ip(container string) string {
	return strings.Fields(s.docker("inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}} {{end}}", container))[0]
}

// helpers returns the backend's load balancers and their connectors.
func (s *tiers) helpers(filters ...string) []string {
	args := []string{"ps", "-q", "--filter", "label=io.supervisord.vip=" + filepath.Join(s.Dir, "state", "names")}
	for _, label := range append(filters, "io.supervisord.relay.service="+s.name) {
		args = append(args, "--filter", "label="+label)
	}
	return strings.Fields(s.docker(args...))
}

// under runs a step while requests arrive at an address, and returns their results.
func (s *tiers) under(address string, rate float64, request arrivals.Request, step func()) arrivals.Results {
	load := arrivals.Load{
		Addresses: []string{address}, Schedule: arrivals.Schedule{{Rate: rate, For: time.Hour}}, Timeout: time.Minute,
		Next: func(*rand.Rand) arrivals.Request { return request },
	}
	ctx, stop := context.WithCancel(s.ctx)
	defer stop()
	results := make(chan arrivals.Results, 1)
	go func() { results <- load.Run(ctx) }()
	time.Sleep(2 * time.Second)
	step()
	time.Sleep(time.Second)
	stop()
	return <-results
}

// failsAtMost checks how many requests to an address fail during a step.
func (s *tiers) failsAtMost(most int, address, name string, step func()) {
	s.t.Helper()
	results := s.under(address, 30, arrivals.Request{Path: "/items"}, step)
	s.t.Logf("%s: %s", name, results.Summary(time.Hour))
	if failed := len(results.Hurt(time.Hour)); failed > most {
		s.t.Errorf("invariant: %s failed %d requests, want at most %d", name, failed, most)
	}
}

// settles waits until no instance is starting or draining.
func (s *tiers) settles() { s.ready(4) }

func (s *tiers) fallSick() {
	_, err := fetchOnce(s.ctx, "http://"+s.front+"/fall-sick?kind=fail")
	s.check(err)
}

func TestInternalServiceIsProtected(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	s := startTiers(t, "guarded", internalKey)
	s.failsAtMost(0, s.Public, "a good release", func() {
		s.deploys(s.file(internalKey, "VERSION: two"), 0, "revision 2 is healthy")
		s.settles()
	})
	if got := s.eventsAbout(s.name, state.EventWorkInterrupted); len(got) > 0 {
		t.Errorf("a drain waited for an idle connection: %+v", got)
	}
	s.failsAtMost(mostHurtCalls, s.Public, "a broken release", func() {
		s.deploys(s.file(internalKey, "BROKEN: /"), 1, "revision 3 failed and was rolled back")
		s.settles()
	})
	s.failsAtMost(mostHurtCalls, s.Public, "a sick instance", func() {
		s.fallSick()
		s.event(state.EventInstanceAvoided, "")
		s.eventually("the backend has request metrics", func() string {
			if traffic := s.service().Traffic; traffic == nil || traffic.Requests == 0 {
				return fmt.Sprintf("%+v", traffic)
			}
			return ""
		})
	})
	if out := s.succeeds("logs", "nginx", "--service", s.name, "--tail", "5"); !strings.Contains(out, "/items") || strings.Contains(out, "-front") {
		t.Errorf("the backend's requests:\n%s", out)
	}
}

func TestCallsOutliveTheirHelpers(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	s := startTiers(t, "outlive", internalKey)
	const connector = "io.supervisord.connector"
	s.failsAtMost(0, s.front, "a restart of the daemon", func() {
		s.check(s.Kill())
		time.Sleep(2 * time.Second)
		s.check(s.Start(s.ctx))
	})
	s.failsAtMost(0, s.front, "the loss of the connector", func() {
		old := s.helpers(connector)
		s.docker("rm", "-f", old[0])
		s.eventually("another connector runs", func() string {
			if now := s.helpers(connector); len(now) != 1 || slices.Equal(now, old) {
				return fmt.Sprint(now)
			}
			return ""
		})
	})
	s.failsAtMost(0, s.front, "an outage of nginx", func() {
		s.check(s.StopNginx(s.ctx))
		_, err := fetchOnce(s.ctx, "http://"+s.front+"/items")
		s.check(err)
		s.check(s.StartNginx(s.ctx))
	})
}

func TestInternalKeyComesAndGoes(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	const exposed = "expose: [4000]"
	s := startTiers(t, "comes", exposed)
	s.failsAtMost(0, s.Public, "adding the key", func() {
		s.deploys(s.file(internalKey, ""), 0, "revision 2 is healthy")
		s.settles()
	})
	s.failsAtMost(mostHurtCalls, s.Public, "a sick instance", func() {
		s.fallSick()
		s.event(state.EventInstanceAvoided, "")
	})
	s.succeeds("restart", s.name)
	s.settles()
	s.failsAtMost(0, s.Public, "removing the key", func() {
		s.deploys(s.file(exposed, ""), 0, "is healthy")
		s.settles()
		s.eventually("only one load balancer remains", func() string {
			if all := s.helpers(); len(all) != 1 {
				return fmt.Sprint(all)
			}
			return ""
		})
	})
	if got := s.eventsAbout(s.name, state.EventWorkInterrupted); len(got) > 0 {
		t.Errorf("idle connections count as work: %+v", got)
	}
}

func TestInternalServiceIsPrivate(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	p := newProxied(t, "private")
	p.run(p.stack(1, internalKey, "") + fmt.Sprintf(`  privatestranger: {image: %s, environment: {NAMED: privatestranger}, networks: [apart]}
networks: {apart: {}}
`, p.image))
	caller, stranger := p.url(p.caller, "4000"), p.url("privatestranger", "4000")
	instance := p.responds(caller+"/get/"+p.web+":4000", func(string) bool { return true })
	// Other ports and protocols are not balanced by nginx.
	p.responds(caller+"/udp/"+p.web+":4001", func(got string) bool { return got == instance })
	p.openSocket(p.url(p.proxy, "8080"))()

	address := p.responds(caller+"/resolve/"+p.web, func(string) bool { return true })
	ctx, cancel := context.WithTimeout(p.ctx, 3*time.Second)
	defer cancel()
	if body, err := fetchOnce(ctx, stranger+"/get/"+address+":4000"); err == nil {
		t.Errorf("invariant: a container on another network got %q", body)
	}
	for _, host := range []string{p.web, p.web + ":4000", address} {
		if status, body := p.ask(host, "/"); status != http.StatusNotFound {
			t.Errorf("invariant: a public request for %s got %d %q", host, status, body)
		}
	}
}

// BenchmarkCalls measures what nginx adds to a call, and what its reloads and restarts cost POST requests, which
// the front end does not retry.
func BenchmarkCalls(b *testing.B) {
	b.Run("latency", func(b *testing.B) {
		s := startTiers(b, "timed", internalKey)
		instance, err := rig.Docker(s.ctx, "ps", "-ql", "--filter", "label=io.supervisord.service="+s.name)
		s.check(err)
		ways := map[string]string{"direct": s.ip(instance) + ":4000", "internal": s.name + ":4000"}
		medians := map[string][]time.Duration{}
		for range 21 {
			for way, address := range ways {
				for kind, query := range map[string]string{"open": "", "new": "?close"} {
					text, err := fetchOnce(s.ctx, "http://"+s.front+"/front/time/"+address+query)
					s.check(err)
					median, err := time.ParseDuration(text)
					s.check(err)
					medians[way+"-"+kind] = append(medians[way+"-"+kind], median)
				}
			}
		}
		for name, all := range medians {
			slices.Sort(all)
			b.ReportMetric(float64(all[len(all)/2])/1e3, name+"-µs")
		}
	})
	for name, event := range map[string]func(*tiers){
		"reloads": func(s *tiers) { s.foreignReload() },
		"restarts": func(s *tiers) {
			s.check(s.StopNginx(s.ctx))
			s.check(s.StartNginx(s.ctx))
		},
	} {
		b.Run(name, func(b *testing.B) {
			s := startTiers(b, name, internalKey)
			results := s.under(s.front, 200, arrivals.Request{Path: "/items", Form: "quantity=1"}, func() {
				for range 20 {
					event(s)
					time.Sleep(time.Second)
				}
			})
			longest := slices.MaxFunc(results, func(a, b arrivals.Result) int { return int(a.Duration - b.Duration) })
			b.ReportMetric(float64(len(results.Hurt(time.Hour))), "failed")
			b.ReportMetric(float64(len(results)), "requests")
			b.ReportMetric(longest.Duration.Seconds(), "longest-s")
		})
	}
}
