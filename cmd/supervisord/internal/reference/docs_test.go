package reference

import (
	"bytes"
	"flag"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/supervisor/compose"
)

var update = flag.Bool("update", false, "write the generated pages")

const (
	root  = "../../../.."
	renew = `; run "make docs" and commit the result`
)

// TestDocsAreUpToDate compares the generated pages with those in docs.
func TestDocsAreUpToDate(t *testing.T) {
	pages := map[string]string{
		"docs/reference/configuration.md": configuration(t),
		"docs/reference/metrics.md":       metrics(t),
		"docs/reference/commands.md":      commandPage(),
		"docs/reference/api.md":           apiPage(t),
	}
	maps.Copy(pages, manPages(t))
	for _, name := range slices.Sorted(maps.Keys(pages)) {
		file := filepath.Join(root, name)
		if *update {
			if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(file, []byte(pages[name]), 0o644); err != nil {
				t.Fatal(err)
			}
			continue
		}
		if text, err := os.ReadFile(file); err != nil || string(text) != pages[name] {
			t.Errorf("%s is out of date (%s)%s", name, firstDifference(string(text), pages[name]), renew)
		}
	}
	left, err := filepath.Glob(filepath.Join(root, "docs/man/*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range left {
		if _, written := pages["docs/man/"+filepath.Base(file)]; written {
			continue
		}
		if !*update {
			t.Errorf("%s is of no command"+renew, file)
		} else if err := os.Remove(file); err != nil {
			t.Error(err)
		}
	}
}

// firstDifference describes the first line in which got differs from want.
func firstDifference(got, want string) string {
	lines := strings.Split(got, "\n")
	for i, line := range strings.Split(want, "\n") {
		if i >= len(lines) || lines[i] != line {
			return "should have: " + line
		}
	}
	return "has lines too many"
}

// documents returns the pages that are not generated, keyed by path.
func documents(t *testing.T) map[string]string {
	t.Helper()
	pages := map[string]string{}
	for _, pattern := range []string{"*.md", "docs/*.md", "examples/*.md"} {
		files, err := filepath.Glob(filepath.Join(root, pattern))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			pages[file] = string(text)
		}
	}
	return pages
}

var link = regexp.MustCompile(`\]\(([^)#:\s]+)(#[^)\s]*)?\)`)

// TestDocsLinksLeadSomewhere checks the links to files in the repository.
func TestDocsLinksLeadSomewhere(t *testing.T) {
	for file, text := range documents(t) {
		for _, l := range link.FindAllStringSubmatch(text, -1) {
			target, err := os.ReadFile(filepath.Join(filepath.Dir(file), l[1]))
			if err != nil && !isDir(filepath.Join(filepath.Dir(file), l[1])) {
				t.Errorf("%s: the link to %s leads nowhere", file, l[1])
			}
			if l[2] != "" && !slices.Contains(anchors(target), l[2]) {
				t.Errorf("%s: %s has no heading %s", file, l[1], l[2])
			}
		}
	}
}

func isDir(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.IsDir()
}

var notInAnchors = regexp.MustCompile(`[^\p{L}\p{N} _-]`)

// anchors returns the link anchors of a page's headings.
func anchors(page []byte) []string {
	var all []string
	for line := range bytes.Lines(page) {
		if title := strings.TrimLeft(string(line), "#"); len(title) < len(line) && strings.HasPrefix(title, " ") {
			title = notInAnchors.ReplaceAllString(strings.ToLower(strings.TrimSpace(title)), "")
			all = append(all, "#"+strings.ReplaceAll(title, " ", "-"))
		}
	}
	return all
}

var pathInTable = regexp.MustCompile("`([a-z.][A-Za-z0-9_./-]*)`")

// TestDocsWhereToLook checks the paths in the right column of CONTRIBUTING.md's
// table.
func TestDocsWhereToLook(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root, "CONTRIBUTING.md"))
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for line := range strings.Lines(string(text)) {
		cells := strings.Split(line, "|")
		if len(cells) != 4 {
			continue
		}
		for _, p := range pathInTable.FindAllStringSubmatch(cells[2], -1) {
			found++
			if _, err := os.Stat(filepath.Join(root, p[1])); err != nil {
				t.Errorf("CONTRIBUTING.md: %v", err)
			}
		}
	}
	if found < 20 {
		t.Errorf("CONTRIBUTING.md names %d paths; is its table still of the form | to change | look in |?", found)
	}
}

// TestDocsArchitectureHasAllPackages compares the architecture page with the
// package directories.
func TestDocsArchitectureHasAllPackages(t *testing.T) {
	page := documents(t)[filepath.Join(root, "docs/architecture.md")]
	for _, p := range regexp.MustCompile("(?m)^\\| `([a-z/]+)` \\|").FindAllStringSubmatch(page, -1) {
		if !isDir(filepath.Join(root, p[1])) {
			t.Errorf("docs/architecture.md: there is no package %s", p[1])
		}
	}
	files, err := filepath.Glob(filepath.Join(root, "supervisor/*/*.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		name := "supervisor/" + filepath.Base(filepath.Dir(file))
		if !strings.Contains(page, "`"+name+"`") {
			t.Errorf("docs/architecture.md does not say what %s is for", name)
		}
	}
}

// TestDocsREADMEIsShort keeps the first page readable in five minutes.
func TestDocsREADMEIsShort(t *testing.T) {
	info, err := fs.Stat(os.DirFS(root), "README.md")
	if err != nil {
		t.Fatal(err)
	}
	const most = 8 << 10
	if info.Size() > most {
		t.Errorf("README.md has %d bytes, want at most %d: details belong in docs", info.Size(), most)
	}
}

// TestDocsFirstAppIsValid loads the first compose file in the README.
func TestDocsFirstAppIsValid(t *testing.T) {
	readme := documents(t)[filepath.Join(root, "README.md")]
	_, after, _ := strings.Cut(readme, "```yaml\n")
	text, _, found := strings.Cut(after, "```")
	if !found {
		t.Fatal("README.md has no block of YAML")
	}
	file := filepath.Join(t.TempDir(), "docker-compose.prod.yml")
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	project, err := compose.Load(t.Context(), file, compose.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if s := project.Spec.Services["backend"]; s.Autoscale == nil || s.Ingress == nil || len(project.Warnings) > 0 {
		t.Errorf("%+v, warnings %v", s, project.Warnings)
	}
}
