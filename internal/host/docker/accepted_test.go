package docker

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/image"
	"github.com/rogpeppe/go-internal/txtar"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// TestTheEngineTakesWhatIsAccepted creates a container for each service in the
// compose package's valid files. Docker must not reject anything that passes
// validation.
func TestTheEngineTakesWhatIsAccepted(t *testing.T) {
	testenv.CI(t)
	files, err := filepath.Glob("../../project/compose/testdata/good/*.txtar")
	if err != nil || len(files) == 0 {
		t.Fatalf("no files: %v", err)
	}
	takes := creator(t)
	for _, file := range files {
		a, err := txtar.ParseFile(file)
		if err != nil {
			t.Fatal(err)
		}
		const name = "docker-compose.prod.yml"
		var text []byte
		beside := fstest.MapFS{}
		o := compose.Options{Dir: "/srv/acme", FS: beside, Environ: []string{"FROM_PROCESS=process", "BOTH=process"}}
		for _, f := range a.Files {
			if f.Name == name {
				text = f.Data
				continue
			}
			beside["srv/acme/"+f.Name] = &fstest.MapFile{Data: f.Data}
			if f.Name == "docker-compose.override.yml" {
				o.Overrides = append(o.Overrides, "/srv/acme/"+f.Name)
			}
		}
		p, err := compose.Parse(t.Context(), name, text, o)
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		for _, s := range p.Spec.Services {
			if err := takes(s, false); err != nil {
				t.Errorf("%s: %s: %v", filepath.Base(file), s.Name, err)
			}
		}
	}
}

// TestTheEngineTakesEveryForm creates a container with each value that passes
// validation and that Docker also checks. Docker checks some values only at
// start.
func TestTheEngineTakesEveryForm(t *testing.T) {
	testenv.CI(t)
	atStart := []string{"cpu_quota", "device_cgroup_rules", "devices", "hostname", "ipc", "logging", "sysctls", "tmpfs", "ulimits", "user", "uts"}
	lines, err := os.ReadFile("../../project/compose/testdata/forms.txt")
	if err != nil {
		t.Fatal(err)
	}
	takes, taken := creator(t), 0
	for line := range strings.Lines(string(lines)) {
		text := "services:\n  web:\n    image: web\n    " + strings.ReplaceAll(strings.TrimSpace(line), `\n`, "\n") + "\n"
		p, err := compose.Parse(t.Context(), "docker-compose.prod.yml", []byte(text), compose.Options{Dir: "/srv/acme"})
		if err != nil {
			continue
		}
		taken++
		s := p.Spec.Services["web"]
		key, _, _ := strings.Cut(line, ":")
		if s.Container.Networks[0].Network == "acme_default" {
			s.Container.Networks = nil
		}
		if err := takes(s, slices.Contains(atStart, key)); err != nil {
			t.Errorf("%s: the engine says %v", strings.TrimSpace(line), err)
		}
	}
	if taken == 0 {
		t.Error("no line is taken")
	}
}

// creator returns a function that creates a service's container from an empty
// image and removes it. If it also starts the container, the only acceptable
// error is the missing executable.
func creator(t *testing.T) func(s state.Service, start bool) error {
	t.Helper()
	docker, err := NewClient("")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { docker.Close() })
	var empty bytes.Buffer
	if err := tar.NewWriter(&empty).Close(); err != nil {
		t.Fatal(err)
	}
	name := "supervisord-test-accepted:" + strings.ToLower(rand.Text())
	answer, err := docker.ImageImport(t.Context(), image.ImportSource{Source: &empty, SourceName: "-"}, name, image.ImportOptions{Changes: []string{"CMD none"}})
	if err == nil {
		_, err = io.Copy(io.Discard, answer)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _, err := docker.ImageRemove(context.WithoutCancel(t.Context()), name, image.RemoveOptions{}); err != nil {
			t.Error(err)
		}
	})
	root, volume := t.TempDir(), "supervisord-test-"+strings.ToLower(rand.Text())
	t.Cleanup(func() {
		if err := docker.VolumeRemove(context.WithoutCancel(t.Context()), volume, true); err != nil {
			t.Error(err)
		}
	})
	return func(s state.Service, start bool) error {
		s.Container.Image = name
		s.Container.Settings.Platform = ""
		for i := range s.Container.Mounts {
			switch m := &s.Container.Mounts[i]; m.Type {
			case "bind":
				// Do not create anything at the real path.
				m.Source = filepath.Join(root, m.Source)
				if err := os.MkdirAll(m.Source, 0o755); err != nil {
					return err
				}
			case "volume":
				m.Source = volume
			}
		}
		c, err := translate(agent.Launch{Cluster: "accepted", Instance: s.Name + "-1.1", Name: s.Name + "-1", Service: s.Name, Spec: s.Container})
		if err != nil {
			return err
		}
		made, err := docker.ContainerCreate(t.Context(), c.config, c.host, c.network, c.platform, "")
		if err != nil {
			return err
		}
		if start {
			err = docker.ContainerStart(t.Context(), made.ID, container.StartOptions{})
			if err != nil && strings.Contains(err.Error(), `exec: "/bin/sh"`) {
				err = nil
			}
		}
		return errors.Join(err, docker.ContainerRemove(t.Context(), made.ID, container.RemoveOptions{RemoveVolumes: true, Force: true}))
	}
}
