package compose

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/rogpeppe/go-internal/txtar"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

var update = flag.Bool("update", false, "write the golden files anew")

const name = "docker-compose.prod.yml"

// archive loads a project from a txtar archive: the compose file and the files
// next to it.
func archive(t testing.TB, file string) (data []byte, opts Options) {
	t.Helper()
	a, err := txtar.ParseFile(file)
	if err != nil {
		t.Fatal(err)
	}
	files := fstest.MapFS{}
	var overrides []string
	for _, f := range a.Files {
		if f.Name == name {
			data = f.Data
			continue
		}
		files["srv/acme/"+f.Name] = &fstest.MapFile{Data: f.Data}
		if f.Name == "docker-compose.override.yml" {
			overrides = append(overrides, "/srv/acme/"+f.Name)
		}
	}
	if data == nil {
		t.Fatalf("%s has no %s", file, name)
	}
	return data, Options{Dir: "/srv/acme", FS: files, Overrides: overrides, Environ: []string{"FROM_PROCESS=process", "BOTH=process"}}
}

func archives(t testing.TB, dir string) []string {
	t.Helper()
	list, err := filepath.Glob(filepath.Join("testdata", dir, "*.txtar"))
	if err != nil || len(list) == 0 {
		t.Fatalf("no archives in %s: %v", dir, err)
	}
	return list
}

func golden(t *testing.T, file string, got []byte) {
	t.Helper()
	if *update {
		if err := os.WriteFile(file, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), string(got)); diff != "" {
		t.Errorf("%s (-want +got):\n%s", file, diff)
	}
}

// Each archive in testdata/good is a valid project, and its golden file is the
// parsed result.
func TestGoodFiles(t *testing.T) {
	for _, file := range archives(t, "good") {
		t.Run(filepath.Base(file), func(t *testing.T) {
			data, opts := archive(t, file)
			p, err := Parse(t.Context(), name, data, opts)
			if err != nil {
				t.Fatalf("refused:\n%v", err)
			}
			if p.Spec.Source != string(data) {
				t.Errorf("the source is not the file's text:\n%s", p.Spec.Source)
			}
			p.Spec.Source = "" // already in the archive
			golden(t, strings.TrimSuffix(file, ".txtar")+".json", shown(t, p))
		})
	}
}

func shown(t *testing.T, p *Project) []byte {
	t.Helper()
	var warnings []string
	for _, w := range p.Warnings {
		warnings = append(warnings, w.String())
	}
	var out bytes.Buffer
	enc := json.NewEncoder(&out)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	if err := enc.Encode(struct {
		Spec     state.Spec `json:"spec"`
		Files    []string   `json:"files"`
		Warnings []string   `json:"warnings"`
	}{p.Spec, p.Files, warnings}); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// Each archive in testdata/bad is invalid, and its golden file is the complete
// error output.
func TestBadFiles(t *testing.T) {
	for _, file := range archives(t, "bad") {
		t.Run(filepath.Base(file), func(t *testing.T) {
			data, opts := archive(t, file)
			p, err := Parse(t.Context(), name, data, opts)
			if err == nil || p != nil {
				t.Fatalf("taken: %+v, error %v", p, err)
			}
			for _, e := range problemsIn(t, err) {
				if e.Line < 1 || e.Col < 1 || (e.Line > bytes.Count(data, []byte("\n"))+1 && e.File == name) {
					t.Errorf("%v is outside of the file", e)
				}
			}
			golden(t, strings.TrimSuffix(file, ".txtar")+".txt", []byte(err.Error()+"\n"))
		})
	}
}

// problemsIn returns the individual errors in an error from Parse.
func problemsIn(t testing.TB, err error) []*Error {
	t.Helper()
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		t.Fatalf("%T is not joined: %v", err, err)
	}
	var out []*Error
	for _, part := range joined.Unwrap() {
		e, ok := errors.AsType[*Error](part)
		if !ok {
			t.Fatalf("%T is no *Error: %v", part, part)
		}
		out = append(out, e)
	}
	return out
}

// Parsing the same input twice gives identical output, regardless of map order.
func TestParseIsDeterministic(t *testing.T) {
	testenv.CI(t)
	for _, file := range append(archives(t, "good"), archives(t, "bad")...) {
		data, opts := archive(t, file)
		first, firstErr := Parse(t.Context(), name, data, opts)
		for range 20 {
			p, err := Parse(t.Context(), name, data, opts)
			if diff := cmp.Diff(first, p, cmpopts.IgnoreUnexported(Project{})); diff != "" {
				t.Fatalf("%s (-first +again):\n%s", file, diff)
			}
			if firstErr != nil && firstErr.Error() != err.Error() {
				t.Fatalf("%s: first\n%v\nthen\n%v", file, firstErr, err)
			}
		}
	}
}

func TestParseNeedsAnAbsoluteDirectory(t *testing.T) {
	_, err := Parse(t.Context(), name, []byte("services: {}"), Options{})
	if err == nil || !strings.Contains(err.Error(), "not absolute") {
		t.Errorf("error %v", err)
	}
}

// exampleKey sets the one variable that the repository's example requires.
const exampleKey = "BACKUP_PUBLIC_KEY=age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"

// The example in the repository root is valid and has no warnings.
func TestExampleOfTheRepository(t *testing.T) {
	dir := t.TempDir()
	data, err := os.ReadFile(filepath.Join("../../..", name))
	if err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, name), string(data))
	write(t, filepath.Join(dir, ".env"), exampleKey+"\n")
	write(t, filepath.Join(dir, "s3.key"), "x")
	write(t, filepath.Join(dir, "age.key"), "x")
	_, err = Load(t.Context(), filepath.Join(dir, name), Options{})
	if err == nil {
		t.Error("taken without its secrets")
	} else if got := problemsIn(t, err); len(got) != 2 || !strings.Contains(got[0].Problem, "does not exist") {
		t.Errorf("without its secrets: %v", err)
	}

	write(t, filepath.Join(dir, "secrets", "postgres_password"), "x")
	write(t, filepath.Join(dir, "secrets", "redis.conf"), "requirepass x\n")
	p, err := Load(t.Context(), filepath.Join(dir, name), Options{})
	if err != nil {
		t.Fatal(err)
	}
	if len(p.Warnings) > 0 {
		t.Errorf("warnings: %v", p.Warnings)
	}
	if b := p.Spec.Backup; filepath.Dir(b.Identity) != dir || filepath.Dir(b.S3Credentials) != dir {
		t.Errorf("a deploy would not send the key files: %+v", b)
	}
	backend := p.Spec.Services["backend"]
	if backend.Autoscale == nil || backend.Ingress == nil || backend.Stateful {
		t.Errorf("backend: %+v", backend)
	}
	for service, engine := range map[string]string{"postgres": "postgres", "redis": "redis"} {
		s := p.Spec.Services[service]
		if !s.Stateful || s.Replicas != 1 || s.Database == nil || s.Database.Engine != engine {
			t.Errorf("%s: stateful %v, %d replicas, database %+v", service, s.Stateful, s.Replicas, s.Database)
		}
		if exposure := p.Spec.ExposureOf(service); exposure != "" {
			t.Errorf("%s would be lost with its host: %s", service, exposure)
		}
		if len(s.Container.Ports) > 0 || len(s.Container.Networks) != 1 || !p.Spec.Networks["data"].Internal {
			t.Errorf("%s can be reached from outside: %+v", service, s.Container.Networks)
		}
	}
}

// Docker compose accepts the same file, including our keys.
func TestExampleIsTakenByDockerCompose(t *testing.T) {
	testenv.CI(t)
	tool := testenv.Tool(t, "docker-compose")
	cmd := exec.CommandContext(t.Context(), tool, "-f", filepath.Join("../../..", name), "config", "--quiet")
	cmd.Env = append(os.Environ(), exampleKey)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("refused: %v\n%s", err, out)
	}
}

func write(t testing.TB, file, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// An unwritable backup directory is reported at its position in the file.
func TestBackupsThatCannotBeWritten(t *testing.T) {
	const text = `services:
  db:
    image: postgres:16
    x-backup:
      schedule: "@daily"
      verify: weekly
      to: [/mnt/a, /var/backups/b]
`
	opts := Options{Dir: "/srv", CannotWrite: func(dir string) error {
		if dir == "/mnt/a" {
			return errors.New("it is read-only")
		}
		return nil
	}}
	_, err := Parse(t.Context(), "/srv/"+name, []byte(text), opts)
	const want = ":7:7: services.db.x-backup.to: backups cannot be written to /mnt/a: it is read-only"
	if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "/var/backups/b") {
		t.Errorf("got the error %v, want %q", err, want)
	}
}

// Each line of testdata/forms.txt is a service key whose value Docker
// validates. TestTheEngineTakesEveryForm checks that Docker accepts every value
// accepted here.
func TestDockerValueForms(t *testing.T) {
	lines, err := os.ReadFile(filepath.Join("testdata", "forms.txt"))
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	for line := range strings.Lines(string(lines)) {
		key := strings.TrimSpace(line)
		_, err := Parse(t.Context(), name, []byte("services:\n  web:\n    image: web\n    "+strings.ReplaceAll(key, `\n`, "\n")+"\n"), Options{Dir: "/srv/acme"})
		said := "ok"
		if err != nil {
			said = err.Error()
		}
		fmt.Fprintf(&out, "%s\n\t%s\n", key, strings.ReplaceAll(said, "\n", "\n\t"))
	}
	golden(t, filepath.Join("testdata", "forms.golden"), out.Bytes())
}

func TestTheDirectoryNamesTheProject(t *testing.T) {
	for dir, want := range map[string]string{"/srv/My App!": "myapp", "/srv/.acme": "acme", "/": "default", "/srv/???": "default"} {
		p, err := Parse(t.Context(), name, []byte("services: {web: {image: 'x:${COMPOSE_PROJECT_NAME}'}}"), Options{Dir: dir})
		if err != nil {
			t.Errorf("%s: %v", dir, err)
		} else if got := p.Spec.Services["web"].Container.Image; got != "x:"+want {
			t.Errorf("%s: the image is %s, want x:%s", dir, got, want)
		}
	}
}
