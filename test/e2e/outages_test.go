package e2e_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/browsertest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// outages returns the problems that the file from broken causes, as "key
// subject".
func outages() []string {
	return []string{
		"service_down service outage-crash", "rollout_paused revision 1", "error_ratio service outage-web", "latency service outage-web",
		"service_at_max service outage-web", "site_rejected service outage-site", "metric_unknown service outage-metric",
		"certificate_missing certificate outage-tls.test", "database_down database outage-db", "host_memory host demo", "notification_failing receiver nobody",
	}
}

// broken returns a compose file with many faults, each raised after one second,
// and the same file without the faults.
func broken(image, dir, hooks string) (with, without string) {
	fault := strings.NewReplacer("IMAGE", image, "DIR", dir, "HOOKS", hooks)
	text := fault.Replace(`services:
  outage-web:
    image: IMAGE
    environment: {WORK_MS: "1", FAIL: "0.5", WAIT: 300ms}
    deploy: {resources: {limits: {cpus: "0.1", memory: 64M}}}
    x-autoscale: {min: 1, max: 1, requests: {per_instance: 2/s}}
    x-ingress: {hosts: [outage-web.test], port: 4000}
  outage-crash:
    image: IMAGE
    environment: {WORK_MS: "wrong"}
  outage-site:
    image: IMAGE
    x-ingress: {hosts: [outage-site.test], port: 4000, nginx: DIR/outage-site.conf}
  outage-metric:
    image: IMAGE
    x-autoscale: {min: 1, max: 2, metric: {path: /nothing, port: 4000, name: jobs, per_instance: 10}}
  outage-tls:
    image: IMAGE
    x-ingress: {hosts: [outage-tls.test], port: 4000, tls: manual}
x-supervisor:
  databases: [{name: outage-db, engine: postgres, address: "127.0.0.1:1"}]
  status_page: {title: Outages, host: outage-status.test, services: {outage-web: Shop, outage-crash: Search}}
  alerts:
    service_down: {for: 1s}
    service_incomplete: {for: 1s}
    error_ratio: {for: 1s}
    latency: {above: 100ms, for: 1s}
    service_at_max: {for: 1s}
    metric_unknown: {for: 1s}
    certificate_missing: {for: 1s}
    database_down: {for: 1s}
    host_memory: {above: 1%, for: 1s}
    notification_failing: {for: 1s}
  notify:
    receivers:
      hook: {type: webhook, url: "HOOKS/hook", events: [problems]}
      nobody: {type: webhook, url: "http://127.0.0.1:1", events: [problems]}
`)
	right := strings.NewReplacer(`FAIL: "0.5", WAIT: 300ms`, `FAIL: "0"`, "per_instance: 2/s}", "per_instance: 2000/s}", `WORK_MS: "wrong"`, `WORK_MS: "1"`,
		", nginx: "+dir+"/outage-site.conf", "", "path: /nothing, port: 4000, name: jobs", "path: /metrics, port: 4000, name: backend_requests_total", ", tls: manual", "",
		"  databases: [{name: outage-db, engine: postgres, address: \"127.0.0.1:1\"}]\n", "", "above: 1%", "above: 99.9%", `nobody: {type: webhook, url: "http://127.0.0.1:1"`, `nobody: {type: webhook, url: "`+hooks+`/nobody"`)
	return text, right.Replace(text)
}

// ask sends a request to nginx with the given hostname.
func (s *site) ask(host, path string) (status int, body string) {
	r, err := http.NewRequestWithContext(s.ctx, http.MethodGet, "http://"+s.Public+path, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	r.Host = host
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		return 0, err.Error()
	}
	return answer.StatusCode, string(text)
}

// raised returns the active alerts, as "key subject".
func (s *site) raised() []string {
	all, err := api.GetAlerts(s.ctx, s.Client)
	if err != nil {
		return []string{err.Error()}
	}
	var names []string
	for _, a := range all.Alerts {
		names = append(names, a.Key+" "+a.Subject)
	}
	return names
}

// Many kinds of outages happen concurrently and are then resolved.
func TestAlertsForServiceOutagesAreSentOnce(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	box := &inbox{got: map[string][]string{}}
	binary, image := build(t)
	s := newSite(t, binary, "1s")
	if err := os.WriteFile(filepath.Join(s.Dir, "outage-site.conf"), []byte("no_such_directive on;\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	with, without := broken(image, s.Dir, box.webhooks(t))
	if err := s.WriteCompose(with); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	clients := make(chan struct{})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for tick := time.NewTicker(100 * time.Millisecond); ; {
			select {
			case <-clients:
				tick.Stop()
				return
			case <-tick.C:
				go s.ask("outage-web.test", "/")
			}
		}
	}()
	t.Cleanup(func() { close(clients); <-ended })

	s.awaitRaised(outages())
	// The status page is cached for a minute.
	s.eventually("wait until the status page shows the outage", func() string {
		status, page := s.ask("outage-status.test", "/")
		if strings.Contains(page, "outage-") {
			t.Fatalf("the status page names a service: %s", page)
		}
		if status != http.StatusOK || !strings.Contains(page, "Search was down from") {
			return fmt.Sprint(status, page)
		}
		if status, badge := s.ask("outage-status.test", "/badge/search.svg"); status != http.StatusOK || !strings.Contains(badge, "Search: down") {
			return fmt.Sprint(status, badge)
		}
		return ""
	}, wait.Within(slowTimer))

	if err := s.WriteCompose(without); err != nil {
		t.Fatal(err)
	}
	s.clears(box, outages())
}

// awaitRaised waits until the problems are raised and checks that they are shown.
func (s *site) awaitRaised(all []string) {
	s.t.Helper()
	// A host is reported as lost only after the time that a reboot takes.
	s.eventually("wait until all outages are raised", func() string {
		there := s.raised()
		return strings.Join(slices.DeleteFunc(slices.Clone(all), func(name string) bool { return slices.Contains(there, name) }), ", ")
	}, wait.Within(slowTimer))
	s.shown(all)
}

// clears waits until the problems are cleared and the receiver has been
// notified exactly once of the start and end of each.
func (s *site) clears(box *inbox, all []string) {
	s.t.Helper()
	// A crash loop ends after a calm minute, and its alert may take another minute to clear.
	s.eventually("wait until all are cleared", func() string {
		there := s.raised()
		return strings.Join(slices.DeleteFunc(slices.Clone(all), func(name string) bool { return !slices.Contains(there, name) }), ", ")
	}, wait.Within(slowTimer))
	for _, name := range all {
		key, subject, _ := strings.Cut(name, " ")
		for _, kind := range []string{"problem_raised", "problem_cleared"} {
			// The webhook is notified shortly after the event.
			s.eventually("wait until the receiver is told of "+name, func() string {
				n := box.times(s.t, kind, key, subject)
				if n > 1 {
					s.t.Fatalf("%s of %s came %d times", kind, name, n)
				}
				return []string{"it is not", ""}[n]
			})
		}
	}
}

// shown waits until status, the metrics and the web UI show all outages. It
// polls because a crash-looping service is not down at every moment.
func (s *site) shown(all []string) {
	s.t.Helper()
	lacking := func(what string, shows func() func(key, subject string) bool) {
		s.t.Helper()
		s.eventually("wait until "+what, func() string {
			is := shows()
			return strings.Join(slices.DeleteFunc(slices.Clone(all), func(name string) bool {
				key, subject, _ := strings.Cut(name, " ")
				return is(key, subject)
			}), ", ")
		})
	}
	mild := map[string]bool{}
	lacking("status has them", func() func(key, subject string) bool {
		status, err := s.Client.Status(s.ctx)
		if err != nil {
			s.t.Fatal(err)
		}
		return func(key, subject string) bool {
			return slices.ContainsFunc(status.Problems, func(p problems.Problem) bool {
				mild[key] = p.Severity == state.SeverityInfo
				return string(p.Key) == key && p.Subject == subject
			})
		}
	})
	lacking("the metrics have them", func() func(key, subject string) bool {
		answer, err := http.Get("http://" + s.API + "/metrics/cluster")
		if err != nil {
			s.t.Fatal(err)
		}
		defer answer.Body.Close()
		metrics, err := io.ReadAll(answer.Body)
		if err != nil {
			s.t.Fatal(err)
		}
		return func(key, _ string) bool {
			return strings.Contains(string(metrics), fmt.Sprintf("supervisord_problem{key=%q,", key))
		}
	})
	tab := browsertest.Open(s.t, "http://"+s.API+"/")
	// A tab that stays open would report errors when the test restarts the daemon.
	defer tab.Close()
	lacking("the page shows them", func() func(key, subject string) bool {
		page := browsertest.Call[string](tab, `() => document.body.outerHTML`)
		// Each problem in the web UI links to its runbook. Informational
		// problems are not shown.
		return func(key, _ string) bool { return mild[key] || strings.Contains(page, "runbooks/"+key+`"`) }
	})
}

// times returns the number of webhook notifications for a problem.
func (b *inbox) times(t testing.TB, kind, key, subject string) (n int) {
	t.Helper()
	for _, text := range b.of("hook", "") {
		var m struct{ Events []state.Event }
		if err := json.Unmarshal([]byte(text), &m); err != nil {
			t.Fatal(err)
		}
		for _, e := range m.Events {
			if e.Alert != nil && string(e.Kind) == kind && e.Alert.Key == key && e.Alert.Subject == subject {
				n++
			}
		}
	}
	return n
}
