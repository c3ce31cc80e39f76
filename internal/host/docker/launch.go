package docker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/api/types/network"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/base/diskspace"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
)

// settleFor is how long a launch continues after its context is canceled, so
// that it can find and remove what it created.
const settleFor = 10 * time.Second

// Launch creates and starts a container and returns its state. It first removes
// any leftover container of ours with the same name, and pulls the image if it
// is missing. On error it leaves nothing behind unless l.Once is set, and returns
// agent.ErrPortTaken, ErrNameTaken or ErrNoImage if one applies.
//
// Docker finishes creating a container even if the request is canceled. The
// individual steps therefore ignore cancellation. Launch checks ctx between
// them and, if it is canceled, removes what it has created.
func (e *Engine) Launch(ctx context.Context, l agent.Launch) (agent.Container, error) {
	if l.Cluster != e.cluster {
		return agent.Container{}, fmt.Errorf("launch %s: it belongs to cluster %q, but this engine serves %q", l.Name, l.Cluster, e.cluster)
	}
	l, err := e.requireStorage(ctx, l)
	if err == nil {
		err = e.checkNested(ctx, l)
	}
	if err == nil {
		err = e.checkDirectories(ctx, l.Storage)
	}
	if err == nil {
		err = checkMounted(l.Spec.Mounts)
	}
	if err == nil {
		l.Hostname, err = e.hostnameFor(ctx, l)
	}
	if err != nil {
		return agent.Container{}, err
	}
	c, err := translate(l)
	if err != nil {
		return agent.Container{}, fmt.Errorf("launch %s: %w", l.Name, err)
	}
	if err := e.checkDataNotHeld(ctx, l); err != nil {
		return agent.Container{}, failure(ctx, err, "launch %s", l.Name)
	}
	late, cancel := outlive(ctx, settleFor)
	defer cancel()
	id, err := e.create(ctx, late, l, c)
	if err != nil {
		return agent.Container{}, failure(ctx, missingDirectory(l, err), "launch %s", l.Name)
	}
	launched, err := e.start(ctx, late, l, c, id)
	if err == nil {
		return launched, nil
	}
	if err = failure(ctx, err, "launch %s", l.Name); l.Once {
		return agent.Container{}, err
	}
	if cleanup := e.delete(late, id); cleanup != nil {
		err = errors.Join(err, fmt.Errorf("remove container %s that did not start: %w", id, cleanup))
	}
	return agent.Container{}, err
}

// outlive returns a context that is canceled d after its parent.
func outlive(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	late, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		t := time.NewTimer(d)
		defer t.Stop()
		select {
		case <-t.C:
			cancel()
		case <-late.Done():
		}
	})
	return late, func() { stop(); cancel() }
}

// create creates the container. If necessary it frees the name and fetches the
// image, each at most once.
func (e *Engine) create(ctx, late context.Context, l agent.Launch, c creation) (id string, err error) {
	var cleared, pulled bool
	for {
		if err := ctx.Err(); err != nil {
			return "", err
		}
		id, err := e.createOnce(late, l.Name, c)
		switch {
		case err == nil:
			return id, nil
		case cerrdefs.IsConflict(err) && !cleared:
			cleared = true
			if err := e.clearName(late, l.Name); err != nil {
				return "", err
			}
		case cerrdefs.IsConflict(err):
			return "", fmt.Errorf("%w: %w", agent.ErrNameTaken, err)
		case noImage(err) && !pulled:
			pulled = true
			if err := e.obtainFor(ctx, l.Spec); err != nil {
				return "", err
			}
		case noImage(err):
			return "", fmt.Errorf("%w: %w", agent.ErrNoImage, err)
		default:
			return "", err
		}
	}
}

// createOnce creates a container and writes its files.
func (e *Engine) createOnce(ctx context.Context, name string, c creation) (string, error) {
	c, err := e.withSources(c)
	if err == nil {
		c, err = withLimits(ctx, e, c)
	}
	if err != nil {
		return "", err
	}
	if err := e.checkRelabeled(ctx, name, c); err != nil {
		return "", err
	}
	id, err := createBare(ctx, e, name, c)
	if err != nil || len(c.files) == 0 {
		return id, err
	}
	if err := writeFiles(ctx, e, id, c.files); err != nil {
		return "", errors.Join(fmt.Errorf("write its secrets and configs: %w", err), e.delete(ctx, id))
	}
	return id, nil
}

func createBare(ctx context.Context, e *Engine, name string, c creation) (string, error) {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	host := *c.host
	if err := capCores(ctx, e, &host.Resources); err != nil {
		return "", err
	}
	known := e.logging.Load()
	usual := host.LogConfig.Type == "" && len(host.LogConfig.Config) == 0
	if usual && known != nil {
		host.LogConfig = *known
	}
	config, err := maskImageLabels(short, e, *c.config)
	if err != nil {
		return "", err
	}
	made, err := e.api().ContainerCreate(short, &config, &host, c.network, c.platform, name)
	if err != nil || !usual || known != nil {
		return made.ID, err
	}
	// Docker reveals its default log settings only on an existing container.
	found, err := e.api().ContainerInspect(short, made.ID)
	if err != nil {
		return "", errors.Join(fmt.Errorf("inspect its log settings: %w", err), e.delete(ctx, made.ID))
	}
	limited := limitLogs(found.HostConfig.LogConfig)
	e.logging.Store(&limited)
	if limited.Type == "" {
		return made.ID, nil
	}
	if err := e.delete(ctx, made.ID); err != nil {
		return "", fmt.Errorf("limit its logs: %w", err)
	}
	return createBare(ctx, e, name, c)
}

// Log limits for containers if neither the compose file nor Docker's
// configuration sets any. Docker would otherwise retain logs until the disk is
// full.
const (
	logSize  = "10m"
	logFiles = "5"
)

// limitLogs returns a size-limited log configuration to use instead of Docker's
// default, or the zero value if the default needs no change.
func limitLogs(by container.LogConfig) container.LogConfig {
	if by.Type != "json-file" || by.Config["max-size"] != "" {
		return container.LogConfig{}
	}
	return container.LogConfig{Type: by.Type, Config: map[string]string{"max-size": logSize, "max-file": logFiles}}
}

// clearName removes our container with the given name.
func (e *Engine) clearName(ctx context.Context, name string) error {
	c, err := e.inspectAny(ctx, name)
	switch {
	case errors.Is(err, agent.ErrNoContainer):
		// It has already been removed.
		return nil
	case err != nil:
		return fmt.Errorf("find the container using the name: %w", err)
	case !e.createdByCluster(c):
		return fmt.Errorf("%w: %s has the id %s", agent.ErrNameTaken, name, c.ID)
	}
	e.log.InfoContext(ctx, "removing a leftover container with the same name", "name", name, "container", c.ID, "instance", c.Config.Labels[LabelInstance])
	if err := e.removeInstance(ctx, c); err != nil {
		return fmt.Errorf("remove leftover %s: %w", c.ID, err)
	}
	return nil
}

// start connects the container to its remaining networks, starts it and
// inspects it.
func (e *Engine) start(ctx, late context.Context, l agent.Launch, c creation, id string) (agent.Container, error) {
	if err := e.checkData(late, l, id); err != nil {
		return agent.Container{}, err
	}
	if l.BeforeStart != nil {
		if err := l.BeforeStart(ctx, id); err != nil {
			return agent.Container{}, err
		}
	}
	for _, n := range c.more {
		if err := e.connect(late, id, n.Network, instanceEndpoint(l, n)); err != nil {
			return agent.Container{}, fmt.Errorf("connect to network %s: %w", n.Network, err)
		}
	}
	if err := ctx.Err(); err != nil {
		return agent.Container{}, err
	}
	short, cancel := e.withTimeout(late)
	defer cancel()
	if err := e.api().ContainerStart(short, id, container.StartOptions{}); err != nil {
		if l.ContainerPort != 0 && portTaken(err, l.HostIP, l.HostPort) {
			return agent.Container{}, fmt.Errorf("%w: %w", agent.ErrPortTaken, err)
		}
		if bindFailed(err) {
			if held := e.checkPortNotHeld(late, l); held != nil {
				return agent.Container{}, fmt.Errorf("start: %w", held)
			}
		}
		return agent.Container{}, fmt.Errorf("start: %w", e.withAddressHolder(short, l.Spec.Networks, err))
	}
	// Keep a running container even if the daemon is shutting down, so that a
	// migration is not interrupted and run again.
	made, err := e.find(late, id)
	if err != nil {
		return agent.Container{}, fmt.Errorf("inspect it: %w", err)
	}
	if err := published(l, made); err != nil {
		return agent.Container{}, err
	}
	return describe(made)
}

// published checks that a running container's port is published as requested.
// If all of a container's networks are internal, Docker silently starts it
// without publishing anything.
func published(l agent.Launch, c container.InspectResponse) error {
	if l.ContainerPort == 0 || !c.State.Running {
		return nil
	}
	for port, bindings := range c.NetworkSettings.Ports {
		if port.Proto() != "tcp" || port.Int() != l.ContainerPort {
			continue
		}
		for _, b := range bindings {
			if b.HostPort == strconv.Itoa(l.HostPort) && net.ParseIP(b.HostIP).Equal(net.ParseIP(l.HostIP)) {
				return nil
			}
		}
	}
	return fmt.Errorf("the engine did not publish port %d on %s: at least one network of the service must not be internal",
		l.ContainerPort, net.JoinHostPort(l.HostIP, strconv.Itoa(l.HostPort)))
}

func (e *Engine) connect(ctx context.Context, id, name string, settings *network.EndpointSettings) error {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	return e.api().NetworkConnect(short, name, id, settings)
}

// obtainFor obtains the image of a definition. If the definition sets a
// platform, the image is pulled from the registry, because other hosts may have
// it for a different platform.
func (e *Engine) obtainFor(ctx context.Context, s state.Container) error {
	if s.Settings.Platform == "" {
		return acquire(ctx, e, s.Source())
	}
	return e.pull(ctx, s.Source(), s.Settings.Platform, nil)
}

// Pull downloads an image using this host's credentials. Unless ctx is
// canceled, the error is agent.ErrNoImage with the registry's message. If onProgress
// is not nil, it receives the progress of each layer.
func (e *Engine) Pull(ctx context.Context, ref string, onProgress func(exchange.ImageLayer)) error {
	return e.pull(ctx, ref, "", onProgress)
}

func (e *Engine) pull(ctx context.Context, ref, platform string, onProgress func(exchange.ImageLayer)) error {
	stalled := fmt.Errorf("%w: pulling %s made no progress for %s", agent.ErrNoImage, ref, e.pullTimeout)
	limited, stall := ctxtime.WithStall(ctx, e.pullTimeout, stalled)
	defer stall.Stop()
	e.log.InfoContext(ctx, "pulling an image that is not on this host", "image", ref)
	_, images := e.Roots(ctx)
	err := diskspace.Within(limited, diskspace.Borrowing(diskspace.Visible(images)), 0, func(ctx context.Context) error {
		return e.pullImage(ctx, ref, platform, OnProgressChange(stall.Progress, LayerProgress(onProgress)))
	})
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case limited.Err() != nil:
		return stalled
	}
	return fmt.Errorf("%w: pull %s: %w", agent.ErrNoImage, ref, err)
}

func (e *Engine) pullImage(ctx context.Context, ref, platform string, onProgress func(ProgressLine)) (err error) {
	name, digest := nameAndDigest(ref)
	from := name
	if digest != "" {
		from = name[:strings.LastIndex(name, ":")] + "@" + digest
	}
	login, err := credentials(from)
	if err != nil {
		return err
	}
	lines, err := e.api().ImagePull(ctx, from, image.PullOptions{Platform: platform, RegistryAuth: login})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lines.Close()) }()
	if err := ReadProgress(lines, onProgress); err != nil || digest == "" {
		return err
	}
	return e.api().ImageTag(ctx, from, name)
}
