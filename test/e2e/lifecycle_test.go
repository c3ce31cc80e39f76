package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// scriptService returns a service that runs a shell script. The image has no shell, so
// the host's is mounted.
func scriptService(name, image, script string, keys ...string) string {
	text := fmt.Sprintf(`  %s:
    image: %s
    entrypoint: [/bin/sh, -c, %q]
    volumes: ["/bin:/bin:ro", "/lib:/lib:ro", "/lib64:/lib64:ro", "/usr:/usr:ro"]
    deploy: {update_config: {monitor: 1s}}
`, name, image, script)
	for _, key := range keys {
		text += "    " + key + "\n"
	}
	return text
}

// untilSignaled is a script that exits with code 0 on SIGTERM or SIGUSR1.
const untilSignaled = "trap 'exit 0' TERM USR1; while :; do sleep 0.1; done"

// soleInstance waits until a service has exactly one active instance, in the given phase.
func (s *site) soleInstance(service string, phase state.Phase) (found state.Instance) {
	s.t.Helper()
	s.eventually(fmt.Sprintf("wait until %s is %s", service, phase), func() string {
		var active []state.Instance
		for _, i := range s.instances() {
			if i.Service == service && i.Active() {
				active = append(active, i.Instance)
			}
		}
		if len(active) != 1 || active[0].Phase != phase {
			return fmt.Sprintf("%+v", active)
		}
		found = active[0]
		return ""
	})
	return found
}

// successor waits until another instance of the service has taken an instance's place.
func (s *site) successor(old state.Instance, phase state.Phase) (next state.Instance) {
	s.t.Helper()
	s.eventually("wait for the replacement of "+old.ID, func() string {
		for _, i := range s.instances() {
			if i.ID == old.ID && i.Active() {
				return "it is still " + string(i.Phase)
			}
		}
		return ""
	})
	return s.soleInstance(old.Service, phase)
}

// serviceProblems returns the current problems of a service.
func (s *site) serviceProblems(service string) []problems.Problem {
	s.t.Helper()
	status, err := s.Client.Status(s.ctx)
	if err != nil {
		s.t.Fatal(err)
	}
	return problems.Of(status.Problems, "service "+service)
}

// awaitServiceProblem waits for a problem and checks that status --check fails with it.
func (s *site) awaitServiceProblem(service string, key problems.Key) (found problems.Problem) {
	s.t.Helper()
	// A scheduled run is missed a minute after it is due.
	s.eventually(fmt.Sprintf("wait for %s of %s", key, service), func() string {
		all := s.serviceProblems(service)
		n := slices.IndexFunc(all, func(p problems.Problem) bool { return p.Key == key })
		if n < 0 {
			return fmt.Sprintf("%+v", all)
		}
		found = all[n]
		return ""
	}, wait.Within(slowTimer))
	if out, code := s.command("", "status", "--check"); (code != 1 && code != 2) || !strings.Contains(out, service) {
		s.t.Errorf("status --check exited with %d during %s:\n%s", code, key, out)
	}
	return found
}

// eventsAbout returns the events of a kind for a service.
func (s *site) eventsAbout(service string, kind state.EventKind) []state.Event {
	s.t.Helper()
	all, err := s.Client.EventsAfter(s.ctx, 0, 1000)
	if err != nil {
		s.t.Fatal(err)
	}
	return slices.DeleteFunc(all.Events, func(e state.Event) bool { return e.Service != service || e.Kind != kind })
}

// succeeds runs a command that must exit with code 0.
func (s *site) succeeds(args ...string) string {
	s.t.Helper()
	out, code := s.command("", args...)
	if code != 0 {
		s.t.Fatalf("%v exited with %d:\n%s", args, code, out)
	}
	return out
}

// onContainer runs a docker command, such as kill or exec, on an instance's container.
func (s *site) onContainer(verb string, i state.Instance, args ...string) string {
	s.t.Helper()
	out, err := rig.Docker(s.ctx, slices.Concat(strings.Fields(verb), []string{i.Container}, args)...)
	if err != nil {
		s.t.Fatal(err)
	}
	return out
}

func TestRollbackKeepsWorkerSupervised(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	binary, image := build(t)
	file := func(version, other string) string {
		return "services:\n" + scriptService("mailer", image, untilSignaled, "environment: {VERSION: v"+version+"}") +
			scriptService("indexer", image, other, "restart: always", "healthcheck: {test: [CMD, /bin/test, -e, /dev/shm/up], interval: 200ms, start_period: 5m}")
	}
	const works = "touch /dev/shm/up; " + untilSignaled
	s := runs(t, binary, file("1", works))
	s.event(state.EventReleaseHealthy, "revision 1")
	survivesKill := func() {
		t.Helper()
		i := s.soleInstance("mailer", state.Ready)
		if env := s.onContainer("inspect -f {{.Config.Env}}", i); !strings.Contains(env, "VERSION=v1") {
			t.Fatalf("the worker was not rolled back: %s", env)
		}
		s.onContainer("kill", i)
		s.successor(i, state.Ready)
	}

	s.deploys(file("2", works), 0, "revision 2 is healthy")
	s.succeeds("rollback")
	survivesKill()

	s.deploys(file("1", "exit 3"), 1, "failed and was rolled back")
	survivesKill()
}

func TestWorkerThatExitsStaysDownAndIsReported(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, image := build(t)
	file := func(script, longRunning string) string {
		return "services:\n" + scriptService("consumer", image, script) + scriptService("seed", image, "echo seeded") +
			"x-supervisor: {alerts: {service_exited: {above: " + longRunning + "}}}\n"
	}
	s := runs(t, binary, file(untilSignaled, "1h"))
	s.event(state.EventReleaseHealthy, "revision 1")
	s.event(state.EventJobCompleted, "seed")
	if all := s.serviceProblems("seed"); len(all) > 0 {
		t.Errorf("a one-shot command has problems: %+v", all)
	}

	// The monitor period has passed, so the worker has run for longer than this threshold.
	s.deploys(file(untilSignaled, "900ms"), 0, "revision 2 is healthy")
	first := s.soleInstance("consumer", state.Ready)
	s.onContainer("kill -s USR1", first)
	if p := s.awaitServiceProblem("consumer", problems.ServiceExited); !strings.Contains(p.Hint, "restart: always") {
		t.Errorf("hint: %s", p.Hint)
	}
	if n := len(s.eventsAbout("consumer", state.EventInstanceReady)); n != 1 {
		t.Errorf("the worker was started %d times, want once", n)
	}

	s.succeeds("start", "consumer")
	s.successor(first, state.Ready)
	if all := s.serviceProblems("consumer"); len(all) > 0 {
		t.Errorf("problems after start: %+v", all)
	}
}

func TestRemovedServiceStopsWithItsOwnGracePeriod(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, image := build(t)
	kept := "services:\n" + scriptService("keeper", image, untilSignaled)
	const loop = "; touch /dev/shm/up; while :; do sleep 0.1; done"
	const check = "healthcheck: {test: [CMD, /bin/test, -e, /dev/shm/up], interval: 200ms, start_period: 5m}"
	s := runs(t, binary, kept+
		scriptService("finisher", image, "trap 'sleep 12; exit 0' TERM"+loop, "stop_grace_period: 2m", check)+
		scriptService("stubborn", image, "trap '' TERM"+loop, "stop_grace_period: 1s", check))
	s.event(state.EventReleaseHealthy, "revision 1")
	s.deploys(kept, 0, "revision 2 is healthy")
	s.ready(1)

	if gone := s.eventsAbout("finisher", state.EventInstanceGone); len(gone) != 1 || gone[0].Duration < 12*time.Second {
		t.Errorf("finisher: stopped %+v, killed %+v", gone, s.eventsAbout("finisher", state.EventInstanceKilled))
	}
	killed := s.eventsAbout("stubborn", state.EventInstanceKilled)
	if len(killed) != 1 || !strings.Contains(killed[0].Message, "grace period of 1s") || len(s.eventsAbout("stubborn", state.EventInstanceGone)) > 0 {
		t.Errorf("stubborn: killed %+v, stopped %+v", killed, s.eventsAbout("stubborn", state.EventInstanceGone))
	}
}

func TestHungScheduledJobIsReported(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, image := build(t)
	s := runs(t, binary, "services:\n"+
		scriptService("limited", image, untilSignaled, "x-schedule: {cron: '@yearly', timeout: 1s}")+
		scriptService("unlimited", image, untilSignaled, "x-schedule: '@every 1m'"))
	s.event(state.EventReleaseHealthy, "revision 1")
	// On a slow machine, the schedule may have started it already.
	if out, code := s.command("", "run-job", "--detach", "unlimited"); code != 0 && !strings.Contains(out, "still run") {
		t.Fatalf("run-job exited with %d:\n%s", code, out)
	}

	if out, code := s.command("", "run-job", "limited"); code != 1 || !strings.Contains(out, "timed out after 1s") {
		t.Errorf("run-job exited with %d:\n%s", code, out)
	}
	s.awaitServiceProblem("limited", problems.JobFailed)
	s.ready(1)

	if p := s.awaitServiceProblem("unlimited", problems.JobMissed); !strings.Contains(p.Hint, "x-schedule.timeout") {
		t.Errorf("hint: %s", p.Hint)
	}
	hung := s.soleInstance("unlimited", state.Ready)
	s.onContainer("kill -s USR1", hung)
	s.successor(hung, state.Ready)
}

func TestDrainTimeStartsWhenNginxConfirms(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	binary, image := build(t)
	s := newSite(t, binary, "1m")
	s.name, s.Flags = "drained", append(s.Flags, "--nginx-reload")
	file := func(version string) string {
		// A release that cannot fail holds no reserve, so the drain starts without a verdict.
		return s.file(image, `WORK_MS: "0", VERSION: `+version, "    deploy: {update_config: {monitor: 1s, failure_action: continue}}") + "      drain: 1s\n"
	}
	if err := s.WriteCompose(file("v1")); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	s.event(state.EventReleaseHealthy, "revision 1")
	old := s.soleInstance("drained", state.Ready)
	_, end := s.lightLoad(demo.LoadOptions{Open: true, Rate: 20, Fresh: 1})

	// While the master process is stopped, its workers keep serving and no reload completes.
	text, err := os.ReadFile(filepath.Join(s.Dir, "nginx", "nginx.pid"))
	if err != nil {
		t.Fatal(err)
	}
	master, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	signal := func(sig syscall.Signal) {
		if err := syscall.Kill(master, sig); err != nil {
			t.Error(err)
		}
	}
	signal(syscall.SIGSTOP)
	defer signal(syscall.SIGCONT)
	s.deploys(file("v2"), 0, "revision 2", "--detach")
	s.event(state.EventInstanceDraining, old.Name)
	time.Sleep(4 * time.Second)
	if running := s.onContainer("inspect -f {{.State.Running}}", old); running != "true" {
		t.Error("the instance was stopped while nginx still routed to it")
	}
	signal(syscall.SIGCONT)
	s.ready(1)
	lossless(t, end())
}
