package api

import (
	"context"
	"io"
	"net/http"
	"net/url"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// ImageQuery is the body of POST /v1/images/check.
type ImageQuery struct {
	// Image is the image's name. If it is empty, only the platform is returned.
	Image string `json:"image,omitempty"`
	// Layers lists the digests of the image's uncompressed layers, lowest first.
	Layers []string `json:"layers,omitempty"`
}

// ImageCheck is the response to POST /v1/images/check.
type ImageCheck struct {
	// Platform is this host's platform, such as "linux/arm64".
	Platform string `json:"platform"`
	// Present reports whether this host has the image.
	Present bool `json:"present"`
	// KnownLayers is the number of lowest layers that an upload may omit.
	KnownLayers int `json:"known_layers"`
}

// ImageUploaded is the response to POST /v1/images.
type ImageUploaded struct {
	Image string `json:"image"`
	// Host is the host that has the image. Other hosts copy the image from there.
	Host string `json:"host"`
}

// CheckImage returns the daemon's platform and what it has of an image.
func (c *Client) CheckImage(ctx context.Context, q ImageQuery) (ImageCheck, error) {
	return c.postWithoutTimeout[ImageCheck](ctx, "v1/images/check", q)
}

// UploadImage sends an image to the daemon's host. See POST /v1/images for the format.
func (c *Client) UploadImage(ctx context.Context, name string, stream io.Reader) (ImageUploaded, error) {
	r, err := c.request(ctx, http.MethodPost, "v1/images", url.Values{"name": {name}}, stream)
	if err != nil {
		return ImageUploaded{}, err
	}
	r.Header.Set("Content-Type", exchange.MediaBinary)
	waiting, end := withoutResponseTimeout(c)
	defer end()
	return waiting.roundTrip[ImageUploaded](r)
}
