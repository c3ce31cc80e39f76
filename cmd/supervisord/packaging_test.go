package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"
	"go.yaml.in/yaml/v4"
)

func repositoryFile(t *testing.T, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("../..", name))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestDockerBuildContextHasAllSources(t *testing.T) {
	patterns, err := ignorefile.ReadAll(strings.NewReader(string(repositoryFile(t, ".dockerignore"))))
	if err != nil {
		t.Fatal(err)
	}
	const format = `{{if and .Module .Module.Main}}{{range .GoFiles}}{{$.ImportPath}}/{{.}} {{end}}{{range .EmbedFiles}}{{$.ImportPath}}/{{.}} {{end}}{{end}}`
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", format, ".").Output()
	if err != nil {
		t.Fatal(err)
	}
	files := strings.Fields(strings.ReplaceAll(string(out), module+"/", ""))
	if !slices.Contains(files, "docs/runbooks.md") {
		t.Fatalf("go list omits embedded files: %v", files)
	}
	ignored, err := patternmatcher.New(patterns)
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range append(files, "go.mod", "go.sum") {
		if excluded, err := ignored.MatchesOrParentMatches(file); excluded || err != nil {
			t.Errorf(".dockerignore excludes %s, which the build needs (error %v)", file, err)
		}
	}
}

// Debian's supervisor package also contains /usr/bin/supervisord.
func TestDebianPackageConflictsWithSupervisor(t *testing.T) {
	var config struct{ Conflicts []string }
	if err := yaml.Unmarshal(repositoryFile(t, "systemd/package/nfpm.yaml"), &config); err != nil {
		t.Fatal(err)
	}
	if !slices.Contains(config.Conflicts, "supervisor") {
		t.Errorf("conflicts: %v, want supervisor", config.Conflicts)
	}
}

// The package has every page of the manual, and the files that its installation and upgrade guides link to.
func TestDebianPackageHasTheFilesThatTheManualNeeds(t *testing.T) {
	type file struct{ Src, Dst string }
	var config struct{ Contents []file }
	if err := yaml.Unmarshal(repositoryFile(t, "systemd/package/nfpm.yaml"), &config); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"nginx.conf", "README.md", "CHANGELOG.md"} {
		if !slices.Contains(config.Contents, file{name, "/usr/share/doc/supervisord/" + name}) {
			t.Errorf("the package lacks %s", name)
		}
	}
	pages, err := filepath.Glob("../../docs/*/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("found no pages: %v", err)
	}
	for _, page := range pages {
		dir := filepath.Dir(strings.TrimPrefix(page, "../../"))
		if !slices.Contains(config.Contents, file{dir + "/*.md", "/usr/share/doc/supervisord/" + dir + "/"}) {
			t.Errorf("the package lacks %s", page)
		}
	}
}

// go install rejects modules with replace or exclude directives.
func TestModuleSupportsGoInstall(t *testing.T) {
	if directive := regexp.MustCompile(`(?m)^(replace|exclude)\b.*`).Find(repositoryFile(t, "go.mod")); directive != nil {
		t.Errorf("go.mod contains %q", directive)
	}
}

func TestWorkflowsOnlyRunMakeTargets(t *testing.T) {
	makefile := string(repositoryFile(t, "Makefile"))
	command := regexp.MustCompile(`^(?:\.ci/debian )?make ([a-z -]+)(?: PART=.*)?$`)
	for name, want := range map[string][]string{
		"ci.yml": {"test", "test-ci"}, "nightly.yml": {"test-full", "vulncheck"}, "release.yml": {"publish", "release", "test", "test-ci"},
	} {
		var workflow struct {
			Jobs map[string]struct{ Steps []struct{ Run string } }
		}
		if err := yaml.Unmarshal(repositoryFile(t, ".github/workflows/"+name), &workflow); err != nil {
			t.Fatal(err)
		}
		var targets []string
		for _, job := range workflow.Jobs {
			for _, step := range job.Steps {
				if m := command.FindStringSubmatch(step.Run); m != nil {
					targets = append(targets, strings.Fields(m[1])...)
				} else if step.Run != "" {
					t.Errorf("%s runs %q, which is not a make target", name, step.Run)
				}
			}
		}
		targets = slices.DeleteFunc(targets, func(target string) bool { return !strings.Contains(makefile, "\n"+target+":") })
		if slices.Sort(targets); !slices.Equal(targets, want) {
			t.Errorf("%s runs the targets %v, want %v", name, targets, want)
		}
	}
}
