package plan_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// routeLoad is a stream of requests to one path.
type routeLoad struct {
	path string
	rate float64
	// client sends all requests, unless it is 0.
	client uint32
	// fails returns the fraction that an instance fails in addition to its behavior. It may be nil.
	fails func(state.Instance) float64
	// status returns the status of the requests that do not fail. If it is nil, that is 200.
	status func(state.Instance) int
}

// routeTraffic takes the requests of a visited world through the real sampler and ledger. It has its own
// random numbers, and does not add to the site's totals.
type routeTraffic struct {
	// later joins loads when the first new instance serves.
	loads, later []routeLoad
	random       *rand.Rand
	logged       []routeRequest
	ledger       traffic.Ledger
	findings     []traffic.Finding
}

type routeRequest struct {
	service, instance, path string
	attempt                 accesslog.Attempt
}

// serveRoutes plays one second of an instance's requests.
func (v *visited) serveRoutes(i state.Instance, b behavior) {
	t := &v.byRoute
	if isV2(i) {
		t.loads = append(t.loads, t.later...)
		t.later = nil
	}
	instances := float64(max(1, v.Working(i.Service)))
	for _, l := range t.loads {
		for left := l.rate/instances - t.random.ExpFloat64(); left > 0; left -= t.random.ExpFloat64() {
			a := accesslog.Attempt{Status: 200, Client: l.client}
			if l.status != nil {
				a.Status = l.status(i)
			}
			if a.Client == 0 {
				a.Client = 100 + t.random.Uint32N(1000)
			}
			if t.random.Float64() < b.errors || (l.fails != nil && t.random.Float64() < l.fails(i)) {
				a.Status = 500
			}
			t.logged = append(t.logged, routeRequest{i.Service, i.ID, l.path, a})
		}
	}
}

// reportRoutes ends a second.
func (v *visited) reportRoutes() {
	t := &v.byRoute
	if t.random == nil {
		return
	}
	var sampler traffic.RouteSampler
	for _, n := range t.random.Perm(len(t.logged)) {
		r := t.logged[n]
		sampler.Add(r.service, r.instance, []byte("GET"), []byte(r.path), r.attempt)
	}
	t.logged = t.logged[:0]
	t.ledger.Add(v.now, sampler.Take())
	t.findings = t.ledger.Look(v.Cluster, v.now, func(string) bool { return false })
}

// browse adds a busy route that works to the loads, and starts them.
func (v *visited) browse(seed uint64, loads ...routeLoad) {
	v.byRoute.random = rand.New(rand.NewPCG(seed, 3))
	v.byRoute.loads = append(loads, routeLoad{path: "/items/412", rate: min(v.rate, 10)})
}

// routeProblem returns the problem of a broken route, or the zero value.
func (v *visited) routeProblem() problems.Problem {
	for _, p := range problems.Find(problems.View{Now: v.now, Cluster: v.Cluster, Connected: true, FailingRoutes: v.byRoute.findings}) {
		if p.Key == problems.RouteBroken {
			return p
		}
	}
	return problems.Problem{}
}

func failsIf(condition func(state.Instance) bool) func(state.Instance) float64 {
	return func(i state.Instance) float64 {
		if condition(i) {
			return 1
		}
		return 0
	}
}

func isV2(i state.Instance) bool { return i.Revision == "v2" }

func TestBrokenRouteFailsRelease(t *testing.T) {
	for _, tc := range []struct {
		name, path string
		client     uint32
		edit       func(*state.Service)
		want       state.ReleaseState
		why        string
	}{
		{"many clients", "/checkout?cart=1", 0, nil, state.ReleaseFailed, "web: GET /checkout failed"},
		{"the only client, with a secret", "/hooks/swordfish", 7, nil, state.ReleaseFailed, "web: GET /hooks/* failed"},
		{"stateful", "/checkout", 0, func(s *state.Service) { s.Stateful = true }, state.ReleasePaused, "web is stateful"},
		{"continue", "/checkout", 0, func(s *state.Service) { s.Update.OnFailure = state.OnFailureContinue }, state.ReleaseHealthy, ""},
		{"ignore_errors", "/checkout", 0, func(s *state.Service) { s.Ingress.Health.IgnoreErrors = true }, state.ReleaseHealthy, ""},
	} {
		for _, replicas := range []int{1, 3, 6} {
			old, next := shop("web", "v1", replicas), shop("web", "v2", replicas)
			if tc.edit != nil {
				tc.edit(&old)
				tc.edit(&next)
			}
			v := visit(t, 1, old)
			v.browse(1, routeLoad{path: tc.path, rate: 0.9, client: tc.client, fails: failsIf(isV2)})
			v.serve(30)
			if got, why := v.deploy(next); got != tc.want || !strings.Contains(why, tc.why) {
				t.Errorf("%s, %d replicas: the release is %s (%s), want %s (%s)", tc.name, replicas, got, why, tc.want, tc.why)
			}
			v.serve(60)
			if p := v.routeProblem(); (p.Key != "") != (tc.name == "continue") {
				t.Errorf("%s, %d replicas: the problem is %q", tc.name, replicas, p.Summary)
			}
		}
	}
}

func TestBrokenRouteBehindProxy(t *testing.T) {
	proxy := shop("proxy", "p1", 1)
	proxy.DependsOn = []state.Dependency{{Service: "web"}}
	v := visit(t, 1, proxy, web("v1", 2))
	v.browse(1, routeLoad{path: "/checkout", rate: 2, fails: func(state.Instance) (fraction float64) {
		for i := range v.Replicas("web") {
			if isV2(i) && i.Phase == state.Ready {
				fraction += 1 / float64(v.Working("web"))
			}
		}
		return fraction
	}})
	v.serve(30)
	if got, why := v.deploy(proxy, web("v2", 2)); got != state.ReleaseFailed || !strings.Contains(why, "/checkout") {
		t.Errorf("the release is %s: %s", got, why)
	}
}

func TestFailingRouteIsNotBlamedOnRelease(t *testing.T) {
	always := func(state.Instance) float64 { return 1 }
	// Each case changes the requests to /checkout as the release starts.
	for name, change := range map[string]func(*visited, *routeLoad){
		"old instances fail too": func(v *visited, l *routeLoad) {
			l.fails = always
			l.rate = 5
		},
		"one client's bad input": func(_ *visited, l *routeLoad) {
			*l = routeLoad{path: l.path, rate: 50, client: 7, fails: failsIf(isV2)}
		},
		"a botnet": func(_ *visited, l *routeLoad) { *l = routeLoad{path: "/admin.php", rate: 50, fails: always} },
		"a scanner": func(_ *visited, l *routeLoad) {
			*l = routeLoad{path: "/admin.php", rate: 50, client: 7, fails: failsIf(isV2)}
		},
		"cold starts": func(v *visited, l *routeLoad) {
			l.fails = failsIf(func(i state.Instance) bool { return v.age(i) < 8*time.Second })
		},
		"an outage after the route has worked": func(v *visited, l *routeLoad) {
			start := v.now.Add(time.Minute)
			l.fails = failsIf(func(state.Instance) bool { return v.now.After(start) })
		},
		"the database is down": func(v *visited, l *routeLoad) {
			l.fails = failsIf(func(i state.Instance) bool {
				for db := range v.Of("db") {
					if isV2(i) && v.age(i) > 3*time.Second {
						v.must(state.ReportHealth{ID: db.ID, Unhealthy: "no response"})
					}
				}
				return isV2(i)
			})
		},
	} {
		for _, replicas := range []int{1, 3} {
			v := visit(t, 1, postgres("v1"), shop("web", "v1", replicas))
			v.browse(1, routeLoad{path: "/checkout", rate: 2})
			v.serve(30)
			change(v, &v.byRoute.loads[0])
			got, why := v.deploy(postgres("v1"), shop("web", "v2", replicas))
			v.serve(120)
			if p := v.routeProblem(); got != state.ReleaseHealthy || p.Key != "" {
				t.Errorf("%s, %d replicas: the release is %s (%s), the problem %q", name, replicas, got, why, p.Summary)
			}
		}
	}
}

// quietRelease returns a site whose /checkout got no request during a release, and fails since.
func quietRelease(t *testing.T) (*visited, *routeLoad) {
	v := visit(t, 1, shop("web", "v1", 3))
	v.browse(1, routeLoad{path: "/checkout", rate: 0.02, fails: failsIf(isV2)})
	v.serve(900)
	checkout := &v.byRoute.loads[0]
	checkout.rate = 0
	if got, why := v.deploy(shop("web", "v2", 3)); got != state.ReleaseHealthy {
		t.Fatalf("the release is %s: %s", got, why)
	}
	checkout.rate = 0.02
	return v, checkout
}

func TestBrokenRouteOnQuietSiteIsAProblem(t *testing.T) {
	for name, end := range map[string]func(*visited, *routeLoad){
		"the route works": func(v *visited, l *routeLoad) {
			l.fails = nil
			v.serve(300)
		},
		"the revision is replaced": func(v *visited, _ *routeLoad) { v.deploy(shop("web", "v3", 3)) },
	} {
		v, checkout := quietRelease(t)
		broken := v.Spec.Revision
		v.serve(900)
		// The release of another service changes nothing.
		v.deploy(shop("web", "v2", 3), postgres("v1"))
		p := v.routeProblem()
		if !strings.Contains(p.Summary, fmt.Sprintf("revision %d: GET /checkout", broken)) || p.Command != fmt.Sprint("supervisord rollback ", broken-1) {
			t.Fatalf("the problem is %+v", p)
		}
		if end(v, checkout); v.routeProblem().Key != "" {
			t.Errorf("%s, but the problem remains", name)
		}
	}
}

func TestUnnoticedOutageBreaksNoRoute(t *testing.T) {
	v, _ := quietRelease(t)
	v.behave = func(state.Instance) behavior { return behavior{errors: 1} }
	v.serve(900)
	if p := v.routeProblem(); p.Key != "" {
		t.Error(p.Summary)
	}
}

// An instance that fails quickly can attract all requests.
func TestSickInstanceBreaksNoRoute(t *testing.T) {
	v, checkout := quietRelease(t)
	checkout.rate = 0
	sick := slices.Collect(v.Replicas("web"))[0]
	for client := range uint32(60) {
		v.byRoute.logged = []routeRequest{{"web", sick.ID, "/checkout", accesslog.Attempt{Status: 500, Client: client}}}
		v.serve(1)
	}
	if p := v.routeProblem(); p.Key != "" || len(v.byRoute.findings) != 1 {
		t.Errorf("the findings are %v, and the problem is %q", v.byRoute.findings, p.Summary)
	}
}

// troubledRoutes starts ten routes that get 0.1% to 10% of the requests, and /checkout, which gets 3%.
// One route always fails, and one fails up to half of the time. One is down for two minutes a day.
// On a tenth of the sites, a client floods one with bad input once a new instance serves.
func troubledRoutes(v *visited, seed uint64, checkout func(state.Instance) float64) {
	random := rand.New(rand.NewPCG(seed, 4))
	var loads []routeLoad
	for n := range 10 {
		loads = append(loads, routeLoad{path: fmt.Sprintf("/%c", 'a'+n), rate: v.rate * 0.001 * math.Pow(100, random.Float64())})
	}
	flaky, outage := random.Float64()/2, v.now.Add(time.Duration(random.IntN(86400))*time.Second)
	loads[0].fails = func(state.Instance) float64 { return 1 }
	loads[1].fails = func(state.Instance) float64 { return flaky }
	loads[2].fails = failsIf(func(state.Instance) bool { return v.now.Sub(outage).Abs() < time.Minute })
	if random.IntN(10) == 0 {
		v.byRoute.later = []routeLoad{{path: loads[3].path, rate: 5, client: 7, fails: loads[0].fails}}
	}
	harmlessChanges(v, rand.New(rand.NewPCG(seed, 5)), loads[4:])
	v.browse(seed, append(loads, routeLoad{path: "/checkout", rate: 0.03 * v.rate, fails: checkout})...)
}

// TestSimulatedReleasesByRoute plays the releases of TestSimulatedReleases with routes.
func TestSimulatedReleasesByRoute(t *testing.T) {
	testenv.CI(t)
	play := func(name string, runs int, checkout func(state.Instance) float64) (byRoute, reported int) {
		failed, all := 0, time.Duration(0)
		for n := range uint64(runs) {
			seed := *firstRelease + n
			var site *visited
			outcome, took := simulate(t, seed, 0, func(v *visited) {
				site = v
				troubledRoutes(v, seed, checkout)
			})
			if all += took; outcome == state.ReleaseFailed {
				failed++
				if _, why := site.stands(site.Spec.Revision - 1); strings.Contains(why, "sampled requests") {
					byRoute++
				}
			} else if site.serve(120); site.routeProblem().Key != "" {
				reported++
			}
		}
		t.Logf("%s: %d of %d releases rolled back, %d for a route; %d have a problem after two minutes; %s per release",
			name, failed, runs, byRoute, reported, all/time.Duration(runs))
		return byRoute, reported
	}
	runs := *simulatedReleases
	if failed, reported := play("healthy", runs, nil); failed > runs/10_000 || reported > runs/1000 {
		t.Error("too many false verdicts")
	}
	runs /= 20
	if failed, reported := play("broken checkout", runs, failsIf(isV2)); failed < runs*4/10 || failed+reported < runs*8/10 {
		t.Error("too few broken routes were found")
	}
}
