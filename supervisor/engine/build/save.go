package build

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/supervisord/supervisord/supervisor/engine"
)

// ID returns the ID of an image on the Docker engine at host.
func ID(ctx context.Context, host, image string) (id string, err error) {
	api, err := engine.NewClient(host)
	if err != nil {
		return "", fmt.Errorf("dial engine: %w", err)
	}
	defer func() { err = errors.Join(err, api.Close()) }()
	i, err := api.ImageInspect(ctx, image)
	if err != nil {
		return "", fmt.Errorf("inspect %s: %w", image, err)
	}
	return i.ID, nil
}

// Save writes an image of the Docker engine at host, as docker save does.
func Save(ctx context.Context, host, image string, to io.Writer) (err error) {
	api, err := engine.NewClient(host)
	if err != nil {
		return fmt.Errorf("dial engine: %w", err)
	}
	defer func() { err = errors.Join(err, api.Close()) }()
	from, err := api.ImageSave(ctx, []string{image})
	if err == nil {
		_, err = io.Copy(to, from)
		err = errors.Join(err, from.Close())
	}
	if err != nil {
		return fmt.Errorf("save %s: %w", image, err)
	}
	return nil
}
