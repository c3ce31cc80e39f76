package supervisor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/data/tasks"
	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/docker/relays"
	"github.com/supervisord/supervisord/internal/host/images"
	"github.com/supervisord/supervisord/internal/host/network"
	"github.com/supervisord/supervisord/internal/host/upkeep"
	"github.com/supervisord/supervisord/internal/observe/sample"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/project/deploy"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

// The daemon's components do not import each other. Each declares what it needs
// in its own terms, and the adapters in this file translate between them.

// obtain returns the function that Docker's client uses to fetch missing images
// from other hosts or a registry.
func obtain(fetch func(context.Context, string) error) func(ctx context.Context, ref string) error {
	shared := &sharedFetch{fetch: fetch, active: map[string]*imageTransfer{}}
	return func(ctx context.Context, ref string) error {
		err := shared.do(ctx, ref)
		if errors.Is(err, images.ErrSilent) {
			return unavailableError{err}
		}
		return err
	}
}

// unavailableError marks an error that is not attributed to a service or
// release.
type unavailableError struct{ error }

// Is makes errors.Is match agent.ErrUnavailable.
func (unavailableError) Is(target error) bool { return target == agent.ErrUnavailable }

// Unwrap returns the underlying error.
func (e unavailableError) Unwrap() error { return e.error }

// pull pulls a tag from its registry and returns the image that it now names.
func (s *Daemon) pull(ctx context.Context, image string) (state.Pin, error) {
	fetch := &images.Fetcher{Host: s.options.Host, Engine: s.engine, Pulls: &s.pulls}
	if err := fetch.Pull(ctx, image); err != nil {
		return state.Pin{}, err
	}
	found, _, err := docker.Names{Engine: s.engine}.Look(ctx, image)
	return found.Pin, err
}

// imageEnvironment returns the variables that an image defines, or nil if it cannot be read.
func (s *Daemon) imageEnvironment(ctx context.Context, image string) []string {
	env, err := docker.Names{Engine: s.engine}.Environment(ctx, image)
	if err != nil {
		s.options.Log.WarnContext(ctx, "cannot read the database version from an image, using its tag", "image", image, "err", err)
	}
	return env
}

// databaseContainers adapts Docker for the components that run database clients
// in this host's containers.
type databaseContainers struct{ *docker.Engine }

var _ tasks.Containers = databaseContainers{}

// Run implements tasks.Containers and databases.Containers.
func (d databaseContainers) Run(ctx context.Context, id string, c dump.Command) (int, error) {
	code, err := d.Engine.Run(ctx, id, docker.Command(c))
	if errors.Is(err, docker.ErrNotRunning) {
		err = fmt.Errorf("%w: %w", tasks.ErrNotRunning, err)
	}
	return code, err
}

// StartScratch implements tasks.Containers.
func (d databaseContainers) StartScratch(ctx context.Context, s tasks.Scratch) (id string, err error) {
	return d.Engine.StartScratch(ctx, docker.Scratch(s))
}

// removeImage adapts image removal for images.GC.
func removeImage(e *docker.Engine) func(ctx context.Context, image string) error {
	return func(ctx context.Context, image string) error {
		err := e.RemoveImage(ctx, image)
		if errors.Is(err, docker.ErrImageUsed) {
			return fmt.Errorf("%w: %w", images.ErrUsed, err)
		}
		return err
	}
}

// engineStats returns Docker's stats stream as a sample source, for containers
// whose cgroups cannot be read.
func engineStats(e *docker.Engine) sample.Source {
	return sample.SourceFunc(func(ctx context.Context, container string, f func(sample.Reading)) error {
		return e.StatsStream(ctx, container, func(r docker.Stat) { f(sample.Reading(r)) })
	})
}

// engineLogs adapts container logs for instances.Local.
func engineLogs(e *docker.Engine) func(ctx context.Context, container string, q exchange.LogQuery, stdout, stderr io.Writer) error {
	return func(ctx context.Context, container string, q exchange.LogQuery, stdout, stderr io.Writer) error {
		o := docker.LogOptions{Follow: q.Follow, Since: q.Since, Tail: q.Tail, Timestamps: q.Timestamps}
		return e.Logs(ctx, container, o, stdout, stderr)
	}
}

// nginxIn adapts a Docker container to nginx.Container, translating its errors.
type nginxIn struct{ *docker.Named }

// Signal implements nginx.Container.
func (c nginxIn) Signal(ctx context.Context, signal string) error {
	err := c.Named.Signal(ctx, signal)
	if errors.Is(err, docker.ErrNotRunning) {
		return fmt.Errorf("%w: %w", nginx.ErrNotRunning, err)
	}
	return err
}

// relays returns the runner of relay containers, which contain only this
// binary.
func (s *Daemon) relays() *relays.Engine {
	return &relays.Engine{Host: s.options.Docker, Dirs: relay.Dirs(filepath.Join(s.options.StateDir, "links"))}
}

// networkOptions returns the options of the component that connects to services
// on other hosts.
func (s *Daemon) networkOptions(e *relays.Engine) *network.Options {
	return &network.Options{
		Engine: e, Control: e.Dirs, Identity: membership.IdentityPath(s.options.StateDir),
		Ports: func(pid int) ([]int, error) { return s.sockets.Ports(pid, true) },
	}
}

// metricCommands runs the commands that print application metrics.
type metricCommands struct{ *docker.Engine }

// Run implements appmetric.Runtime.
func (m metricCommands) Run(ctx context.Context, container string, argv []string, stdout, stderr io.Writer) (int, error) {
	return m.Engine.Run(ctx, container, docker.Command{Argv: argv, Stdout: stdout, Stderr: stderr})
}

// imageSource serves this host's images to other hosts.
type imageSource struct {
	*docker.Engine
	*images.Tracker
	copies upkeep.ImageStore
}

// releaseBackend deploys compose files and reports the progress of image pulls.
type releaseBackend struct {
	*deploy.Releases
	images.Overview
	// awaitsProject reports whether the daemon was started without a project.
	awaitsProject func() bool
	// file is the path of the compose file.
	file string
}

// SetAutoscale edits a service's x-autoscale in the text of the compose file.
func (b releaseBackend) SetAutoscale(text []byte, service string, values map[string]string) ([]byte, error) {
	return compose.SetAutoscale(filepath.Base(b.file), text, service, values)
}
