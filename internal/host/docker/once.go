package docker

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/supervisord/supervisord/internal/cluster/session"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
)

// Labels of a one-off container. It has no LabelCluster, because it is not an
// instance and agents must ignore it.
const (
	// labelOneOff is the ID of the owning cluster.
	labelOneOff = "io.supervisord.one-off"
	// labelDaemon identifies the run of the daemon that serves the session.
	labelDaemon = "io.supervisord.one-off.daemon"
	// labelExclusive names the service whose data only this container may write.
	labelExclusive = "io.supervisord.one-off.exclusive"
)

// OneOff describes a one-off container of a service.
type OneOff struct {
	// Spec has the networks and volumes that the container needs.
	Spec      state.Spec
	Service   string
	Container state.Container
	Command   session.Command
	// Storage is the recorded storage, which must not be created again.
	Storage []state.Storage
	// Exclusive is set if the container must be the only writer of the service's
	// data. It is called between the container's creation and its start, and may
	// prevent the start.
	Exclusive func() error
}

// OneOffs runs one-off containers.
type OneOffs struct {
	engine *Engine
	daemon string
}

// OneOffs returns the runner of one-off containers.
func (e *Engine) OneOffs() OneOffs { return OneOffs{engine: e, daemon: e.run} }

// Serve runs a one-off container, removes it and returns its exit code. If the caller
// disconnects, which closes in, the container is stopped.
func (s OneOffs) Serve(ctx context.Context, o OneOff, in <-chan session.Frame, out *session.Writer) (code int, err error) {
	e := s.engine
	if err := e.Prepare(ctx, o.Spec); err != nil {
		return 0, err
	}
	l := agent.Launch{Name: o.Service + "-once-" + strings.ToLower(rand.Text()[:8]), Service: o.Service, Spec: oneOffSpec(o), Storage: o.Storage}
	if l, err = e.requireStorage(ctx, l); err != nil {
		return 0, err
	}
	if err := e.checkNested(ctx, l); err != nil {
		return 0, err
	}
	c, err := s.translate(l, o)
	if err != nil {
		return 0, fmt.Errorf("run %s: %w", l.Name, err)
	}
	late, cancel := outlive(ctx, settleFor)
	defer cancel()
	id, err := e.create(ctx, late, l, c)
	if err != nil {
		return 0, failure(ctx, missingDirectory(l, err), "create %s", l.Name)
	}
	defer func() {
		if cleanup := s.remove(context.WithoutCancel(ctx), id); cleanup != nil {
			err = errors.Join(err, fmt.Errorf("remove %s: %w", l.Name, cleanup))
		}
	}()
	if err = s.prepare(ctx, id, o, l, c); err == nil {
		code, err = s.run(ctx, id, o.Command, in, out)
	}
	if err != nil {
		return 0, failure(ctx, err, "run %q in %s", first(o.Command.Argv), l.Name)
	}
	return code, nil
}

// oneOffSpec returns the service's definition with the command, and without the
// ports, names, addresses and labels through which it would get the service's
// requests.
func oneOffSpec(o OneOff) state.Container {
	s := o.Container
	c := o.Command
	s.Command, s.User, s.WorkingDir = c.Argv, cmp.Or(c.User, s.User), cmp.Or(c.Dir, s.WorkingDir)
	s.Environment = slices.DeleteFunc(slices.Clone(s.Environment), func(v string) bool {
		name, _, _ := strings.Cut(v, "=")
		return slices.ContainsFunc(c.Env, func(own string) bool { return strings.HasPrefix(own, name+"=") })
	})
	s.Environment = append(s.Environment, c.Env...)
	s.Ports = nil
	s.Labels = nil
	s.Healthcheck = &state.Healthcheck{Test: []string{"NONE"}}
	// The output may be a dump or a secret, and belongs to the caller alone.
	s.Logging = &state.Logging{Driver: "none"}
	s.Networks = slices.Clone(s.Networks)
	for n, a := range s.Networks {
		s.Networks[n] = state.Attachment{Network: a.Network}
	}
	return s
}

func (s OneOffs) translate(l agent.Launch, o OneOff) (creation, error) {
	c, err := translate(l)
	if err != nil {
		return c, err
	}
	c.config.Labels = map[string]string{labelOneOff: s.engine.cluster, labelDaemon: s.daemon}
	setProject(c.config.Labels, o.Spec.SideProject())
	if o.Exclusive != nil {
		c.config.Labels[labelExclusive] = o.Service
	}
	c.config.Tty = o.Command.Terminal
	c.config.OpenStdin = true
	c.config.StdinOnce = true
	c.config.AttachStdin = true
	c.config.AttachStdout = true
	c.config.AttachStderr = true
	if o.Command.Terminal {
		c.host.ConsoleSize = [2]uint{o.Command.Size.Height, o.Command.Size.Width}
	}
	// Docker removes the container even if the daemon has been killed.
	c.host.AutoRemove = true
	return c, nil
}

// prepare connects a created container to its remaining networks and checks that it
// may start.
func (s OneOffs) prepare(ctx context.Context, id string, o OneOff, l agent.Launch, c creation) error {
	for _, n := range c.more {
		if err := s.engine.connect(ctx, id, n.Network, endpoint(n)); err != nil {
			return fmt.Errorf("connect to network %s: %w", n.Network, err)
		}
	}
	if o.Exclusive == nil {
		return nil
	}
	l.Project = o.Spec.Project
	l.OwnsData = true
	if err := s.engine.checkDataNotHeld(ctx, l); err != nil {
		return err
	}
	return o.Exclusive()
}

// checkNoOneOff returns agent.ErrHeld if another one-off container is the only writer
// of the service's data. A container that has only been created counts, so that it
// and an instance that start concurrently cannot miss each other.
func (e *Engine) checkNoOneOff(ctx context.Context, l agent.Launch) error {
	list, err := e.oneOffs(ctx)
	if err != nil {
		return fmt.Errorf("check for one-off containers using the data: %w", err)
	}
	for _, c := range list {
		if c.Labels[labelExclusive] == l.Service && nameOf(c) != l.Name {
			return fmt.Errorf("the one-off container %s is using the data of %s: wait until it exits: %w", nameOf(c), l.Service, agent.ErrHeld)
		}
	}
	return nil
}

// checkNoOneOffWrites returns agent.ErrHeld if a one-off container can write to one of the mounts.
func (e *Engine) checkNoOneOffWrites(ctx context.Context, mounts []state.Mount) error {
	list, err := e.oneOffs(ctx)
	if err != nil {
		return fmt.Errorf("check for one-off containers using the data: %w", err)
	}
	for _, c := range list {
		for _, m := range c.Mounts {
			if m.RW && writes(mounts, m) {
				return fmt.Errorf("the one-off container %s can write to %s: wait until it exits: %w", nameOf(c), cmp.Or(m.Name, m.Source), agent.ErrHeld)
			}
		}
	}
	return nil
}

func (e *Engine) oneOffs(ctx context.Context) ([]container.Summary, error) {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	return e.api().ContainerList(short, container.ListOptions{All: true, Filters: filters.NewArgs(filters.Arg("label", labelOneOff+"="+e.cluster))})
}

// run starts a container and forwards its streams until it has exited.
func (s OneOffs) run(ctx context.Context, id string, c session.Command, in <-chan session.Frame, out *session.Writer) (int, error) {
	api := s.engine.api()
	ctx, cancel := context.WithCancel(ctx)
	var input sync.WaitGroup
	defer input.Wait()
	defer cancel()
	short, cancelShort := s.engine.withTimeout(ctx)
	defer cancelShort()
	stream, err := api.ContainerAttach(short, id, container.AttachOptions{Stream: true, Stdin: true, Stdout: true, Stderr: true})
	if err != nil {
		return 0, err
	}
	defer stream.Close()
	defer context.AfterFunc(ctx, stream.Close)()
	// Docker forgets the exit code when it removes the container.
	exited, failed := api.ContainerWait(ctx, id, container.WaitConditionNextExit)
	var result container.WaitResponse
	var waitErr error
	waited := make(chan struct{})
	input.Go(func() {
		defer close(waited)
		select {
		case result = <-exited:
		case waitErr = <-failed:
		}
	})
	if err := api.ContainerStart(short, id, container.StartOptions{}); err != nil {
		return 0, err
	}
	input.Go(func() {
		defer cancel()
		s.feed(ctx, id, c, stream, in)
	})
	input.Go(func() {
		defer cancel()
		watchCaller(ctx, out)
	})
	if c.Terminal {
		_, err = io.Copy(out.As(session.FrameOutput), stream.Reader)
	} else {
		_, err = stdcopy.StdCopy(out.As(session.FrameOutput), out.As(session.FrameErrors), stream.Reader)
	}
	if err != nil {
		return 0, err
	}
	if <-waited; result.Error != nil {
		return 0, errors.New(result.Error.Message)
	}
	return int(result.StatusCode), waitErr
}

// callerCheck is the interval between checks that a caller is still connected.
const callerCheck = 2 * time.Second

// watchCaller returns when the caller is gone or ctx is canceled. It sends empty
// frames, because the end of the input goes unnoticed while the command is not
// reading it.
func watchCaller(ctx context.Context, out session.Sink) {
	tick := time.NewTicker(callerCheck)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			if out.Frame(session.Frame{Kind: session.FrameOutput}) != nil {
				return
			}
		}
	}
}

// feed forwards the caller's frames until the caller disconnects or ctx is canceled.
// It ignores errors, because the command may exit at any time and only its exit code
// matters then.
func (s OneOffs) feed(ctx context.Context, id string, c session.Command, stream types.HijackedResponse, in <-chan session.Frame) {
	if c.Terminal {
		// Docker accepts an initial size only since API 1.42.
		s.resize(ctx, id, c.Size)
	}
	for {
		select {
		case <-ctx.Done():
			return
		case f, open := <-in:
			var size session.Size
			switch {
			case !open:
				return
			case f.Kind == session.FrameInput:
				_, _ = stream.Conn.Write(f.Data)
			case f.Kind == session.FrameInputEnd && !c.Terminal:
				// With a terminal, Docker would also close the output.
				_ = stream.CloseWrite()
			case f.Kind == session.FrameSignal && len(f.Data) == 1:
				_ = s.engine.kill(ctx, id, strconv.Itoa(int(f.Data[0])))
			case f.Kind == session.FrameResize && json.Unmarshal(f.Data, &size) == nil:
				s.resize(ctx, id, size)
			}
		}
	}
}

func (s OneOffs) resize(ctx context.Context, id string, size session.Size) {
	short, cancel := s.engine.withTimeout(ctx)
	defer cancel()
	_ = s.engine.api().ContainerResize(short, id, container.ResizeOptions{Height: size.Height, Width: size.Width})
}

// oneOffGrace is the time between the stop signal and the kill of a one-off container
// whose caller is gone.
const oneOffGrace = 10 * time.Second

// remove stops a one-off container and removes it with its anonymous volumes.
func (s OneOffs) remove(ctx context.Context, id string) error {
	short, cancel := s.engine.withTimeout(ctx)
	defer cancel()
	// The container is usually gone already. If the stop fails, the removal kills it.
	_ = s.engine.api().ContainerStop(short, id, container.StopOptions{Timeout: wholeSeconds(oneOffGrace)})
	return s.engine.delete(ctx, id)
}

// sweepRetry is the interval between attempts to remove leftovers.
const sweepRetry = 30 * time.Second

// Sweep removes the one-off containers that an earlier run of the daemon has left,
// retrying until it succeeds. It returns when ctx is canceled.
func (s OneOffs) Sweep(ctx context.Context) error {
	for {
		list, err := s.engine.oneOffs(ctx)
		for _, c := range list {
			if c.Labels[labelDaemon] != s.daemon {
				s.engine.log.InfoContext(ctx, "removing a one-off container whose session has ended", "name", nameOf(c))
				err = errors.Join(err, s.remove(ctx, c.ID))
			}
		}
		var retry <-chan time.Time
		if err != nil {
			s.engine.log.DebugContext(ctx, "cannot remove leftover one-off containers", "err", err)
			retry = time.After(sweepRetry)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-retry:
		}
	}
}
