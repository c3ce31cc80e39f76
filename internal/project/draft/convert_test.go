package draft_test

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
	"github.com/rogpeppe/go-internal/txtar"

	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/project/draft"
)

var update = flag.Bool("update", false, "rewrite the expected results")

func source(t *testing.T, text []byte, files fstest.MapFS) draft.Source {
	t.Helper()
	src := draft.Source{File: "compose.yml", Dir: "/srv/shop", Text: text, Options: compose.Options{Dir: "/srv/shop", FS: files, Unconverted: true}}
	if files["srv/shop/override.yml"] != nil {
		src.Options.Overrides = []string{"/srv/shop/override.yml"}
	}
	var err error
	if src.Project, err = compose.Parse(t.Context(), src.File, text, src.Options); err != nil {
		t.Fatal(err)
	}
	return src
}

// result returns the converted file with its notes and warnings, or the error.
func result(t *testing.T, src draft.Source, o draft.Options) string {
	t.Helper()
	f, err := draft.Convert(t.Context(), src, o)
	if err != nil {
		return fmt.Sprintf("error: %v\n", err)
	}
	src.Options.Overrides, src.Options.Unconverted = nil, false
	p, err := compose.Parse(t.Context(), src.File, f.Text, src.Options)
	if err != nil {
		t.Fatalf("%v\n%s", err, f.Text)
	}
	out := string(f.Text)
	for _, note := range f.Notes {
		out += "note: " + note + "\n"
	}
	for _, w := range p.Warnings {
		out += "warning: " + w.Key + ": " + w.Text + "\n"
	}
	return out
}

// Each archive has the options as its comment, a project, and the expected
// result as its last file.
func TestConvert(t *testing.T) {
	archives, err := filepath.Glob("testdata/*.txtar")
	if err != nil || len(archives) == 0 {
		t.Fatalf("no archives: %v", err)
	}
	for _, name := range archives {
		t.Run(filepath.Base(name), func(t *testing.T) {
			a, err := txtar.ParseFile(name)
			if err != nil {
				t.Fatal(err)
			}
			var o draft.Options
			if err := json.Unmarshal(a.Comment, &o); err != nil && len(a.Comment) > 0 {
				t.Fatal(err)
			}
			if a.Files[len(a.Files)-1].Name != "result" {
				a.Files = append(a.Files, txtar.File{Name: "result"})
			}
			files := fstest.MapFS{}
			for _, f := range a.Files {
				files["srv/shop/"+f.Name] = &fstest.MapFile{Data: f.Data}
			}
			got, want := result(t, source(t, a.Files[0].Data, files), o), &a.Files[len(a.Files)-1].Data
			if *update {
				*want = []byte(got)
				if err := os.WriteFile(name, txtar.Format(a), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			if diff := cmp.Diff(string(*want), got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
			for _, f := range files {
				f.Data = append([]byte("\ufeff"), f.Data...)
			}
			if diff := cmp.Diff(got, result(t, source(t, a.Files[0].Data, files), o)); diff != "" {
				t.Errorf("with byte order marks (-want +got):\n%s", diff)
			}
		})
	}
}

func TestConvertReadsAnyFormatting(t *testing.T) {
	const text = "services:\n  web:\n    image: acme/web:1\n    ports: [\"80:3000\"]\n"
	for name, text := range map[string]string{
		"CRLF":              strings.ReplaceAll(text, "\n", "\r\n"),
		"CR":                strings.ReplaceAll(text, "\n", "\r"),
		"a byte order mark": "\ufeff" + text,
		"no last line end":  strings.TrimSpace(text),
		"document markers":  "---\n" + text + "...\n",
		"four spaces":       strings.ReplaceAll(text, "  ", "    "),
		"JSON":              `{"services": {"web": {"image": "acme/web:1", "ports": ["80:3000"]}}}`,
	} {
		f, err := draft.Convert(t.Context(), source(t, []byte(text), nil), draft.Options{})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if s := parsed(t, string(f.Text)).Services["web"]; s.Ingress == nil || s.Autoscale == nil || len(s.Container.Ports) > 0 {
			t.Errorf("%s:\n%s", name, f.Text)
		}
		if name == "CRLF" && bytes.Count(f.Text, []byte("\r\n")) != bytes.Count(f.Text, []byte("\n")) {
			t.Errorf("mixed line ends: %q", f.Text)
		}
	}
}

// The name comes from the directory in which docker compose ran, even if the
// file is read in the daemon's directory.
func TestConvertKeepsTheProjectName(t *testing.T) {
	src := source(t, []byte("services:\n  web: {image: acme/web:1, expose: [80]}\n"), nil)
	src.Dir = "/home/ops/My Store"
	if got := result(t, src, draft.Options{}); !strings.HasPrefix(got, "name: \"mystore\"\n") {
		t.Error(got)
	}
}

func TestConvertReportsUnusedEmail(t *testing.T) {
	for ports, unused := range map[string]bool{`"80:80"`: true, `"80:80", "443:443"`: false} {
		src := source(t, []byte("services:\n  web: {image: acme/web:1, ports: ["+ports+"]}\n"), nil)
		got := result(t, src, draft.Options{Host: "shop.example.com", Email: "ops@example.com"})
		if strings.Contains(got, "--email was not used") != unused || strings.Contains(got, "tls: auto") == unused {
			t.Errorf("ports %s:\n%s", ports, got)
		}
	}
}

func TestConvertReportsMigrationsThatAVariableTurnsOn(t *testing.T) {
	for pair, migrates := range map[string]bool{
		"RUN_MIGRATIONS=1":       true,
		"AUTO_MIGRATE=True":      true,
		"RUN_MIGRATIONS=0":       false,
		"DISABLE_AUTO_MIGRATE=1": false,
	} {
		src := source(t, []byte("services:\n  web: {image: acme/web:1, expose: [80], environment: ["+pair+"]}\n"), nil)
		if got := result(t, src, draft.Options{}); strings.Contains(got, "runs migrations when it starts") != migrates {
			t.Errorf("%s:\n%s", pair, got)
		}
	}
}

func TestConvertMergesUnquotedValues(t *testing.T) {
	const base = "services:\n  web: {image: acme/web:1, expose: [80], environment: [A=1]}\n"
	for _, value := range []string{"2026-03-04", "2026-03-04 05:06:07", "1.10", "1e3", "010", "0x1F", "yes", "True", "12345678901234567890"} {
		over := "services:\n  web: {environment: {B: " + value + "}}\n"
		src := source(t, []byte(base), fstest.MapFS{"srv/shop/override.yml": {Data: []byte(over)}})
		if _, err := draft.Convert(t.Context(), src, draft.Options{}); err != nil {
			t.Errorf("%s: %v", value, err)
		}
	}
}

// Allocations measure the work, and do not depend on the machine.
func TestConvertScalesWithTheNumberOfBackends(t *testing.T) {
	work := func(backends int) float64 {
		text := "x-app: &app {restart: always}\nservices:\n"
		for n := range backends {
			text += fmt.Sprintf("  api%d:\n    <<: *app\n    image: acme/api:1\n    environment: [NEXT=http://api%d:80]\n    labels:\n"+
				"      traefik.http.routers.r%[1]d.rule: Host(`s%[1]d.example.com`)\n      traefik.http.services.r%[1]d.loadbalancer.server.port: \"80\"\n",
				n, (n+1)%backends)
		}
		src := source(t, []byte(text), nil)
		return testing.AllocsPerRun(1, func() {
			f, err := draft.Convert(t.Context(), src, draft.Options{})
			if err != nil || bytes.Count(f.Text, []byte("x-autoscale")) != backends {
				t.Fatalf("%v\n%s", err, f.Text)
			}
		})
	}
	if few, many := work(10), work(100); many > 20*few {
		t.Errorf("10 backends take %.0f allocations, and 100 take %.0f", few, many)
	}
}
