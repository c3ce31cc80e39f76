package supervisor

import (
	"context"
	"io"
	"path/filepath"

	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/upkeep"
)

// imageCopies returns this host's copies of the images of services that may sleep.
func (s *Daemon) imageCopies() upkeep.ImageStore {
	return upkeep.ImageStore{Dir: filepath.Join(s.options.StateDir, "images")}
}

// fromCopyOr returns a function that loads a missing image from this host's copy, or else calls fetch.
func (s *Daemon) fromCopyOr(fetch func(context.Context, string) error) func(context.Context, string) error {
	return func(ctx context.Context, ref string) error {
		if copies := s.imageCopies(); copies.Has(ref) {
			err := copies.Load(ctx, ref, func(from io.Reader) error { return s.engine.Load(ctx, from, nil) })
			if err == nil || ctx.Err() != nil {
				return err
			}
			s.options.Log.WarnContext(ctx, "cannot load the copy of an image", "image", ref, "err", err)
		}
		return fetch(ctx, ref)
	}
}

// Save writes an image for another host. It uses this host's copy if Docker has lost the image.
func (i imageSource) Save(ctx context.Context, ref string, to io.Writer) error {
	if has, err := docker.HasPinned(i.Engine)(ctx, ref); (err != nil || !has) && i.copies.Has(ref) {
		return i.copies.Save(ctx, ref, to)
	}
	return i.Engine.Save(ctx, ref, to)
}
