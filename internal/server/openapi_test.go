package server_test

import (
	"context"
	"encoding/json"
	"go/scanner"
	"go/token"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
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

// documented returns the routes of the served OpenAPI document, which must be valid.
func documented(t *testing.T) []openapitest.Route {
	t.Helper()
	routes, err := openapitest.Load(t.Context(), ask(handler(apitest.New()), http.MethodGet, "/v1/openapi.json", "").Body.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	return routes
}

// Every pattern in the source must be documented, however it is registered.
func TestOpenAPICoversEveryRoute(t *testing.T) {
	var paths []string
	for _, r := range documented(t) {
		paths = append(paths, strings.TrimSuffix(r.String(), "{file}"))
	}
	own, _ := filepath.Glob("*.go")
	below, _ := filepath.Glob("*/*.go")
	pattern, found := regexp.MustCompile(`^"((?:GET|POST|PUT|PATCH|DELETE) /\S*)"$`), 0
	for _, name := range append(own, below...) {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile(name, -1, len(text)), text, nil, 0)
		for _, tok, literal := s.Scan(); tok != token.EOF && !strings.HasSuffix(name, "_test.go"); _, tok, literal = s.Scan() {
			if m := pattern.FindStringSubmatch(literal); m != nil {
				if found++; !slices.Contains(paths, strings.NewReplacer("{$}", "", "...}", "}").Replace(m[1])) {
					t.Errorf("%s: %s is not in the OpenAPI document", name, m[1])
				}
			}
		}
	}
	if found < len(paths) {
		t.Errorf("found %d patterns for %d documented routes", found, len(paths))
	}
}

// example is a request that succeeds in the cluster that exampleCluster returns.
type example struct {
	body string
	// prepare changes the cluster or the path parameters first. It may be nil.
	prepare func(b *apitest.Backend, params map[string]string)
}

// exampleCluster returns a cluster with something for each path parameter to refer to.
func exampleCluster(t *testing.T) (*apitest.Backend, map[string]string) {
	t.Helper()
	b, backups := backedUp(t)
	b.Alert()
	b.RunCompose()
	b.Must(
		state.RegisterHost{Name: "alpha", Server: "s1", Address: "10.0.0.1", CPUs: 8, Memory: 16 << 30, Version: "1.0.0", Format: state.Format},
		state.OpenCluster{Authority: state.Authority{Cert: "cert", Key: "key"}},
		state.AddToken{ID: "t1", Hash: "h", Expires: b.Now().Add(time.Hour), Hosts: 2},
		state.Admit{Token: "t1", Server: "s9", Host: "gamma", Serial: "5f", Expires: b.Now().Add(time.Hour)},
		state.AddAPIToken{Name: "old", Role: state.APIRead, Hash: "h", TTL: time.Hour},
		state.RecordAudit{Entries: []state.AuditEntry{{ID: "a", At: b.Now(), Who: "root", Action: "POST /v1/deploy", Status: 200}}},
	)
	for _, image := range []string{"acme/worker:1.5", "acme/worker:1.6"} {
		if _, err := b.Deploy(t.Context(), api.Deploy{Images: map[string]string{"worker": image}, By: "root"}); err != nil {
			t.Fatal(err)
		}
	}
	c, _ := b.Current()
	_, task, _ := c.TaskResults.First()
	return b, map[string]string{
		"services": "backend", "decisions": "backend", "logs": "backend",
		"instances": "backend-1", "hosts": "alpha", "backups": backups[0], "tasks": task.Task.ID,
		"tokens": "t1", "certificates": "5f", "revisions": "3", "diff": "4",
		"certs": "www.example.com", "runbooks": "host_lost", "ui": "page.html",
	}
}

func examples() map[string]example {
	const by = `{"by": "root"}`
	certify := func(b *apitest.Backend, _ map[string]string) { b.Certify() }
	pooled := func(b *apitest.Backend, _ map[string]string) { b.AddPool() }
	beta := func(b *apitest.Backend, params map[string]string) {
		b.Must(state.RegisterHost{Name: "beta", Server: "s2", Address: "10.0.0.2", CPUs: 8, Memory: 16 << 30, Format: state.Format})
		params["hosts"] = "beta"
	}
	listDomains := func(b *apitest.Backend, params map[string]string) {
		b.Certify()
		b.ListDomains()
		params["name"] = "served.test"
	}
	drained := func(b *apitest.Backend, params map[string]string) {
		beta(b, params)
		b.Must(state.DrainHost{Name: "beta"})
	}
	return map[string]example{
		"POST /v1/deploy":                    {body: `{"images": {"backend": "acme/backend:1.5"}}`},
		"POST /v1/deploy/dry-run":            {body: `{"images": {"backend": "acme/backend:1.5"}}`},
		"POST /v1/deploy/rehearse":           {body: `{"images": {"backend": "acme/backend:1.5"}}`},
		"GET /v1/domains/{name}":             {prepare: listDomains},
		"POST /v1/domains/acknowledge":       {prepare: listDomains},
		"POST /v1/images/check":              {body: `{}`},
		"GET /v1/revisions/{from}/diff/{to}": {},
		"POST /v1/rollback":                  {body: `{"revision": 3}`},
		"GET /v1/canary":                     {prepare: startCanary},
		"POST /v1/canary/promote":            {`{"force": true}`, startCanary},
		"POST /v1/canary/abort":              {by, startCanary},
		"POST /v1/services/{name}/scale":     {body: `{"count": 3}`},
		"POST /v1/services/{name}/stop":      {body: by},
		"POST /v1/services/{name}/start": {by, func(b *apitest.Backend, _ map[string]string) {
			b.Must(state.StopService{Service: "backend", By: "root"})
		}},
		"POST /v1/services/{name}/restart": {body: by},
		"POST /v1/services/{name}/purge":   {body: `{"path": "/"}`},
		"POST /v1/backups":                 {body: `{"service": "postgres"}`},
		"POST /v1/backups/{id}/verify":     {body: by},
		"POST /v1/backups/{id}/restore":    {body: `{"to": "database:copy"}`},
		"GET /v1/certs":                    {prepare: certify},
		"POST /v1/certs/{name}/renew":      {prepare: certify},
		"POST /v1/certs/{name}/import":     {`{"cert": "chain", "key": "key"}`, certify},
		"POST /v1/certs/rehearse":          {`{}`, certify},
		"POST /v1/silences":                {body: `{"subject": "backend", "seconds": 60, "by": "root"}`},
		"POST /v1/notify/test":             {body: `{}`},
		"POST /v1/hosts/{name}/drain":      {prepare: beta},
		"POST /v1/hosts/{name}/resume":     {prepare: drained},
		"POST /v1/hosts/{name}/remove":     {`{"force": true}`, drained},
		"GET /v1/hosts":                    {prepare: pooled},
		"POST /v1/hosts/rehearse":          {prepare: pooled},
		"POST /v1/maintenance":             {body: `{"dry_run": true}`},
		"POST /v1/tokens":                  {body: `{"hosts": 2}`},
		"POST /v1/takeover/adopt":          {body: `{"services": ["backend"], "by": "root"}`},
		"POST /v1/api-tokens":              {body: `{"name": "ci", "role": "deploy"}`},
		"DELETE /v1/api-tokens/{name}":     {prepare: func(_ *apitest.Backend, params map[string]string) { params["tokens"] = "old" }},
		"POST /v1/projects/{project}/remove": {by, func(b *apitest.Backend, params map[string]string) {
			b.AddProject("staging", state.ProjectOptions{})
			params["projects"] = "staging"
		}},

		"POST /v1/helpers/renew":                {},
		"POST /v1/sign-in/code":                 {},
		"DELETE /v1/sign-in":                    {},
		"DELETE /v1/sign-ins":                   {},
		"DELETE /v1/tokens/{id}":                {},
		"DELETE /v1/host-certificates/{serial}": {},
	}
}

func startCanary(b *apitest.Backend, _ map[string]string) {
	c, _ := b.Current()
	spec := apitest.ExampleSpec()
	s := spec.Services["backend"]
	s.Hash, s.Container.Image = "b2", "acme/backend:2"
	spec.Hash, spec.Services["backend"] = "canary", s
	b.Must(state.FinishRollout{Revision: c.Spec.Revision}, state.StartCanary{Spec: spec, Base: c.Spec.Revision, Share: 0.1, By: "root"})
}

// request returns a request from the loopback address. If ended is set, its context is
// canceled, so that a stream returns after what it has.
func request(t *testing.T, method, path, body, key string, ended bool) *http.Request {
	ctx, cancel := context.WithCancel(t.Context())
	if t.Cleanup(cancel); ended {
		cancel()
	}
	r := httptest.NewRequestWithContext(ctx, method, "http://127.0.0.1:9370"+path, strings.NewReader(body))
	r.RemoteAddr = "127.0.0.1:1234"
	r.Header.Set("Content-Type", "application/json")
	if key != "" {
		r.Header.Set("Authorization", "Bearer "+key)
	}
	return r
}

func respond(h http.Handler, r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// decoded returns the body of a successful response.
func decoded[T any](t *testing.T, w *httptest.ResponseRecorder) (body T) {
	t.Helper()
	if err := json.Unmarshal(w.Body.Bytes(), &body); err != nil || w.Code != http.StatusOK {
		t.Fatalf("%d %s: %v", w.Code, w.Body, err)
	}
	return body
}

// Every route is called. Those with an example must succeed, and the others may respond
// with an error, which must match the document too.
func TestResponsesMatchOpenAPI(t *testing.T) {
	unused := examples()
	for _, route := range documented(t) {
		e, mustSucceed := unused[route.String()]
		delete(unused, route.String())
		t.Run(route.String(), func(t *testing.T) {
			b, params := exampleCluster(t)
			if e.prepare != nil {
				e.prepare(b, params)
			}
			if e.body != "" {
				if err := route.CheckRequest([]byte(e.body)); err != nil {
					t.Errorf("request: %v", err)
				}
			}
			h := handler(b, func(o *server.Options) { o.Page = "http://127.0.0.1:9370/" })
			w := respond(h, request(t, route.Method, route.Fill(params), e.body, "", route.Streams()))
			if w.Code != http.StatusOK && mustSucceed {
				t.Errorf("status %d: %s", w.Code, w.Body)
			} else if w.Code != http.StatusOK {
				t.Logf("status %d: %s", w.Code, w.Body)
			}
			if err := route.CheckResponse(w.Code, w.Header().Get("Content-Type"), w.Body.Bytes()); err != nil {
				t.Errorf("response with status %d: %.1000v", w.Code, err)
			}
		})
	}
	for name := range unused {
		t.Errorf("there is an example for %s, which is not documented", name)
	}
}

func TestOpenAPIRejectsOtherResponses(t *testing.T) {
	routes := documented(t)
	whoami := routes[slices.IndexFunc(routes, func(r openapitest.Route) bool { return r.Path == "/v1/whoami" })]
	for body, valid := range map[string]bool{
		`{"role": "none", "kind": "anonymous", "require_token": false}`:            true,
		`{"role": "none", "kind": "anonymous"}`:                                    false,
		`{"role": "none", "kind": "anonymous", "require_token": "no"}`:             false,
		`{"role": "none", "kind": "anonymous", "require_token": false, "more": 1}`: false,
	} {
		if err := whoami.CheckResponse(http.StatusOK, "application/json", []byte(body)); (err == nil) != valid {
			t.Errorf("%s: got %v, want valid = %v", body, err, valid)
		}
	}
}
