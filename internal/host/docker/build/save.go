package build

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/docker/docker/client"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/supervisord/supervisord/internal/host/docker"
)

// ID returns the ID of an image on the Docker engine at host.
func ID(ctx context.Context, host, image string) (id string, err error) {
	api, err := docker.NewClient(host)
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

// SaveFor writes an image of the Docker engine at host, as docker save does. It prefers the image's
// variant for a platform such as "linux/amd64". If there is none, or Docker is too old to select
// one, Docker chooses.
func SaveFor(ctx context.Context, host, image, platform string, to io.Writer) (err error) {
	api, err := docker.NewClient(host)
	if err != nil {
		return fmt.Errorf("dial engine: %w", err)
	}
	defer func() { err = errors.Join(err, api.Close()) }()
	var options []client.ImageSaveOption
	if system, architecture, ok := strings.Cut(platform, "/"); ok {
		options = append(options, client.ImageSaveWithPlatforms(ocispec.Platform{OS: system, Architecture: architecture}))
	}
	from, err := api.ImageSave(ctx, []string{image}, options...)
	if err != nil && len(options) > 0 {
		from, err = api.ImageSave(ctx, []string{image})
	}
	if err == nil {
		_, err = io.Copy(to, from)
		err = errors.Join(err, from.Close())
	}
	if err != nil {
		return fmt.Errorf("save %s: %w", image, err)
	}
	return nil
}
