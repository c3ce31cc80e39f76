package reference

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/supervisord/supervisord/internal/project/compose"
)

var (
	yamlBlock   = regexp.MustCompile("(?ms)^```yaml\n(.*?)^```$")
	anyBlock    = regexp.MustCompile("(?ms)^```\\w*\n.*?^```$")
	variable    = regexp.MustCompile(`\$\{(\w+)`)
	exampleFile = regexp.MustCompile(`(?:\./|/etc/supervisord/)([\w.-]+)`)
	topLevelKey = regexp.MustCompile(`(?m)^(services|x-supervisor):`)
)

// ageRecipient is the value of every variable. It is valid as a password and in encrypt_to.
const ageRecipient = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"

// TestDocsYAMLExamplesAreValid loads every YAML block as a compose file. Warnings are failures.
func TestDocsYAMLExamplesAreValid(t *testing.T) {
	checked := 0
	for file, page := range documents(t) {
		for _, block := range yamlBlock.FindAllStringSubmatch(page, -1) {
			checked++
			if err := loadExample(t, block[1]); err != nil {
				t.Errorf("%s: %v", file, err)
			}
		}
	}
	if checked < 25 {
		t.Errorf("found %d YAML blocks, want at least 25", checked)
	}
	for _, wrong := range []string{"x-autoscale: {min: 1, max: 2, maximum: 3}\n", "x-supervisor: {nginx: {lisen: []}}\n"} {
		if loadExample(t, wrong) == nil {
			t.Errorf("%q was accepted", wrong)
		}
	}
}

// loadExample loads a compose file, the top-level settings of one, or the keys of a single
// service. It supplies the variables and files that the example refers to.
func loadExample(t *testing.T, text string) error {
	const service = "services:\n  web:\n    image: acme/web:1\n"
	switch {
	case !topLevelKey.MatchString(text):
		text = service + "    " + strings.ReplaceAll(text, "\n", "\n    ")
	case !strings.Contains("\n"+text, "\nservices:"):
		text = service + text
	}
	files := fstest.MapFS{}
	options := compose.Options{FS: files}
	for _, v := range variable.FindAllStringSubmatch(text, -1) {
		options.Environ = append(options.Environ, v[1]+"="+ageRecipient)
	}
	for _, m := range exampleFile.FindAllStringSubmatch(text, -1) {
		files["etc/supervisord/"+m[1]] = &fstest.MapFile{Data: []byte("# example\n"), Mode: 0o644}
	}
	files["srv/shop/public/index.html"] = &fstest.MapFile{Mode: 0o644}
	project, err := compose.Parse(t.Context(), "/etc/supervisord/docker-compose.prod.yml", []byte(text), options)
	if err == nil && len(project.Warnings) > 0 {
		return fmt.Errorf("warnings: %v", project.Warnings)
	}
	return err
}

var inlineCommand = regexp.MustCompile("`supervisord\\s([^`]+)`")

// TestDocsInlineCommandsExist checks the commands and flags that are quoted in prose. Unlike
// the shell examples, these may omit arguments and the values of flags.
func TestDocsInlineCommandsExist(t *testing.T) {
	for file, page := range documents(t) {
		for _, m := range inlineCommand.FindAllStringSubmatch(anyBlock.ReplaceAllString(page, ""), -1) {
			if err := checkMention(strings.Fields(m[1])); err != nil {
				t.Errorf("%s: %s: %v", file, m[0], err)
			}
		}
	}
	for _, wrong := range []string{"backup lst", "deploy --imagee", "revision"} {
		if checkMention(strings.Fields(wrong)) == nil {
			t.Errorf("%q was accepted", wrong)
		}
	}
}

func checkMention(args []string) error {
	c, rest, err := tree().Find(args)
	if err != nil {
		return err
	}
	if len(rest) > 0 && !strings.HasPrefix(rest[0], "-") && c.HasSubCommands() && c.ValidateArgs(rest[:1]) != nil {
		return fmt.Errorf("%s has no subcommand %s", c.CommandPath(), rest[0])
	}
	// Cobra adds --version to the root command only when it runs.
	c.InitDefaultVersionFlag()
	for _, word := range rest {
		if word == "--" {
			break
		}
		name, long := strings.CutPrefix(word, "--")
		if name, _, _ = strings.Cut(name, "="); long && name != "help" && c.Flag(name) == nil {
			return fmt.Errorf("%s has no flag %s", c.CommandPath(), word)
		}
	}
	return nil
}

var localLink = regexp.MustCompile(`\]\((#[^)\s]+)\)`)

// TestDocsLocalAnchorsExist checks links to headings on the same page.
func TestDocsLocalAnchorsExist(t *testing.T) {
	for file, page := range documents(t) {
		for _, l := range localLink.FindAllStringSubmatch(page, -1) {
			if !slices.Contains(anchors([]byte(page)), l[1]) {
				t.Errorf("%s has no heading %s", file, l[1])
			}
		}
	}
}

// TestDocsIndexLinksEveryPage keeps pages from becoming unreachable.
func TestDocsIndexLinksEveryPage(t *testing.T) {
	const index = "docs/README.md"
	pages := documents(t)
	if !strings.Contains(pages[filepath.Join(root, "README.md")], "]("+index+")") {
		t.Errorf("README.md has no link to %s", index)
	}
	for file := range pages {
		name, inDocs := strings.CutPrefix(file, root+"/docs/")
		if inDocs && name != "README.md" && !strings.Contains(pages[filepath.Join(root, index)], "]("+name) {
			t.Errorf("%s has no link to %s", index, name)
		}
	}
}

var (
	testMention  = regexp.MustCompile(`\b(?:Test|Fuzz|Benchmark)[A-Z]\w+`)
	testFunction = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Benchmark)\w+)\(`)
	bullet       = regexp.MustCompile(`(?m)^- (?:.+\n)(?:  .+\n)*`)
)

// TestDocsNamedTestsExist checks every test, fuzz target and benchmark that a page names,
// and that every guarantee names at least one.
func TestDocsNamedTestsExist(t *testing.T) {
	tests := map[string]bool{}
	err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		for _, f := range testFunction.FindAllSubmatch(text, -1) {
			tests[string(f[1])] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	pages := documents(t)
	for file, page := range pages {
		for _, name := range testMention.FindAllString(page, -1) {
			if !tests[name] {
				t.Errorf("%s: %s does not exist", file, name)
			}
		}
	}
	const name = "docs/internals/guarantees.md"
	promised, _, _ := strings.Cut(pages[filepath.Join(root, name)], "\n## Not guaranteed")
	promises := bullet.FindAllString(promised, -1)
	if len(promises) == 0 {
		t.Errorf("%s lists no guarantees", name)
	}
	for _, p := range promises {
		if !testMention.MatchString(p) {
			t.Errorf("%s: this guarantee names no test: %s", name, p)
		}
	}
}
