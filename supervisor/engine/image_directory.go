package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"

	"github.com/supervisord/supervisord/supervisor/engine/internal/helper"
	"github.com/supervisord/supervisord/supervisor/internal/ingress/imagefiles"
)

// ReadImageDirectory calls read with a tar archive of the content of a directory in an image, which it fetches if
// necessary. source is as returned by state.Container.Source. Nothing in the image runs.
func (e *Engine) ReadImageDirectory(ctx context.Context, source, dir string, read func(io.Reader) error) (err error) {
	late, cancel := outlive(ctx, settleFor)
	defer cancel()
	image, _ := nameAndDigest(source)
	h := helper.Spec{ServiceData: true}
	h.Config = container.Config{Image: image, Cmd: []string{"-"}, Labels: map[string]string{LabelScratch: e.cluster}}
	id, err := e.fetchAndCreateHelper(ctx, late, h, source)
	if err != nil {
		return failure(ctx, err, "open image %s", image)
	}
	defer func() { err = errors.Join(err, e.deleteWith(late, id, true)) }()
	// With the dot, Docker follows a symbolic link within the image, and omits the directory's name.
	archive, stat, err := e.api().CopyFromContainer(ctx, id, dir+"/.")
	if err != nil {
		return e.whyUnreadable(ctx, id, dir, err)
	}
	defer func() { err = errors.Join(err, archive.Close()) }()
	if stat.Mode&(fs.ModeDir|fs.ModeSymlink) == 0 {
		return imagefiles.ErrNoDirectory
	}
	return read(archive)
}

// whyUnreadable tells a missing directory from a container that another component has removed.
func (e *Engine) whyUnreadable(ctx context.Context, id, dir string, err error) error {
	if !cerrdefs.IsNotFound(err) && !strings.Contains(err.Error(), "not a directory") {
		return failure(ctx, err, "read %s from the image", dir)
	}
	if _, err := e.inspectAny(ctx, id); err != nil {
		return fmt.Errorf("read %s from the image: %w", dir, err)
	}
	return imagefiles.ErrNoDirectory
}
