package e2e_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/openapitest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// Every secret starts with marker, so that a truncated one is found too. Containers print
// outputMarker, which only callers who may read logs may see.
const (
	marker       = "Mk7q"
	outputMarker = "container-output"
)

// leakyProject has a secret in every kind of input.
const leakyProject = `
x-leaky: &leaky
  image: IMAGE
  stop_grace_period: 1s
  env_file: [app.env]
  environment:
    LEAK: "1"
    DATABASE_URL: postgres://app:${DB_PASSWORD}@db/app
    API_KEY: Mk7q-literal
    RANDOM: Mk7qGenerated0123456789
  secrets: [from_file, from_variable]
  configs: [{source: settings, target: /config}]
  labels: {auth.token: Mk7q-label}
services:
  leaky-web:
    <<: *leaky
    command: [serve, --password=Mk7q-argument]
    x-autoscale: {min: 1, max: 2, sample_every: 1s, metric: {command: [/app, fail], per_instance: 10}}
    x-ingress:
      hosts: [_]
      port: 4000
      request_headers: {X-Api-Key: "${K}"}
      nginx: ./web.conf
      health: {path: /up, every: 1s, headers: {X-Health-Key: Mk7q-health}}
  leaky-crash:
    <<: *leaky
    command: [fail]
  leaky-job:
    <<: *leaky
    command: [fail]
    x-schedule: "0 0 1 1 *"
  leaky-data:
    <<: *leaky
    command: [serve]
    volumes: ["data:/data"]
    x-backup: {engine: command, dump: [/app, fail], restore: [/app, fail], to: [DIR/backups]}
volumes: {data: {}}
secrets:
  from_file: {file: ./secret.txt}
  from_variable: {environment: SIGNING}
configs:
  settings: {content: "password=${CONFIG_PASSWORD}"}
x-supervisor:
  alerts: {metric_unknown: {for: 0s}, instances_unhealthy: {for: 0s}}
  notify:
    receivers:
      hook: {type: webhook, url: "HOOKS/hook", events: [problems, deploys, backups]}
      chat: {type: slack, url_file: DIR/chat.url, events: [problems, deploys, backups]}
      mail: {type: email, server: "MAIL", security: none, from: svd@example.com, to: [ops@example.com], events: [problems, deploys, backups]}
      broken: {type: webhook, url_file: DIR/hook.url, secret_file: DIR/hook.key}
`

// leaky is a site that runs leakyProject.
type leaky struct {
	*site
	box     *inbox
	project string
	// tokens maps a role to a token.
	tokens map[string]string
}

// Everything that can fail does, and no secret appears anywhere.
func TestSecretsStaySecret(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	l := startLeaky(t)
	l.failEverything()
	l.searchRoutes()
	for _, receiver := range receivers() {
		l.search("notifications to "+receiver, l.received(receiver), marker, outputMarker)
	}
	l.searchFiles("nginx", func(mode fs.FileMode) bool { return mode&0o044 != 0 })
	if err := l.Stop(); err != nil {
		t.Fatal(err)
	}
	l.search("the daemon's log", l.log.String(), marker, l.tokens["admin"], l.tokens["read"])
	l.searchFiles("state", func(fs.FileMode) bool { return true })
}

func startLeaky(t *testing.T) *leaky {
	binary, _ := build(t)
	l := &leaky{site: newSite(t, binary, "1s"), box: &inbox{got: map[string][]string{}}, tokens: map[string]string{"none": ""}}
	// This receiver fails, and repeats its request like a debugging proxy.
	broken := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, fmt.Sprint(r.URL, " ", r.Header.Get("Authorization")), http.StatusBadRequest)
	}))
	t.Cleanup(broken.Close)
	l.put(".env", "DB_PASSWORD=Mk7q-in-url\nK=Mk7q-header\nSIGNING=Mk7q-variable\nCONFIG_PASSWORD=Mk7q-config\n")
	l.put("app.env", "SESSION_SECRET=Mk7q-env-file\n")
	l.put("secret.txt", "Mk7q-secret-file\n")
	l.put("web.conf", "add_header X-Unused '' always;\nset $api_key Mk7q-header;\n")
	l.put("hook.url", strings.Replace(broken.URL, "://", "://user:Mk7q-hook@", 1)+"/services/Mk7q-hook-path\n")
	l.put("hook.key", "Mk7q-hook-key\n")
	hooks := l.box.webhooks(t)
	l.put("chat.url", hooks+"/chat\n")
	l.project = strings.NewReplacer("IMAGE", buildApp(t), "DIR", l.Dir, "HOOKS", hooks, "MAIL", l.box.mailServer(t)).Replace(leakyProject)
	l.put(filepath.Base(l.Compose()), l.project)
	if err := l.Start(l.ctx); err != nil {
		t.Fatal(err)
	}
	l.event(state.EventInstanceReady, "leaky-web")
	l.event(state.EventInstanceReady, "leaky-data")
	for _, role := range []string{"read", "deploy", "admin"} {
		out, code := l.command("", "api-token", "create", role, "--role", role)
		if l.tokens[role], _, _ = strings.Cut(out, "\n"); code != 0 || !strings.HasPrefix(out, "svd_") {
			t.Fatalf("create a token: exit code %d: %s", code, out)
		}
	}
	return l
}

func receivers() []string { return []string{"hook", "chat", "mail"} }

// received returns a receiver's notifications on one line, because mail is wrapped.
func (l *leaky) received(receiver string) string {
	return strings.Join(strings.Fields(strings.ReplaceAll(strings.Join(l.box.of(receiver, ""), " "), "=\n", "")), " ")
}

// put replaces a file of the project.
func (l *leaky) put(name, text string) {
	l.t.Helper()
	file := filepath.Join(l.Dir, name)
	if err := os.WriteFile(file+".new", []byte(text), 0o600); err != nil {
		l.t.Fatal(err)
	}
	if err := os.Rename(file+".new", file); err != nil {
		l.t.Fatal(err)
	}
}

// fails runs a command that must fail, and searches its output, which ends up in CI logs.
func (l *leaky) fails(stdin string, args ...string) {
	l.t.Helper()
	out, code := l.command(stdin, args...)
	if code == 0 {
		l.t.Errorf("%s succeeded: %s", args, out)
	}
	l.search(fmt.Sprint("the output of ", args), out, marker)
}

func (l *leaky) failEverything() {
	l.answers()
	l.event(state.EventInstanceLog, outputMarker)
	l.event(state.EventProblemRaised, "/app exited with code 1: «"+outputMarker)
	l.fails("", "backup", "now", "leaky-data")
	l.event(state.EventBackupFailed, outputMarker)
	for _, receiver := range receivers() {
		l.eventually("wait for the notifications to "+receiver, func() string {
			if text := l.received(receiver); !strings.Contains(text, "/app exited with code 1") || !strings.Contains(text, "dump command exited with code 1") {
				return text + " lacks the metric or the backup"
			}
			return ""
		})
	}
	l.fails("", "notify", "test", "broken")
	l.command("", "run-job", "leaky-job")
	l.event(state.EventInstanceLog, "leaky-job")

	l.eventually("break the health check", func() string {
		if response, _ := l.get("http://"+l.Public+"/break", "", false); response.StatusCode != http.StatusOK {
			return response.Status
		}
		return ""
	})
	l.event(state.EventInstanceUnhealthy, "503 Service Unavailable: «"+outputMarker+" [redacted]")

	l.put("web.conf", "gzip Mk7q-header;\n")
	l.put(filepath.Base(l.Compose()), l.project+"# The directives have changed.\n")
	l.event(state.EventSiteRejected, "[redacted]")

	for _, edit := range []struct{ old, new, reported string }{
		{`url: "http://`, `url: "ftp://user:Mk7q-rejected@`, "receivers.hook.url"},
		{"x-supervisor:\n", "x-supervisor:\n  backup: {s3: {endpoint: \"http://user:Mk7q/s3@127.0.0.1:1\"}}\n", "s3.endpoint"},
		{"env_file: [app.env]", "env_file: [app.env]\n  annotations:\n    NEW_PASSWORD=Mk7q-no-dash", "annotations"},
		{"Mk7q-literal", "*Mk7q-alias", "invalid YAML"},
		{"Mk7q-literal", "!Mk7q-tag", "environment: not supported"},
		{`X-Api-Key: "${K}"`, `X-Api-Key: "Mk7q-new\nheader"`, "x-ingress.request_headers"},
		{"{environment: SIGNING}", "{environment: Mk7q-pasted}", "from_variable.environment"},
		{"max: 2", `max: "${K}"`, "x-autoscale.max"},
		{"stop_grace_period: 1s", `stop_grace_period: "${K}"`, "stop_grace_period"},
	} {
		text := strings.Replace(l.project, edit.old, edit.new, 1)
		l.fails(text, "deploy", "-f", "-")
		l.put(filepath.Base(l.Compose()), text)
		l.event(state.EventSpecRejected, edit.reported)
	}
	l.put("app.env", "NEW_SECRET=\"Mk7q-unterminated\n")
	l.put(filepath.Base(l.Compose()), l.project+"# edited\n")
	l.event(state.EventSpecRejected, "app.env")
}

// get returns a response with its body. Of an event stream, it reads the existing events.
func (l *leaky) get(url, token string, stream bool) (*http.Response, []byte) {
	l.t.Helper()
	last := "no event"
	if stream {
		events, err := l.Client.LatestEvents(l.ctx, 1)
		if err != nil {
			l.t.Fatal(err)
		}
		url, last = url+"?after=0", fmt.Sprintf("id: %d\n", events.LastEvent)
	}
	r, err := http.NewRequestWithContext(l.ctx, http.MethodGet, url, nil)
	if err != nil {
		l.t.Fatal(err)
	}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		l.t.Fatal(err)
	}
	defer response.Body.Close()
	var body bytes.Buffer
	for lines := bufio.NewReader(response.Body); ; {
		line, err := lines.ReadString('\n')
		if body.WriteString(line); err == io.EOF || line == last {
			return response, body.Bytes()
		}
		if err != nil {
			l.t.Fatal(err)
		}
	}
}

// searchRoutes reads every route with every role, and checks the responses against the
// OpenAPI document.
func (l *leaky) searchRoutes() {
	_, document := l.get("http://"+l.API+"/v1/openapi.json", "", false)
	routes, err := openapitest.Load(l.ctx, document)
	if err != nil {
		l.t.Fatal(err)
	}
	events, err := l.Client.EventsAfter(l.ctx, 0, state.MaxEvents)
	if err != nil {
		l.t.Fatal(err)
	}
	task := events.Events[slices.IndexFunc(events.Events, func(e state.Event) bool { return e.Kind == state.EventBackupFailed })].Object
	sawOutput := false
	for _, route := range routes {
		var paths []string
		for _, i := range l.instances() {
			paths = append(paths, route.Fill(map[string]string{
				"services": i.Service, "logs": i.Service, "decisions": i.Service, "instances": i.Name, "hosts": i.Host,
				"tasks": task, "diff": "2", "ui": "page.html", "runbooks": "crash_loop",
			}))
		}
		slices.Sort(paths)
		for _, path := range slices.Compact(paths) {
			for role, token := range l.tokens {
				// Administrators can read the compose file and unredacted logs.
				if route.Method != http.MethodGet || (role == "admin" && (route.Path == "/v1/revisions/{revision}" || strings.HasPrefix(path, "/v1/logs"))) {
					continue
				}
				response, body := l.get("http://"+l.API+path, token, route.Streams())
				if err := route.CheckResponse(response.StatusCode, response.Header.Get("Content-Type"), body); err != nil {
					l.t.Errorf("%s as %s does not match the OpenAPI document: %.500v", path, role, err)
				}
				l.search(path+" as "+role, string(body), marker, l.tokens["admin"])
				if role == "none" {
					l.search(path+" without a token", string(body), outputMarker)
				}
				sawOutput = sawOutput || (role == "read" && strings.HasPrefix(path, "/v1/logs") && bytes.Contains(body, []byte("API_KEY=[redacted]")))
			}
		}
	}
	if !sawOutput {
		l.t.Error("the read role did not get the redacted logs")
	}
}

// searchFiles searches the files below a directory whose mode is selected.
func (l *leaky) searchFiles(dir string, selected func(fs.FileMode) bool) {
	searched := 0
	err := filepath.Walk(filepath.Join(l.Dir, dir), func(name string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() && selected(info.Mode()) {
			var data []byte
			data, err = os.ReadFile(name)
			searched++
			l.search(name, string(data), marker, l.tokens["admin"])
		}
		if os.IsNotExist(err) {
			// A generation of nginx's configuration was removed meanwhile.
			return nil
		}
		return err
	})
	if err != nil || searched == 0 {
		l.t.Errorf("searched %d files in %s: %v", searched, dir, err)
	}
}

func (l *leaky) search(where, text string, forbidden ...string) {
	l.t.Helper()
	for _, secret := range forbidden {
		if at := strings.Index(text, secret); at >= 0 {
			l.t.Errorf("invariant: %s: %d times, first in %q", where, strings.Count(text, secret), text[max(0, at-150):min(len(text), at+50)])
		}
	}
}
