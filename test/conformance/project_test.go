package conformance_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/client"
	"github.com/rogpeppe/go-internal/txtar"

	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
)

// project is one run of a scenario under one tool.
type project struct {
	tool
	docker *client.Client
	// name, image and subnet are unique to the run. The subnet lacks its last byte.
	name, image, subnet string
	// defaults holds the settings of a container that was created without any.
	defaults facts
	// started maps the ID of each container after the previous step to its start time.
	started      map[string]string
	dependencies map[string][]state.Dependency
	// anonymous is the set of anonymous volumes to remove.
	anonymous map[string]bool
	// output is the output of the last command.
	output string
}

// play runs a scenario, a txtar archive whose comment lists the steps:
//
//	up, down, stop SERVICE, start SERVICE   run the command, and call check with the facts
//	edit OLD => NEW                         change compose.yml
//	remove SERVICE                          remove a service from compose.yml
//	write TEXT                              make one container of each service append to $DATA
//	warning TEXT                            supervisord has printed TEXT and recorded it as an event
//
// play observes again until check returns nil.
func play(t *testing.T, scenario string, newTool func() tool, check func(step string, f facts) error) {
	archive, err := txtar.ParseFile(filepath.Join("testdata", scenario+".txtar"))
	if err != nil {
		t.Fatal(err)
	}
	p, commands := newProject(t, archive, newTool), 0
	for line := range strings.Lines(string(archive.Comment)) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		// Only a hang or a real difference reaches this timeout.
		ctx, cancel := context.WithTimeout(t.Context(), *stepTimeout)
		switch verb, rest, _ := strings.Cut(line, " "); verb {
		case "edit", "remove":
			err = p.edit(verb, rest)
		case "write":
			err = p.write(ctx, rest)
		case "warning":
			err = p.warned(ctx, rest)
		default:
			commands++
			err = p.command(ctx, line, func(f facts) error { return check(fmt.Sprintf("%d-%s", commands, verb), f) })
		}
		cancel()
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
}

func newProject(t *testing.T, archive *txtar.Archive, newTool func() tool) *project {
	docker, err := docker.NewClient("")
	if err != nil {
		t.Fatal(err)
	}
	p := &project{
		docker: docker, image: appImage(t), name: "conformance" + strings.ToLower(rand.Text()[:10]), anonymous: map[string]bool{},
		// Docker assigns no subnets from this range, which is reserved for benchmarks.
		subnet: fmt.Sprintf("198.%d.%d", 18+mathrand.IntN(2), mathrand.IntN(256)),
	}
	// This runs after the tool has removed its containers.
	t.Cleanup(func() {
		ctx, cancel := cleanupContext()
		defer cancel()
		for name := range p.anonymous {
			if err := docker.VolumeRemove(ctx, name, true); err != nil {
				t.Error(err)
			}
		}
		if err := docker.Close(); err != nil {
			t.Error(err)
		}
	})
	if p.defaults, err = p.engineDefaults(t.Context()); err != nil {
		t.Fatal(err)
	}
	p.tool = newTool()
	variables := fmt.Sprintf("COMPOSE_PROJECT_NAME=%s\nIMAGE=%s\nSUBNET=%s\n", p.name, p.image, p.subnet)
	for _, f := range archive.Files {
		if f.Name == ".env" {
			variables += string(f.Data)
		}
	}
	for _, f := range append(archive.Files, txtar.File{Name: ".env", Data: []byte(variables)}) {
		name := filepath.Join(p.dir, f.Name)
		// Facts include modes, which must not depend on the umask.
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, f.Data, 0o644), os.Chmod(name, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return p
}

func (p *project) engineDefaults(ctx context.Context) (facts, error) {
	created, err := p.docker.ContainerCreate(ctx, &container.Config{Image: p.image}, &container.HostConfig{}, nil, nil, "")
	if err != nil {
		return nil, err
	}
	c, err := p.docker.ContainerInspect(ctx, created.ID)
	if err := errors.Join(err, p.docker.ContainerRemove(ctx, created.ID, container.RemoveOptions{})); err != nil {
		return nil, err
	}
	f, err := settingsOf(c)
	// The image's name is no default: supervisord pins it.
	delete(f, "config.Image")
	return f, err
}

func (p *project) file() string { return filepath.Join(p.dir, "compose.yml") }

func (p *project) command(ctx context.Context, line string, check func(facts) error) error {
	loaded, err := compose.Load(ctx, p.file(), compose.Options{})
	if err != nil {
		return err
	}
	p.dependencies = map[string][]state.Dependency{}
	for name, s := range loaded.Spec.Services {
		p.dependencies[name] = s.DependsOn
	}
	if p.output, err = p.run(ctx, p.file(), strings.Fields(line)...); err != nil {
		return err
	}
	return retry(ctx, func() error {
		f, started, err := p.observe(ctx)
		if err == nil {
			err = check(f)
		}
		if err == nil {
			p.started = started
		}
		return err
	})
}

func (p *project) edit(verb, what string) error {
	text, err := os.ReadFile(p.file())
	if err != nil {
		return err
	}
	old, replacement, _ := strings.Cut(what, " => ")
	if verb == "remove" {
		old = regexp.MustCompile(`(?m)^  ` + what + `:\n(    .*\n)*`).FindString(string(text))
	}
	if old == "" || !strings.Contains(string(text), old) {
		return errors.New("compose.yml has no such text")
	}
	return os.WriteFile(p.file(), []byte(strings.ReplaceAll(string(text), old, replacement)), 0o644)
}

func (p *project) write(ctx context.Context, text string) error {
	all, err := p.instances(ctx)
	if err != nil {
		return err
	}
	for _, instances := range all {
		if instances[0].State.Running {
			if _, err := rig.Docker(ctx, "exec", instances[0].ID, "/app", "write", text); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *project) warned(ctx context.Context, text string) error {
	if p.notApplied == nil {
		return nil
	}
	text = strings.ReplaceAll(text, "PROJECT", p.name)
	if !strings.Contains(p.output, text) {
		return fmt.Errorf("the output lacks the warning:\n%s", p.output)
	}
	return retry(ctx, func() error {
		events, err := p.notApplied(ctx)
		if err == nil && !strings.Contains(events, text) {
			err = fmt.Errorf("the events lack the warning:\n%s", events)
		}
		return err
	})
}
