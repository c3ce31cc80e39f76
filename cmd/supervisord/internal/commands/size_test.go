package commands

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/server/apitest"
)

func TestCommandsShareOneSizeLimit(t *testing.T) {
	dir := t.TempDir()
	d := &fakeDaemon{backend: apitest.Example(), ctx: t.Context(), socket: filepath.Join(dir, "s.sock")}
	if err := d.start(nil); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "compose.yml")
	for _, size := range []int{compose.MaxFileSize, compose.MaxFileSize + 1} {
		// JSON needs six bytes for each "<".
		text := "services:\n  backend:\n    image: acme/backend:1.5\n#"
		text += strings.Repeat("<", size-len(text))
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, args := range [][]string{
			{"validate", file},
			{"deploy", "-f", file, "--detach", "--socket", d.socket},
			{"deploy", "-f", "-", "--detach", "--socket", d.socket},
		} {
			var out strings.Builder
			code := Program{Args: args, Stdin: strings.NewReader(text), Stdout: &out, Stderr: &out}.Run(t.Context())
			rejected := code == 2 && strings.Contains(out.String(), "exceeds the size limit of 1 MiB")
			if (size <= compose.MaxFileSize && code != 0) || (size > compose.MaxFileSize && !rejected) {
				t.Errorf("%v with %d bytes: exit code %d: %.300s", args, size, code, &out)
			}
		}
	}
	if err := d.end(); err != nil {
		t.Error(err)
	}
}
