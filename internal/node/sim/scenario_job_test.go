package sim

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

// TestSimJobs deploys jobs while leaders are stopped and killed at random. Each
// job must complete exactly once, followed by its dependents.
func TestSimJobs(t *testing.T) {
	for _, seed := range seedsToRun(4, 20) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			inParallel(t)
			inBubble(t, uint64(seed), func(t *testing.T) { simulateJobs(t, uint64(seed)) })
		})
	}
}

func simulateJobs(t *testing.T, seed uint64) {
	s := newSim(t, simConfig{seed: seed, hosts: 3, disturb: clusteredPlan, planned: true})
	defer s.close()
	for _, h := range s.hosts {
		h.start()
	}
	s.settle("after the first start")
	x := newChaos(s)
	for release := range 4 {
		f := s.hosts[0].current()
		f.jobImage = fmt.Sprintf("job:%d", release)
		x.edit(s.hosts[0], f.good())
		for range x.dice.Int("deaths", 4) {
			time.Sleep(x.between(0, 1500*time.Millisecond))
			if x.dice.Chance("killed", 0.7) {
				x.endLeader(agenttest.ErrKilled)
			} else {
				x.endLeader(nil)
			}
		}
		if why := s.jobDone(f.good().last.Spec); why != "" {
			s.violated("jobs: release %d: %s", release, why)
			break
		}
		if n := s.check.startsOf("job", f.spec().Services["job"].Hash); n != 1 {
			s.violated("jobs: the job of release %d ran %d times", release, n)
		}
	}
	s.verdict()
}

// jobDone waits until a spec's job has completed and its dependent is serving.
func (s *sim) jobDone(spec state.Spec) string {
	err := s.poll("the job completes", settleTimeout, time.Second, func(context.Context) error {
		l := s.leader()
		if l == nil {
			return errors.New("nobody leads")
		}
		c, _ := l.process.Load().node.Cluster.Current()
		run, _ := c.Jobs.Get("job")
		ready := 0
		for i := range c.Of("after") {
			if i.Phase == state.Ready && i.Revision == spec.Services["after"].Hash {
				ready++
			}
		}
		return wait.Expect(c.Spec.Source == spec.Source && run.State == state.JobCompleted && ready == 1,
			"the job is %q, %d instances wait for it no more", run.State, ready)
	})
	if err != nil {
		return err.Error()
	}
	return ""
}

// startsOf returns the number of containers started for a definition on all
// hosts.
func (k *checker) startsOf(service, revision string) int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.starts[service+" "+revision]
}

// jobs returns the file's job and the service that depends on it.
func (f simFile) jobs() map[string]state.Service {
	return map[string]state.Service{
		"job": service("job", f.jobImage, 64, state.Service{Replicas: 1, Job: &state.Job{Attempts: 1}}),
		"after": service("after", strings.NewReplacer("job", "after", "migration", "after").Replace(f.jobImage),
			64, state.Service{Replicas: 1, Drain: time.Second, DependsOn: []state.Dependency{{Service: "job", Completed: true}}}),
	}
}
