package docker

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"

	"github.com/supervisord/supervisord/internal/state"
)

// writeFiles copies files into a container before it starts, as docker compose
// does. The files are in the container's writable layer, so they survive
// restarts and are removed with the container.
func writeFiles(ctx context.Context, e *Engine, id string, files []state.File) error {
	archive, err := archiveOf(files)
	if err != nil {
		return err
	}
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	return e.api().CopyToContainer(short, id, "/", archive, container.CopyToContainerOptions{})
}

func archiveOf(files []state.File) (*bytes.Buffer, error) {
	var out bytes.Buffer
	all := tar.NewWriter(&out)
	for _, f := range files {
		err := all.WriteHeader(&tar.Header{
			Name: strings.TrimPrefix(f.Path, "/"), Typeflag: tar.TypeReg, Size: int64(len(f.Text)),
			Mode: f.Mode, Uid: f.UID, Gid: f.GID, ModTime: time.Unix(0, 0),
		})
		if err != nil {
			return nil, err
		}
		if _, err := all.Write([]byte(f.Text)); err != nil {
			return nil, err
		}
	}
	return &out, all.Close()
}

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
