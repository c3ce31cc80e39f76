package e2e_test

import (
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// fixedPort is a service that publishes a fixed host port.
const fixedPort = `  kiosk:
    image: %s
    environment: {WORK_MS: "%s"}
    ports: ["%s:4000"]
`

// slowStart is a stateful service whose startup takes longer than it may later
// be unresponsive.
const slowStart = `  ledger:
    image: %s
    environment: {START_DELAY: 5s}
    volumes: [ledger:/data]
    x-ingress: {hosts: [ledger.test], port: 4000, health: {path: /admin/monitoring/health, every: 1s}}
volumes: {ledger: {}}
`

// Containers are stopped and restarted with docker, including twice in a row
// and during a rollout.
func TestManualContainerStopIsNotAFailure(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, image := build(t)
	s := newSite(t, binary, "1s")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := l.Addr().String()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	file := func(work string) string {
		// Use names that no other test uses, since another test's container
		// would not count as a failure either.
		counter := strings.Replace(s.file(image, "WORK_MS: \""+work+"\"", rolling), "  backend:", "  counter:", 1)
		return counter + fmt.Sprintf(fixedPort, image, work, address) + fmt.Sprintf(slowStart, image)
	}
	if err := s.WriteCompose(file("5")); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	const all = 6 + 1 + 1
	s.ready(all)
	s.event(state.EventReleaseHealthy, "revision 1")
	answers := func() {
		t.Helper()
		s.eventually("the fixed port answers", func() string {
			answer, err := http.Get("http://" + address + "/admin/monitoring/health")
			if err != nil {
				return err.Error()
			}
			return strings.TrimPrefix(answer.Status, "200 OK") + closed(answer)
		})
	}
	answers()
	first := func(service string) api.Instance {
		now := s.ready(all)
		return now[slices.IndexFunc(now, func(i api.Instance) bool { return i.Service == service })]
	}
	byHand := func(i api.Instance, command string) {
		t.Helper()
		if out, err := rig.Docker(s.ctx, command, i.Container); err != nil {
			// If the machine stalls for seconds, the instance is replaced
			// before it is back.
			t.Logf("docker %s %s: %s %v", command, i.Name, out, err)
		}
	}

	for _, service := range []string{"counter", "counter", "kiosk", "kiosk"} {
		byHand(first(service), "restart")
	}
	ledger := first("ledger")
	byHand(ledger, "restart")
	s.eventually("the slow service answers", func() string {
		a, err := (&sites{s, ""}).ask("ledger.test", "/")
		if err != nil || a.status != http.StatusOK {
			return fmt.Sprint(a.status, err)
		}
		return ""
	})
	if now := first("ledger"); now.Container != ledger.Container {
		t.Errorf("%s was replaced while it started again", ledger.Name)
	}
	byHand(first("kiosk"), "stop")
	s.event(state.EventInstanceFailed, "after docker stop or docker kill")
	s.ready(all)
	answers()

	done := make(chan string, 1)
	go func() {
		out, code := s.command(file("6"), "deploy", "-f", "-")
		done <- fmt.Sprintf("%s\nexit code %d", out, code)
	}()
	s.event(state.EventSpecAccepted, "revision 2 is active")
	stopped := 0
	for stopped < 2 {
		for _, i := range s.instances() {
			if i.Service == "counter" && i.Phase == state.Ready && !i.Outdated && stopped < 2 {
				byHand(i, []string{"stop", "restart"}[stopped])
				stopped++
			}
		}
	}
	if out := <-done; !strings.Contains(out, "revision 2 is healthy") {
		t.Errorf("the release failed: %s", out)
	}
	s.ready(all)
	answers()
	told, err := s.Client.EventsAfter(s.ctx, 0, 1000)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range told.Events {
		if e.Kind == state.EventInstanceFailed && (e.Failures > 0 || !strings.Contains(e.Reason, "after docker stop or docker kill")) {
			t.Errorf("it counts as a failure: %s", e.Message)
		}
	}
}

func closed(answer *http.Response) string {
	if err := answer.Body.Close(); err != nil {
		return err.Error()
	}
	return ""
}
