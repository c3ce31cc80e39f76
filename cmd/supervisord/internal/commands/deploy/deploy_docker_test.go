package deploy

import (
	"io"
	"os/exec"
	"testing"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// The docker command only reads and writes its configuration here.
func TestBuildsUseTheActiveDockerContext(t *testing.T) {
	if _, err := exec.LookPath("docker"); err != nil {
		testenv.Missing(t, "docker.io")
	}
	dir := t.TempDir()
	config, rootless := "DOCKER_CONFIG="+dir, "unix://"+dir+"/docker.sock"
	for _, args := range [][]string{
		{"context", "create", "rootless", "--docker", "host=" + rootless},
		{"context", "create", "far", "--docker", "host=ssh://127.0.0.1:1"},
		{"context", "use", "rootless"},
	} {
		cmd := exec.CommandContext(t.Context(), "docker", args...)
		cmd.Env = []string{config}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("docker %v: %v: %s", args, err, out)
		}
	}
	for variable, want := range map[string]string{
		"UNRELATED=1": rootless, "DOCKER_HOST=unix://" + dir + "/other.sock": "", "DOCKER_CONTEXT=default": "",
		"DOCKER_CONTEXT=far": "an error", "DOCKER_CONTEXT=mistyped": "an error", "DOCKER_HOST=ssh://far.invalid": "an error",
	} {
		got, err := localDocker(t.Context(), cli.Env{Environ: []string{config, variable}, Err: io.Discard})
		if err != nil {
			got = "an error"
		}
		if got != want {
			t.Errorf("with %s: %q, want %q: %v", variable, got, want, err)
		}
	}
}
