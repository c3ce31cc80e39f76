package compose_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/supervisord/supervisord/internal/project/compose"
)

func TestDoubtfulValuesAreWarnings(t *testing.T) {
	const settings = "services: {web: {image: a}}\nx-supervisor: "
	const job = "services:\n  web: {image: a, depends_on: {job: {condition: service_completed_successfully}}}\n  job: {image: a, x-deploy: "
	for text, want := range map[string]string{
		settings + `{maintenance: {schedule: "* 4 * * sun"}}`:     "at least 4 hours apart",
		settings + `{maintenance: {schedule: "0 1,12,23 * * *"}}`: "at least 4 hours apart",
		settings + "{backup: {s3: {credentials_file: empty}}}":    "unusable",
		settings + "{backup: {age_identity_file: empty}}":         "unusable",
		job + "{rehearsal: {max_lock: 0s}}}":                      "0 means no limit",
		job + "{rehearsal: {max_duration: 0s}}}":                  "0 selects the default of one hour",
	} {
		options := compose.Options{FS: fstest.MapFS{"shop/empty": {}}, CheckKeys: true}
		p, err := compose.Parse(t.Context(), "/shop/compose.yml", []byte(text), options)
		if err != nil {
			t.Errorf("%s: %v", text, err)
		} else if strings.Count(fmt.Sprint(p.Warnings), want) != 1 {
			t.Errorf("%s: the warnings are %v, want %q once", text, p.Warnings, want)
		}
	}
}

func TestDeclarationAcceptsListsAndNever(t *testing.T) {
	const text = `services: {web: {image: a}}
x-supervisor: {previews: {names: ["pr-*", "mr-*"], domain: preview.test, share: [], allow: [], idle: never}}`
	p, err := compose.Parse(t.Context(), "/shop/compose.yml", []byte(text), compose.Options{FS: fstest.MapFS{}})
	if err != nil {
		t.Fatal(err)
	}
	if d := p.Spec.Previews; d.Names != "pr-*,mr-*" || d.Idle != 0 || d.Share != nil {
		t.Errorf("got %+v", d)
	}
}

func TestTypoInIngressIsTheOnlyError(t *testing.T) {
	for _, scaling := range []string{
		"min: 1, requests: {per_instance: 50/s}", "min: 0, requests: {per_instance: 50/s}", "min: 1, requests: {per_instance: 50/s}, park: 5m",
		"min: 1, metric: {path: /metrics, name: jobs, per_instance: 5}",
	} {
		text := "services: {web: {image: a, mem_limit: 1g, x-autoscale: {max: 3, " + scaling + "}, x-ingress: {hosts: [a.test], port: 80, helth: {}}}}"
		_, err := compose.Parse(t.Context(), "/shop/compose.yml", []byte(text), compose.Options{FS: fstest.MapFS{}})
		if err == nil || !strings.Contains(err.Error(), "helth") || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: got %v", scaling, err)
		}
	}
}

func TestFileNameInAnotherEncodingIsExplained(t *testing.T) {
	for _, name := range []string{"site/caf\xe9.html", "site/caf\xe9/index.html"} {
		dir := t.TempDir()
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, nil, 0o644); err != nil {
			t.Fatal(err)
		}
		const text = "services: {web: {image: a, volumes: [./site:/site:ro]}}"
		c, err := compose.Collect(t.Context(), "compose.yml", []byte(text), compose.Options{Dir: dir})
		if got := fmt.Sprint(c.Warnings, c.Local); err != nil || !strings.Contains(got, "UTF-8") {
			t.Errorf("%q: got %s, %v", name, got, err)
		}
	}
}

func TestVolumesFromIsCompleteOrRejected(t *testing.T) {
	for keys, isRejected := range map[string]bool{`volumes: ["/srv:/srv"]`: false, `volumes: ["/srv:/srv", /anonymous]`: true, "": true} {
		text := "services: {web: {image: a, volumes_from: [code]}, code: {image: b, " + keys + "}}"
		if _, err := compose.Parse(t.Context(), "/shop/compose.yml", []byte(text), compose.Options{}); (err != nil) != isRejected {
			t.Errorf("%s: got %v, want a rejection: %t", keys, err, isRejected)
		}
	}
}
