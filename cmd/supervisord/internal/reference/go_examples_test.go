package reference

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// In a module of their own, the examples cannot import an internal package.
func TestDocsGoExamplesCompileOutsideTheModule(t *testing.T) {
	testenv.CI(t)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	read := func(name string) string {
		data, err := os.ReadFile(filepath.Join(root, name))
		check(err)
		return string(data)
	}
	checkout, err := filepath.Abs(root)
	check(err)
	// A workspace shares the checkout's compiled packages. With a replace directive, go would compile them all again.
	goLine := regexp.MustCompile(`(?m)^go .*\n`).FindString(read("go.mod"))
	files := map[string]string{
		"go.mod":  "module example.com/program\n" + goLine,
		"go.work": goLine + "use .\nuse " + strconv.Quote(checkout) + "\n",
	}
	examples := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(read("docs/operate/go.md"), -1)
	if len(examples) < 2 {
		t.Fatalf("found %d examples, want one for the client and one for the daemon", len(examples))
	}
	for n, example := range examples {
		files["example"+strconv.Itoa(n)+"/main.go"] = example[1]
	}
	dir := t.TempDir()
	for name, content := range files {
		check(os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		check(os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644))
	}
	build := exec.CommandContext(t.Context(), "go", "build", "./...")
	build.Dir = dir
	if out, err := build.CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}
