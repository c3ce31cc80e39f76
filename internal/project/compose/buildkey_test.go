package compose_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/project/compose"
)

// A CI job builds from a checkout that lacks the secrets which only the cluster has.
func TestBuildsDoNotNeedTheClustersFilesAndVariables(t *testing.T) {
	const web = `web: {image: "acme/web:1", build: {context: ., args: {MODE: prod}}`
	for name, tc := range map[string]struct{ text, wantError string }{
		"complete":                {"services: {" + web + "}}", ""},
		"env file":                {"services: {" + web + ", env_file: prod.env}}", ""},
		"secret file":             {"services: {" + web + ", secrets: [key]}}\nsecrets: {key: {file: ./key.pem}}", ""},
		"required variable":       {"services: {" + web + `, environment: {KEY: "${KEY:?}"}}}`, ""},
		"another service's image": {"services: {" + web + `}, db: {image: "postgres:${PG:?}"}}`, ""},
		"build argument":          {`services: {web: {build: {context: ., args: {KEY: "${KEY:?}"}}}}`, "services.web.build.args.KEY"},
		"build secret":            {"services: {web: {build: {context: ., secrets: [npm]}}}\nsecrets: {npm: {file: ./npmrc}}", "secrets.npm.file"},
		"built image":             {"services: {" + web + `}, api: {image: "acme/api:${TAG:?}", build: .}}`, "services.api.image"},
		"project name":            {"name: ${NAME:?}\nservices: {" + web + "}}", "name"},
		"mistake":                 {"services: {" + web + ", x-ingres: {}}}", "x-ingres"},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "compose.yml")
			if err := os.WriteFile(file, []byte(tc.text), 0o644); err != nil {
				t.Fatal(err)
			}
			builds, err := compose.LoadBuilds(t.Context(), file, compose.Options{})
			switch {
			case tc.wantError != "":
				if err == nil || !strings.Contains(err.Error(), tc.wantError) {
					t.Errorf("got %+v, %v; want an error about %s", builds, err, tc.wantError)
				}
			case err != nil || len(builds) != 1 || builds[0].Image != "acme/web:1" || builds[0].Args["MODE"] != "prod" || builds[0].Context != filepath.Dir(file):
				t.Errorf("got %+v, %v", builds, err)
			}
		})
	}
}
