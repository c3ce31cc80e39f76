package deploy

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/base/imagestream"
	"github.com/supervisord/supervisord/internal/host/docker/build"
	"github.com/supervisord/supervisord/supervisor/api"
)

// prepareImages handles --build and --upload. It sets the services' unique image names in
// images and, if the daemon is on another machine, sends the images there.
func (f *deployFlags) prepareImages(ctx context.Context, client *api.Client, images map[string]string) error {
	if !f.build && !f.upload {
		return nil
	}
	docker, err := localDocker(ctx, f.Env)
	if err != nil {
		return err
	}
	u := uploader{Env: f.Env, client: client, docker: docker, rehearsal: f.rehearse}
	// A daemon on this machine does not use the engine of a Docker context either.
	send := f.To.Remote() || docker != ""
	if send {
		check, err := client.CheckImage(ctx, api.ImageQuery{})
		if errors.Is(err, api.ErrNotFound) && !f.upload {
			fmt.Fprintln(f.Err, "warning: the daemon is too old to receive images, so it must use this machine's Docker")
			send = false
		} else if err != nil {
			return err
		}
		u.platform = check.Platform
	}
	given := maps.Clone(images)
	for service, image := range given {
		var err error
		if f.upload {
			if images[service], err = u.uniqueName(ctx, service, image); err != nil {
				return err
			}
		}
	}
	if f.build {
		if err := f.buildImages(ctx, images, u.docker, u.platform); err != nil {
			return err
		}
	}
	if !send || f.dryRun {
		return nil
	}
	for _, service := range slices.Sorted(maps.Keys(images)) {
		// A build is for the host's platform, unless the compose file sets another.
		if _, named := given[service]; !named || f.upload {
			if err := u.upload(ctx, images[service], named); err != nil {
				return fmt.Errorf("upload %s: %w", images[service], err)
			}
		}
	}
	return nil
}

// uploader sends images from this machine's Docker to a daemon.
type uploader struct {
	cli.Env
	client *api.Client
	// docker is the address of this machine's Docker, and platform is the daemon's platform.
	docker, platform string
	// rehearsal selects names that the hosts remove after the rehearsal.
	rehearsal bool
}

// uniqueName tags a local image as a build would, and returns that name.
func (u uploader) uniqueName(ctx context.Context, service, image string) (string, error) {
	if strings.Contains(image, "@") {
		return "", cli.Usage(fmt.Errorf("--upload: %s has a digest; specify the image by its tag", image))
	}
	id, err := build.ID(ctx, u.docker, image)
	if err != nil {
		return "", fmt.Errorf("--upload: %w", err)
	}
	name := uniqueImageName(imageName(u.To.Project(), service, image), id, u.rehearsal)
	return name, build.Tag(ctx, u.docker, id, name)
}

// upload sends the layers of an image that the daemon's host lacks.
func (u uploader) upload(ctx context.Context, name string, checkPlatform bool) error {
	check, err := u.client.CheckImage(ctx, api.ImageQuery{Image: name})
	if err != nil || check.Present {
		return err
	}
	// Only the end of Docker's archive identifies the layers, so it needs a file.
	file, err := os.CreateTemp("", "supervisord-image-")
	if err != nil {
		return err
	}
	defer file.Close()
	if err := os.Remove(file.Name()); err != nil {
		return err
	}
	saved := &countingWriter{Writer: file}
	if err := build.SaveFor(ctx, u.docker, name, u.platform, saved); err != nil {
		return err
	}
	image, err := imagestream.Open(io.NewSectionReader(file, 0, saved.size))
	if err != nil {
		return err
	}
	if checkPlatform && image.Platform != u.platform {
		return cli.Refused(fmt.Sprintf("the image is for %s, but the host is %s", image.Platform, u.platform),
			"build it with docker build --platform "+u.platform)
	}
	if check, err = u.client.CheckImage(ctx, api.ImageQuery{Image: name, Layers: image.Layers}); err != nil || check.Present {
		return err
	}
	omit := min(max(check.KnownLayers, 0), len(image.Layers))
	err = u.send(ctx, name, image, omit)
	if omit > 0 && errors.Is(err, api.ErrRefused) {
		fmt.Fprintf(u.Err, "warning: sending all layers, because the host cannot reuse its own: %v\n", err)
		return u.send(ctx, name, image, 0)
	}
	return err
}

// send uploads an image without its lowest omit layers.
func (u uploader) send(ctx context.Context, name string, image *imagestream.Image, omit int) error {
	bar := console.NewBar(u.Err, "uploading "+name, image.Size(omit))
	stream, to := io.Pipe()
	sent := &countingWriter{Writer: to}
	written := make(chan error, 1)
	go func() {
		// The compressor's small writes would each become an HTTP chunk.
		buffered := bufio.NewWriterSize(sent, 256<<10)
		err := image.Send(buffered, omit, bar)
		if err == nil {
			err = buffered.Flush()
		}
		to.CloseWithError(err)
		written <- err
	}()
	done, err := u.client.UploadImage(ctx, name, stream)
	stream.Close()
	failed := <-written
	bar.Clear()
	if failed != nil && !errors.Is(failed, io.ErrClosedPipe) {
		return failed
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(u.Err, "uploaded %s to %s: %d of %s, %s\n",
		name, done.Host, len(image.Layers)-omit, console.Counted(len(image.Layers), "layer"), console.Bytes(sent.size))
	return nil
}

// countingWriter counts the bytes that it passes on.
type countingWriter struct {
	io.Writer
	size int64
}

func (w *countingWriter) Write(p []byte) (int, error) {
	n, err := w.Writer.Write(p)
	w.size += int64(n)
	return n, err
}
