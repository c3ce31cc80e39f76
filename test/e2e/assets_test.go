package e2e_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// pageViews counts the outcomes of loading a page and then its script.
type pageViews struct {
	// scripts maps the path of a script to the number of times that it was served.
	scripts map[string]int
	// missing counts the scripts that got a 404 in time, and late counts the views that
	// took too long for a script to be guaranteed.
	missing, late int
	failures      []string
}

func (s *site) getPath(path string) (status int, body string, err error) {
	req, err := http.NewRequestWithContext(s.ctx, http.MethodGet, "http://"+s.Public+path, nil)
	if err != nil {
		return 0, "", err
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text), err
}

// viewPages runs browsers that request a script 200 ms after its page, until the returned
// function is called.
func (s *site) viewPages() (stop func() pageViews) {
	ctx, cancel := context.WithCancel(s.ctx)
	views := pageViews{scripts: map[string]int{}}
	var mu sync.Mutex
	var browsers sync.WaitGroup
	view := func() {
		start := time.Now()
		status, script, err := s.getPath("/page")
		if err == nil && status == http.StatusOK {
			time.Sleep(200 * time.Millisecond)
			status, _, err = s.getPath(script)
		}
		mu.Lock()
		defer mu.Unlock()
		switch {
		case err == nil && status == http.StatusOK:
			views.scripts[script]++
		case err != nil || status != http.StatusNotFound:
			views.failures = append(views.failures, fmt.Sprint(script, ": ", status, " ", err))
		case time.Since(start) > agent.AssetGrace:
			views.late++
		default:
			views.missing++
		}
	}
	browsers.Go(func() {
		for ctxtime.Sleep(ctx, 20*time.Millisecond) == nil {
			browsers.Go(view)
		}
	})
	stop = func() pageViews {
		cancel()
		browsers.Wait()
		return views
	}
	s.t.Cleanup(func() { stop() })
	return stop
}

// Each build of the application serves only its own script.
func TestPagesKeepTheirAssets(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	binary, _ := build(t)
	image := buildApp(t)
	for name, flags := range map[string][]string{"assets-lua": nil, "assets-reload": {"--nginx-reload"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			file := func(build string) string {
				return fmt.Sprintf(`services:
  %s:
    image: %s
    environment: {BUILD: %s}
    deploy: {replicas: 3, update_config: {monitor: 1s}}
    x-ingress: {hosts: [_], port: 4000, health: {path: /up, every: 1s}}
`, name, image, build)
			}
			s := newSite(t, binary, "1s")
			s.name, s.Flags = name, flags
			if err := s.WriteCompose(file("a")); err != nil {
				t.Fatal(err)
			}
			if err := s.Start(s.ctx); err != nil {
				t.Fatal(err)
			}
			s.ready(3)
			s.event(state.EventReleaseHealthy, "revision 1")

			stop := s.viewPages()
			s.deploys(file("b"), 0, "")
			s.serves(3, "BUILD=b")
			checkViews(t, "rollout", stop())

			stop = s.viewPages()
			s.deploys(file("c"), 0, "the canary receives", "--canary", "30%")
			s.eventually("the canary serves a page", func() string {
				if _, script, err := s.getPath("/page"); script != "/assets/app-c.js" {
					return fmt.Sprint(script, err)
				}
				return ""
			})
			time.Sleep(2 * time.Second)
			if out, code := s.command("", "abort"); code != 0 {
				t.Fatalf("abort exited with %d: %s", code, out)
			}
			s.serves(3, "BUILD=b")
			checkViews(t, "aborted canary", stop())

			if status, body, err := s.getPath("/assets/none.js"); status != http.StatusNotFound || body != "404 page not found\n" {
				t.Errorf("a missing script: %d %q, %v; want the application's 404 page", status, body, err)
			}
		})
	}
}

func checkViews(t *testing.T, during string, v pageViews) {
	t.Helper()
	t.Logf("%s: served %v, 404 %d, 404 after the grace period %d", during, v.scripts, v.missing, v.late)
	if v.missing > 0 || len(v.failures) > 0 || len(v.scripts) != 2 {
		t.Errorf("%s: want the scripts of both builds and no failure, got %+v", during, v)
	}
}
