package e2e_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestScaleInKeepsTheInstancesThatHaveWork(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	binary, _ := build(t)
	s := runs(t, binary, fmt.Sprintf(`services:
  occupied:
    image: %s
    environment: {JOB: invoice-7}
    user: "1000"
    read_only: true
    cpus: 0.5
    x-ingress: {hosts: [_], port: 4000, drain: 2s}
    x-autoscale: {min: 1, max: 3}
`, buildApp(t)))
	s.event(state.EventReleaseHealthy, "revision 1")
	s.succeeds("scale", "occupied", "3")
	all := s.ready(3)
	slices.SortFunc(all, func(a, b api.Instance) int { return a.Slot - b.Slot })
	idle, connected, busy := all[0], all[1], all[2]

	conn, err := net.Dial("tcp", connected.Address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "GET /socket HTTP/1.1\r\nHost: test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	if r, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil || r.StatusCode != http.StatusSwitchingProtocols {
		t.Fatalf("the upgrade: %+v, %v", r, err)
	}
	s.onContainer("kill -s USR1", busy.Instance)
	since := time.Now()
	s.eventually("the work is sampled", func() string {
		for _, i := range s.instances() {
			if i.Sample == nil || i.Sample.At.Sub(since) < 2*time.Second {
				return i.Name + " has no new sample"
			}
		}
		return ""
	})

	s.succeeds("scale", "occupied", "2")
	if slices.ContainsFunc(s.ready(2), func(i api.Instance) bool { return i.ID == idle.ID }) {
		t.Fatal("the idle instance stays, and an instance with work has left")
	}
	s.succeeds("scale", "occupied", "1")
	if left := s.ready(1)[0]; left.ID != busy.ID {
		t.Fatalf("%s stays, and the instance with the job has left", left.Name)
	}
	s.event(state.EventWorkInterrupted, connected.Name+" was stopped with 1 open connection")
	s.succeeds("stop", "occupied")
	s.event(state.EventWorkInterrupted, busy.Name+" was stopped with unfinished jobs (invoice-7)")
	if got := s.eventsAbout("occupied", state.EventWorkInterrupted); len(got) != 2 {
		t.Errorf("want no event for the idle instance: %+v", got)
	}
}

func TestCleanExitsAreNoFailures(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	binary, image := build(t)
	s := runs(t, binary, "services:\n"+
		scriptService("recycler", image, "sleep 11", "restart: always")+scriptService("quitter", image, "exit 0", "restart: always"))
	s.eventually("three clean exits", func() string {
		if exits := s.eventsAbout("recycler", state.EventInstanceExited); len(exits) < 3 {
			return fmt.Sprint(len(exits), " exits")
		}
		return ""
	}, wait.Within(slowTimer))
	if failures := s.eventsAbout("recycler", state.EventInstanceFailed); len(failures) > 0 {
		t.Errorf("failures: %+v", failures)
	}
	if all := s.serviceProblems("recycler"); slices.ContainsFunc(all, func(p problems.Problem) bool { return p.Key == problems.CrashLoop }) {
		t.Errorf("problems: %+v", all)
	}
	// A service that is never up reports its crash loop as a part of that problem.
	s.awaitServiceProblem("quitter", problems.ServiceDown)
	if failures := s.eventsAbout("quitter", state.EventInstanceFailed); len(failures) == 0 {
		t.Error("the immediate exits are no failures")
	}
}
