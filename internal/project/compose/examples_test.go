package compose_test

import (
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/supervisord/supervisord/internal/project/compose"
)

func TestExamplesDrainForAsLongAsTheirRequestsMayTake(t *testing.T) {
	const name = "docker-compose.prod.yml"
	paths, err := filepath.Glob("../../../examples/*/" + name)
	if err != nil || len(paths) == 0 {
		t.Fatalf("no examples: %v", err)
	}
	const variables = "DB_PASSWORD=a\nDB_ROOT_PASSWORD=b\nBACKUP_PUBLIC_KEY=age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
	files := fstest.MapFS{"srv/.env": {Data: []byte(variables)}}
	for _, file := range []string{"secrets/postgres_password", "secrets/redis.conf", "s3.key", "age.key", "nginx.conf"} {
		files["srv/"+file] = &fstest.MapFile{}
	}
	for _, path := range append(paths, "../../../"+name) {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		p, err := compose.Parse(t.Context(), "/srv/"+name, text, compose.Options{FS: files})
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		for _, s := range p.Spec.Services {
			if s.Ingress == nil {
				continue
			}
			if drain, read := max(s.Drain, s.RequestDrain()), s.Ingress.WithDefaults().Timeouts.Read; drain < read {
				t.Errorf("%s: %s drains for %s, but its requests may take %s", path, s.Name, drain, read)
			}
		}
	}
}
