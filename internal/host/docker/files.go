package docker

import (
	"archive/tar"
	"bytes"
	"context"
	"strings"
	"time"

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
