package hetzner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/pool"
	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/hetznertest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/raftstore/pki"
)

// fault is what goes wrong with every machine.
type fault struct {
	name string
	// action always fails. lostAnswers is a method whose requests take effect, but get an error.
	action, lostAnswers string
	listLag             time.Duration
	// electEvery is the length of a leader's term, or 0.
	electEvery time.Duration
	noDocker   bool
	// boot replaces the join, and joined is called two minutes after the join. Both may be nil.
	boot, joined func(s *site, machine string)
	// harmless means that the load gets its machine.
	harmless bool
}

func faults() []fault {
	hang := func(*site, string) {}
	vanish := func(s *site, name string) { s.cloud.Remove(name) }
	lose := func(s *site, name string) { s.Must(s.t, state.LoseHost{Name: name}) }
	return []fault{
		{name: "none", harmless: true},
		{name: "creation fails", action: "create_server", boot: hang},
		{name: "start fails", action: "start_server", boot: hang},
		{name: "attach fails", action: "attach_to_network", boot: hang},
		{name: "never joins", boot: hang},
		{name: "setup fails", boot: func(s *site, name string) { s.Must(s.t, state.DeleteMachine{Name: name, Reason: "apt", Failed: true}) }},
		{name: "Docker is broken", noDocker: true},
		{name: "joins and is lost", joined: lose},
		{name: "joins and vanishes", joined: func(s *site, name string) { vanish(s, name); lose(s, name) }},
		{name: "joins and is removed", joined: func(s *site, name string) { s.Must(s.t, state.RemoveHost{Name: name, Force: true}) }},
		{name: "vanishes while booting", boot: vanish},
		{name: "delete fails, never joins", action: "delete_server", boot: hang},
		{name: "list lags", listLag: 90 * time.Second, harmless: true},
		{name: "create times out but succeeds", lostAnswers: http.MethodPost, harmless: true},
		{name: "create times out, list lags", lostAnswers: http.MethodPost, listLag: 90 * time.Second},
		{name: "leader changes, start fails", action: "start_server", boot: hang, electEvery: 20 * time.Second},
		{name: "leader changes, list lags", listLag: 90 * time.Second, boot: hang, electEvery: 20 * time.Second},
	}
}

// site runs the planner, the manager and the provider against the mock, and stands in for the hosts. Its
// load needs one machine.
type site struct {
	*replicatest.Cluster
	fault
	t       *testing.T
	cloud   *hetznertest.Cloud
	resign  func()
	history plan.PoolHistory
	// handled is the set of machines and stages for which the fault has been played.
	handled map[string]bool
	// alerted is set once pool_failing has been reported.
	alerted bool
}

const roundEvery = 20 * time.Second

func siteSpec(token string, most int) state.Spec {
	s := specWithToken(token)
	web := state.Service{Name: "web", Hash: "v1", Replicas: 2}
	web.Container = state.Container{Image: "web", Resources: state.Resources{MemoryLimit: 5 << 30}}
	s.Hash, s.Services = token, map[string]state.Service{"web": web}
	s.HostPool.Max, s.HostPool.JoinWithin, s.HostPool.Billing = most, 10*time.Minute, time.Hour
	return s
}

func withSite(t *testing.T, f fault, most int, test func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{Cluster: replicatest.New(t), fault: f, t: t, resign: func() {}, handled: map[string]bool{}}
		s.cloud = &hetznertest.Cloud{ActionTime: 20 * time.Second, BrokenAction: f.action, ListLag: f.listLag}
		ca, err := pki.NewAuthority("tested", time.Now())
		if err != nil {
			t.Fatal(err)
		}
		s.Must(t, registration("a"), state.OpenCluster{Authority: state.Authority{Cert: string(ca.Cert), Key: string(ca.Key)}},
			state.SetSpec{Spec: siteSpec(hetznertest.Token, most)})
		s.elect()
		defer func() { s.resign() }()
		test(s)
	})
}

func registration(name string) state.Command {
	return state.RegisterHost{Name: name, Server: name, Address: "127.0.0.1", CPUs: 4, Memory: 8 << 30, Format: state.Format}
}

func (s *site) RoundTrip(request *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	s.cloud.ServeHTTP(w, request.Clone(request.Context()))
	if request.Method == s.lostAnswers {
		return nil, errors.New("the connection was lost")
	}
	return w.Result(), nil
}

// elect replaces the leader.
func (s *site) elect() {
	s.resign()
	m := pool.Manager{
		Host: "a", Cluster: s, Log: s, Logger: slog.New(slog.DiscardHandler),
		Open:     func(spec state.Spec, owner string) (pool.Provider, error) { return open(spec, owner, s) },
		UserData: func(state.Cluster, string, pki.Token) ([]byte, error) { return nil, nil },
		HandOver: func(context.Context, string) error { return nil },
		Probe:    func(context.Context, state.Host) (bool, error) { return false, nil },
	}
	ctx, cancel := context.WithCancel(s.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := m.Lead(ctx); !errors.Is(err, context.Canceled) {
			s.t.Errorf("the manager exited with %v", err)
		}
	})
	s.resign = func() { cancel(); wg.Wait() }
}

// state returns the state once the manager has nothing left to do.
func (s *site) state() state.Cluster {
	synctest.Wait()
	c, _ := s.Current()
	return c
}

func (s *site) run(d time.Duration) {
	for elapsed := roundEvery; elapsed <= d; elapsed += roundEvery {
		time.Sleep(roundEvery)
		if s.electEvery > 0 && elapsed%s.electEvery == 0 {
			s.elect()
		}
		s.actForMachines()
		s.plan()
	}
}

func (s *site) actForMachines() {
	once := func(key string) bool { done := s.handled[key]; s.handled[key] = true; return !done }
	for _, server := range s.cloud.Servers() {
		c, name := s.state(), server.Name
		switch m, _ := c.Machines.Get(name); {
		case m.Phase == state.MachineJoined && s.joined != nil && time.Since(m.Joined) >= 2*time.Minute && once("joined "+name):
			s.joined(s, name)
		case m.Phase != state.MachineRequested || time.Since(m.Ordered) < time.Minute || !once(name):
		case s.boot != nil:
			s.boot(s, name)
		default:
			tokens := slices.Collect(c.Tokens.Values())
			token := tokens[slices.IndexFunc(tokens, func(t state.Token) bool { return t.Machine == name })]
			s.Must(s.t, state.Admit{Token: token.ID, Server: name, Host: name, Serial: name, Expires: m.JoinBy}, registration(name))
		}
	}
}

// plan starts and stops the instances, and commits a round.
func (s *site) plan() {
	c := s.state()
	v := plan.View{
		Now: time.Now(), PoolHistory: s.history,
		Hosts: map[string]plan.HostUse{}, NoEngine: map[string]string{}, Samples: map[string]autoscale.Sample{},
	}
	for name := range c.Hosts.All() {
		if v.Hosts[name] = (plan.HostUse{}); s.noDocker && c.InPool(name) {
			v.NoEngine[name] = "down"
		}
	}
	for id, i := range c.Instances.All() {
		switch v.Samples[id] = (autoscale.Sample{At: v.Now}); {
		case c.OnLostHost(i):
		case i.Phase == state.Assigned:
			s.Must(s.t, state.Observe{ID: id, Phase: state.Ready, Container: id})
		case i.Phase == state.Draining, i.Phase == state.Failed:
			s.Must(s.t, state.Gone{ID: id})
		}
	}
	v.Cluster = s.state()
	result := plan.Round(v)
	s.history = result.NextPoolHistory
	var cmds []state.Command
	for _, step := range result.Steps {
		cmds = append(cmds, step.Command)
	}
	if len(cmds) > 0 {
		s.Must(s.t, cmds...)
	}
	if !s.alerted && !s.harmless {
		failing := func(p problems.Problem) bool { return p.Key == problems.PoolFailing }
		s.alerted = slices.ContainsFunc(problems.Find(problems.View{Now: v.Now, Cluster: s.state()}), failing)
	}
}

func TestBillOfThreeHours(t *testing.T) { checkBills(t, 3, 1) }

func TestBillOfADay(t *testing.T) {
	testenv.Full(t)
	checkBills(t, 24, 1)
	checkBills(t, 24, 6)
}

// checkBills logs and checks the bill under each lasting fault, for a pool whose max is most.
func checkBills(t *testing.T, hours, most int) {
	for _, f := range faults() {
		t.Run(fmt.Sprintf("%s/max=%d", f.name, most), func(t *testing.T) {
			withSite(t, f, most, func(s *site) {
				s.run(time.Duration(hours) * time.Hour)
				billed, end := s.cloud.BilledHours(), time.Now()
				// The last order may take this long to be listed.
				time.Sleep(3 * time.Minute)
				reported := int(s.state().PoolBilled(end).Hours())
				s.t.Logf("%d hours billed, %d reported", billed, reported)
				limit := most*hours + max(2, most)
				if f.harmless {
					limit = hours
				}
				if billed > limit || reported < billed || reported > billed+most || (f.harmless && billed < hours) {
					s.t.Errorf("%d hours are billed and %d reported, with a limit of %d", billed, reported, limit)
				}
				if !f.harmless && !s.alerted {
					s.t.Error("pool_failing was never reported")
				}
			})
		})
	}
}

func TestRollbackUsesTheTokenThatWorks(t *testing.T) {
	const newToken = "new"
	for name, c := range map[string]struct {
		valid  string
		failed bool
	}{"manual": {valid: newToken}, "automatic": {valid: newToken, failed: true}, "the new token is wrong": {}} {
		t.Run(name, func(t *testing.T) {
			withSite(t, fault{}, 1, func(s *site) {
				s.run(5 * time.Minute)
				machine, _, _ := s.state().Machines.First()
				s.cloud.Token = cmp.Or(c.valid, hetznertest.Token)
				s.Must(s.t, state.SetSpec{Spec: siteSpec(newToken, 1), Base: 1, By: "root"},
					state.RollBack{Revision: 2, To: 1, By: "root", Failed: c.failed}, state.RemoveHost{Name: machine, Force: true})
				s.run(5 * time.Minute)
				if now, all := s.state(), s.cloud.Servers(); len(all) != 1 || all[0].Name == machine || now.Pool.ProviderError != "" {
					s.t.Errorf("%s was not replaced: the provider has %d servers, and the pool %+v", machine, len(all), now.Pool)
				}
			})
		})
	}
}

func TestPoolsOfClonesShareAProject(t *testing.T) {
	withSite(t, fault{}, 1, func(production *site) {
		production.run(5 * time.Minute)
		c := production.state()
		staging := &site{Cluster: replicatest.New(production.t), t: production.t, cloud: production.cloud, resign: func() {}}
		spec := siteSpec(hetznertest.Token, 1)
		staging.Must(staging.t, registration("a"), state.OpenCluster{Authority: c.Authority}, state.SetSpec{Spec: spec})
		staging.elect()
		defer staging.resign()
		production.run(5 * time.Minute)
		if all := production.cloud.Servers(); staging.state().ID != c.ID || len(all) != 1 || !c.InPool(all[0].Name) {
			production.t.Errorf("the clone has touched the machine: %+v", all)
		}
	})
}
