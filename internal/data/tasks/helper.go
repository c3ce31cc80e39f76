package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/helper/volumetool"
	"github.com/supervisord/supervisord/internal/state"
)

// storage provides the operations on this host's volumes that backups of files and swaps need.
type storage interface {
	volumes
	// StartHelper starts an idle scratch container. If image is "", it has only the
	// supervisord binary and no network. Otherwise it is on the host's network.
	StartHelper(ctx context.Context, task, image string, mounts []state.Mount) (id string, err error)
	// Wait waits until a scratch container exits.
	Wait(ctx context.Context, id string) (exitCode int, err error)
	// WhilePaused calls do, for at most limit, while the cluster's containers that can
	// write to the storage are paused.
	WhilePaused(ctx context.Context, task string, storage []state.Mount, limit time.Duration, do func(context.Context) error) (paused time.Duration, err error)
	// Users names the running containers that mount the storage, with or without the
	// cluster's instances.
	Users(ctx context.Context, storage []state.Mount, instances bool) (writers, readers []string, err error)
}

// volumes creates, swaps and removes Docker volumes.
type volumes interface {
	// VolumePath returns a volume's directory, which is "" unless it is a plain local volume.
	VolumePath(ctx context.Context, name string) (dir string, exists bool, err error)
	// CreateVolume creates a volume, which is temporary if task is not "".
	CreateVolume(ctx context.Context, v state.Volume, task string) error
	RemoveVolume(ctx context.Context, name string) error
	// RemoveTemporary removes the temporary volumes of a task, or of all tasks if task is "".
	RemoveTemporary(ctx context.Context, task string) error
	// StartSwapHelper is like StartHelper without an image, for a helper that may rename volumes.
	// A shared helper keeps no service from starting.
	StartSwapHelper(ctx context.Context, task string, mounts []state.Mount, shared bool) (id string, err error)
}

// storageOf returns the storage operations of Options.Data, or nil if it has none.
func storageOf(d Data) storage {
	s, _ := d.(storage)
	return s
}

var errNoStorage = errors.New("this host cannot back up or restore volumes")

// helper is a running helper container.
type helper struct {
	tools *hostTools
	id    string
	// progress is called whenever the tool reports progress. It may be nil.
	progress func()
}

// withHelper calls do with a helper container, and then removes the container.
func (h *hostTools) withHelper(ctx context.Context, task, image string, mounts []state.Mount, do func(helper) error) error {
	if h.storage == nil {
		return errNoStorage
	}
	id, err := h.storage.StartHelper(ctx, task, image, mounts)
	if err != nil {
		return serverError{err}
	}
	defer h.removeScratch(ctx, id)
	return do(helper{tools: h, id: id})
}

// removeScratch removes a scratch container whose work is done. A failure does not undo that
// work, and the container is removed when the daemon restarts.
func (h *hostTools) removeScratch(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	if err := h.Containers.RemoveScratch(ctx, id); err != nil {
		h.Log.WarnContext(ctx, "cannot remove a temporary container", "err", err)
	}
}

// tool runs one request in a helper container of its own.
func (h *hostTools) tool(ctx context.Context, task string, mounts []state.Mount, r volumetool.Request) (result volumetool.Result, err error) {
	err = h.withHelper(ctx, task, "", mounts, func(started helper) (err error) {
		result, err = started.tool(ctx, r, nil, nil)
		return err
	})
	return result, err
}

// tool runs a request. in and out may be nil.
func (h helper) tool(ctx context.Context, r volumetool.Request, in io.Reader, out io.Writer) (volumetool.Result, error) {
	argv, err := r.Argv()
	if err != nil {
		return volumetool.Result{}, err
	}
	reports := volumetool.Reports{Progress: h.progress}
	code, err := h.tools.runWatched(ctx, h.id, dump.Command{Argv: argv, Stdin: in, Stdout: out, Stderr: &reports})
	if err != nil {
		return volumetool.Result{}, err
	}
	result, err := reports.Outcome(code)
	if errors.Is(err, volumetool.ErrInvalid) {
		err = fmt.Errorf("%w: %w", backup.ErrDamaged, err)
	}
	return result, err
}

// quietLimit returns how long a command may neither read nor write.
func (h *hostTools) quietLimit() time.Duration {
	c, _ := h.Cluster.Current()
	return 6 * cmp.Or(c.Spec.Backup.StallTimeout, 5*time.Minute)
}

// runWatched runs a command in a container, and gives up if it stalls.
func (h *hostTools) runWatched(ctx context.Context, id string, c dump.Command) (exitCode int, err error) {
	limit := h.quietLimit()
	stalled := fmt.Errorf("%s %w: no progress for %s", c.Argv[0], dump.ErrStalled, limit)
	ctx, stall := ctxtime.WithStall(ctx, limit, stalled)
	defer stall.Stop()
	if c.Stdin != nil {
		c.Stdin = io.TeeReader(c.Stdin, stall)
	}
	c.Stdout = io.MultiWriter(cmp.Or[io.Writer](c.Stdout, io.Discard), stall)
	c.Stderr = io.MultiWriter(cmp.Or[io.Writer](c.Stderr, io.Discard), stall)
	if exitCode, err = h.Containers.Run(ctx, id, c); err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return exitCode, err
}

// onWrite is a writer that calls a function and discards the data.
type onWrite func()

func (f onWrite) Write(p []byte) (int, error) {
	f()
	return len(p), nil
}

// helperDir returns the path at which a helper container mounts the nth place.
func helperDir(n int) string { return "/storage/" + strconv.Itoa(n) }

// helperMount returns the mount of all of a volume or directory at target.
func helperMount(m state.Mount, target string, readOnly bool) state.Mount {
	return state.Mount{Type: m.Type, Source: m.Source, Target: target, ReadOnly: readOnly}
}
