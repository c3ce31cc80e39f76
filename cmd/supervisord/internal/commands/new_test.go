package commands

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestNewSuggestsBuildingServicesWithABuildKey(t *testing.T) {
	for source, flags := range map[string]string{"image: acme/web:1": "", "build: .": " --build"} {
		dir := t.TempDir()
		from, to := filepath.Join(dir, "docker-compose.yml"), filepath.Join(dir, "prod.yml")
		text := "name: shop\nservices:\n  web:\n    " + source + "\n    ports: ['80:8080']\n"
		if err := os.WriteFile(from, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		code := Program{Args: []string{"new", "--from", from, "-o", to}, Stdout: &out, Stderr: &out}.Run(t.Context())
		if want := "supervisord up -f " + to + flags + "\n"; code != 0 || !strings.HasSuffix(out.String(), want) {
			t.Errorf("with %q, exit code is %d and the output does not end with %q:\n%s", source, code, want, &out)
		}
	}
}
