package deploy

import (
	"context"
	"log/slog"
	"strings"
	"sync"

	"github.com/supervisord/supervisord/internal/state"
)

// Names resolves image names on this host.
type Names interface {
	// Look resolves an image name. It returns false if this host has no such
	// image.
	Look(ctx context.Context, name string) (n state.NamedImage, ok bool, err error)
	// Fetch ensures that an image is on this host.
	Fetch(ctx context.Context, name string) error
}

// Pins records in each new revision the image that each name resolves to. A tag
// that moves later affects neither running instances nor rollbacks.
type Pins struct {
	Names Names
	Log   *slog.Logger
}

// Pin replaces the image names in a spec with pinned names. A name that is
// already in the active revision keeps its pin, unless again returns true for
// the service. An unavailable image keeps its name, so its instances fail to
// start and report why.
func (p Pins) Pin(ctx context.Context, c state.Cluster, spec state.Spec, again func(service string) bool) state.Spec {
	var mu sync.Mutex
	var wg sync.WaitGroup
	pins := map[string]state.Pin{}
	for name, s := range spec.Services {
		image := s.Container.Image
		if image == "" || strings.Contains(image, "@") {
			continue
		}
		old, known := c.Spec.Services[name]
		if known && old.Hash == s.Hash {
			// The image was never pinned. Do not replace running instances just
			// to pin it.
			continue
		}
		wg.Go(func() {
			var pin state.Pin
			if known && old.Container.Named == image {
				pin = old.Pin()
				// The local tag says nothing about a pin by digest; see pinnedByDigest.
				if again(name) && !strings.Contains(pin.Image, "@") {
					pin = p.repin(ctx, c, image, pin)
				}
			} else {
				pin = p.pinNew(ctx, image)
			}
			mu.Lock()
			defer mu.Unlock()
			pins[name] = pin
		})
	}
	wg.Wait()
	return spec.Pinned(pins)
}

// pinNew resolves a name that has no pin yet.
func (p Pins) pinNew(ctx context.Context, image string) state.Pin {
	err := p.Names.Fetch(ctx, image)
	if err == nil {
		var n state.NamedImage
		if n, _, err = p.Names.Look(ctx, image); err == nil {
			return n.Pin
		}
	}
	p.Log.WarnContext(ctx, "an image is not pinned to the revision", "image", image, "err", err)
	return state.Pin{}
}

// repin resolves an already pinned name again. This host may have a stale image
// under the name, so the local image is used only if the host also has the
// pinned image, which shows that the tag moved here, or if it is newer than the
// active revision.
func (p Pins) repin(ctx context.Context, c state.Cluster, image string, pin state.Pin) state.Pin {
	now, ok, err := p.Names.Look(ctx, image)
	if err != nil || !ok || now.Pin.Image == pin.Image {
		return pin
	}
	// Image IDs, and so pins, differ between Docker's classic and containerd image
	// stores and between platforms. Compare IDs on this host, or registry digests.
	pinned, here, err := p.Names.Look(ctx, pin.Image)
	if (here && pinned.Pin.Image == now.Pin.Image) || (pin.Digest != "" && pin.Digest == now.Pin.Digest) {
		return pin
	}
	// A tag that follows another project must not downgrade this project.
	followsOthers := pinnedOnlyByOthers(c, now.Pin.Image) || leftToOthers(c, now.Pin.Image)
	if here && now.Created.Before(pinned.Created) && followsOthers {
		return pin
	}
	if err != nil || here {
		return now.Pin
	}
	if r, _ := c.Releases.Get(state.ReleaseKey(c.Spec.Revision)); now.Created.After(r.At) {
		return now.Pin
	}
	return pin
}
