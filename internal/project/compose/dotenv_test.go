package compose_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/project/compose"
)

func TestDotEnvOptionAppliesToBuildsAndErrors(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"compose.yml": "services: {web: {image: web, build: {context: ., secrets: [env]}}}\nsecrets: {env: {file: .env}}",
		".env":        "A=production", "staging.env": "A=staging", "broken.env": "A='staging",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	file, options := filepath.Join(dir, "compose.yml"), compose.Options{DotEnv: filepath.Join(dir, "staging.env")}
	if builds, err := compose.LoadBuilds(t.Context(), file, options); err != nil || builds[0].Secrets["env"] != options.DotEnv {
		t.Errorf("got the builds %+v, %v; want the secret %s", builds, err, options.DotEnv)
	}
	options.DotEnv = filepath.Join(dir, "broken.env")
	if _, err := compose.Load(t.Context(), file, options); err == nil || !strings.HasPrefix(err.Error(), options.DotEnv+":") {
		t.Errorf("got %v, want an error in %s", err, options.DotEnv)
	}
}
