package operate

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/docs"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// The list of metrics comes from the generated reference page.
func TestEveryMetricInUseExists(t *testing.T) {
	page, err := os.ReadFile("../../../../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	text := rules
	for _, g := range graphs() {
		for _, line := range g.lines {
			text += line[0] + "\n"
		}
	}
	suffix := regexp.MustCompile(`(duration_seconds)_(bucket|sum|count)$`)
	for _, name := range regexp.MustCompile(`supervisord_\w+`).FindAllString(text, -1) {
		name = suffix.ReplaceAllString(name, "$1")
		if !strings.Contains(string(page), "| `"+strings.TrimPrefix(name, "supervisord_")+"` |") {
			t.Errorf("there is no metric %s", name)
		}
	}
}

// Every alert must link to a runbook that the daemon serves.
func TestEveryAlertHasARunbook(t *testing.T) {
	alerts := strings.Split(rulesFor("https://10.0.0.1:9370/"), "- alert: ")[1:]
	link := regexp.MustCompile(`(?m)^ +runbook_url: "https://10\.0\.0\.1:9370/runbooks/(.+)"$`)
	for _, alert := range alerts {
		name, _, _ := strings.Cut(alert, "\n")
		found := link.FindStringSubmatch(alert)
		// Every problem has a runbook; see the test in package runbook.
		if found == nil || (found[1] != "{{ $labels.key }}" && !strings.Contains(docs.Runbooks, "\n## "+found[1]+"\n")) {
			t.Errorf("%s has no runbook: %q", name, found)
		}
	}
	if len(alerts) < 5 {
		t.Errorf("%d alerts were found", len(alerts))
	}
}

// promtool checks the rules, each dashboard query as a rule, and the scrape
// configuration.
func TestPrometheusAcceptsTheFiles(t *testing.T) {
	testenv.CI(t)
	tool := testenv.Tool(t, "promtool")
	check := func(kind, name, text string) {
		t.Helper()
		file := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.CommandContext(t.Context(), tool, "check", kind, file).CombinedOutput(); err != nil {
			t.Errorf("promtool check %s: %v\n%s\n%s", kind, err, out, text)
		}
	}
	check("rules", "rules.yml", rulesFor("https://10.0.0.1:9370"))
	queries := "groups:\n  - name: queries\n    rules:\n"
	for n, g := range graphs() {
		for i, line := range g.lines {
			queries += fmt.Sprintf("      - record: panel:%d:%d\n        expr: %q\n", n, i, strings.ReplaceAll(line[0], "$service", ".*"))
		}
	}
	check("rules", "queries.yml", queries)
	hosts := []api.Host{{Name: "web1", Address: "10.0.0.1"}, {Name: "web2", Address: "fd00::2"}}
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	check("config", "prometheus.yml", scrape{port: 9370, tls: true, ca: ca, credentials: ca}.config(hosts))
	check("config", "alone.yml", scrape{port: 9370}.config([]api.Host{{Name: "web1", Address: "127.0.0.1"}}))
}

func TestPrometheusAlertsOnSideProjectsExceptPreviews(t *testing.T) {
	testenv.CI(t)
	const cases = `rule_files: [rules.yml]
tests:
  - interval: 1m
    input_series:
      - series: supervisord_project_problem{host="a",project="blog",preview="false",key="leak",subject="web",severity="warning"}
        values: 1 1 1
      - series: supervisord_project_problem{host="b",project="blog",preview="false",key="leak",subject="web",severity="warning"}
        values: 1 1 1
      - series: supervisord_project_problem{project="blog",preview="false",key="backup_untested",severity="info"}
        values: 1 1 1
      - series: supervisord_project_problem{project="pr-1",preview="true",key="service_down",severity="error"}
        values: 1 1 1
    alert_rule_test:
      - {eval_time: 2m, alertname: SupervisordProblem}
      - eval_time: 2m
        alertname: SupervisordProjectProblem
        exp_alerts:
          - exp_labels: {project: blog, key: leak, subject: web, severity: warning}
            exp_annotations:
              summary: "web in project blog: leak"
              description: Run supervisord status --project blog on any host to see the cause and the next step.
              runbook_url: http://127.0.0.1/runbooks/leak
`
	cmd := exec.CommandContext(t.Context(), testenv.Tool(t, "promtool"), "test", "rules", "cases.yml")
	cmd.Dir = t.TempDir()
	for name, text := range map[string]string{"rules.yml": rulesFor("http://127.0.0.1"), "cases.yml": cases} {
		if err := os.WriteFile(filepath.Join(cmd.Dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("promtool test rules: %v\n%s", err, out)
	}
}
