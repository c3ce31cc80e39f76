package docker

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"

	"github.com/supervisord/supervisord/internal/decide/imagefiles"
)

// ReadImageDirectory calls read with a tar archive of the content of a directory in an image, which it fetches if
// necessary. source is as returned by state.Container.Source. Nothing in the image runs.
func (e *Engine) ReadImageDirectory(ctx context.Context, source, dir string, read func(io.Reader) error) error {
	return e.withImage(ctx, source, func(id string) error { return e.readDirectory(ctx, id, dir, read) })
}

// ReadImageTree is like ReadImageDirectory, but follows symbolic links within the image. The archive has each link
// with its final target, and then the target's content under the link's name.
func (e *Engine) ReadImageTree(ctx context.Context, source, dir string, read func(io.Reader) error) error {
	return e.withImage(ctx, source, func(id string) error {
		return pipe(func(to io.Writer) error {
			t := imageTree{engine: e, container: id, out: tar.NewWriter(to)}
			if err := t.addDirectory(ctx, dir, "", nil); err != nil {
				return err
			}
			return t.out.Close()
		}, read)
	})
}

// pipe calls read with what write writes. If both fail, it returns the error that came first.
func pipe(write func(io.Writer) error, read func(io.Reader) error) error {
	from, to := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := write(to)
		written <- err
		to.CloseWithError(err)
	}()
	err := read(from)
	select {
	case failed := <-written:
		return cmp.Or(failed, err)
	default:
	}
	from.CloseWithError(io.ErrClosedPipe)
	if failed := <-written; err == nil && !errors.Is(failed, io.ErrClosedPipe) {
		return failed
	}
	return err
}

// withImage calls use with a container of an image that is never started.
func (e *Engine) withImage(ctx context.Context, source string, use func(id string) error) (err error) {
	late, cancel := outlive(ctx, settleFor)
	defer cancel()
	image, _ := nameAndDigest(source)
	h := HelperSpec{ServiceData: true}
	h.Config = container.Config{Image: image, Cmd: []string{"-"}, Labels: map[string]string{LabelScratch: e.cluster}}
	id, err := e.fetchAndCreateHelper(ctx, late, h, source)
	if err != nil {
		return failure(ctx, err, "open image %s", image)
	}
	defer func() { err = errors.Join(err, e.deleteWith(late, id, true)) }()
	return use(id)
}

// readDirectory calls read with a tar archive of the content of a container's directory.
func (e *Engine) readDirectory(ctx context.Context, id, dir string, read func(io.Reader) error) (err error) {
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
