package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/image"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/base/imagestream"
)

const (
	// maxBases is the number of recent images that are searched for known layers.
	maxBases = 200
	// loadStallTimeout is how long Docker may accept no data, or take to unpack an upload.
	loadStallTimeout = 30 * time.Minute
)

// KnownLayers reports whether this host has an image and, if it does not, how many of
// the image's lowest layers it has. layers lists digests of uncompressed layers.
func (e *Engine) KnownLayers(ctx context.Context, name string, layers []string) (present bool, known int, err error) {
	if present, err = e.Has(ctx, name); err != nil || present {
		return present, 0, err
	}
	_, known, err = e.findBase(ctx, layers)
	return false, known, err
}

// findBase returns the ID of the image that shares the most lowest layers, and their
// number. Docker identifies a layer together with all layers below it.
func (e *Engine) findBase(ctx context.Context, layers []string) (id string, shared int, err error) {
	if len(layers) == 0 {
		return "", 0, nil
	}
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	all, err := e.api().ImageList(short, image.ListOptions{})
	if err != nil {
		return "", 0, failure(ctx, err, "list images")
	}
	slices.SortStableFunc(all, func(a, b image.Summary) int { return cmp.Compare(b.Created, a.Created) })
	for _, candidate := range all[:min(len(all), maxBases)] {
		i, err := e.api().ImageInspect(short, candidate.ID)
		if cerrdefs.IsNotFound(err) {
			continue
		}
		if err != nil {
			return "", 0, failure(ctx, err, "inspect image %s", candidate.ID)
		}
		n := 0
		for n < min(len(layers), len(i.RootFS.Layers)) && layers[n] == i.RootFS.Layers[n] {
			n++
		}
		if n > shared {
			id = candidate.ID
			shared = n
		}
	}
	return id, shared, nil
}

// ReceiveImage imports an uploaded image under a name. It never moves an existing name.
func (e *Engine) ReceiveImage(ctx context.Context, name string, from io.Reader) error {
	if has, err := e.Has(ctx, name); err != nil || has {
		return err
	}
	u, err := imagestream.Receive(from)
	if err != nil {
		return err
	}
	stalled := fmt.Errorf("the engine made no progress for %s", loadStallTimeout)
	ctx, stall := ctxtime.WithStall(ctx, loadStallTimeout, stalled)
	defer stall.Stop()
	base, err := e.omittedLayers(ctx, u.Omitted)
	if err != nil {
		return err
	}
	archive, to := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := u.Archive(io.MultiWriter(stall, to), name, base)
		to.CloseWithError(err)
		written <- err
	}()
	err = e.loadChecked(ctx, name, archive)
	archive.Close()
	if failed := <-written; failed != nil && !errors.Is(failed, io.ErrClosedPipe) {
		return failed
	}
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// omittedLayers returns the source of the layers that an upload omits, or nil if Docker
// needs none. The classic image store never opens the file of a layer that it has. The
// containerd store rejects an archive without it.
func (e *Engine) omittedLayers(ctx context.Context, layers []string) (func() (io.ReadCloser, error), error) {
	id, shared, err := e.findBase(ctx, layers)
	switch {
	case err != nil, len(layers) == 0:
		return nil, err
	case shared < len(layers):
		return nil, fmt.Errorf("the upload omits %d layers, but this host has only %d of them", len(layers), shared)
	}
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	info, err := e.api().Info(short)
	if err != nil {
		return nil, failure(ctx, err, "get engine info")
	}
	if !slices.Contains(info.DriverStatus, [2]string{"driver-type", "io.containerd.snapshotter.v1"}) {
		return nil, nil
	}
	return func() (io.ReadCloser, error) {
		saved, err := e.api().ImageSave(ctx, []string{id})
		if err != nil {
			return nil, failure(ctx, err, "save image %s", id)
		}
		return saved, nil
	}, nil
}

// loadChecked loads an archive and confirms that it provided a usable image of that name.
func (e *Engine) loadChecked(ctx context.Context, name string, archive io.Reader) error {
	if err := e.Load(ctx, archive, nil); err != nil {
		return err
	}
	has, err := e.Has(ctx, name)
	if err == nil && !has {
		err = fmt.Errorf("load image %s: the engine reported success, but does not have the image", name)
	}
	return err
}
