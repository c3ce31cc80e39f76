package redact_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/redact"
	"github.com/supervisord/supervisord/lbconfig"
)

const commit = "3f9a1c0b7d2e4f6a8b9c0d1e2f3a4b5c6d7e8f90"

func cluster() state.Cluster {
	c := state.New()
	c.Spec = state.Spec{Revision: 2, Project: "shop", Services: map[string]state.Service{"auth-service": {
		Name: "auth-service",
		Container: state.Container{
			Image: "shop:" + commit,
			Environment: []string{
				"DATABASE_URL=postgres://app:p%40ss-w0rd@db/app", "STRIPE_KEY=sk_live_abcdefghijkl", "PGPASSWORD=hunter2", "K=Zx81kQpL09aaB7cD4eF",
				`JWT_SECRET=a"b\c&d<e>-123`, "CONNECTION=Server=db;Password=in-a-string;", "PIN_SECRET=123456789",
				"NODE_ENV=production", "POSTGRES_PASSWORD=postgres", "TOKEN_TTL=31536000",
				"PASSWORD_FILE=/run/secrets/db", "COMMIT=" + commit, "AUTH_UPSTREAM=auth-service",
			},
			Command: []string{"sh", "-c", "redis-server --requirepass from-a-flag --port 6379"},
			Files: []state.File{
				{Path: "/run/secrets/db", Text: "from-a-file\n"},
				{Path: "/run/secrets/key", Text: "-----BEGIN PRIVATE KEY-----\nMIIEvQIBADANBgkqhkiG\n-----END PRIVATE KEY-----\n"},
				{Path: "/etc/app.yml", Text: "listen: 0.0.0.0:4000\npassword: \"from-a-config\"\n"},
			},
		},
		Ingress: &lbconfig.Ingress{RequestHeaders: map[string]string{"Authorization": "Bearer from-a-header"}},
	}}}
	c.Spec.Inputs = &state.Inputs{
		Variables: []state.Variable{{Name: "SMTP_PASS", Value: "from-a-variable"}, {Name: "TAG", Value: commit}},
		Files: []state.InputFile{
			{Kind: state.InputSecret, Data: []byte("from-the-project\n")},
			{
				Kind: state.InputKey,
				Data: []byte("[default]\naws_secret_access_key = from/a+key\nregion = eu-central-1\n"),
			},
		},
	}
	old := state.Spec{Services: map[string]state.Service{"web": {Container: state.Container{Environment: []string{"API_KEY=rotated-since"}}}}}
	c.Releases = c.Releases.Put(state.ReleaseKey(1), state.Release{Revision: 1, Spec: old})
	return c
}

func TestSecretsAreRedacted(t *testing.T) {
	s := redact.Of(cluster())
	for _, secret := range []string{
		"p%40ss-w0rd", "p@ss-w0rd", "sk_live_abcdefghijkl", "hunter2", "Zx81kQpL09aaB7cD4eF",
		`a"b\c&d<e>-123`, `a\"b\\c&d<e>-123`, "in-a-string", "123456789",
		"from-a-flag", "from-a-file", "MIIEvQIBADANBgkqhkiG", "from-a-config",
		"from-a-header", "rotated-since", "from-a-variable", "from-the-project", "from/a+key",
	} {
		if got := s.Text("x=" + secret + "; " + secret); got != "x=[redacted]; [redacted]" {
			t.Errorf("%s: got %q", secret, got)
		}
		document, err := json.Marshal(map[string]any{"reason": []string{"a " + secret}, "size": 123456789})
		if got := string(s.JSON(document, true)); err != nil || got != `{"reason":["a [redacted]"],"size":123456789}` {
			t.Errorf("%s in JSON: got %s, %v", secret, got, err)
		}
	}
}

func TestOrdinaryTextIsUnchanged(t *testing.T) {
	s := redact.Of(cluster())
	for _, text := range []string{
		"postgres in production", "eu-central-1", "31536000", "open /run/secrets/db",
		"shop:" + commit, "auth-service-1", "0.0.0.0:4000", "port 6379", "12:00:00.0123456789Z",
		"ssh://deploy@web1", "https://example.com:8443/users/a@example.com", "http://[::1]:80/a@b",
		"registry.example.com:5000/app@sha256:ab", "s3://bucket: ask ops@example.com",
	} {
		if got := s.Text(text); got != text {
			t.Errorf("%q became %q", text, got)
		}
	}
}

func TestURLPasswordsAreRedacted(t *testing.T) {
	for text, want := range map[string]string{
		`url "http://u:pw@host/x": invalid`:      `url "http://u:[redacted]@host/x": invalid`,
		"redis://:pw@cache":                      "redis://:[redacted]@cache",
		"amqp://u:a/b@c#d@mq and amqp://v:e@mq":  "amqp://u:[redacted]@mq and amqp://v:[redacted]@mq",
		"smtp://me@example.com:pw@mail":          "smtp://me@example.com:[redacted]@mail",
		"http://a:80,http://u:pw@b":              "http://a:80,http://u:[redacted]@b",
		"https://abcdefghij0123456789xy@git/a.b": "https://[redacted]@git/a.b",
	} {
		if got := (redact.Secrets{}).Text(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestTruncatedSecretsAreRedacted(t *testing.T) {
	s := redact.Of(cluster())
	const text = "«…fghijkl and sk_live_abc…»"
	if got := s.Truncated(text); got != "«…[redacted] and [redacted]…»" {
		t.Errorf("got %q", got)
	}
	if got := s.Text(text); got != text {
		t.Errorf("Text confirms a guessed prefix: %q", got)
	}
	if got := s.Except("/v1/services/hunter2").Text("hunter2 from-a-file"); got != "hunter2 [redacted]" {
		t.Errorf("Except: got %q", got)
	}
}

func TestJSONOmitsOutput(t *testing.T) {
	const document = `{"a":"503: «body \"x\"»; again","b":"cut: «bo","c":"kept"}`
	if got := string((redact.Secrets{}).JSON([]byte(document), false)); got != `{"a":"503; again","b":"cut","c":"kept"}` {
		t.Errorf("got %s", got)
	}
	if got := string((redact.Secrets{}).JSON([]byte(document), true)); got != document {
		t.Errorf("with output: got %s", got)
	}
}

func TestCommandsAreRedacted(t *testing.T) {
	const text = "failed: hunter2"
	record := &state.BackupRecord{Missing: map[string]string{"s3://b": text}}
	cmds := []state.Command{
		state.Fail{Reason: text}, state.ReportHealth{Unhealthy: text}, state.ReportSlowStart{Reason: text}, state.InstanceResized{Problem: text},
		state.Note{Event: state.Event{Detail: text}}, state.FailCertOrder{Error: text}, state.FinishTask{Record: record},
		state.RaiseAlert{Alert: state.Alert{Summary: text}}, state.UpdateAlert{Alert: state.Alert{Hint: text}},
		state.OrderDomain{Fail: &state.FailCertOrder{Error: text}},
	}
	data, err := state.Encode(state.Proposal{Commands: redact.Commands(cluster(), cmds)})
	if err != nil || bytes.Count(data, []byte("failed: [redacted]")) != len(cmds) {
		t.Errorf("got %s, %v", data, err)
	}
	if record.Missing["s3://b"] != text || cmds[0] != (state.Fail{Reason: text}) {
		t.Error("the caller's commands were modified")
	}
}

func TestLogIsRedacted(t *testing.T) {
	var out bytes.Buffer
	log := redact.Logger(slog.New(slog.NewJSONHandler(&out, nil)), func() (state.Cluster, <-chan struct{}) { return cluster(), nil })
	log.With("a", "hunter2").WithGroup("g").Info("hunter2", "err", errors.New("hunter2"),
		slog.Group("h", "args", []string{"hunter2"}), "names", []string{"web"})
	if text := out.String(); strings.Count(text, redact.Mark) != 4 || !strings.Contains(text, `"names":["web"]`) {
		t.Errorf("got %s", text)
	}
}

func TestLineWriterJoinsWrites(t *testing.T) {
	var out strings.Builder
	w := redact.LineWriter{To: &out, Secrets: func() redact.Secrets { return redact.Of(cluster()) }}
	for _, p := range []string{"a hun", "ter2\nb from-a", "-file"} {
		if n, err := w.Write([]byte(p)); n != len(p) || err != nil {
			t.Fatal(n, err)
		}
	}
	if err := w.Flush(); err != nil || out.String() != "a [redacted]\nb [redacted]" {
		t.Errorf("got %q, %v", out.String(), err)
	}
}
