package relays

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/client"

	"github.com/supervisord/supervisord/internal/helper/selfimage"
)

// repository is the name of the relay image. Its tag is the hash of the binary.
const repository = "supervisord-relay"

// imageName returns the name of the image that contains only this binary.
func (e *Engine) imageName() (name string, err error) {
	if known := e.image.Load(); known != nil {
		return *known, nil
	}
	f, err := os.Open(selfimage.Self + "/exe")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		return "", err
	}
	name = repository + ":" + hex.EncodeToString(h.Sum(nil)[:12])
	e.image.Store(new(name))
	return name, nil
}

// ownImage returns the ID of an image that contains only this binary, creating
// the image if necessary.
func (e *Engine) ownImage(ctx context.Context, api *client.Client) (id string, err error) {
	name, err := e.imageName()
	if err != nil {
		return "", err
	}
	there, err := api.ImageInspect(ctx, name)
	if err == nil {
		return there.ID, nil
	}
	if !cerrdefs.IsNotFound(err) {
		return "", err
	}
	if err := build(ctx, api, name); err != nil {
		return "", err
	}
	if there, err = api.ImageInspect(ctx, name); err != nil {
		return "", err
	}
	return there.ID, removeOthers(ctx, api, there.ID)
}

func build(ctx context.Context, api *client.Client, name string) error {
	from, to := io.Pipe()
	// A nil error closes the pipe with io.EOF.
	go func() { _ = to.CloseWithError(selfimage.Write(to, selfimage.Self, program)) }()
	defer from.Close()
	answer, err := api.ImageImport(ctx, image.ImportSource{Source: from, SourceName: "-"}, name, image.ImportOptions{Message: "supervisord's relay"})
	if err != nil {
		return fmt.Errorf("import it: %w", err)
	}
	defer answer.Close()
	for lines := json.NewDecoder(answer); ; {
		var line struct {
			Error string `json:"error"`
		}
		switch err := lines.Decode(&line); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("import it: %w", err)
		case line.Error != "":
			return fmt.Errorf("import it: %s", line.Error)
		}
	}
}

// removeOthers removes the images of earlier versions that no relay uses.
func removeOthers(ctx context.Context, api *client.Client, id string) error {
	list, err := api.ImageList(ctx, image.ListOptions{Filters: filters.NewArgs(filters.Arg("reference", repository))})
	if err != nil {
		return fmt.Errorf("list images of earlier versions: %w", err)
	}
	for _, other := range list {
		if other.ID == id {
			continue
		}
		if _, err := api.ImageRemove(ctx, other.ID, image.RemoveOptions{}); err != nil && !cerrdefs.IsConflict(err) && !cerrdefs.IsNotFound(err) {
			return fmt.Errorf("remove the image of an earlier version: %w", err)
		}
	}
	return nil
}
