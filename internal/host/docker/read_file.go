package docker

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	cerrdefs "github.com/containerd/errdefs"
)

// ReadFile returns the content of a container's regular file of at most limit bytes. The container need not be
// running. The error wraps fs.ErrNotExist if the file is missing.
func (e *Engine) ReadFile(ctx context.Context, id, path string, limit int64) (content []byte, err error) {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	archive, stat, err := e.api().CopyFromContainer(short, id, path)
	if cerrdefs.IsNotFound(err) {
		return nil, fmt.Errorf("read %s of container %.12s: %w", path, id, fs.ErrNotExist)
	}
	if err != nil {
		return nil, failure(ctx, err, "read %s of container %.12s", path, id)
	}
	defer func() { err = errors.Join(err, archive.Close()) }()
	if !stat.Mode.IsRegular() || stat.Size > limit {
		return nil, fmt.Errorf("%s of container %.12s is not a regular file of at most %d bytes", path, id, limit)
	}
	files := tar.NewReader(archive)
	content = make([]byte, stat.Size)
	if _, err = files.Next(); err == nil {
		_, err = io.ReadFull(files, content)
	}
	if err != nil {
		return nil, failure(ctx, err, "read %s of container %.12s", path, id)
	}
	return content, nil
}
