package compose

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/rogpeppe/go-internal/txtar"

	"github.com/supervisord/supervisord/internal/state"
)

// Merging several files gives the same result as docker compose's own loader.
func TestIncludeAndOverrideMatchDockerCompose(t *testing.T) {
	a, err := txtar.ParseFile("testdata/good/several-files.txtar")
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "acme")
	for _, f := range a.Files {
		write(t, filepath.Join(dir, f.Name), string(f.Data))
	}
	file, second := filepath.Join(dir, name), filepath.Join(dir, "docker-compose.override.yml")
	environ := []string{"BOTH=process"}
	ours, err := Load(t.Context(), file, Options{Environ: environ, Overrides: []string{second}})
	if err != nil {
		t.Fatal(err)
	}

	reference, err := loader.LoadWithContext(t.Context(), types.ConfigDetails{
		WorkingDir: dir, Environment: types.NewMapping(environ),
		ConfigFiles: types.ToConfigFiles([]string{file, second}),
	}, func(o *loader.Options) { o.SetProjectName("acme", true) })
	if err != nil {
		t.Fatal(err)
	}
	text, err := reference.MarshalYAML()
	if err != nil {
		t.Fatal(err)
	}
	theirs, err := Parse(t.Context(), name, text, Options{Dir: dir, FS: os.DirFS("/")})
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	diff := cmp.Diff(theirs.Spec.Services, ours.Spec.Services,
		cmpopts.IgnoreFields(state.Service{}, "Hash"),
		// Docker compose also appends the lists in extensions.
		cmpopts.IgnoreFields(state.Service{}, "Ingress"))
	if diff != "" {
		t.Errorf("(-docker compose +ours):\n%s", diff)
	}
	if ours.Spec.Services["web"].Ingress.Hosts[0] != "staging.example.com" {
		t.Errorf("the hosts are %v, want those of the last file", ours.Spec.Services["web"].Ingress.Hosts)
	}
}
