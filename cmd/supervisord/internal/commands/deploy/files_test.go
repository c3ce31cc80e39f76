package deploy

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/progress"
)

// The project lacks its env file, so it is valid only with the cluster's files.
func TestWarningsCiteLocalFiles(t *testing.T) {
	const text = "version: '3'\nservices: {web: {image: app, env_file: absent.env}}\n"
	dir := t.TempDir()
	t.Chdir(dir)
	if err := os.WriteFile(".env", []byte("A=$UNSET\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const obsolete = ":1:10: version: obsolete, has no effect"
	const unset = `:1:1: env file: "$" starts a variable that is not set, so an empty string is used (use single quotes for a literal "$")`
	for file, cited := range map[string]string{"local.yml": "local.yml", "-": cli.StdinName} {
		f := &deployFlags{Watch: &progress.Watch{Err: io.Discard}, file: file}
		if _, err := f.collect(t.Context(), text); err != nil {
			t.Fatal(err)
		}
		got := []string{"/etc/supervisord/" + cli.DefaultFile + obsolete, "/etc/supervisord/.env" + unset, "another warning"}
		f.citeLocalFiles(got)
		if want := []string{cited + obsolete, filepath.Join(dir, ".env") + unset, "another warning"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
