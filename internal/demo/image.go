package demo

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/helper/selfimage"
)

// Image builds the image of the demo's backend.
type Image struct {
	// Source is the root of the project's checkout or a directory inside it.
	Source string
	// Go and Docker are the programs to run. They default to "go" and "docker".
	Go, Docker string
	// Environ is their environment as "NAME=value". If nil, they inherit this
	// process's.
	Environ []string
}

// imageLabel identifies demo images.
const imageLabel = "com.supervisord.demo=backend"

// newImageName returns a unique name. If the image goes missing, the loopback registry keeps Docker
// from pulling a stranger's image of that name.
func newImageName() string {
	return "localhost/supervisord-demo-backend:" + strings.ToLower(rand.Text()[:12])
}

// module is the module path required in Source's go.mod.
const module = "github.com/supervisord/supervisord"

// ErrNoSource indicates that the backend's source code was not found.
var ErrNoSource = errors.New("no supervisord checkout")

// Build compiles examples/backend, builds an image from scratch with
// Dockerfile.scratch, and returns its name, which is unique to this run. It
// pulls nothing. It uses the docker command, because only internal/host/docker may
// use the Docker API and that package does not build images. The build context
// is a directory with two files, which works with both the classic builder and
// BuildKit.
func (i Image) Build(ctx context.Context) (name string, err error) {
	root, err := i.root(ctx)
	if err != nil {
		return "", fmt.Errorf("build the backend: %w", err)
	}
	dir, err := os.MkdirTemp("", "supervisord-demo-image-")
	if err != nil {
		return "", fmt.Errorf("build the backend: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := i.compile(ctx, root, filepath.Join(dir, "backend")); err != nil {
		return "", err
	}
	recipe, err := os.ReadFile(filepath.Join(root, "examples", "backend", "Dockerfile.scratch"))
	if err != nil {
		return "", fmt.Errorf("build the backend: %w: %w", ErrNoSource, err)
	}
	if err := os.WriteFile(filepath.Join(dir, "Dockerfile"), recipe, 0o644); err != nil {
		return "", fmt.Errorf("build the backend: %w", err)
	}
	name = newImageName()
	if _, err := i.run(ctx, "", i.docker(), "build", "--quiet", "--label", imageLabel, "--tag", name, dir); err != nil {
		return "", fmt.Errorf("build the backend's image: %w", err)
	}
	return name, nil
}

// Import creates an image that runs this binary's built-in backend, and returns its
// unique name. Unlike Build, it needs neither a checkout nor a Go toolchain.
func (i Image) Import(ctx context.Context) (name string, err error) {
	archive, err := os.CreateTemp("", "supervisord-demo-image-*.tar")
	if err != nil {
		return "", fmt.Errorf("create the backend's image: %w", err)
	}
	defer func() { err = errors.Join(err, os.Remove(archive.Name())) }()
	if err := errors.Join(selfimage.Write(archive, selfimage.Self, "/supervisord"), archive.Close()); err != nil {
		return "", fmt.Errorf("create the backend's image: %w", err)
	}
	name = newImageName()
	args := []string{"import"}
	for _, change := range []string{`ENTRYPOINT ["/supervisord", "demo", "backend"]`, "USER 10001:10001", "EXPOSE 4000", "LABEL " + imageLabel} {
		args = append(args, "--change", change)
	}
	if _, err := i.run(ctx, "", i.docker(), append(args, archive.Name(), name)...); err != nil {
		return "", fmt.Errorf("import the backend's image: %w", err)
	}
	return name, nil
}

// Remove removes an image created by Build, and the tags that revisions pinned
// it with. It succeeds if the image does not exist.
func (i Image) Remove(ctx context.Context, name string) error {
	names, err := i.run(ctx, "", i.docker(), "image", "ls", "--format", "{{.Repository}}:{{.Tag}}", "--filter", "reference="+name+"*")
	if err == nil && strings.TrimSpace(names) != "" {
		_, err = i.run(ctx, "", i.docker(), append([]string{"image", "rm"}, strings.Fields(names)...)...)
	}
	if err != nil {
		return fmt.Errorf("remove the backend's image: %w", err)
	}
	return nil
}

// root returns the root of the checkout that contains Source.
func (i Image) root(ctx context.Context) (string, error) {
	out, err := i.run(ctx, i.Source, i.golang(), "list", "-m", "-f", "{{.Path}} {{.Dir}}")
	if err != nil {
		return "", fmt.Errorf("%w at %q: %w", ErrNoSource, i.Source, err)
	}
	path, dir, _ := strings.Cut(strings.TrimSpace(out), " ")
	if path != module {
		return "", fmt.Errorf("%w at %q: it belongs to %s", ErrNoSource, i.Source, path)
	}
	return dir, nil
}

func (i Image) compile(ctx context.Context, root, to string) error {
	static := i
	static.Environ = append(static.environ(), "CGO_ENABLED=0")
	if _, err := static.run(ctx, root, i.golang(), "build", "-trimpath", "-buildvcs=false", "-ldflags", "-s -w", "-o", to, "./examples/backend"); err != nil {
		return fmt.Errorf("compile the backend: %w", err)
	}
	return nil
}

func (i Image) golang() string {
	if i.Go == "" {
		return "go"
	}
	return i.Go
}

func (i Image) docker() string {
	if i.Docker == "" {
		return "docker"
	}
	return i.Docker
}

func (i Image) environ() []string {
	if i.Environ == nil {
		return os.Environ()
	}
	return slices.Clone(i.Environ)
}

// commandError is the failure of a program, with its error output.
type commandError struct {
	command, output string
	cause           error
}

func (e *commandError) Error() string {
	return fmt.Sprintf("%s: %s: %s", e.command, e.cause, e.output)
}

func (e *commandError) Unwrap() error { return e.cause }

// run runs a program and returns its standard output.
func (i Image) run(ctx context.Context, dir, program string, args ...string) (string, error) {
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, i.environ(), &stdout, &stderr
	// Child processes of go and docker may keep the streams open.
	cmd.WaitDelay = 5 * time.Second
	if err := cmd.Run(); err != nil {
		if ctx.Err() != nil {
			err = ctx.Err()
		}
		return "", &commandError{command: program + " " + args[0], output: lastLines(&stderr, 20), cause: err}
	}
	return stdout.String(), nil
}

// lastLines returns the last lines of r for use in an error message.
func lastLines(r io.Reader, most int) string {
	text, err := io.ReadAll(r)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	if len(lines) > most {
		lines = append([]string{"…"}, lines[len(lines)-most:]...)
	}
	return strings.Join(lines, "\n")
}
