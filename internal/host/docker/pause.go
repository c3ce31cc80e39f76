package docker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"github.com/supervisord/supervisord/internal/helper/volumetool"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
)

// labelPauses lists the containers that a guard container is responsible for unpausing.
const labelPauses = "io.supervisord.pauses"

const (
	guardSocket = "/docker.sock"
	// guardMargin is how long the guard leaves it to the daemon to end a pause that has
	// reached its limit.
	guardMargin = 5 * time.Second
)

// WhilePaused calls do while this cluster's containers that can write to the storage are
// paused, and returns for how long they were. do's context expires after limit.
//
// The pause ends even if this process is killed or hangs: a guard container then unpauses
// them through Docker's socket. If the guard fails too, RemoveScratch unpauses them when
// the next daemon removes the guard.
func (d Data) WhilePaused(ctx context.Context, task string, storage []state.Mount, limit time.Duration, do func(context.Context) error) (time.Duration, error) {
	writers, err := d.engine.writersOf(ctx, storage)
	if err != nil {
		return 0, err
	}
	if len(writers) == 0 {
		return 0, do(ctx)
	}
	late, cancel := outlive(ctx, settleFor)
	defer cancel()
	guard, abandon, err := d.startGuard(ctx, task, volumetool.Guard{Socket: guardSocket, Containers: writers, Limit: limit + guardMargin})
	if err != nil {
		return 0, failure(ctx, err, "start the container that ends the pause")
	}
	defer abandon()
	began := time.Now()
	// A canceled request could still take effect after the unpause.
	err = forEach(writers, func(id string) error { return d.engine.pauseRunning(late, id) })
	if err == nil {
		limited, cancel := context.WithDeadline(ctx, began.Add(limit))
		err = do(limited)
		cancel()
	}
	if failed := d.engine.resume(late, writers); failed != nil {
		return 0, errors.Join(err, failed)
	}
	paused := time.Since(began)
	return paused, errors.Join(err, d.engine.delete(late, guard))
}

// writersOf returns this cluster's running containers that can write to the storage. It omits
// those that are already paused, which must stay paused.
func (e *Engine) writersOf(ctx context.Context, storage []state.Mount) (ids []string, err error) {
	list, err := e.runningContainers(ctx)
	adopted := e.adoptedHere()
	for _, c := range list {
		_, ours := adopted[c.ID]
		ours = ours || c.Labels[LabelCluster] == e.cluster || c.Labels[labelOneOff] == e.cluster
		writes := slices.ContainsFunc(mountsOf(c), func(m state.Mount) bool { return !m.ReadOnly && slices.ContainsFunc(storage, m.Overlaps) })
		if ours && writes && c.State == container.StateRunning {
			ids = append(ids, c.ID)
		}
	}
	return ids, err
}

// startGuard starts a guard container and waits until it can reach Docker. abandon closes the
// guard's input, upon which it ends the pause if it still exists.
func (d Data) startGuard(ctx context.Context, task string, g volumetool.Guard) (id string, abandon func(), err error) {
	argv, err := volumetool.Request{Op: volumetool.OpGuard, Guard: g}.Argv()
	if err != nil {
		return "", nil, err
	}
	if id, err = d.guardContainer(ctx, task, g.Containers); err != nil {
		return "", nil, err
	}
	ready := make(chan struct{})
	ended := make(chan struct{})
	reports := volumetool.Reports{Progress: sync.OnceFunc(func() { close(ready) })}
	attached, detach := context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		defer close(ended)
		code, err := d.engine.Run(attached, id, Command{Argv: argv, Stderr: &reports})
		if err == nil {
			_, err = reports.Outcome(code)
		}
		const killed = 128 + 9
		if err != nil && attached.Err() == nil && code != killed {
			d.engine.log.WarnContext(ctx, "a pause is unguarded: if the daemon dies, the pause lasts until the daemon restarts", "err", err)
		}
	}()
	short, cancel := d.engine.withTimeout(ctx)
	defer cancel()
	select {
	case <-ready:
	case <-ended:
	case <-short.Done():
	}
	return id, func() { detach(); <-ended }, nil
}

// guardContainer starts a helper container with Docker's socket. It does without the socket
// if Docker cannot mount it, as when the daemon reaches Docker over TCP.
func (d Data) guardContainer(ctx context.Context, task string, paused []string) (id string, err error) {
	c, err := d.helper(ctx, task, "", nil)
	if err != nil {
		return "", err
	}
	c.Config.Labels[labelPauses] = strings.Join(paused, ",")
	socket, local := strings.CutPrefix(d.engine.api().DaemonHost(), "unix://")
	if local {
		guard := c
		// The socket may belong to another account.
		guard.ServiceData = false
		guard.Capabilities = []string{"DAC_OVERRIDE"}
		guard.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: socket, Target: guardSocket}}
		if id, err = d.start(ctx, guard); err == nil || ctx.Err() != nil {
			return id, err
		}
		d.engine.log.WarnContext(ctx, "cannot mount Docker's socket", "socket", socket, "err", err)
	}
	return d.start(ctx, c)
}

// forEach calls do for all containers concurrently.
func forEach(ids []string, do func(id string) error) error {
	errs := make([]error, len(ids))
	var wg sync.WaitGroup
	for n, id := range ids {
		wg.Go(func() { errs[n] = do(id) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// pauseRunning pauses a container unless it has exited.
func (e *Engine) pauseRunning(ctx context.Context, id string) error {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	if err := e.api().ContainerPause(short, id); err != nil && !e.goneOrPaused(ctx, id, true) {
		return failure(ctx, err, "pause container %.12s", id)
	}
	return nil
}

// resume unpauses the containers that are paused.
func (e *Engine) resume(ctx context.Context, ids []string) error {
	return forEach(ids, func(id string) error {
		short, cancel := e.withTimeout(ctx)
		defer cancel()
		if err := e.api().ContainerUnpause(short, id); err != nil && !e.goneOrPaused(ctx, id, false) {
			return failure(ctx, err, "unpause container %.12s", id)
		}
		return nil
	})
}

// goneOrPaused reports whether a container is gone, has exited, or has the given paused status.
func (e *Engine) goneOrPaused(ctx context.Context, id string, paused bool) bool {
	c, err := e.inspectAny(ctx, id)
	return errors.Is(err, agent.ErrNoContainer) || (err == nil && (!c.State.Running || c.State.Paused == paused))
}

// endPause unpauses the containers that a guard container is responsible for, if c is one.
func (e *Engine) endPause(ctx context.Context, c container.InspectResponse) error {
	ids := c.Config.Labels[labelPauses]
	if ids == "" {
		return nil
	}
	if err := e.resume(ctx, strings.Split(ids, ",")); err != nil {
		return fmt.Errorf("end an interrupted pause: %w", err)
	}
	return nil
}
