package compose

import (
	"errors"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/rogpeppe/go-internal/txtar"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

var corpus = flag.String("files", "", "a file with the paths of compose files, one a line, to compare with docker compose's loader")

// Every file that is valid here is also valid for docker compose, so that a
// team can switch back.
func TestGoodFilesAreTakenByDockerCompose(t *testing.T) {
	for _, file := range archives(t, "good") {
		t.Run(filepath.Base(file), func(t *testing.T) {
			a, err := txtar.ParseFile(file)
			if err != nil {
				t.Fatal(err)
			}
			dir := filepath.Join(t.TempDir(), "acme")
			for _, f := range a.Files {
				write(t, filepath.Join(dir, f.Name), string(f.Data))
			}
			t.Setenv("FROM_PROCESS", "process")
			t.Setenv("BOTH", "process")
			if err := byDocker(t, filepath.Join(dir, name)); err != nil {
				t.Errorf("refused: %v", err)
			}
		})
	}
}

// Nearly all files that docker compose's loader accepts are accepted here. The
// third-party files are not in this repository; pass them with -files.
func TestThirdPartyComposeFiles(t *testing.T) {
	testenv.OnRequest(t, *corpus != "", "make test-compose-files")
	list, err := os.ReadFile(*corpus)
	if err != nil {
		t.Fatal(err)
	}
	var known, taken int
	for file := range strings.Lines(string(list)) {
		file = strings.TrimSpace(file)
		if err := byDocker(t, file); err != nil {
			t.Logf("%s: docker compose: %v", file, err)
			continue
		}
		known++
		if _, err := Load(t.Context(), file, Options{Environ: os.Environ()}); err != nil {
			t.Logf("%s: refused:\n%v", file, err)
			continue
		}
		taken++
	}
	t.Logf("docker compose's loader takes %d files, %d of them are taken here", known, taken)
	if known == 0 || taken*100 < known*95 {
		t.Error("fewer than 95 %")
	}
}

// byDocker loads a file as docker compose does.
func byDocker(t *testing.T, file string) error {
	t.Helper()
	opts, err := cli.NewProjectOptions([]string{file}, cli.WithWorkingDirectory(filepath.Dir(file)), cli.WithOsEnv, cli.WithEnvFiles(), cli.WithDotEnv, cli.WithDefaultProfiles())
	if err != nil {
		t.Fatal(err)
	}
	return guard(func() error {
		project, err := opts.LoadProject(t.Context())
		if err == nil && len(project.Services) == 0 {
			return errors.New("no services")
		}
		return err
	})
}
