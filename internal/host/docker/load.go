package docker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"

	"github.com/docker/docker/client"

	"github.com/supervisord/supervisord/internal/base/diskspace"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// Load imports images written by Save, and confirms that they are usable. An unusable
// image is removed. If onProgress is not nil, it receives the progress of each layer.
func (e *Engine) Load(ctx context.Context, from io.Reader, onProgress func(exchange.ImageLayer)) (err error) {
	_, images := e.Roots(ctx)
	archive := &unpackable{Reader: from, disks: diskspace.Borrowing(diskspace.Visible(images))}
	err = diskspace.Within(ctx, archive.disks, 0, func(ctx context.Context) error { return e.load(ctx, archive, onProgress) })
	if full := archive.full.Load(); err != nil && full != nil {
		return fmt.Errorf("load an image: %w", *full)
	}
	return err
}

// unpackable is an image archive that fails once the disk has no room to unpack what has been read. Docker
// stores the entire archive first, and cannot be stopped after that.
type unpackable struct {
	io.Reader
	disks []diskspace.Disk
	read  int64
	full  atomic.Pointer[error]
}

// Read implements io.Reader.
func (u *unpackable) Read(p []byte) (int, error) {
	const checkEvery = 4 << 20
	n, err := u.Reader.Read(p)
	before := u.read
	if u.read += int64(n); u.read/checkEvery != before/checkEvery {
		if full := diskspace.Check(u.disks, u.read); full != nil {
			u.full.Store(&full)
			return n, full
		}
	}
	return n, err
}

func (e *Engine) load(ctx context.Context, from io.Reader, onProgress func(exchange.ImageLayer)) (err error) {
	response, err := e.api().ImageLoad(ctx, from, client.ImageLoadWithQuiet(onProgress == nil))
	if err != nil {
		return failure(ctx, err, "load an image")
	}
	defer func() { err = errors.Join(err, response.Body.Close()) }()
	var loaded []string
	var unusable error
	layers := LayerProgress(onProgress)
	err = ReadProgress(response.Body, func(line ProgressLine) {
		switch label, text, _ := strings.Cut(strings.TrimSpace(line.Stream), ": "); {
		case label == "Loaded image", label == "Loaded image ID":
			loaded = append(loaded, text)
		case strings.HasPrefix(label, "Error unpacking image"):
			// The containerd store reports this as progress, and retains the image.
			unusable = errors.Join(unusable, errors.New("unpack: "+text))
		case layers != nil:
			layers(line)
		}
	})
	if err != nil {
		return failure(ctx, err, "load an image")
	}
	if len(loaded) == 0 {
		return errors.New("load an image: the archive contains none")
	}
	for _, name := range loaded {
		unusable = errors.Join(unusable, e.checkComplete(ctx, name))
	}
	if unusable == nil {
		return nil
	}
	// Otherwise the image would count as present, and never be fetched again.
	for _, name := range loaded {
		unusable = errors.Join(unusable, e.RemoveImage(context.WithoutCancel(ctx), name))
	}
	return fmt.Errorf("the loaded image is unusable: %w", unusable)
}

// checkComplete returns an error if an image lacks its configuration. If the containerd
// store lacks one layer, it saves only the image's manifest, and loads that without an error.
func (e *Engine) checkComplete(ctx context.Context, name string) error {
	i, err := Names{e}.inspectIfPresent(ctx, name)
	if err == nil && i.Os == "" {
		return fmt.Errorf("the archive lacks the content of %s", name)
	}
	return err
}
