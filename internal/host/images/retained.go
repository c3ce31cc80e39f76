package images

import (
	"context"
	"errors"
	"fmt"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// CopyRetained copies the images of the retained revisions that h has and this host lacks, so that
// h can be deleted. has reports whether this host has an image. No registry is contacted, and
// nothing is copied between platforms.
func (f *Fetcher) CopyRetained(ctx context.Context, h state.Host, has func(context.Context, string) (bool, error)) error {
	c, _ := f.Cluster.Current()
	if self, _ := c.Hosts.Get(f.Host); self.Platform != h.Platform {
		return nil
	}
	retained := map[string]bool{}
	for _, spec := range c.AllSpecs() {
		for _, s := range spec.Services {
			retained[s.Container.Source()] = true
		}
	}
	var errs []error
	for image := range retained {
		present, err := has(ctx, image)
		if err == nil && !present {
			err = f.copy(ctx, h, image)
		}
		// A host responds with an error if it does not have the image.
		if _, responded := errors.AsType[*exchange.RemoteError](err); err != nil && !responded {
			errs = append(errs, fmt.Errorf("copy image %s from %s: %w", image, h.Name, err))
		}
	}
	return errors.Join(errs...)
}
