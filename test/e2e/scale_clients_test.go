package e2e_test

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// growingService returns a service that runs testdata/runtimes/growing.js, with more keys.
func growingService(t *testing.T, name, image, keys string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/runtimes")); err != nil {
		t.Fatal(err)
	}
	node, err := filepath.EvalSymlinks(testenv.Tool(t, "node"))
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf(`  %s:
    image: %s
    entrypoint: [%s, /app/growing.js]
    volumes: [%s, "%s:/app:ro"]
    cpus: 0.5
    x-ingress: {hosts: [_], port: 4000, health: {path: /health}}
    %s
`, name, image, node, hostTools, dir, keys)
}

// Of 37 connections, 5 are spare and 10 are reserved for a rollout, which leaves enough for 2 full pools.
func TestScaleOutAllowsForPoolsThatGrow(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, image := build(t)
	s := runs(t, binary, fmt.Sprintf(`services:
  growing-pg:
    image: %s
    command: [postgres, -c, fsync=off, -c, max_connections=40]
    environment: {POSTGRES_HOST_AUTH_METHOD: trust, POSTGRES_PASSWORD: unused}
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 2s, retries: 100}
    x-database: {engine: postgres}
`, dbtest.PostgresImage(t))+growingService(t, "growing", image, `environment: {PGHOST: growing-pg}
    depends_on: {growing-pg: {condition: service_healthy}}
    x-autoscale: {min: 1, max: 6}`))
	s.name = "growing"
	s.event(state.EventReleaseHealthy, "revision 1", wait.Within(slowTimer))
	load, end := s.load(demo.LoadOptions{Open: true, Rate: 3})
	s.eventually("the small pool is measured", func() string {
		all, err := api.Data{Client: s.Client}.Databases(s.ctx)
		if err != nil || len(all.Databases) == 0 || len(all.Databases[0].Clients) == 0 || load.Snapshot().OK < 45 {
			return fmt.Sprintf("%+v, %v", all, err)
		}
		return ""
	}, wait.Within(slowTimer))
	if err := load.SetRate(70); err != nil {
		t.Fatal(err)
	}
	s.eventually("the connections bound the count", func() string {
		v := s.service()
		if v.Desired > 2 {
			t.Fatalf("%d instances: %s", v.Desired, v.Sentence)
		}
		if v.Phases.Ready < 2 || !strings.Contains(v.Sentence, "database growing-pg has connections for only 2") {
			return v.Sentence
		}
		return ""
	})
	if r := end(); r.NonOK[http.StatusInternalServerError] > 0 {
		t.Errorf("the database has rejected connections: %+v", r)
	}

	// An operator's count overrides the bound.
	s.succeeds("scale", "growing", "6")
	s.ready(7)
	_, end = s.load(demo.LoadOptions{Open: true, Rate: 110})
	s.eventually("status names the database first", func() string {
		status, err := s.Client.Status(s.ctx)
		if err != nil || len(status.Problems) == 0 || status.Problems[0].Key != problems.ConnectionsHigh {
			return fmt.Sprintf("%+v, %v", status.Problems, err)
		}
		return ""
	})
	s.succeeds("scale", "growing", "auto")
	s.eventually("the count goes back", func() string {
		if v := s.service(); v.Desired > 3 {
			return v.Sentence
		}
		return ""
	})
	t.Logf("%+v", end())
}

func TestScaleInCutsOffNoReportOrSession(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, image := build(t)
	const keys = "x-autoscale: {min: 1, max: 2, scale_in: {window: 2s, stabilization: 0s, cooldown: 1s}}"
	s := runs(t, binary, "services:\n"+growingService(t, "reports", image, keys))
	s.name = "reports"
	s.event(state.EventReleaseHealthy, "revision 1")
	s.succeeds("scale", "reports", "2")
	s.ready(2)
	var work sync.WaitGroup
	for range 2 {
		work.Go(func() {
			resp, err := http.Get("http://" + s.Public + "/report")
			if err != nil {
				t.Errorf("the report: %v", err)
			} else if err := resp.Body.Close(); err != nil || resp.StatusCode != http.StatusOK {
				t.Errorf("the report: %s, %v", resp.Status, err)
			}
		})
		// Each instance must get one of them.
		time.Sleep(time.Second)
	}
	scaleIn := func() {
		s.succeeds("scale", "reports", "auto")
		s.eventually("an instance drains", func() string {
			if v := s.service(); v.Phases.Draining == 0 {
				return v.Sentence
			}
			return ""
		})
		work.Wait()
	}
	scaleIn()

	s.succeeds("scale", "reports", "2")
	for _, i := range s.ready(2) {
		work.Go(func() {
			if out, code := s.in(nil, i.Name, "/bin/sleep", "20"); code != 0 {
				t.Errorf("the session in %s exited with %d: %s", i.Name, code, out)
			}
		})
	}
	time.Sleep(2 * time.Second)
	scaleIn()

	left := s.ready(1)[0]
	work.Go(func() {
		out, err := exec.CommandContext(s.ctx, binary, "exec", "--socket", s.Socket(), left.Name, "/bin/sleep", "600").CombinedOutput()
		if err == nil || !strings.Contains(string(out), left.Name+" was stopped") {
			t.Errorf("the session ended with %v: %s", err, out)
		}
	})
	time.Sleep(2 * time.Second)
	s.succeeds("stop", "reports")
	work.Wait()
}
