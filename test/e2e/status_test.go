package e2e_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// prints waits until the output of a command contains text.
func (s *site) prints(text string, args ...string) (code int) {
	s.t.Helper()
	s.eventually(fmt.Sprintf("wait for %q from %v", text, args), func() (out string) {
		if out, code = s.command("", args...); strings.Contains(out, text) {
			return ""
		}
		return "got: " + out
	})
	return code
}

// request sends five requests per second, whose clients give up after two seconds, until stop is called.
func (s *site) request(path string) (stop func()) {
	ctx, cancel := context.WithCancel(s.ctx)
	client := http.Client{Timeout: 2 * time.Second}
	var clients sync.WaitGroup
	clients.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
			clients.Go(func() {
				if response, err := client.Get("http://" + s.Public + path); err == nil {
					response.Body.Close()
				}
			})
		}
	})
	stop = func() { cancel(); clients.Wait() }
	s.t.Cleanup(stop)
	return stop
}

func TestStatusFollowsClients(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	build(t)
	for name, path := range map[string]string{"erring": "/status/500", "hanging": "/hang"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := startDepot(t, buildApp(t), "services:\n  "+name+`:
    image: IMAGE
    x-ingress: {hosts: [_], port: 4000, health: {path: /up}}
`, 1)
			// The alert is never due, so it cannot be what changes the status.
			d.must(d.WriteCompose(d.text + "  alerts: {error_ratio: {for: 1h}}\n"))
			d.event(state.EventReleaseHealthy, "revision 2")
			began, stop := time.Now(), d.request(path)
			if code := d.prints("of requests to "+name+" fail", "status", "--check"); code == 0 {
				t.Error("status --check exits with code 0")
			}
			out, _ := d.command("", "status")
			t.Logf("after %s:\n%s", time.Since(began), out)
			if h, err := d.Client.Monitoring(d.ctx); err != nil || h.Overall == "healthy" {
				t.Errorf("the API reports %s: %v", h.Overall, err)
			}
			stop()
			d.request("/up")
			// The failed requests have to leave the window of the error ratio.
			d.eventually("the problem ends", func() string {
				if out, _ := d.command("", "status"); strings.Contains(out, "of requests to") {
					return out
				}
				return ""
			}, wait.Within(slowTimer))
		})
	}
}

func TestKilledWorkersAndPrunedJobImagesAreReported(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	build(t)
	registry := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(registry.Close)
	d := startDepot(t, toolImage(t), `services:
  hungry:
    image: IMAGE
    command: [sh, -c, "while sleep 3; do tail /dev/zero; done"]
    mem_limit: 32M
    memswap_limit: 32M
    stop_grace_period: 1s
`, 1)
	worker, image := d.container("hungry"), registry.Listener.Addr().String()+"/report:1"
	id := d.docker("commit", "--pause=false", worker, image)
	job := "services:\n  yearly: {image: " + image + ", x-schedule: \"0 0 29 2 *\"}\n"
	d.must(d.WriteCompose(strings.Replace(d.text, "services:\n", job, 1)))
	d.event(state.EventReleaseHealthy, "revision 2")
	d.docker("image", "rm", "--force", id)

	d.event(state.EventProcessKilled, "hungry-1")
	d.prints("processes of hungry are repeatedly killed", "status")
	d.prints("the next run of yearly needs it", "status")
	if now := d.container("hungry"); now != worker {
		t.Errorf("container %s was replaced by %s", worker, now)
	}
}

func TestRemovedInstancesLeaveTheirLogsButNoNetwork(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	build(t)
	d := startDepot(t, toolImage(t), `services:
  chatty:
    image: IMAGE
    command: [sh, -c, "trap 'echo first is leaving; exit' TERM; echo started; while sleep 1; do :; done"]
    stop_grace_period: 1m
    networks: [first]
    deploy: {replicas: 2, endpoint_mode: vip}
networks: {first: {}}
`, 2)
	d.prints("chatty-1 | started", "logs", "chatty")
	d.prints("chatty-2 | started", "logs", "chatty")
	d.runs(0, "", "scale", "chatty", "1")
	d.serves(1)
	d.runs(0, "chatty-2 | first is leaving", "logs", "chatty-2")
	d.must(d.WriteCompose(strings.ReplaceAll(d.text, "first", "second")))
	d.event(state.EventReleaseHealthy, "revision 2")
	// A network that is in use is tried again after a minute.
	d.eventually("the old network is removed", func() string {
		return d.docker("network", "ls", "--quiet", "--filter", "name="+d.project+"_first")
	}, wait.Within(slowTimer))
	d.serves(1)

	d.must(d.Stop())
	d.must(d.Start(d.ctx))
	d.prints("chatty-1 | first is leaving", "logs", "chatty")
	d.prints("chatty-2 | first is leaving", "logs", "chatty", "--since", "24h")
	if out, code := d.command("", "logs", "chatty-9"); code == 0 {
		t.Errorf("an unknown instance has a log: %s", out)
	}
}
