package agent_test

import (
	"fmt"
	"io/fs"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

// declaredWork is a container with one job until a given time, and with a fixed number of clients.
type declaredWork struct {
	engine  *agenttest.Engine
	until   time.Time
	clients int
}

func (w declaredWork) Jobs(pid int) ([]string, error) {
	switch {
	case !slices.ContainsFunc(w.engine.Own(), func(k agent.Container) bool { return k.PID == pid }):
		return nil, fs.ErrNotExist
	case time.Now().Before(w.until):
		return []string{"invoice-7"}, nil
	}
	return nil, nil
}

func (w declaredWork) Clients(int) (int, error) { return w.clients, nil }

func TestEventNamesInterruptedWork(t *testing.T) {
	for name, tc := range map[string]struct {
		stopTakes, jobTakes time.Duration
		clients             int
		lost                []string
		uncertain           bool
	}{
		"killed during the job":       {stopTakes: time.Hour, jobTakes: time.Hour, lost: []string{"invoice-7"}},
		"killed after the job":        {stopTakes: time.Hour, jobTakes: 5 * time.Second},
		"gives the job up or ends it": {stopTakes: 3 * time.Second, jobTakes: time.Hour, lost: []string{"invoice-7"}, uncertain: true},
		"exits after the job":         {stopTakes: 5 * time.Second, jobTakes: 3 * time.Second},
		"exits during the job":        {stopTakes: 10 * time.Millisecond, jobTakes: time.Hour, lost: []string{"invoice-7"}},
		"connections stay open":       {stopTakes: time.Second, clients: 2},
	} {
		t.Run(name, func(t *testing.T) {
			onHost(t, behaving(agenttest.Behaviour{StopTakes: tc.stopTakes}), agenttest.BalancerOptions{}, func(r *rig) {
				i := r.ready("web", 1)
				r.stop(nil)
				r.work = declaredWork{r.engine, time.Now().Add(tc.jobTakes), tc.clients}
				r.start()
				time.Sleep(time.Second)
				r.connect(i.Address, tc.clients)
				r.remove(i)
				got := r.events(state.EventWorkInterrupted)
				if tc.lost == nil && tc.clients == 0 {
					if len(got) > 0 {
						t.Errorf("nothing was interrupted: %+v", got)
					}
				} else if len(got) != 1 || !slices.Equal(got[0].Names, tc.lost) || got[0].Count != tc.clients {
					t.Errorf("got %+v, want the jobs %v and %d connections", got, tc.lost, tc.clients)
				} else if (got[0].Severity == state.SeverityInfo) != tc.uncertain {
					t.Errorf("the severity is %s", got[0].Severity)
				}
			})
		})
	}
}

// An earlier version does not know the kind of the event, and would record another default severity.
func TestInterruptedWorkHasTheSameSeverityOnEveryHost(t *testing.T) {
	onHost(t, behaving(agenttest.Behaviour{StopTakes: time.Hour}), agenttest.BalancerOptions{}, func(r *rig) {
		i := r.ready("web", 1)
		r.stop(nil)
		r.work = declaredWork{r.engine, time.Now().Add(time.Hour), 0}
		r.start()
		time.Sleep(time.Second)
		r.remove(i)
		r.state.mu.Lock()
		defer r.state.mu.Unlock()
		if !slices.ContainsFunc(r.state.commands, func(cmd state.Command) bool {
			note, _ := cmd.(state.Note)
			return note.Event.Kind == state.EventWorkInterrupted && note.Event.Severity == state.SeverityWarning
		}) {
			t.Error("no command has the event with its severity")
		}
	})
}

func TestOptionalStopWaitsForJobs(t *testing.T) {
	for name, tc := range map[string]struct {
		jobTakes, goneWithin time.Duration
		then                 func(*rig)
	}{
		"the job ends": {5 * time.Minute, 5 * time.Minute, func(*rig) {}},
		"a release":    {time.Hour, time.Minute, func(r *rig) { r.deploy("web", func(*state.Service) {}) }},
	} {
		t.Run(name, func(t *testing.T) {
			onHost(t, behaving(agenttest.Behaviour{}), agenttest.BalancerOptions{}, func(r *rig) {
				r.state.must(t, state.RegisterHost{Name: "a", Address: "10.0.0.1", Format: state.Format})
				i := r.ready("web", 1)
				r.stop(nil)
				r.work = declaredWork{r.engine, time.Now().Add(tc.jobTakes), 0}
				r.state.must(t, state.Drain{ID: i.ID, AfterJobs: true})
				r.start()
				time.Sleep(4 * time.Minute)
				if r.phase(i.ID) != state.Draining {
					t.Error("the instance was stopped during its job")
				}
				tc.then(r)
				r.until(tc.goneWithin, "gone", func() bool { return r.phase(i.ID) == "" })
			})
		})
	}
}

// overlappingJobs is a worker that starts a job of two minutes every minute.
type overlappingJobs struct{ declaredWork }

func (w overlappingJobs) Jobs(pid int) ([]string, error) {
	_, err := w.declaredWork.Jobs(pid)
	minute := time.Now().Unix() / 60
	return []string{fmt.Sprint(minute - 1), fmt.Sprint(minute)}, err
}

func TestScaleInWaitsForNoLaterJobs(t *testing.T) {
	onHost(t, behaving(agenttest.Behaviour{}), agenttest.BalancerOptions{}, func(r *rig) {
		r.deploy("web", func(s *state.Service) { s.Autoscale = &autoscale.Policy{Min: 1, Max: 2} })
		i := r.ready("web", 1)
		r.stop(nil)
		r.work = overlappingJobs{declaredWork{engine: r.engine}}
		r.state.must(t, state.Drain{ID: i.ID, AfterJobs: true})
		r.start()
		if time.Sleep(time.Minute); r.phase(i.ID) != state.Draining {
			t.Error("the instance was stopped during its first jobs")
		}
		r.until(2*time.Minute, "gone", func() bool { return r.phase(i.ID) == "" })
	})
}
