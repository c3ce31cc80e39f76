package release_test

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/supervisord/supervisord/supervisor/exchange"
)

func TestDeployWarnsAboutVolumeThatHidesChangedFiles(t *testing.T) {
	script := &fstest.MapFile{Data: []byte("1")}
	images := map[string]fstest.MapFS{
		"first": {"app.js": script}, "same": {"app.js": script}, "empty": {},
		"changed": {"app.js": {Data: []byte("2")}}, "added": {"app.js": script, "new.js": script},
	}
	const served, proxied = "x-ingress: {hosts: [a.test], port: 80, files: [{path: /s/, dir: static}]}}", "}\n  proxy: {image: first, volumes: [\"static:/s:ro\"]}"
	for _, c := range []struct {
		image, rest string
		warns       bool
	}{{"changed", served, true}, {"added", proxied, true}, {"same", served, false}, {"empty", served, false}, {"changed", "}", false},
		{"changed", strings.Replace(proxied, ":ro", "", 1), false}} {
		r, _ := deployer(t, "first", c.image)
		r.ReadImageDirectory = func(_ context.Context, image, _ string, read func(io.Reader) error) error {
			var archive bytes.Buffer
			w := tar.NewWriter(&archive)
			name, _, _ := strings.Cut(image, "-")
			return errors.Join(w.AddFS(images[name]), w.Close(), read(&archive))
		}
		const file = "volumes: {static: {x-shared: host}}\nservices:\n  web: {image: %s, volumes: [\"static:/srv/static\"], %s\n"
		deploy(t, r, exchange.Deploy{Text: fmt.Sprintf(file, "first", c.rest)})
		_, warnings := deploy(t, r, exchange.Deploy{Text: fmt.Sprintf(file, c.image, c.rest)})
		if strings.Contains(warnings, "image_dir: /srv/static") != c.warns {
			t.Errorf("%+v: the warnings are %q", c, warnings)
		}
	}
}

func TestDeployWarnsIfAFileUndoesAnImage(t *testing.T) {
	file := func(image string, replicas int) exchange.Deploy {
		return exchange.Deploy{Text: fmt.Sprintf("services: {web: {image: %q, deploy: {replicas: %d}}}", image, replicas), By: "laptop"}
	}
	r, _ := deployer(t, "shop:1", "shop:2", "shop:3")
	for _, step := range []struct {
		deploy exchange.Deploy
		want   string
	}{
		{deploy: file("shop:1", 1)},
		{deploy: exchange.Deploy{Images: map[string]string{"web": "shop:2"}, By: "ci"}},
		{file("shop:1", 2), "the file's image shop:1 replaces shop:2, which ci deployed as revision 2"},
		{deploy: file("shop:1", 3)},
		{deploy: file("shop:3", 3)},
	} {
		if _, warnings := deploy(t, r, step.deploy); !strings.Contains(warnings, step.want) || (step.want == "" && strings.Contains(warnings, "replaces")) {
			t.Errorf("%+v: the warnings are %q", step.deploy, warnings)
		}
	}
}
