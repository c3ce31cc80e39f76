package release_test

import (
	"context"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/supervisor/exchange"
)

func TestDeployWarnsAboutImageVolumeThatIsNotKept(t *testing.T) {
	for keys, warns := range map[string]bool{
		"x-autoscale: {min: 1, max: 4}":                    true,
		"deploy: {replicas: 2}":                            true,
		"deploy: {replicas: 1}":                            false,
		"deploy: {replicas: 2}, volumes: [/files]":         false,
		"deploy: {replicas: 2}, tmpfs: [/files]":           false,
		`deploy: {replicas: 2}, volumes: ["files:/files"]`: false,
	} {
		r, _ := deployer(t, "redmine:6")
		r.ImageVolumes = func(context.Context, string) ([]string, error) { return []string{"/files", "/var/cache/app"}, nil }
		file := "volumes: {files: {x-shared: host}}\nservices:\n  web: {image: \"redmine:6\", cpus: 1, " + keys + "}\n"
		_, warnings := deploy(t, r, exchange.Deploy{Text: file})
		if strings.Contains(warnings, "declares a volume at /files") != warns || strings.Contains(warnings, "/var/cache") {
			t.Errorf("%s: the warnings are %q", keys, warnings)
		}
	}
}
