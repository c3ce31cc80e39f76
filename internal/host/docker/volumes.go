package docker

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/volume"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/supervisord/supervisord/internal/base/tempname"
	"github.com/supervisord/supervisord/internal/helper/volumetool"
	"github.com/supervisord/supervisord/internal/state"
)

// StartHelper starts an idle scratch container for a task. If image is "", the container has
// only the supervisord binary and no network. Otherwise it runs that image's shell on the
// host's network. Missing volumes and directories are an error.
func (d Data) StartHelper(ctx context.Context, task, image string, places []state.Mount) (id string, err error) {
	c, err := d.helper(ctx, task, image, places)
	if err == nil {
		id, err = d.start(ctx, c)
	}
	if err != nil {
		return "", failure(ctx, err, "start a helper container")
	}
	return id, nil
}

// StartSwapHelper is like StartHelper without an image, for a helper that renames volumes and
// directories. Their parent directories belong to the host's root, even with userns-remap.
// A shared helper serves several operations, and keeps no service from starting meanwhile.
func (d Data) StartSwapHelper(ctx context.Context, task string, places []state.Mount, shared bool) (id string, err error) {
	c, err := d.helper(ctx, task, "", places)
	if err == nil {
		c.HostUsers = true
		if shared {
			c.Config.Labels[labelSwap] = d.engine.cluster
		}
		id, err = d.start(ctx, c)
	}
	if err != nil {
		return "", failure(ctx, err, "start a helper container")
	}
	return id, nil
}

func (d Data) helper(ctx context.Context, task, image string, places []state.Mount) (c HelperSpec, err error) {
	c.ServiceData = true
	c.Config = container.Config{
		Image: image, Entrypoint: []string{"/bin/sh", "-c", "while :; do sleep 3600; done"}, User: "0:0",
		Labels: map[string]string{LabelScratch: d.engine.cluster, LabelTask: task},
	}
	if image == "" {
		c.Config.Entrypoint = []string{"/supervisord", volumetool.Command}
		c.Config.Image, err = d.tool(ctx)
	} else {
		c.Network = "host"
		c.WritableRoot = true
		c.Config.Hostname, err = helperHostname()
	}
	if err != nil {
		return c, err
	}
	places = slices.Clone(places)
	for n, m := range places {
		places[n].MustExist = m.Type == "bind"
		places[n].NoCopy = m.Type == "volume"
		if m.Type != "volume" || m.Source == "" {
			continue
		}
		// Docker would create the volume, which would hide its loss.
		if _, exists, err := d.engine.VolumePath(ctx, m.Source); err != nil {
			return c, err
		} else if !exists {
			return c, fmt.Errorf("%s does not exist", m.Place())
		}
	}
	c.Mounts, c.Binds, err = mounts(places)
	return c, err
}

// helperHostname returns the host name of a helper on the host's network. It differs from the
// host's, because restic removes a lock with its own host name if it cannot see the lock's process.
func helperHostname() (string, error) {
	name, err := os.Hostname()
	if err != nil {
		return "", fmt.Errorf("read the host name: %w", err)
	}
	return fmt.Sprintf("supervisord-%x", sha256.Sum256([]byte(name)))[:24], nil
}

// createHelper creates a temporary helper container with a random name.
func (e *Engine) createHelper(ctx context.Context, h HelperSpec) (id string, err error) {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	h.Name = tempname.New("data")
	if h.Config, err = maskImageLabels(short, e, h.Config); err != nil {
		return "", err
	}
	return CreateHelper(short, e.api(), h)
}

// fetchAndCreateHelper is like createHelper, but fetches a missing image from source. Canceling
// ctx interrupts only the fetch.
func (e *Engine) fetchAndCreateHelper(ctx, late context.Context, h HelperSpec, source string) (id string, err error) {
	if id, err = e.createHelper(late, h); !noImage(err) {
		return id, err
	}
	if err := acquire(ctx, e, source); err != nil {
		return "", err
	}
	return e.createHelper(late, h)
}

// start creates and starts a helper container. On error it leaves nothing behind.
func (d Data) start(ctx context.Context, c HelperSpec) (id string, err error) {
	late, cancel := outlive(ctx, settleFor)
	defer cancel()
	id, err = d.engine.fetchAndCreateHelper(ctx, late, c, c.Config.Image)
	if err != nil {
		return "", err
	}
	short, cancelStart := d.engine.withTimeout(late)
	defer cancelStart()
	if err := cmp.Or(d.engine.api().ContainerStart(short, id, container.StartOptions{}), ctx.Err()); err != nil {
		return "", errors.Join(err, d.engine.delete(late, id))
	}
	return id, nil
}

// Wait waits until a scratch container exits, and returns its exit code.
func (d Data) Wait(ctx context.Context, id string) (exitCode int, err error) {
	ended, failed := d.engine.api().ContainerWait(ctx, id, container.WaitConditionNotRunning)
	select {
	case result := <-ended:
		return int(result.StatusCode), nil
	case err := <-failed:
		return 0, failure(ctx, err, "wait for container %.12s", id)
	}
}

// Output copies the output of a scratch container, from its start until it exits.
func (d Data) Output(ctx context.Context, id string, to io.Writer) error {
	log, err := d.engine.api().ContainerLogs(ctx, id, container.LogsOptions{ShowStdout: true, ShowStderr: true, Follow: true})
	if err == nil {
		_, err = stdcopy.StdCopy(to, to, log)
		err = errors.Join(err, log.Close())
	}
	if err != nil {
		return failure(ctx, err, "read the output of container %.12s", id)
	}
	return nil
}

// VolumePath is Engine.VolumePath.
func (d Data) VolumePath(ctx context.Context, name string) (dir string, exists bool, err error) {
	return d.engine.VolumePath(ctx, name)
}

// CreateVolume creates a volume unless it exists. If task is not "", the volume is temporary,
// and RemoveTemporary removes it.
func (d Data) CreateVolume(ctx context.Context, v state.Volume, task string) error {
	labels := d.engine.withLabel(v.Labels)
	if task != "" {
		labels[LabelScratch], labels[LabelTask] = d.engine.cluster, task
	}
	short, cancel := d.engine.withTimeout(ctx)
	defer cancel()
	options := volume.CreateOptions{Name: v.Name, Driver: v.Driver, DriverOpts: v.Options, Labels: labels}
	if _, err := d.engine.api().VolumeCreate(short, options); err != nil {
		return failure(ctx, err, "create volume %s", v.Name)
	}
	return nil
}

// RemoveVolume removes a volume that this cluster has created. It succeeds if the volume
// does not exist.
func (d Data) RemoveVolume(ctx context.Context, name string) error {
	short, cancel := d.engine.withTimeout(ctx)
	defer cancel()
	v, err := d.engine.api().VolumeInspect(short, name)
	if err == nil && v.Labels[LabelCluster] != d.engine.cluster {
		err = errors.New("this cluster did not create it")
	}
	if err == nil {
		err = d.engine.api().VolumeRemove(short, name, false)
	}
	if err != nil && !cerrdefs.IsNotFound(err) {
		return failure(ctx, err, "remove volume %s", name)
	}
	return nil
}

// RemoveTemporary removes the temporary volumes of a task, or of all tasks if task is "".
func (d Data) RemoveTemporary(ctx context.Context, task string) error {
	short, cancel := d.engine.withTimeout(ctx)
	defer cancel()
	list, err := d.engine.api().VolumeList(short, volume.ListOptions{
		Filters: filters.NewArgs(filters.Arg("label", LabelScratch+"="+d.engine.cluster)),
	})
	if err != nil {
		return failure(ctx, err, "list temporary volumes")
	}
	for _, v := range list.Volumes {
		if task == "" || v.Labels[LabelTask] == task {
			err = errors.Join(err, d.RemoveVolume(ctx, v.Name))
		}
	}
	return err
}

// mountsOf returns the volumes and host paths that a container mounts.
func mountsOf(c container.Summary) (all []state.Mount) {
	for _, m := range c.Mounts {
		if m.Type == mount.TypeVolume || m.Type == mount.TypeBind {
			all = append(all, state.Mount{Type: string(m.Type), Source: cmp.Or(m.Name, m.Source), ReadOnly: !m.RW})
		}
	}
	return all
}

// runningContainers lists the containers that are running or paused, except for this
// cluster's scratch containers and holders.
func (e *Engine) runningContainers(ctx context.Context) ([]container.Summary, error) {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	list, err := e.api().ContainerList(short, container.ListOptions{})
	if err != nil {
		return nil, failure(ctx, err, "list containers")
	}
	return slices.DeleteFunc(list, func(c container.Summary) bool {
		return c.Labels[LabelScratch] == e.cluster || c.Labels[LabelHolder] == e.cluster
	}), nil
}

// Users returns the names of the running containers that mount the storage or a part of it.
// It includes the instances of this cluster only if instances is set.
func (d Data) Users(ctx context.Context, storage []state.Mount, instances bool) (writers, readers []string, err error) {
	list, err := d.engine.runningContainers(ctx)
	for _, c := range list {
		if !instances && c.Labels[LabelCluster] == d.engine.cluster {
			continue
		}
		used := slices.DeleteFunc(mountsOf(c), func(m state.Mount) bool {
			return !slices.ContainsFunc(storage, func(s state.Mount) bool { return s.Contains(m) })
		})
		if slices.ContainsFunc(used, func(m state.Mount) bool { return !m.ReadOnly }) {
			writers = append(writers, nameOf(c))
		} else if len(used) > 0 {
			readers = append(readers, nameOf(c))
		}
	}
	return writers, readers, err
}

// withStorage returns the mounts of a scratch container in which storage takes the place of
// the definition's mounts with the same targets, and of other mounts of the same sources.
func withStorage(scratch, defined, storage []state.Mount) []state.Mount {
	for _, fresh := range storage {
		at := slices.IndexFunc(defined, func(m state.Mount) bool { return m.Target == fresh.Target })
		if at < 0 {
			scratch = append(scratch, fresh)
			continue
		}
		for _, m := range defined {
			if m.Target == fresh.Target || (m.Contains(defined[at]) && defined[at].Contains(m)) {
				m.Type, m.Source, m.MustExist = fresh.Type, fresh.Source, fresh.Type == "bind"
				scratch = append(slices.DeleteFunc(scratch, func(o state.Mount) bool { return o.Target == m.Target }), m)
			}
		}
	}
	return scratch
}
