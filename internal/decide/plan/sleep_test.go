package plan_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

const idleTime = 10 * time.Minute

// sleepWorld is a world with one project whose sites and workers report activity.
type sleepWorld struct {
	*world
	project string
	quiet   map[string]time.Time
	queues  map[string]plan.Queue
	work    map[string]plan.Work
}

// newSleepWorld runs services that have been idle from the start. A side project gets --idle.
func newSleepWorld(t *testing.T, project string, services ...state.Service) *sleepWorld {
	w := &sleepWorld{world: newWorld(t), project: project, quiet: map[string]time.Time{}, queues: map[string]plan.Queue{}}
	for _, s := range services {
		w.quiet[s.Name], w.queues[s.Name] = epoch, plan.Queue{IdleSince: epoch}
	}
	w.must(w.revision(idleTime, services...))
	for range 10 {
		w.after(5 * time.Second)
		w.ready()
	}
	return w
}

func (w *sleepWorld) revision(idle time.Duration, services ...state.Service) state.Command {
	view := w.In(w.project)
	cmd := state.SetSpec{Base: view.Spec.Revision, By: "ann", Spec: state.Spec{Project: w.project, Services: map[string]state.Service{}}}
	for _, s := range services {
		s.Project = w.project
		cmd.Spec.Services[s.Name] = s
		cmd.Spec.Hash += fmt.Sprint(s.Hash, s.Idle)
	}
	if w.project != "" {
		cmd.Options.Idle = &idle
	}
	return view.Scoped(cmd)
}

// after commits a round after a delay, and summarizes its steps.
func (w *sleepWorld) after(delay time.Duration) (steps []string) {
	w.t.Helper()
	w.now = w.now.Add(delay)
	v := plan.View{Now: w.now, Cluster: w.Cluster, QuietSince: w.quiet, Queues: w.queues, Frames: func(string) []autoscale.Frame { return nil }}
	v.Work = w.work
	for _, s := range plan.Round(v).Steps {
		steps = append(steps, strings.TrimPrefix(w.say(s.Command), "state."))
		w.must(s.Command)
	}
	return steps
}

func (w *sleepWorld) fallAsleep(service string) {
	w.t.Helper()
	w.after(idleTime)
	w.gone()
	w.after(0)
	w.gone()
	if !w.Asleep(service) || w.Instances.Len() > 0 {
		w.t.Fatalf("%s is asleep: %t, with %d instances", service, w.Asleep(service), w.Instances.Len())
	}
}

func (w *sleepWorld) wantWoken(service, why string) {
	w.t.Helper()
	if last, asleep := w.SleepOf(service); asleep || last.Why != why {
		w.t.Errorf("%s is asleep: %t, because of %q; want it woken by %q", service, asleep, last.Why, why)
	}
}

func idleSite(hash string) state.Service {
	s := web(hash, 1)
	s.Idle, s.Autoscale = idleTime, new(autoscale.Policy{Min: 1, Max: 4}.WithDefaults())
	s.Ingress = &lbconfig.Ingress{Hosts: []string{"web.test"}, Port: 80}
	return s
}

func idleStack() (site, db state.Service) {
	site = state.Service{Name: "p.web", Hash: "v1", Replicas: 1, Ingress: idleSite("").Ingress}
	site.DependsOn = []state.Dependency{{Service: "p.db", Healthy: true}}
	return site, state.Service{Name: "p.db", Hash: "v1", Replicas: 1, Stateful: true}
}

func TestASiteSleepsOnlyAfterProvenIdleTime(t *testing.T) {
	w := newSleepWorld(t, "", idleSite("v1"))
	clear(w.quiet)
	w.wants(w.after(time.Hour))
	w.quiet["web"] = w.now
	w.wants(w.after(idleTime - time.Second))
	w.must(state.WakeService{Service: "web", Why: "a command"})
	w.wants(w.after(idleTime - time.Second))
	w.wants(w.after(time.Second), "SleepService", "drain web-1 v1")
	w.must(state.WakeService{Service: "web", Why: "a request"})
	w.wants(w.after(0), "place web-2 v1 on a")
	w.each(state.Assigned, func(id string) state.Command { return state.Fail{ID: id, Reason: "exit 1"} })
	if !w.HoldsRequests("web") || !w.WakeFailed("web") {
		t.Error("a failing wake must hold requests and count as failed")
	}
	w.wants(w.after(time.Hour), "place web-3 v1 on a")
	if w.ready(); w.HoldsRequests("web") || w.WakeFailed("web") {
		t.Error("a ready instance must end the wake")
	}
}

func TestASleepingSiteResumesItsParkedInstance(t *testing.T) {
	s := idleSite("v1")
	s.Parking = &state.Parking{For: time.Hour}
	w := newSleepWorld(t, "", s)
	park := func() { w.each(state.Draining, func(id string) state.Command { return state.Park{ID: id} }) }
	w.after(idleTime)
	w.must(state.WakeService{Service: "web"})
	w.wants(w.after(0))
	park()
	w.wants(w.after(0), "Unpark")
	w.each(state.Starting, func(id string) state.Command { return state.Observe{ID: id, Phase: state.Ready} })
	w.after(idleTime)
	park()
	w.wants(w.after(time.Minute))
	w.wants(w.after(time.Hour), "drain web-1 v1")
}

func TestAWorkerFollowsItsQueue(t *testing.T) {
	s := idleSite("v1")
	s.Ingress, s.OwnMetric = nil, &state.OwnMetric{In: "redis"}
	w := newSleepWorld(t, "", s)
	w.fallAsleep("web")
	w.queues["web"] = plan.Queue{Length: 2}
	w.wants(w.after(0), "WakeService", "place web-1 v1 on a")
	w.ready()
	w.queues["web"] = plan.Queue{}
	w.wants(w.after(time.Hour))
	w.queues["web"] = plan.Queue{IdleSince: w.now}
	w.fallAsleep("web")
	w.queues["web"] = plan.Queue{UnknownSince: w.now}
	w.wants(w.after(time.Second))
	w.after(time.Minute)
	w.wantWoken("web", "an unreadable metric")
}

func TestAScheduleKeepsAServiceAwake(t *testing.T) {
	s := idleSite("v1")
	s.Autoscale.Schedule = []autoscale.Scheduled{{At: "0 8 * * *", Min: 1}, {At: "0 20 * * *", Max: 4}}
	w := newSleepWorld(t, "", s)
	w.fallAsleep("web")
	w.after(6 * time.Hour)
	w.ready()
	w.after(time.Hour)
	w.wantWoken("web", "its schedule")
}

func TestOperationsWakeAService(t *testing.T) {
	w := newSleepWorld(t, "", idleSite("v1"))
	w.fallAsleep("web")
	asleep, permanent := w.Cluster, idleSite("v1")
	permanent.Idle = 0
	canary := state.Spec{Hash: "canary", Services: map[string]state.Service{"web": idleSite("v2")}}
	for why, cmds := range map[string][]state.Command{
		"the release of revision 3": {w.revision(0, idleSite("v2")), w.revision(0, permanent)},
		"a canary":                  {state.StartCanary{Spec: canary, Base: 2, Share: 0.1, By: "ann"}},
		"a restart by ann":          {state.RestartService{Service: "web", By: "ann"}},
		"a start by ann":            {state.StartService{Service: "web", By: "ann"}},
		"manual scaling":            {state.Hold{Service: "web", Count: new(1)}},
	} {
		for _, cmd := range cmds {
			w.Cluster = asleep
			w.must(cmd)
			w.wantWoken("web", why)
		}
	}
	w.Cluster = asleep
	if w.must(w.revision(0, idleSite("v1"), state.Service{Name: "other", Hash: "v1"})); !w.Asleep("web") {
		t.Error("the release of another service woke web")
	}
	if w.must(state.StopService{Service: "web"}, state.WakeService{Service: "web"}); w.HoldsRequests("web") {
		t.Error("a stopped site holds requests")
	}
}

func TestAProjectSleepsAndWakesInDependencyOrder(t *testing.T) {
	site, db := idleStack()
	w := newSleepWorld(t, "p", site, db)
	w.wants(w.after(idleTime), "SleepService", "drain p.web-1 v1")
	w.wants(w.after(0))
	w.gone()
	w.wants(w.after(0), "drain p.db-1 v1")
	w.gone()
	w.must(state.WakeService{Service: "p.web", Why: "a request"})
	w.wants(w.after(0), "place p.db-1 v1 on a")
	w.wants(w.after(time.Hour))
	w.ready()
	w.wants(w.after(0), "place p.web-1 v1 on a")
	w.ready()
	w.fallAsleep("p.db")
	w.must(w.revision(0, site, db))
	w.wantWoken("p.db", "its configuration")
}

func TestSidecarsAndGlobalServicesSleepWithTheirProject(t *testing.T) {
	site, db := idleStack()
	site.DependsOn = nil
	sidecar := state.Service{Name: "p.proxy", Hash: "v1", Replicas: 1}
	sidecar.Container.Networks = []state.Attachment{{Network: "service:p.web"}}
	w := newSleepWorld(t, "p", site, db, sidecar, state.Service{Name: "p.agent", Hash: "v1", Global: true})
	w.wants(w.after(idleTime), "SleepService", "drain p.agent-1 v1", "drain p.web-1 v1")
	w.gone()
	w.fallAsleep("p.proxy")
	w.must(state.WakeService{Service: "p.proxy"})
	w.after(0)
	w.ready()
	if w.after(0); w.Instances.Len() != 4 {
		t.Errorf("%d instances after the wake, want 4", w.Instances.Len())
	}
}

func TestADueJobWakesItsProjectFirst(t *testing.T) {
	_, db := idleStack()
	w := newSleepWorld(t, "p", db, state.Service{Name: "p.report", Hash: "v1", Replicas: 1, Job: &state.Job{Schedule: "@daily"}})
	w.fallAsleep("p.db")
	w.wants(w.after(24*time.Hour), "RunJob", "place p.db-1 v1 on a")
	w.ready()
	w.wants(w.after(0), "place p.report-1 v1 on a")
	w.ready()
	w.after(time.Hour)
	w.wantWoken("p.db", "the job p.report")
}

func TestADueBackupWakesItsProject(t *testing.T) {
	site, db := idleStack()
	db.Backup = &state.Backup{Schedule: "@daily"}
	w := newSleepWorld(t, "p", site, db)
	w.fallAsleep("p.db")
	w.wants(w.after(24*time.Hour), "WakeService", "place p.db-1 v1 on a")
	w.ready()
	w.wants(w.after(0), "place p.web-1 v1 on a", "BeginTask")
	w.ready()
	w.after(time.Hour)
	w.wantWoken("p.db", "a backup of p.db")
}

func TestAProjectThatCannotSleepRejectsIdle(t *testing.T) {
	site, db := idleStack()
	w, paired := newSleepWorld(t, "p", site, db), db
	paired.Database = &state.Database{Engine: "postgres", Standby: true}
	for want, cmd := range map[string]state.Command{
		"has a standby":      w.revision(idleTime, site, paired),
		"nothing could wake": w.revision(idleTime, db),
		"at least 1s":        w.revision(time.Millisecond, site, db),
	} {
		if _, errs := state.Apply(w.Cluster, w.Index+1, state.Proposal{Commands: []state.Command{cmd}}); !strings.Contains(fmt.Sprint(errs), want) {
			t.Errorf("got %v, want %q", errs, want)
		}
	}
}

func TestAWakeOvertakesAPlannedSleep(t *testing.T) {
	w := newSleepWorld(t, "", idleSite("v1"))
	w.now = w.now.Add(idleTime)
	p := state.Proposal{At: w.now, Commands: []state.Command{state.WakeService{Service: "web"}}}
	for _, s := range plan.Round(plan.View{Now: w.now, Cluster: w.Cluster, QuietSince: w.quiet}).Steps {
		p.Commands = append(p.Commands, s.Command)
	}
	if c, errs := state.Apply(w.Cluster, w.Index+1, p); len(errs) != 3 || c.Asleep("web") || c.Working("web") != 1 {
		t.Errorf("the sleep and its drain must be rejected: %v", errs)
	}
}
