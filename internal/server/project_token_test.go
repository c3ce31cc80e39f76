package server_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/openapitest"
	"github.com/supervisord/supervisord/supervisor/api"
)

func (d daemon) projectToken(role state.APIRole, projects string) string {
	d.t.Helper()
	c, _ := d.Current()
	body := fmt.Sprintf(`{"name": "t%d", "role": %q, "projects": %q}`, c.Index, role, projects)
	return decoded[api.AccessToken](d.t, ask(d.socket, http.MethodPost, "/v1/api-tokens", body)).Token
}

// foreignMarkers returns strings that only the cluster, the main project and the project vault have.
func foreignMarkers() []string {
	return []string{
		"vault", "acme", "backend", "worker", "postgres-1", `"name":"postgres"`, `"service":"postgres"`, "example.com",
		"s3://b", `"ops"`, "gamma", "listening", "172.18.", apitest.Secret,
	}
}

// otherProjects returns the state of the main project and of vault as text.
func otherProjects(t *testing.T, d daemon) string {
	c, _ := d.Current()
	var text strings.Builder
	for _, project := range []string{"", "vault"} {
		only := c.Only(project)
		only.Index, only.Time, only.LastEvent, only.ProjectChanges = 0, apitest.Epoch(), 0, 0
		only.Projects, only.Access.Audit = state.Table[state.Project]{}, state.Table[state.AuditEntry]{}
		if err := json.NewEncoder(&text).Encode(only); err != nil {
			t.Fatal(err)
		}
	}
	return text.String()
}

// naming returns the path parameters with another service and project.
func naming(params map[string]string, project, service string) map[string]string {
	params = maps.Clone(params)
	params["projects"], params["instances"], params["revisions"], params["diff"] = project, service+"-1", "1", "1"
	params["services"], params["decisions"], params["logs"] = service, service, service
	return params
}

func TestProjectTokenOnEveryRoute(t *testing.T) {
	d, params := withProjects(t)
	deploy, read := d.projectToken(state.APIDeploy, "pr-*,acme"), d.projectToken(state.APIRead, "pr-*")
	before := otherProjects(t, d)
	forDeployRole := []string{
		"POST /v1/deploy", "POST /v1/deploy/dry-run", "POST /v1/images", "POST /v1/images/check", "POST /v1/rollback",
		"POST /v1/services/{name}/scale", "POST /v1/services/{name}/stop", "POST /v1/services/{name}/start",
		"POST /v1/services/{name}/restart", "POST /v1/services/{name}/purge", "POST /v1/projects/{project}/remove",
		"GET /v1/revisions/{revision}", "GET /v1/rollback/plan", "POST /v1/deploy/rehearse", "GET /v1/readiness/pages",
	}
	forReadRole := regexp.MustCompile(`^GET /v1/(status|projects|services|instances|databases|decisions|series|events|logs|` +
		`pulls|readiness$|revisions$|revisions/\{from|backups$|tasks|volumes|certs|alerts)|^\w+ /v1/sign-in(/code)?$`)
	queries := []string{
		"", "project=*", "project=acme", "project=vault", "project=pr-1&project=vault", "project=pr-2&after=0",
		"project=pr-1&after=0", "project=pr-1&nginx=true", "project=pr-1&host=alpha", "service=vault.web",
		"project=pr-1&service=web,postgres&service=web+vault.web", "project=pr-1&nginx=true&instance=backend-1,vault.web-1",
	}
	// A response may repeat the request's names with the project's prefix, or quote an invalid parameter.
	repeated := strings.NewReplacer("pr-1.backend", "", "pr-2.backend", "", "pr-1.vault", "", "pr-2.vault", "", "pr-*,acme", "",
		"backend-1,vault.web-1", "")
	routes := documented(t)
	// The removal comes last, so that the other routes have a project to work on.
	at := slices.IndexFunc(routes, func(r openapitest.Route) bool { return r.Path == "/v1/projects/{project}/remove" })
	for _, route := range slices.Concat(routes[:at], routes[at+1:], routes[at:at+1]) {
		if route.Role == "none" {
			continue
		}
		body := cmp.Or(strings.NewReplacer("acme/", "", "backend", "web").Replace(examples()[route.String()].body), "{}")
		send := func(key, path string) *httptest.ResponseRecorder {
			if strings.HasSuffix(route.Path, "/preview") && strings.Contains(path, "?") {
				// Simulating the default period is slow.
				path += "&from=" + apitest.Epoch().Format(time.RFC3339)
			}
			w := respond(d.tcp, request(t, route.Method, path, body, key, route.Streams()))
			text := repeated.Replace(w.Body.String())
			for _, found := range foreignMarkers() {
				if strings.Contains(text, found) {
					t.Errorf("%s %s reveals %q: %.2000s", route.Method, path, found, text)
				}
			}
			return w
		}
		own := route.Fill(naming(params, "pr-1", "web"))
		readable := forReadRole.MatchString(route.String())
		for key, allowed := range map[string]bool{read: readable, deploy: readable || slices.Contains(forDeployRole, route.String())} {
			if w := send(key, own+"?project=pr-1"); (w.Code != http.StatusForbidden) != allowed {
				t.Errorf("%s: got %d %.200s, want allowed = %v", route, w.Code, w.Body, allowed)
			}
		}
		paths := []string{own, route.Fill(naming(params, "acme", "backend")), route.Fill(naming(params, "vault", "vault.web"))}
		session := d.session(deploy)
		for _, path := range slices.Compact(paths) {
			send(session, path+"?project=vault")
			for _, query := range queries {
				send(deploy, path+"?"+query)
			}
		}
		if otherProjects(t, d) != before {
			t.Fatalf("%s has changed another project or the cluster", route)
		}
	}
}

func TestProjectTokenCannotUseForeignIDs(t *testing.T) {
	d, params := withProjects(t)
	key := d.projectToken(state.APIDeploy, "pr-*")
	instance := fetch[api.Instance](d, "/v1/instances/backend-1").ID
	for _, path := range []string{"/v1/tasks/" + params["tasks"], "/v1/instances/" + instance + "/history", "/v1/revisions/3"} {
		d.expect(http.StatusOK, fileToken, http.MethodGet, path, "")
		d.expect(http.StatusNotFound, key, http.MethodGet, path+"?project=pr-1", "")
	}
	for path, body := range map[string]string{
		"/v1/backups/" + params["backups"] + "/restore": `{"to": "service:db"}`, "/v1/deploy": `{"text": "a", "restore": {}}`,
	} {
		d.expect(http.StatusForbidden, key, http.MethodPost, path+"?project=pr-1", body)
	}
}

// uploads records the names of uploaded images.
type uploads struct{ names chan string }

func (uploads) KnownLayers(context.Context, string, []string) (bool, int, error) {
	return false, 0, nil
}

func (u uploads) ReceiveImage(_ context.Context, name string, _ io.Reader) error {
	u.names <- name
	return nil
}

func TestProjectTokenRunsAPreview(t *testing.T) {
	const tag = ":git-0123456789ab"
	d, ctx, received := newDaemon(t, upgraded()), t.Context(), make(chan string, 10)
	d.expect(http.StatusOK, fileToken, http.MethodPost, "/v1/deploy", `{"images": {"worker": "pr-7.taken`+tag+`"}}`)
	backend := d.API()
	backend.UploadBackend = uploads{received}
	h, err := server.Handler(backend, server.Options{Log: quiet(), Now: d.Now, Audit: d.trail})
	if err != nil {
		t.Fatal(err)
	}
	c := client(t, api.Target{URL: serve(t, h).URL, Token: d.projectToken(state.APIDeploy, "pr-*")}).InProject("pr-7")
	for name, want := range map[string]error{
		"pr-7.web": nil, "pr-7.taken": api.ErrForbidden, "pr-70.web": api.ErrForbidden, "acme/backend": api.ErrForbidden,
		"supervisord-relay": api.ErrForbidden, "pr-7.example.com/web": api.ErrForbidden,
	} {
		_, checked := c.CheckImage(ctx, api.ImageQuery{Image: name + tag})
		if _, err := c.UploadImage(ctx, name+tag, strings.NewReader("")); !errors.Is(err, want) || !errors.Is(checked, want) {
			t.Errorf("%s: got %v and %v, want %v", name, checked, err, want)
		}
	}
	if len(received) != 1 {
		t.Errorf("received %d images, want 1", len(received))
	}
	preview := c.WithProjectOptions(state.ProjectOptions{Expire: new(time.Hour), Idle: new(time.Minute)})
	if _, err := preview.Deploy(ctx, api.Deploy{Text: "privileged: true"}); err == nil {
		t.Error("the deploy was not restricted")
	}
	for n, text := range []string{"one", "two"} {
		if got, err := preview.Deploy(ctx, api.Deploy{Text: text}); err != nil || got.Release.Revision != uint64(n+1) {
			t.Fatalf("deploy: got %+v, %v", got, err)
		}
	}
	if _, err := c.Rollback(ctx, api.Rollback{Revision: 1, WithData: true}); !errors.Is(err, api.ErrForbidden) {
		t.Errorf("rollback with data: %v", err)
	}
	if got, err := c.Rollback(ctx, api.Rollback{Revision: 1}); err != nil || got.Release.Revision != 3 {
		t.Errorf("rollback: got %+v, %v", got, err)
	}
	if got, err := c.Scale(ctx, "web", new(2)); err != nil || got.Name != "pr-7.web" || got.Desired != 2 {
		t.Errorf("scale: got %+v, %v", got, err)
	}
	all, err := c.Projects(ctx)
	if err != nil || len(all.Projects) != 1 || all.Projects[0].ExpireSeconds != 3600 || all.Projects[0].IdleSeconds != 60 {
		t.Errorf("projects: got %+v, %v", all, err)
	}
	got, err := c.RemoveProject(ctx, "pr-7", api.RemoveProject{})
	if err != nil || got.State != api.ProjectRemoving || !slices.Equal(got.WaitingFor, []string{"alpha"}) {
		t.Errorf("remove: got %+v, %v", got, err)
	}
	trail := fmt.Sprint(fetch[api.Audit](d, "/v1/audit"))
	if !strings.Contains(trail, "side_project=pr-7 project=true expire=1h0m0s idle=1m0s new_revision=1") {
		t.Errorf("the audit trail lacks the deploy: %s", trail)
	}
}

func TestProjectTokenIsToldWhatADeniedRequestNeeds(t *testing.T) {
	d, _ := withProjects(t)
	key := d.projectToken(state.APIDeploy, "pr-*")
	for path, want := range map[string]string{
		"/v1/backups":           "select one of them with --project",
		"/v1/backups?project=*": "requires a token that was created without --projects",
	} {
		w := respond(d.tcp, request(t, http.MethodGet, path, "", key, false))
		if w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: got %d %s, want %q", path, w.Code, w.Body, want)
		}
	}
}

// An SSH connection ends at the socket.
func TestProjectTokenAppliesOnTheSocket(t *testing.T) {
	d, _ := withProjects(t)
	limited, unlimited := d.projectToken(state.APIDeploy, "pr-*"), d.projectToken(state.APIRead, "")
	for _, test := range []struct {
		token, path string
		want        int
	}{
		{limited, "/v1/revisions?project=pr-1", http.StatusOK},
		{limited, "/v1/revisions?project=vault", http.StatusForbidden},
		{limited, "/v1/revisions", http.StatusForbidden},
		{"svd_revoked", "/v1/revisions/1?project=pr-1", http.StatusForbidden},
		{"svd_revoked", "/v1/api-tokens", http.StatusOK},
		{unlimited, "/v1/api-tokens", http.StatusOK},
		{"a join token", "/v1/revisions/1?project=pr-1", http.StatusOK},
	} {
		if w := respond(d.socket, request(t, http.MethodGet, test.path, "", test.token, false)); w.Code != test.want {
			t.Errorf("%s with %.12s: got %d %.200s, want %d", test.path, test.token, w.Code, w.Body, test.want)
		} else if w.Code == http.StatusForbidden && !strings.Contains(w.Body.String(), "unset SUPERVISORD_TOKEN") {
			t.Errorf("%s with %.12s: %s does not name the variable", test.path, test.token, w.Body)
		}
	}
}
