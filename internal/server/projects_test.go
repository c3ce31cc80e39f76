package server_test

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// withProjects returns exampleCluster with the preview pr-1 and the project vault, whose web is down.
func withProjects(t *testing.T) (daemon, map[string]string) {
	b, params := exampleCluster(t)
	b.AddProject("pr-1", state.ProjectOptions{Expire: new(time.Hour), Idle: new(time.Minute)})
	b.AddProject("vault", state.ProjectOptions{})
	c, _ := b.Current()
	for i := range c.Of("vault.web") {
		b.Must(state.Fail{ID: i.ID, Reason: "vault is locked"})
	}
	b.Must(
		state.RaiseAlert{Alert: state.Alert{
			Key: "service_down", Subject: "service vault.web", Project: "vault", Severity: state.SeverityError, Summary: "down",
		}},
		state.SilenceAlerts{Subject: "service worker", For: time.Hour, By: "root"},
	)
	b.SetLocal(func(l *api.Local) {
		l.Links = []api.Link{{Service: "vault.db"}, {Service: "worker"}}
		l.Databases = append(l.Databases, api.Database{Name: "vault.db", Instance: "vault.db-1", Host: "alpha"})
	})
	b.Report(api.HealthReport{At: b.Now(), Overall: api.Healthy, Components: []api.Component{
		{Name: "database:postgres-1", Status: api.Healthy}, {Name: "certificates", Status: api.Healthy, Detail: "api.example.com"},
		{Name: "database:vault.db-1", Status: api.Unhealthy}, {Name: "image:vault/web:1", Status: api.Degraded},
	}})
	return newDaemon(t, b), params
}

func fetch[T any](d daemon, path string) T {
	d.t.Helper()
	return decoded[T](d.t, ask(d.socket, http.MethodGet, path, ""))
}

func TestListsHaveTheSelectedProjects(t *testing.T) {
	d, _ := withProjects(t)
	for _, path := range []string{
		"/v1/services", "/v1/instances", "/v1/decisions", "/v1/events", "/v1/events/stream", "/v1/logs", "/v1/alerts",
		"/v1/databases", "/admin/monitoring/health", "/admin/monitoring/health/history", "/v1/series", "/v1/revisions",
	} {
		for query, want := range map[string]bool{"": false, "acme": false, "pr-1": false, "vault": true, "*": true} {
			if query == "*" && (path == "/v1/series" || path == "/v1/revisions") {
				continue
			}
			w := respond(d.socket, request(t, http.MethodGet, path+"?after=0&project="+query, "", "", strings.HasSuffix(path, "stream")))
			if body := w.Body.String(); strings.Contains(body, "vault") != want || strings.Contains(body, "event: gap") || w.Code/100 == 4 {
				t.Errorf("%s in %q: got %d %.1000s, want vault = %v", path, query, w.Code, body, want)
			}
		}
	}
	status := fetch[api.Status](d, "/v1/status")
	if status.SideProjects != 2 || status.Hosts[0].Instances != len(fetch[api.Instances](d, "/v1/instances?project=*").Instances) {
		t.Errorf("got %d side projects and the hosts %+v", status.SideProjects, status.Hosts)
	}
	if status.Hosts = nil; strings.Contains(fmt.Sprint(status), "vault") {
		t.Errorf("the main project's status has a side project: %+v", status)
	}
	all := fetch[api.Projects](d, "/v1/projects").Projects
	if len(all) != 3 || !all[0].Main || all[1].State != api.ProjectHealthy || all[2].State != api.ProjectDegraded {
		t.Errorf("got %+v", all)
	}
	metrics := ask(d.socket, http.MethodGet, "/metrics/cluster", "").Body.String()
	for pattern, want := range map[string]bool{
		`serving_instances\{service="pr-1.web"\} 1`: true, `_project_problem\{.*project="vault"`: true, `supervisord_problem\{.*vault`: false,
	} {
		if regexp.MustCompile(pattern).MatchString(metrics) != want {
			t.Errorf("metrics: want a match of %s = %v", pattern, want)
		}
	}
}

func TestProjectSelection(t *testing.T) {
	d, params := withProjects(t)
	restore := "POST /v1/backups/" + params["backups"] + "/restore?project=pr-1"
	for _, c := range []struct {
		request, body string
		status        int
		contains      string
	}{
		{"GET /v1/services/web?project=pr-1", "", 200, `"name":"pr-1.web"`},
		{"GET /v1/services/pr-1.web?project=pr-1", "", 200, `"name":"pr-1.web"`},
		{"GET /v1/services/pr-1.web", "", 200, `"name":"pr-1.web"`},
		{"GET /v1/events?service=pr-1.web,backend", "", 200, `"service":"pr-1.web"`},
		{"GET /v1/logs?project=pr-1&instance=web-1", "", 200, "pr-1.web has started"},
		{"GET /v1/decisions/web/at?project=pr-1", "", 200, "pr-1.web"},
		{"GET /v1/services/backend?project=pr-1", "", 404, "not found"},
		{"GET /v1/logs/pr-1.web?project=acme", "", 404, "not found"},
		{"GET /v1/series?project=pr-1&service=1", "", 404, "not found"},
		{"GET /v1/status?project=pr-2", "", 404, `project \"pr-2\" not found`},
		{"GET /v1/status?project=PR_2", "", 400, "lowercase"},
		{"GET /v1/hosts?project=pr-2", "", 200, "alpha"},
		{"GET /v1/takeover?project=pr-1", "", 409, "only the main project"},
		{"POST /v1/deploy?project=pr-1", `{"canary": 0.1}`, 409, "only the main project"},
		{"POST /v1/deploy?project=", deployImage, 400, "expected one name"},
		{"POST /v1/deploy?project=pr-1;expire=1h", deployImage, 400, "query"},
		{"POST /v1/deploy?project=*", deployImage, 400, "one project"},
		{"POST /v1/deploy?project=acme&expire=1h", deployImage, 400, "only to a side project"},
		{"POST /v1/deploy?project=pr-1&expire=soon", "{}", 400, "expected a duration"},
		{"POST /v1/deploy/dry-run?project=pr-2", `{"text": "a"}`, 200, "pr-2.web"},
		{"POST /v1/projects/acme/remove", "{}", 409, "cannot be removed"},
		{"POST /v1/silences?project=vault", `{"subject": "web", "seconds": 60, "by": "a"}`, 200, "silenced_until"},
		{"POST /v1/silences?project=vault", `{"subject": "service_down", "seconds": 60, "by": "a"}`, 404, "service_down"},
		{restore, "{}", 409, "belongs to another project"},
		{restore, `{"to": "service:db"}`, 200, "service:pr-1.db"},
	} {
		method, path, _ := strings.Cut(c.request, " ")
		if w := ask(d.socket, method, path, c.body); w.Code != c.status || !strings.Contains(w.Body.String(), c.contains) {
			t.Errorf("%s: got %d %.300s, want %d with %s", c.request, w.Code, w.Body, c.status, c.contains)
		}
	}
	// A shorter lifetime deletes data, which is more than a change of images.
	d.expect(http.StatusForbidden, d.token("ci", state.APIDeploy), http.MethodPost, "/v1/deploy?project=pr-1&expire=1s", `{"pull": true}`)
}

func TestSleepInStatus(t *testing.T) {
	d, _ := withProjects(t)
	d.Advance(2 * time.Minute)
	d.Must(state.SleepService{Service: "pr-1.web", Project: true, Why: "1m without requests"})
	status := fetch[api.Status](d, "/v1/status?project=pr-1")
	if status.Project.State != api.ProjectAsleep || status.Services[0].State != api.ServiceAsleep || status.Project.Problems != 0 {
		t.Errorf("got %+v with %+v and %+v", status.Project, status.Services, status.Problems)
	}
	why := func() string { return fetch[api.Explanation](d, "/v1/decisions/pr-1.web").Sentence }
	if got := why(); got != "pr-1.web is asleep after 1m without requests" {
		t.Errorf("asleep: got %q", got)
	}
	d.Must(state.WakeService{Service: "pr-1.web", Why: "a request"})
	if got := why(); !strings.HasSuffix(got, "woken by a request") {
		t.Errorf("awake: got %q", got)
	}
}
