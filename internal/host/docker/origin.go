package docker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/api/types/versions"
	"github.com/docker/docker/client"
)

// identityAPI is the first API version that reports the repositories an image was pulled from or pushed to.
const identityAPI = "1.53"

// registryDigest returns the digest that an image has in a repository, or "" if it was only built or loaded.
// The containerd store lists a digest for every tag. Before identityAPI, that digest is trusted, because
// a host cannot pull a pinned image without one.
func registryDigest(ctx context.Context, e *Engine, i image.InspectResponse, repository string) (digest string, err error) {
	for _, known := range i.RepoDigests {
		if in, found, _ := strings.Cut(known, "@"); in == repository {
			digest = found
		}
	}
	// Only the containerd store has descriptors.
	if digest == "" || i.Descriptor == nil || versions.LessThan(e.current.Load().offered, identityAPI) {
		return digest, nil
	}
	named, err := reference.ParseNormalizedNamed(repository)
	if err != nil {
		return "", err
	}
	// Docker records the registry without its port, and reports nothing if the remaining name is invalid.
	registry := url.URL{Host: reference.Domain(named)}
	recorded, invalid := reference.ParseNormalizedNamed(registry.Hostname() + "/" + reference.Path(named))
	if invalid != nil {
		return digest, nil
	}
	sources, err := repositoriesOf(ctx, e, i.ID)
	if err != nil || (!slices.Contains(sources, named.Name()) && !slices.Contains(sources, recorded.Name())) {
		return "", err
	}
	return digest, nil
}

// repositoriesOf returns the full names of the repositories that are known to have an image. The client
// library knows neither identityAPI nor its field.
func repositoriesOf(ctx context.Context, e *Engine, id string) (names []string, err error) {
	api, err := e.dial()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, api.Close()) }()
	if err := client.WithVersion(identityAPI)(api); err != nil {
		return nil, err
	}
	var raw bytes.Buffer
	if _, err := api.ImageInspect(ctx, id, client.ImageInspectWithRawResponse(&raw)); err != nil {
		return nil, err
	}
	var response struct {
		Identity struct{ Pull []struct{ Repository string } }
	}
	if err := json.Unmarshal(raw.Bytes(), &response); err != nil {
		return nil, fmt.Errorf("read the image's identity: %w", err)
	}
	for _, pull := range response.Identity.Pull {
		names = append(names, pull.Repository)
	}
	return names, nil
}
