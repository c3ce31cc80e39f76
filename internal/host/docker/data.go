package docker

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"path"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/volume"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
)

// Data accesses the data that services store in this host's volumes and
// directories, through containers that mount them.
type Data struct {
	engine *Engine
	tool   func(context.Context) (image string, err error)
}

// NewData returns the Data for an engine's host. The tool function returns an
// image that contains only the supervisord binary.
func NewData(e *Engine, tool func(context.Context) (image string, err error)) Data {
	return Data{e, tool}
}

// dataRoot is the directory under which a helper container mounts each volume
// or directory by name.
const dataRoot = state.TransferDir

func dataPath(m state.Mount) string {
	if path.Dir(m.Target) == dataRoot {
		return m.Target
	}
	return path.Join(dataRoot, url.PathEscape(m.Source))
}

// Prepare creates the volumes of a service and fetches its image. It returns
// the name of a volume or directory that already holds data, or "" if all are
// empty.
func (d Data) Prepare(ctx context.Context, task string, spec state.Spec, service string) (used string, err error) {
	if err := d.engine.Prepare(ctx, spec); err != nil {
		return "", err
	}
	// The container is never started. Using the service's image ensures that
	// the image is present.
	idle := container.Config{Image: spec.Services[service].Container.Image, Cmd: []string{"-"}}
	err = d.withDataContainer(ctx, task, spec, service, idle, true, func(id string) error {
		for _, m := range spec.DataOf(service) {
			some, err := d.holds(ctx, id, dataPath(m))
			if err != nil {
				return fmt.Errorf("%s: %w", m.Place(), err)
			}
			if some {
				used = m.Place()
				return nil
			}
		}
		return nil
	})
	return used, err
}

// holds reports whether a directory contains anything other than lost+found.
func (d Data) holds(ctx context.Context, id, dir string) (some bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	content, _, err := d.engine.api().CopyFromContainer(ctx, id, dir)
	if err != nil {
		return false, err
	}
	defer func() {
		// Abort the rest of the transfer.
		cancel()
		_ = content.Close()
	}()
	for all := tar.NewReader(content); ; {
		h, err := all.Next()
		if errors.Is(err, io.EOF) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		_, inside, _ := strings.Cut(strings.Trim(h.Name, "/"), "/")
		if h.Typeflag != tar.TypeDir || (inside != "" && inside != "lost+found") {
			return true, nil
		}
	}
}

// Sum summarizes this host's copy of a service's data, as input to Save on the
// source host.
func (d Data) Sum(ctx context.Context, task string, spec state.Spec, service string) ([]byte, error) {
	var have bytes.Buffer
	err := d.mirror(ctx, task, spec, service, Command{Argv: []string{"sum"}, Stdout: &have})
	return have.Bytes(), err
}

// Save writes the difference between a service's data and another host's copy,
// including owners and modes. The result is incomplete while an instance is
// running. Save fails if a one-off container can write to the data, or if recorded storage is missing.
func (d Data) Save(ctx context.Context, task string, spec state.Spec, service string, have []byte, to io.Writer) error {
	if err := d.engine.checkNoOneOffWrites(ctx, spec.DataOf(service)); err != nil {
		return err
	}
	image, err := d.tool(ctx)
	if err == nil {
		err = d.engine.checkExists(ctx, image, d.engine.expectedIn(spec.DataOf(service)))
	}
	if err != nil {
		return failure(ctx, err, "data of %s", service)
	}
	return d.mirror(ctx, task, spec, service, Command{Argv: []string{"send"}, Stdin: bytes.NewReader(have), Stdout: to})
}

// Load applies the output of Save to this host's data and returns once it is on
// disk.
func (d Data) Load(ctx context.Context, task string, spec state.Spec, service string, from io.Reader) error {
	return d.mirror(ctx, task, spec, service, Command{Argv: []string{"receive"}, Stdin: from})
}

// mirror runs "supervisord mirror" on the volumes and directories of a service.
func (d Data) mirror(ctx context.Context, task string, spec state.Spec, service string, c Command) error {
	image, err := d.tool(ctx)
	if err != nil {
		return failure(ctx, err, "data of %s", service)
	}
	const program = "/supervisord"
	own := container.Config{Image: image, Entrypoint: []string{program, "mirror"}}
	return d.withDataContainer(ctx, task, spec, service, own, c.Argv[0] == "receive", func(id string) error {
		short, cancel := d.engine.withTimeout(ctx)
		defer cancel()
		if err := d.engine.api().ContainerStart(short, id, container.StartOptions{}); err != nil {
			return err
		}
		var output bytes.Buffer
		c.Argv = append([]string{program, "mirror"}, append(c.Argv, dataRoot)...)
		c.Stderr = &output
		code, err := d.engine.Run(ctx, id, c)
		if err == nil && code != 0 {
			err = errors.New(strings.TrimSpace(output.String()))
		}
		return err
	})
}

// Clear recreates the volumes of a service empty. It returns the service's host
// directories, which it does not touch.
func (d Data) Clear(ctx context.Context, spec state.Spec, service string) (left []string, err error) {
	for _, m := range spec.DataOf(service) {
		if m.Type != "volume" {
			left = append(left, m.Place())
			continue
		}
		if err := d.renew(ctx, m.Source); err != nil {
			return left, failure(ctx, err, "empty %s", m.Place())
		}
	}
	return left, nil
}

// scratchStopTimeout is the timeout for a scratch container to exit, and scratchStopInterval is the
// interval at which the request is repeated. Redis refuses to stop while it
// writes its first append-only file.
const (
	scratchStopTimeout  = 10 * time.Minute
	scratchStopInterval = 5 * time.Second
)

// End stops a scratch container gracefully, so that all its data is on disk.
func (d Data) End(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, scratchStopTimeout)
	defer cancel()
	for {
		c, err := d.engine.inspectAny(ctx, id)
		if err == nil && c.Config.Labels[LabelScratch] != d.engine.cluster {
			err = fmt.Errorf("%w of cluster %s", agent.ErrNoContainer, d.engine.cluster)
		}
		if err != nil {
			return failure(ctx, err, "stop scratch container %s", id)
		}
		const killed = 128 + 9
		switch {
		case c.State.Running:
		case c.State.OOMKilled || c.State.ExitCode == killed:
			return fmt.Errorf("stop scratch container %s: it was killed and may have lost data", id)
		default:
			return nil
		}
		if err := d.engine.api().ContainerKill(ctx, id, cmp.Or(c.Config.StopSignal, "SIGTERM")); err != nil && !cerrdefs.IsConflict(err) {
			return failure(ctx, err, "stop scratch container %s", id)
		}
		d.await(ctx, id)
	}
}

// await waits up to scratchStopInterval for a container to exit.
func (d Data) await(ctx context.Context, id string) {
	short, cancel := context.WithTimeout(ctx, scratchStopInterval)
	defer cancel()
	ended, failed := d.engine.api().ContainerWait(short, id, container.WaitConditionNotRunning)
	select {
	case <-ended:
	case <-failed:
	}
}

func (d Data) renew(ctx context.Context, name string) error {
	short, cancel := d.engine.withTimeout(ctx)
	defer cancel()
	v, err := d.engine.api().VolumeInspect(short, name)
	if cerrdefs.IsNotFound(err) {
		return nil
	}
	if err == nil {
		err = d.engine.removeVolume(short, name)
	}
	if err == nil {
		_, err = d.engine.api().VolumeCreate(short, volume.CreateOptions{Name: v.Name, Driver: v.Driver, DriverOpts: v.Options, Labels: v.Labels})
	}
	return err
}

// withDataContainer calls do with a temporary container that mounts a service's data.
func (d Data) withDataContainer(ctx context.Context, task string, spec state.Spec, service string, config container.Config, write bool, do func(id string) error) (err error) {
	s := spec.Services[service].Container
	config.Labels = map[string]string{LabelScratch: d.engine.cluster, LabelTask: task}
	c := HelperSpec{Config: config, ServiceData: true, WritableRoot: config.Entrypoint == nil}
	var places []state.Mount
	for _, m := range spec.DataOf(service) {
		places = append(places, state.Mount{Type: m.Type, Source: m.Source, Target: dataPath(m), ReadOnly: !write, NoCopy: m.Type == "volume", MustExist: m.MustExist})
	}
	if c.Mounts, c.Binds, err = mounts(places); err != nil {
		return err
	}
	late, cancel := outlive(ctx, settleFor)
	defer cancel()
	id, err := d.engine.fetchAndCreateHelper(ctx, late, c, s.Source())
	if err == nil {
		defer func() { err = errors.Join(err, d.engine.delete(late, id)) }()
		err = do(id)
	}
	if err != nil {
		return failure(ctx, err, "data of %s", service)
	}
	return nil
}
