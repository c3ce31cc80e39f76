package plan_test

import (
	"flag"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

var (
	simulatedReleases = flag.Int("releases", 1000, "number of healthy releases to simulate")
	firstRelease      = flag.Uint64("releases.first", 0, "seed of the first simulated release")
)

func shop(name, hash string, replicas int) state.Service {
	s := web(hash, replicas)
	s.Name, s.Ingress = name, &lbconfig.Ingress{Hosts: []string{"shop.test"}, Port: 80}
	return s
}

// behavior is how an instance responds during one second.
type behavior struct {
	// errors, unanswered and slow are fractions of the requests.
	errors, unanswered, slow float64
	overloaded               bool
}

// visited is a world whose sites receive requests.
type visited struct {
	*world
	avoider
	rand *rand.Rand
	// rate is the requests per second of each site, and startup the time until an instance is ready.
	rate    float64
	startup time.Duration
	behave  func(state.Instance) behavior
	seconds map[string][]plan.Second
	byRoute routeTraffic
	excess  map[string]float64
	// staying is a service that fails the leader's check before each rollback, or "".
	staying string
}

// visit returns a world in which the services are healthy.
func visit(t testing.TB, seed uint64, services ...state.Service) *visited {
	v := &visited{world: newWorld(t), rand: rand.New(rand.NewPCG(seed, 1)), rate: 20, seconds: map[string][]plan.Second{}}
	v.behave = func(state.Instance) behavior { return behavior{} }
	v.deploy(services...)
	v.startup = 2 * time.Second
	return v
}

// poisson draws the number of events with the given mean.
func (v *visited) poisson(mean float64) (n uint64) {
	if mean > 50 {
		return uint64(max(0, math.Round(mean+math.Sqrt(mean)*v.rand.NormFloat64())))
	}
	for left := mean - v.rand.ExpFloat64(); left > 0; left -= v.rand.ExpFloat64() {
		n++
	}
	return n
}

// serve lets time pass and records the responses.
func (v *visited) serve(seconds int) {
	for range seconds {
		v.now = v.now.Add(time.Second)
		if v.tracker == nil {
			v.serveEvenly()
		} else {
			v.serveAvoiding()
		}
		v.reportRoutes()
	}
}

func (v *visited) serveEvenly() {
	for i := range v.Instances.Values() {
		if i.Phase == state.Ready && i.Address != "" {
			v.respond(i, v.rate/float64(max(1, v.Working(i.Service))))
		}
	}
}

func (v *visited) serveAvoiding() {
	shares := v.shares()
	v.admitted = map[string]accesslog.Counts{}
	for i := range v.Instances.Values() {
		if share := shares[i.Address]; share > 0 {
			v.admitted[i.ID] = v.respond(i, share*v.rate)
		}
	}
	v.avoided = v.tracker.Observe(v.t.Context(), v.Cluster, v.admitted, nil)
}

// respond records an instance's responses in one second.
func (v *visited) respond(i state.Instance, rate float64) accesslog.Counts {
	b := v.behave(i)
	v.serveRoutes(i, b)
	c := accesslog.Counts{Unanswered: v.poisson(rate * b.unanswered), Buckets: make([]uint64, 23)}
	c.Errors = c.Unanswered + v.poisson(rate*b.errors)
	rate *= max(0, 1-b.errors-b.unanswered)
	c.Buckets[9], c.Buckets[22] = c.Errors+v.poisson(rate*(1-b.slow)), v.poisson(rate*b.slow)
	if c.Requests = c.Timed(); c.Requests > 0 {
		v.record(i.Service, plan.Second{At: v.now, Definition: i.Revision, Overloaded: b.overloaded, Counts: c})
	}
	return c
}

func (v *visited) record(service string, s plan.Second) {
	all := v.seconds[service]
	for n := len(all) - 1; n >= 0 && all[n].At.Equal(s.At); n-- {
		if all[n].Definition == s.Definition {
			all[n].Merge(s.Counts)
			return
		}
	}
	v.seconds[service] = append(all, s)
}

// step plans a round, lets the hosts act on it, and serves for a second.
func (v *visited) step() {
	r := plan.Round(plan.View{
		Now: v.now, Cluster: v.Cluster, Responses: v.seconds, Frames: func(string) []autoscale.Frame { return nil },
		Avoided: v.avoided, Traffic: v.admitted, FailingRoutes: v.byRoute.findings, Excess: v.excess,
	})
	for _, s := range r.Steps {
		if back, ok := s.Command.(state.RollBack); ok && v.staying != "" {
			back.Stays = &map[string]string{v.staying: "it would lose its keys"}
			if to, _ := v.Releases.Get(state.ReleaseKey(back.To)); v.MayStay(to.Spec, v.staying) {
				v.must(back)
			} else {
				v.must(state.PauseRollout{Revision: back.Revision, Why: back.Why})
			}
			break
		}
		v.must(s.Command)
	}
	v.gone()
	for id, i := range v.Instances.All() {
		if i.Phase == state.Assigned && v.now.Sub(i.PlacedAt) >= v.startup {
			ready := state.Observe{ID: id, Phase: state.Ready}
			if v.Spec.Services[i.Service].Ingress != nil {
				ready.Address = id
			}
			v.must(ready)
		}
	}
	v.must(v.routes(v.Index)...)
	v.serve(1)
}

// deploy rolls out a release and returns its outcome.
func (v *visited) deploy(services ...state.Service) (state.ReleaseState, string) {
	v.release(services...)
	revision := v.Spec.Revision
	for range 3600 {
		v.step()
		if is, why := v.stands(revision); is != state.ReleaseRolling {
			return is, why
		}
	}
	v.t.Fatal("the release does not finish")
	return "", ""
}

func (v *visited) age(i state.Instance) time.Duration { return v.now.Sub(i.PhaseAt) }

// ifNew returns a behavior that only instances of v2 have, for their first seconds.
func (v *visited) ifNew(seconds time.Duration, b behavior) func(state.Instance) behavior {
	return func(i state.Instance) behavior {
		if i.Revision == "v2" && v.age(i) <= seconds*time.Second {
			return b
		}
		return behavior{}
	}
}

func TestClientsJudgeRelease(t *testing.T) {
	const always = 3600
	for _, tc := range []struct {
		name    string
		seconds time.Duration
		new     behavior
		edit    func(*state.Service)
		want    state.ReleaseState
		why     string
	}{
		{"every page fails", always, behavior{errors: 1}, nil, state.ReleaseFailed, "requests failed (100%), compared with 0 of"},
		{"a third of the pages fail", always, behavior{errors: .33}, nil, state.ReleaseFailed, "requests failed"},
		{"errors on an overloaded host", always, behavior{errors: 1, overloaded: true}, nil, state.ReleaseFailed, "requests failed"},
		{"far slower", always, behavior{slow: .8}, nil, state.ReleaseFailed, "requests took longer than 362ms"},
		{"stop-first", always, behavior{errors: 1}, func(s *state.Service) { s.Update.StopFirst = true }, state.ReleaseFailed, ""},
		{"pause", always, behavior{errors: 1}, func(s *state.Service) { s.Update.OnFailure = state.OnFailurePause }, state.ReleasePaused, ""},
		{"stateful", always, behavior{errors: 1}, func(s *state.Service) { s.Stateful = true }, state.ReleasePaused, "web is stateful"},
		{"continue", always, behavior{errors: 1}, func(s *state.Service) { s.Update.OnFailure = state.OnFailureContinue }, state.ReleaseHealthy, ""},
		{"ignore_errors", always, behavior{errors: 1}, func(s *state.Service) { s.Ingress.Health.IgnoreErrors = true }, state.ReleaseHealthy, ""},
		{"errors while cold", 5, behavior{errors: 1}, nil, state.ReleaseHealthy, ""},
		{"slow while cold", 45, behavior{slow: 1}, nil, state.ReleaseHealthy, ""},
		{"slow during slow_start", 100, behavior{slow: 1}, func(s *state.Service) { s.Ingress.SlowStart = 2 * time.Minute }, state.ReleaseHealthy, ""},
		{"slow on an overloaded host", always, behavior{slow: 1, unanswered: .3, overloaded: true}, nil, state.ReleaseHealthy, ""},
	} {
		for _, replicas := range []int{1, 2, 6} {
			old, next := shop("web", "v1", replicas), shop("web", "v2", replicas)
			if tc.edit != nil {
				tc.edit(&old)
				tc.edit(&next)
			}
			v := visit(t, 1, old)
			v.serve(30)
			v.behave = v.ifNew(tc.seconds, tc.new)
			got, why := v.deploy(next)
			if got != tc.want || !strings.Contains(why, tc.why) {
				t.Errorf("%s, %d replicas: the release is %s (%s), want %s (%s)", tc.name, replicas, got, why, tc.want, tc.why)
			}
			if got != state.ReleasePaused {
				continue
			}
			for range 120 {
				v.step()
			}
			if !v.Rollout.Paused {
				t.Errorf("%s, %d replicas: the pause ended although requests still fail", tc.name, replicas)
			}
		}
	}
}

func TestDoubtKeepsOldInstances(t *testing.T) {
	v := visit(t, 1, shop("web", "v1", 2))
	v.serve(30)
	v.behave = v.ifNew(3600, behavior{errors: 1})
	v.deploy(shop("web", "v2", 2))
	for i := range v.Of("web") {
		if i.Revision == "v1" && i.Phase == state.Ready && v.age(i) > 30*time.Second {
			return
		}
	}
	t.Error("the last good instance was replaced")
}

func TestOutageIsNotBlamedOnRelease(t *testing.T) {
	db := postgres("v1")
	for name, down := range map[string]func(v *visited) bool{
		"since before the release": func(*visited) bool { return true },
		"since the first new instance": func(v *visited) bool {
			for i := range v.Of("web") {
				if i.Revision == "v2" && i.Phase == state.Ready {
					return true
				}
			}
			return false
		},
		"a database fails after the last old instance has left": func(v *visited) bool {
			for i := range v.Of("web") {
				if i.Revision == "v1" {
					return false
				}
			}
			for i := range v.Of("db") {
				v.must(state.ReportHealth{ID: i.ID, Unhealthy: "no response"})
			}
			return true
		},
	} {
		for _, replicas := range []int{1, 3} {
			v := visit(t, 1, db, shop("web", "v1", replicas))
			v.serve(30)
			v.behave = func(state.Instance) behavior {
				if down(v) {
					return behavior{errors: 1}
				}
				return behavior{}
			}
			if got, why := v.deploy(db, shop("web", "v2", replicas)); got != state.ReleaseHealthy {
				t.Errorf("%s, %d replicas: the release is %s: %s", name, replicas, got, why)
			}
		}
	}
}

func TestClientsJudgeServiceBehindProxy(t *testing.T) {
	proxy := shop("proxy", "p1", 1)
	proxy.DependsOn = []state.Dependency{{Service: "web"}}
	for errors, want := range map[float64]state.ReleaseState{0: state.ReleaseHealthy, 1: state.ReleaseFailed} {
		v := visit(t, 1, proxy, web("v1", 2))
		v.serve(30)
		v.behave = func(state.Instance) (b behavior) {
			for i := range v.Of("web") {
				if i.Revision == "v2" && i.Phase == state.Ready {
					b.errors += errors / float64(v.Working("web"))
				}
			}
			return b
		}
		if got, why := v.deploy(proxy, web("v2", 2)); got != want {
			t.Errorf("error rate %v: the release is %s (%s), want %s", errors, got, why, want)
		}
	}
}

// The old instances of an application fail once their database has restarted with a new password.
func TestClientsJudgeDatabaseByNewInstances(t *testing.T) {
	services := func(app, db string) []state.Service {
		site, database := shop("app", app, 2), web(db, 1)
		site.DependsOn = []state.Dependency{{Service: "db"}}
		database.Name, database.Stateful = "db", true
		return []state.Service{site, database}
	}
	for _, tc := range []struct {
		app  string
		want state.ReleaseState
	}{{"v2", state.ReleaseHealthy}, {"v1", state.ReleasePaused}} {
		v := visit(t, 1, services("v1", "d1")...)
		v.serve(30)
		v.startup = 20 * time.Second
		v.behave = func(i state.Instance) (b behavior) {
			for db := range v.Of("db") {
				if db.Revision == "d2" && i.Revision == "v1" {
					b.errors = 1
				}
			}
			return b
		}
		if got, why := v.deploy(services(tc.app, "d2")...); got != tc.want {
			t.Errorf("with app %s, the release is %s (%s), want %s", tc.app, got, why, tc.want)
		}
	}
}

func TestClientsJudgeRenamedService(t *testing.T) {
	v := visit(t, 1, shop("web", "v1", 2))
	v.serve(30)
	v.behave = v.ifNew(3600, behavior{errors: 1})
	if got, why := v.deploy(shop("api", "v2", 2)); got != state.ReleaseFailed {
		t.Errorf("the release is %s: %s", got, why)
	}
}

// simulate rolls out one release with random size, load and background trouble. The new
// instances fail the fraction broken of their requests.
func simulate(t testing.TB, seed uint64, broken float64, prepare ...func(*visited)) (outcome state.ReleaseState, took time.Duration) {
	random := rand.New(rand.NewPCG(seed, 2))
	replicas := 1 + random.IntN(6)
	v := visit(t, seed, shop("web", "v1", replicas))
	v.rate, v.startup = 2*math.Pow(250, random.Float64()), time.Duration(1+random.IntN(8))*time.Second
	background := behavior{errors: .05 * random.Float64(), slow: .03 * random.Float64()}
	// A quarter of the releases warm up slowly, and a tenth fail requests at first.
	var slowFor, failFor time.Duration
	if random.Float64() < .25 {
		slowFor = time.Duration(1+random.IntN(45)) * time.Second
	}
	if random.Float64() < .1 {
		failFor = time.Duration(1+random.IntN(3)) * time.Second
	}
	// All instances fail half of their requests for up to 5 seconds every 5 minutes, and
	// for 2 minutes once a day. No health check notices.
	var drawn, outageUntil time.Time
	v.behave = func(i state.Instance) behavior {
		if drawn != v.now && v.now.After(outageUntil) {
			switch draw := random.Float64(); {
			case draw < 1.0/86400:
				outageUntil = v.now.Add(2 * time.Minute)
			case draw < 1.0/300:
				outageUntil = v.now.Add(time.Duration(1+random.IntN(5)) * time.Second)
			}
		}
		drawn = v.now
		b, isNew := background, i.Revision == "v2"
		if v.now.Before(outageUntil) || (isNew && v.age(i) <= failFor) {
			b.errors = .5
		}
		if isNew {
			b.errors += broken * (1 - b.errors)
			b.slow = max(b.slow, 1-v.age(i).Seconds()/max(1, slowFor.Seconds()))
		}
		return b
	}
	v.seconds = map[string][]plan.Second{}
	v.startAvoiding()
	for _, f := range prepare {
		f(v)
	}
	v.serve(60)
	began := v.now
	outcome, why := v.deploy(shop("web", "v2", replicas))
	if broken == 0 && len(prepare) == 0 && outcome != state.ReleaseHealthy {
		t.Logf("seed %d, %.0f requests/s, %.1f%% errors, slow for %s, failing for %s: %s", seed, v.rate, 100*background.errors, slowFor, failFor, why)
	}
	return outcome, v.now.Sub(began)
}

func TestSimulatedReleases(t *testing.T) {
	testenv.CI(t)
	for _, tc := range []struct {
		broken      float64
		runs        int
		least, most float64
	}{
		{0, *simulatedReleases, 0, .001},
		{.1, *simulatedReleases / 20, .3, 1},
		{.3, *simulatedReleases / 20, .8, 1},
		{1, *simulatedReleases / 20, .95, 1},
	} {
		failed, all := 0, time.Duration(0)
		for seed := range tc.runs {
			outcome, took := simulate(t, *firstRelease+uint64(seed), tc.broken)
			if all += took; outcome == state.ReleaseFailed {
				failed++
			}
		}
		t.Logf("%3.0f%% of requests broken: %d of %d releases rolled back, %s per release", 100*tc.broken, failed, tc.runs, state.Brief(all/time.Duration(tc.runs)))
		if rate := float64(failed) / float64(tc.runs); rate < tc.least || rate > tc.most {
			t.Errorf("the rollback rate is %v, want %v to %v", rate, tc.least, tc.most)
		}
	}
}
