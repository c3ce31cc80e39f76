package images

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"syscall"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

// Engine is this host's Docker engine.
type Engine interface {
	// Load imports an image written by Peers.Image.
	Load(ctx context.Context, from io.Reader, onProgress func(exchange.ImageLayer)) error
	// Pull pulls an image from its registry.
	Pull(ctx context.Context, ref string, onProgress func(exchange.ImageLayer)) error
}

// Peers calls other hosts by address.
type Peers interface {
	// Image streams an image from another host.
	Image(ctx context.Context, address, image string, to io.Writer) error
	// Pulls returns the progress of another host's image pulls.
	Pulls(ctx context.Context, address string) ([]exchange.ImagePull, error)
}

// Fetcher fetches images that are missing on this host.
type Fetcher struct {
	Host    string
	Cluster follow.Cluster
	Engine  Engine
	// Peers is nil in a single-host cluster.
	Peers Peers
	// Pulls tracks the progress.
	Pulls *Tracker
	Log   *slog.Logger
}

// ErrSilent means that an image is unavailable and that a host that may have it
// did not respond.
var ErrSilent = errors.New("another host that may have it is not responding")

// errUnusable means that a host sent its entire archive, and Docker rejected it.
var errUnusable = errors.New("cannot use the copy")

// Fetch fetches a missing image. It prefers copying from another host, which
// needs no registry and ensures that all hosts run the same image, and falls
// back to the registry.
func (f *Fetcher) Fetch(ctx context.Context, ref string) error {
	failed, copied, err := f.copyFromAnyHost(ctx, ref)
	if copied || err != nil {
		return err
	}
	if err = f.Pull(ctx, ref); err == nil {
		return nil
	}
	if failed.unusable != nil {
		err = fmt.Errorf("%w (%v)", err, failed.unusable)
	}
	if len(failed.foreign) > 0 {
		err = fmt.Errorf("%w (images are not copied between platforms, and %s; push a multi-platform image to a registry)",
			err, strings.Join(failed.foreign, ", "))
	}
	if failed.silent != "" && ctx.Err() == nil {
		return fmt.Errorf("%w: %s: %w", ErrSilent, failed.silent, err)
	}
	return err
}

// copyFailures holds the reasons why no host supplied an image.
type copyFailures struct {
	// silent is the last host that did not respond, and foreign describes the hosts of other platforms.
	silent  string
	foreign []string
	// unusable is the last error of a copy that Docker could not use.
	unusable error
}

// copyFromAnyHost tries the other hosts in turn. It returns an error only if ctx is done.
func (f *Fetcher) copyFromAnyHost(ctx context.Context, ref string) (failed copyFailures, copied bool, err error) {
	if f.Peers == nil {
		return failed, false, nil
	}
	c, _ := f.Cluster.Current()
	self, _ := c.Hosts.Get(f.Host)
	for _, h := range permanentFirst(c) {
		if h.Name == f.Host || h.IsLost() || h.Peer == "" {
			continue
		}
		if self.Platform != "" && h.Platform != "" && h.Platform != self.Platform {
			failed.foreign = append(failed.foreign, h.Name+" is "+h.Platform)
			continue
		}
		err := f.copy(ctx, h, ref)
		if err == nil {
			f.Log.InfoContext(ctx, "copied an image from another host", "image", ref, "host", h.Name)
			return failed, true, nil
		}
		if ctx.Err() != nil {
			return failed, false, ctx.Err()
		}
		if _, responded := errors.AsType[*exchange.RemoteError](err); responded {
			// Usually the host just does not have the image.
			continue
		}
		f.Log.WarnContext(ctx, "cannot copy an image from another host", "image", ref, "host", h.Name, "err", err)
		if errors.Is(err, errUnusable) {
			failed.unusable = err
		} else {
			failed.silent = h.Name
		}
	}
	return failed, false, nil
}

// permanentFirst returns all hosts. Pool hosts come last, because they may be deleted during a copy.
func permanentFirst(c state.Cluster) []state.Host {
	hosts := c.PermanentHosts()
	for h := range c.Hosts.Values() {
		if c.InPool(h.Name) {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// Pull pulls an image from its registry, even if this host or another has it.
func (f *Fetcher) Pull(ctx context.Context, ref string) error {
	onProgress, end := f.Pulls.begin(f.Host, ref, "")
	err := f.Engine.Pull(ctx, ref, onProgress)
	end(err)
	return err
}

// copy streams an image from another host into Docker.
func (f *Fetcher) copy(ctx context.Context, h state.Host, ref string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	from, to := io.Pipe()
	sent := make(chan error, 1)
	go func() {
		err := f.Peers.Image(ctx, h.Peer, ref, to)
		// A truncated stream must not be mistaken for a complete image.
		sent <- errors.Join(err, to.CloseWithError(err))
	}()
	err := f.load(ctx, h, ref, from)
	// Unblock the sender if loading failed.
	from.CloseWithError(err)
	if failed := <-sent; failed != nil && !errors.Is(err, syscall.ENOSPC) {
		return failed
	}
	if err != nil {
		return fmt.Errorf("%w from %s: %w", errUnusable, h.Name, err)
	}
	return nil
}

func (f *Fetcher) load(ctx context.Context, h state.Host, ref string, from io.Reader) error {
	source := bufio.NewReader(from)
	if _, err := source.Peek(1); err != nil {
		// The host does not have the image. Do not show that as a pull.
		return fmt.Errorf("%s stopped sending: %w", h.Name, err)
	}
	onProgress, end := f.Pulls.begin(f.Host, ref, h.Name)
	err := f.Engine.Load(ctx, source, onProgress)
	if err != nil {
		err = fmt.Errorf("load %s: %w", ref, err)
	}
	end(err)
	return err
}
