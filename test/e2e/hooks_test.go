package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func TestHooksRunAndDownStopsDependentsFirst(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	binary, image := build(t)
	dir := t.TempDir()
	service := func(name, stopping string, keys ...string) string {
		script := fmt.Sprintf("trap '%s; echo %s stopped >>/log/order; exit 0' TERM; touch /dev/shm/up; while :; do sleep 0.1; done",
			stopping, name)
		keys = append(keys, "user: '0'", "restart: always", "stop_grace_period: 2m",
			"healthcheck: {test: [CMD, /bin/test, -e, /dev/shm/up], interval: 200ms, start_period: 5m}")
		mount := "volumes: [{type: bind, source: " + dir + ", target: /log, x-shared: any}, "
		return strings.Replace(scriptService(name, image, script, keys...), "volumes: [", mount, 1)
	}
	file := func(postStart string) string {
		return "services:\n" + service("queue", ":") + service("worker", "sleep 3", "depends_on: [queue]",
			"post_start: [{command: [/bin/sh, -c, '"+postStart+"'], environment: {API_TOKEN: hunter2hunter2}}]",
			"pre_stop: [{command: [/bin/sh, -c, 'echo quiet >>order'], working_dir: /log}]")
	}
	s := runs(t, binary, file("echo warm >>/log/order"))
	s.event(state.EventReleaseHealthy, "revision 1")
	s.succeeds("down", "--yes")
	if got, err := os.ReadFile(filepath.Join(dir, "order")); err != nil || string(got) != "warm\nquiet\nworker stopped\nqueue stopped\n" {
		t.Errorf("got %q, %v", got, err)
	}

	s.succeeds("start", "queue", "worker")
	s.deploys(file("echo denied $$API_TOKEN; exit 3"), 1, "its post_start hook failed: /bin/sh exited with code 3")
	if events := s.succeeds("events"); !strings.Contains(events, "denied") || strings.Contains(events, "hunter2") {
		t.Errorf("invariant: the events must have the hook's output without its secret:\n%s", events)
	}
}
