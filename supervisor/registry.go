package supervisor

import (
	"context"
	"fmt"

	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/state"
)

// registry lets the hosts use each other's registry logins. The credentials stay on their host.
type registry struct{ daemon *Daemon }

// Look implements deploy.Names.
func (r registry) Look(ctx context.Context, name string) (state.NamedImage, bool, error) {
	return docker.Names{Engine: r.daemon.engine}.Look(ctx, name)
}

// Fetch implements deploy.Names.
func (r registry) Fetch(ctx context.Context, name string) error {
	return r.daemon.node.Releases.Obtain(ctx, name)
}

// pullThrough makes another host pull a tag, copies the image, and moves this host's tag as a pull would.
func (s *Daemon) pullThrough(ctx context.Context, h state.Host, image string) (state.Pin, error) {
	if s.wire == nil {
		return state.Pin{}, membership.ErrClosed
	}
	pin, err := peer.PullTag.Call(ctx, peer.NewClient(s.wire.Client()), h.Peer, peer.ImageQuery{Image: image})
	if err == nil {
		err = s.engine.Fetch(ctx, pin.Image)
	}
	if err == nil {
		err = docker.Names{Engine: s.engine}.Tag(ctx, pin.Image, image)
	}
	if err != nil {
		s.options.Log.WarnContext(ctx, "cannot pull an image through another host", "image", image, "host", h.Name, "err", err)
		return state.Pin{}, fmt.Errorf("pull %s through %s: %w", image, h.Name, err)
	}
	return pin, nil
}
