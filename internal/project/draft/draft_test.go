package draft_test

import (
	"fmt"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/project/draft"
	"github.com/supervisord/supervisord/internal/state"
)

func parsed(t *testing.T, text string) state.Spec {
	t.Helper()
	p, err := compose.Parse(t.Context(), "compose.yml", []byte(text), compose.Options{Dir: "/srv/shop"})
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return p.Spec
}

func TestANewFileIsValid(t *testing.T) {
	for _, image := range []string{"acme/backend:1.4", "nginx", "registry:5000/a/b.c@sha256:" + strings.Repeat("0", 64), "x/__:1", "acme/2048:1", "a/null"} {
		f := draft.New(draft.Options{Image: image, Port: 3000, Host: "api.example.com"})
		spec := parsed(t, string(f.Text))
		for name, s := range spec.Services {
			if s.Container.Image != image || s.Ingress.Port != 3000 || s.Autoscale.Max != 4 || s.Ingress.StickyCookie == "" {
				t.Errorf("%s: %+v", name, s)
			}
		}
	}
}

func TestANewNameStaysText(t *testing.T) {
	for _, name := range []string{"2048", "1.10", "true", "a:\n    privileged: true\n  b", "a #"} {
		var file struct{ Services yaml.Node }
		text := draft.New(draft.Options{Image: "a", Port: 80, Service: name}).Text
		err := yaml.Unmarshal(text, &file)
		if keys := file.Services.Content; err != nil || len(keys) != 2 || keys[0].Value != name || keys[0].ShortTag() != "!!str" {
			t.Errorf("%q: %v\n%s", name, err, text)
		}
	}
}

func TestFromAddsMissingKeys(t *testing.T) {
	const app = "  app:\n    image: acme/app:1\n"
	for _, tc := range []struct {
		name, services string
		options        draft.Options
		front          string
		port, max      int
		says           string
	}{
		{"the port that is published", app + "    ports: [\"8080:3000\"]\n", draft.Options{}, "app", 3000, 4, "app no longer publishes 8080:3000"},
		{"a list over several lines", app + "    ports:\n      - 443:3443\n      - target: 3000\n        published: 80\n    restart: always\n", draft.Options{}, "app", 3000, 4, "on container port 3000"},
		{"port 80 before others", app + "    ports: [\"3000:3000\"]\n  shop:\n    image: shop\n    ports: [\"80:8080\"]\n", draft.Options{}, "shop", 8080, 4, "shop receives web requests"},
		{"the operator knows better", app + "    ports: [\"3000:3000\"]\n", draft.Options{Port: 4000, Image: "acme/app:2"}, "app", 4000, 4, ""},
		{"data", app + "    expose: [\"3000\"]\n    volumes: [\"data:/data\"]\nvolumes: {data: }\n", draft.Options{}, "app", 3000, 0, "runs as a single instance"},
		{"source code", app + "    ports: [\"3000:3000\"]\n    volumes: [\".:/app\"]\n", draft.Options{}, "app", 3000, 0, "mounts the host directory /srv/shop"},
		{"a database", app + "    expose: [\"3000\"]\n  db:\n    image: postgres:16\n    ports: [\"5432:5432\"]\n", draft.Options{}, "app", 3000, 4, "db publishes 5432:5432 only on 127.0.0.1"},
		{"a site that is there", app + "    x-ingress: {hosts: [a.example.com], port: 5000}\n", draft.Options{}, "app", 5000, 0, "already has x-ingress"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			text := "# a comment\nservices:\n" + tc.services
			source := draft.Source{
				File: "compose.yml", Text: []byte(text), Project: &compose.Project{Spec: parsed(t, text)}, Options: compose.Options{Dir: "/srv/shop"},
			}
			f, err := draft.Convert(t.Context(), source, tc.options)
			if err != nil {
				t.Fatal(err)
			}
			s := parsed(t, string(f.Text)).Services[tc.front]
			most := 0
			if s.Autoscale != nil {
				most = s.Autoscale.Max
			}
			if s.Ingress == nil || s.Ingress.Port != tc.port || most != tc.max || len(s.Container.Ports) > 0 {
				t.Errorf("%+v\n%s", s, f.Text)
			}
			if s.Ingress != nil && (s.Ingress.StickyCookie != "") != (most > 0) {
				t.Errorf("sticky does not come with x-autoscale:\n%s", f.Text)
			}
			if notes := fmt.Sprint(f.Notes); !strings.Contains(notes, tc.says) {
				t.Errorf("it says %s", notes)
			}
			if tc.options.Image != "" && s.Container.Image != tc.options.Image {
				t.Errorf("the image is %s", s.Container.Image)
			}
			if !strings.HasPrefix(string(f.Text), "# a comment\n") {
				t.Errorf("the comment is gone:\n%s", f.Text)
			}
		})
	}
}
