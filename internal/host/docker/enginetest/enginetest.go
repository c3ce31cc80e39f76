// Package enginetest provides a real Docker engine for tests: a small image
// built from scratch, and an Engine with a unique cluster ID whose containers,
// networks and volumes are removed when the test ends.
package enginetest

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/volume"
	"github.com/docker/docker/client"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// Kit builds the test image on first use. The tests of a package share one Kit,
// and TestMain calls Close to remove the image.
type Kit struct {
	once  sync.Once
	image string
	err   error
}

// Env is a real engine for one test.
type Env struct {
	*docker.Engine
	// Docker is a raw Docker client, for operations that Engine lacks.
	Docker *client.Client
	// Cluster is this test's cluster ID. Image runs the test server in the
	// server subdirectory.
	Cluster string
	Image   string
	t       testing.TB
}

const timeout = time.Minute

// New connects to Docker with a new cluster ID. It skips the test in short
// mode.
func (k *Kit) New(t testing.TB) *Env {
	t.Helper()
	testenv.CI(t)
	cli, err := client.NewClientWithOpts(client.FromEnv, client.WithAPIVersionNegotiation())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cli.Close(); err != nil {
			t.Error(err)
		}
	})
	k.once.Do(func() { k.image, k.err = build(cli) })
	if k.err != nil {
		t.Fatal(k.err)
	}
	e := &Env{Docker: cli, Cluster: Name("cluster"), Image: k.image, t: t}
	e.Engine, err = docker.Dial(t.Context(), docker.Options{Cluster: e.Cluster, Log: slog.New(slog.NewTextHandler(io.Discard, nil))})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(e.clean)
	return e
}

// Close removes the image.
func (k *Kit) Close() error {
	if k.image == "" {
		return nil
	}
	docker, err := client.NewClientWithOpts(client.FromEnv, client.WithAPIVersionNegotiation())
	if err != nil {
		return err
	}
	defer docker.Close()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	_, err = docker.ImageRemove(ctx, k.image, image.RemoveOptions{Force: true})
	return err
}

// Name returns a unique name.
func Name(what string) string {
	return "supervisord-test-" + what + "-" + strings.ToLower(rand.Text()[:10])
}

// Container returns the definition of a container that runs the test server.
func (e *Env) Container(command ...string) state.Container {
	return state.Container{Image: e.Image, Command: command}
}

// Launch returns a launch of c with a unique name and no published ports.
func (e *Env) Launch(c state.Container) agent.Launch {
	name := Name("web")
	return agent.Launch{Cluster: e.Cluster, Instance: name + ".1", Name: name, Service: "web", Revision: "r1", Spec: c}
}

// Published returns a launch of c with port 80 published on a free port of
// 127.0.0.1.
func (e *Env) Published(c state.Container) agent.Launch {
	l := e.Launch(c)
	l.ContainerPort, l.HostIP, l.HostPort = 80, "127.0.0.1", FreePort(e.t)
	return l
}

// Run launches a container and fails the test on error.
func (e *Env) Run(l agent.Launch) agent.Container {
	e.t.Helper()
	c, err := e.Engine.Launch(e.t.Context(), l)
	if err != nil {
		e.t.Fatal(err)
	}
	return c
}

// FreePort returns a port on 127.0.0.1 that was free a moment ago.
func FreePort(t testing.TB) int {
	t.Helper()
	return int(netip.MustParseAddrPort(testenv.FreeAddress(t)).Port())
}

// clean removes everything that carries the cluster's label.
func (e *Env) clean() {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	ours := filters.NewArgs(filters.Arg("label", docker.LabelCluster+"="+e.Cluster))
	var errs []error
	containers, err := e.Docker.ContainerList(ctx, container.ListOptions{All: true, Filters: ours})
	errs = append(errs, err)
	for _, c := range containers {
		errs = append(errs, e.Docker.ContainerRemove(ctx, c.ID, container.RemoveOptions{Force: true, RemoveVolumes: true}))
	}
	networks, err := e.Docker.NetworkList(ctx, network.ListOptions{Filters: ours})
	errs = append(errs, err)
	for _, n := range networks {
		errs = append(errs, e.Docker.NetworkRemove(ctx, n.ID))
	}
	volumes, err := e.Docker.VolumeList(ctx, volume.ListOptions{Filters: ours})
	errs = append(errs, err)
	for _, v := range volumes.Volumes {
		errs = append(errs, e.Docker.VolumeRemove(ctx, v.Name, true))
	}
	errs = append(errs, e.Engine.Close())
	if err := errors.Join(errs...); err != nil {
		e.t.Errorf("clean up: %v", err)
	}
}

// Server is the environment variable that names a prebuilt test server, for
// hosts without Go.
const Server = "SUPERVISORD_TEST_SERVER"

// compile returns the test server binary.
func compile(ctx context.Context) (program []byte, err error) {
	if path := os.Getenv(Server); path != "" {
		return os.ReadFile(path)
	}
	dir, err := os.MkdirTemp("", "enginetest")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	binary := filepath.Join(dir, "server")
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-ldflags=-s -w", "-o", binary,
		"github.com/supervisord/supervisord/internal/host/docker/enginetest/server")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build the test server: %w: %s", err, out)
	}
	return os.ReadFile(binary)
}

// build imports the test server as a single-layer image.
func build(docker *client.Client) (tag string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*timeout)
	defer cancel()
	text, err := compile(ctx)
	if err != nil {
		return "", err
	}
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	err = errors.Join(
		w.WriteHeader(&tar.Header{Name: "server", Mode: 0o755, Size: int64(len(text))}),
		write(w, text),
		// The server copies data under this name.
		w.WriteHeader(&tar.Header{Name: "supervisord", Linkname: "server", Mode: 0o755, Typeflag: tar.TypeLink}),
		w.WriteHeader(&tar.Header{Name: "tmp/", Mode: 0o777, Typeflag: tar.TypeDir}),
		w.Close())
	if err != nil {
		return "", fmt.Errorf("pack the test server: %w", err)
	}
	tag = Name("image") + ":1"
	answer, err := docker.ImageImport(ctx, image.ImportSource{Source: &layer, SourceName: "-"}, tag,
		image.ImportOptions{Changes: []string{`ENTRYPOINT ["/server"]`, `CMD ["serve", "80"]`}})
	if err != nil {
		return "", fmt.Errorf("import the test image: %w", err)
	}
	_, err = io.Copy(io.Discard, answer)
	return tag, errors.Join(err, answer.Close())
}

func write(w io.Writer, p []byte) error {
	_, err := w.Write(p)
	return err
}
