package relays

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/client"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/supervisord/supervisord/internal/host/docker"
)

// Refuse implements network.Engine.
func (e *Engine) Refuse(ctx context.Context, id string) error { return e.runIn(ctx, id, "--refuse") }

// runIn briefly runs the relay command in a container's network namespace, which the
// daemon itself is not permitted to enter.
func (e *Engine) runIn(ctx context.Context, id string, args ...string) error {
	image, err := e.Image(ctx)
	if err != nil {
		return err
	}
	return e.withClient(ctx, func(ctx context.Context, api *client.Client) error {
		c, err := api.ContainerInspect(ctx, id)
		if err != nil {
			return err
		}
		if c.HostConfig.NetworkMode.IsHost() {
			return errors.New("it uses the host network, so the host would be affected too")
		}
		created, err := docker.CreateHelper(ctx, api, docker.HelperSpec{
			Config:  container.Config{Image: image, Entrypoint: []string{program, "relay"}, Cmd: args, AttachStderr: true},
			Network: container.NetworkMode("container:" + id), Capabilities: []string{"NET_ADMIN"}, AutoRemove: true,
		})
		if err != nil {
			return fmt.Errorf("create a helper container: %w", err)
		}
		output, err := run(ctx, api, created)
		if err == nil {
			return nil
		}
		err = fmt.Errorf("%w %s", err, output)
		// Auto-removal skips a container that never started, and may already be
		// in progress for one that did.
		if left := remove(context.WithoutCancel(ctx), api, created); !cerrdefs.IsConflict(left) {
			err = errors.Join(err, left)
		}
		return err
	})
}

// run starts a container, waits for it to exit and returns its error output.
func run(ctx context.Context, api *client.Client, id string) (output string, err error) {
	ended, failed := api.ContainerWait(ctx, id, container.WaitConditionNextExit)
	out, err := api.ContainerAttach(ctx, id, container.AttachOptions{Stream: true, Stderr: true})
	if err != nil {
		return "", fmt.Errorf("attach: %w", err)
	}
	defer out.Close()
	if err := api.ContainerStart(ctx, id, container.StartOptions{}); err != nil {
		return "", fmt.Errorf("start: %w", err)
	}
	select {
	case err := <-failed:
		return "", fmt.Errorf("wait for it to exit: %w", err)
	case end := <-ended:
		if end.StatusCode == 0 {
			return "", nil
		}
		var text bytes.Buffer
		_, err := stdcopy.StdCopy(&text, &text, out.Reader)
		return text.String(), errors.Join(fmt.Errorf("exit code %d", end.StatusCode), err)
	}
}
