package conformance_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// rule is an intended difference: if a recorded fact matches compose, supervisord's value
// must match ours.
type rule struct {
	text          string
	compose, ours *regexp.Regexp
}

// differences is testdata/differences.txt.
type differences struct {
	topics []string
	rules  []rule
}

func readDifferences(t *testing.T) (d differences) {
	t.Helper()
	text, err := os.ReadFile("testdata/differences.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, section := range strings.Split(string(text), "\n== ")[1:] {
		topic, lines, _ := strings.Cut(strings.TrimSpace(section), "\n")
		d.topics = append(d.topics, topic)
		for line := range strings.SplitSeq(lines, "\n") {
			if recorded, ours, isRule := strings.Cut(line, " => "); isRule {
				d.rules = append(d.rules, rule{line, regexp.MustCompile("^(" + recorded + ")$"), regexp.MustCompile("^(" + ours + ")$")})
				continue
			}
			file, name, _ := strings.Cut(line, " ")
			if source, err := os.ReadFile("../../" + file); err != nil || !strings.Contains(string(source), "func "+name+"(") {
				t.Errorf("%s: %q is neither a rule nor a test", topic, line)
			}
		}
	}
	return d
}

func TestManualListsTheIntendedDifferences(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/deploy/compose.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Differences from docker compose\n")
	_, rows, _ := strings.Cut(section, "|---|\n")
	rows, _, _ = strings.Cut(rows, "\n\n")
	var listed []string
	for row := range strings.Lines(rows) {
		listed = append(listed, strings.TrimSpace(strings.Split(row, "|")[1]))
	}
	if topics := readDifferences(t).topics; !slices.Equal(listed, topics) {
		t.Errorf("docs/deploy/compose.md lists\n%q\nbut testdata/differences.txt has\n%q", listed, topics)
	}
}

func TestOnlyIntendedDifferencesPass(t *testing.T) {
	t.Parallel()
	rules := []rule{{compose: regexp.MustCompile(`^a/1-stop web.state: exited$`), ours: regexp.MustCompile(`^none$`)}}
	recorded := facts{"web.state": "exited", "db.state": "running"}
	for _, c := range []struct {
		got  facts
		pass bool
	}{
		{facts{"db.state": "running"}, true},
		{recorded, false},
		{facts{}, false},
		{facts{"db.state": "exited"}, false},
		{facts{"db.state": "running", "db.env.A": "b"}, false},
	} {
		if _, err := compare("a/1-stop", recorded, c.got, rules); (err == nil) != c.pass {
			t.Errorf("%v: %v", c.got, err)
		}
	}
}
