package docker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/session"
	"github.com/supervisord/supervisord/internal/host/agent"
)

// Exec runs a command in one of our containers and returns its exit code. A nil
// stdin is empty, and nil writers discard their output.
//
// If ctx is canceled, Exec returns but the command keeps running, because
// Docker cannot stop it. Exec waits for any Read of stdin in progress.
func (e *Engine) Exec(ctx context.Context, id string, argv []string, stdin io.Reader, stdout, stderr io.Writer) (exitCode int, err error) {
	c, err := e.find(ctx, id)
	if err == nil {
		exitCode, err = e.exec(ctx, c.ID, argv, stdin, stdout, stderr)
	}
	if err != nil {
		return 0, failure(ctx, err, "run %q in container %s", first(argv), id)
	}
	return exitCode, nil
}

// first returns the command name. The arguments may be secret and must not be
// shown.
func first(argv []string) string {
	if len(argv) == 0 {
		return ""
	}
	return argv[0]
}

func (e *Engine) exec(ctx context.Context, id string, argv []string, stdin io.Reader, stdout, stderr io.Writer) (int, error) {
	return e.execAs(ctx, id, container.ExecOptions{Cmd: argv, AttachStdin: stdin != nil}, stdin, stdout, stderr)
}

func (e *Engine) execAs(ctx context.Context, id string, o container.ExecOptions, stdin io.Reader, stdout, stderr io.Writer) (int, error) {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	o.AttachStdout = true
	o.AttachStderr = true
	made, err := e.api().ContainerExecCreate(short, id, o)
	if err != nil {
		return 0, err
	}
	stream, err := e.api().ContainerExecAttach(short, made.ID, container.ExecAttachOptions{})
	if err != nil {
		return 0, err
	}
	if err := copyStreams(ctx, stream, stdin, stdout, stderr); err != nil {
		return 0, err
	}
	return e.exitCode(ctx, made.ID)
}

// copyStreams copies between the streams until the command closes its output.
func copyStreams(ctx context.Context, stream types.HijackedResponse, stdin io.Reader, stdout, stderr io.Writer) error {
	stop := context.AfterFunc(ctx, stream.Close)
	defer stop()
	var input sync.WaitGroup
	defer input.Wait()
	defer stream.Close()
	var inputErr error
	if stdin != nil {
		input.Go(func() {
			// A command may exit before reading all its input. The resulting
			// write error is ignored; the exit code shows whether the command
			// succeeded.
			source := &reader{r: stdin}
			if _, err := io.Copy(stream.Conn, source); err != nil && source.err != nil {
				inputErr = fmt.Errorf("read input: %w", source.err)
				stream.Close()
				return
			}
			_ = stream.CloseWrite()
		})
	}
	_, err := stdcopy.StdCopy(orDiscard(stdout), orDiscard(stderr), stream.Reader)
	stream.Close()
	input.Wait()
	return errors.Join(inputErr, err)
}

// reader records read errors, so that they can be distinguished from a copy's
// write errors.
type reader struct {
	r   io.Reader
	err error
}

func (r *reader) Read(p []byte) (int, error) {
	n, err := r.r.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		r.err = err
	}
	return n, err
}

func orDiscard(w io.Writer) io.Writer {
	if w == nil {
		return io.Discard
	}
	return w
}

// exitCode polls for a command's exit code. The stream closes shortly before
// Docker records it.
func (e *Engine) exitCode(ctx context.Context, exec string) (int, error) {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	for polls := 1; ; polls++ {
		state, err := e.api().ContainerExecInspect(short, exec)
		if err != nil {
			return 0, fmt.Errorf("get the exit code: %w", err)
		}
		if !state.Running {
			return state.ExitCode, nil
		}
		if err := ctxtime.Sleep(short, ctxtime.Backoff(polls, time.Millisecond, 100*time.Millisecond)); err != nil {
			return 0, fmt.Errorf("get the exit code: %w", err)
		}
	}
}

// Signal sends a signal, such as "HUP" or "SIGHUP", to the main process of one
// of our containers.
func (e *Engine) Signal(ctx context.Context, id, sig string) error {
	c, err := e.find(ctx, id)
	if err == nil {
		err = e.kill(ctx, c.ID, sig)
	}
	if err != nil {
		return failure(ctx, err, "send %s to container %s", sig, id)
	}
	return nil
}

func (e *Engine) kill(ctx context.Context, id, sig string) error {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	return e.api().ContainerKill(short, id, sig)
}

// Named is a container that the operator has named in the configuration. It
// need not be ours. It is looked up by name on each call, so it can be
// replaced.
type Named struct {
	engine *Engine
	name   string
}

// NginxContainer returns the container that runs nginx, for hosts that do not
// run nginx directly.
func (e *Engine) NginxContainer(name string) *Named { return &Named{engine: e, name: name} }

// running returns the container's ID, or ErrNotRunning if it is not running.
func (n *Named) running(ctx context.Context) (id string, err error) {
	c, err := n.engine.inspectAny(ctx, n.name)
	switch {
	case errors.Is(err, agent.ErrNoContainer):
		return "", fmt.Errorf("%w: %w", ErrNotRunning, err)
	case err != nil:
		return "", err
	case !c.State.Running:
		return "", fmt.Errorf("%w: status %s", ErrNotRunning, c.State.Status)
	}
	return c.ID, nil
}

// Exec runs a command in the container and returns its combined stdout and
// stderr and its exit code. The error wraps ErrNotRunning if the container is
// not running.
func (n *Named) Exec(ctx context.Context, argv []string) (output []byte, exitCode int, err error) {
	var text bytes.Buffer
	id, err := n.running(ctx)
	if err == nil {
		exitCode, err = n.engine.exec(ctx, id, argv, nil, &text, &text)
	}
	if err != nil {
		return text.Bytes(), 0, failure(ctx, err, "run %q in container %s", first(argv), n.name)
	}
	return text.Bytes(), exitCode, nil
}

// Signal sends a signal, such as "HUP", to the container's main process. The
// error wraps ErrNotRunning if the container is not running.
func (n *Named) Signal(ctx context.Context, sig string) error {
	id, err := n.running(ctx)
	if err == nil {
		err = n.engine.kill(ctx, id, sig)
	}
	if err != nil {
		return failure(ctx, err, "send %s to container %s", sig, n.name)
	}
	return nil
}

// Sessions runs users' commands and file copies in our containers.
type Sessions struct{ Engine *Engine }

// Serve carries out a session's order and returns the exit code. If the caller
// disconnects, which closes in, the command receives SIGHUP.
func (s Sessions) Serve(ctx context.Context, id string, o session.Order, in <-chan session.Frame, out *session.Writer) (code int, err error) {
	c, err := s.Engine.find(ctx, id)
	if err == nil && !c.State.Running && o.Run != nil {
		err = fmt.Errorf("%w: status %s", ErrNotRunning, c.State.Status)
	}
	what := "copy from"
	if err == nil {
		switch {
		case o.Run != nil && len(o.Run.Argv) > 0:
			what = "run a command in"
			code, err = s.run(ctx, c.ID, *o.Run, in, out)
		case o.Stat != "":
			what = "inspect a path in"
			err = s.stat(ctx, c.ID, o, out)
		case o.Read != "":
			err = s.read(ctx, c.ID, o.Read, out)
		case o.Write != "":
			what = "copy to"
			err = s.write(ctx, c.ID, o.Write, in)
		default:
			err = errors.New("the request has no command or path")
		}
	}
	if err != nil {
		return 0, failure(ctx, err, "%s container %s", what, c.Name)
	}
	return code, nil
}

func (s Sessions) run(ctx context.Context, id string, c session.Command, in <-chan session.Frame, out *session.Writer) (int, error) {
	short, cancel := s.Engine.withTimeout(ctx)
	defer cancel()
	o := container.ExecOptions{
		Cmd: c.Argv, Env: c.Env, User: c.User, WorkingDir: c.Dir, Tty: c.Terminal, AttachStdin: true, AttachStdout: true, AttachStderr: true,
	}
	attach := container.ExecAttachOptions{Tty: c.Terminal}
	if c.Terminal && c.Size != (session.Size{}) {
		o.ConsoleSize = &[2]uint{c.Size.Height, c.Size.Width}
		attach.ConsoleSize = o.ConsoleSize
	}
	made, err := s.Engine.api().ContainerExecCreate(short, id, o)
	if err != nil {
		return 0, err
	}
	stream, err := s.Engine.api().ContainerExecAttach(short, made.ID, attach)
	if err != nil {
		return 0, err
	}
	ended := make(chan struct{})
	var input sync.WaitGroup
	input.Go(func() {
		if c.Terminal {
			s.resize(ctx, made.ID, c.Size)
		}
		if !s.feed(ctx, made.ID, stream, in, ended) {
			s.signal(context.WithoutCancel(ctx), made.ID, syscall.SIGHUP, ended)
			stream.Close()
		}
	})
	if c.Terminal {
		_, err = io.Copy(out.As(session.FrameOutput), stream.Reader)
	} else {
		_, err = stdcopy.StdCopy(out.As(session.FrameOutput), out.As(session.FrameErrors), stream.Reader)
	}
	close(ended)
	// A write may be blocked on a command that exited without reading.
	stream.Close()
	input.Wait()
	if err != nil {
		return 0, err
	}
	return s.Engine.exitCode(ctx, made.ID)
}

// feed forwards the caller's frames until the command exits. It returns false
// if the caller disconnects first.
func (s Sessions) feed(ctx context.Context, exec string, stream types.HijackedResponse, in <-chan session.Frame, ended <-chan struct{}) bool {
	for {
		var f session.Frame
		select {
		case <-ended:
			return true
		case <-ctx.Done():
			return false
		case next, open := <-in:
			if !open {
				return false
			}
			f = next
		}
		// A command may exit before reading all its input. Only its exit code
		// matters then.
		switch f.Kind {
		case session.FrameInput:
			_, _ = stream.Conn.Write(f.Data)
		case session.FrameInputEnd:
			_ = stream.CloseWrite()
		case session.FrameSignal:
			if len(f.Data) == 1 {
				s.signal(ctx, exec, syscall.Signal(f.Data[0]), ended)
			}
		case session.FrameResize:
			var size session.Size
			if json.Unmarshal(f.Data, &size) == nil {
				s.resize(ctx, exec, size)
			}
		}
	}
}

// resizeAttempts is the number of resize attempts, 10 ms apart. Docker responds
// before the command has a terminal, and before API 1.42 it does not accept an
// initial size.
const resizeAttempts = 50

func (s Sessions) resize(ctx context.Context, exec string, size session.Size) {
	short, cancel := s.Engine.withTimeout(ctx)
	defer cancel()
	for range resizeAttempts {
		err := s.Engine.api().ContainerExecResize(short, exec, container.ResizeOptions{Height: size.Height, Width: size.Width})
		if err == nil || size == (session.Size{}) {
			return
		}
		select {
		case <-short.Done():
			return
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// signal sends a signal to a command. A failure is only logged, because the command is
// still running and its session must go on.
func (s Sessions) signal(ctx context.Context, exec string, signal syscall.Signal, ended <-chan struct{}) {
	short, cancel := s.Engine.withTimeout(ctx)
	defer cancel()
	if err := s.kill(short, exec, signal, ended); err != nil && ctx.Err() == nil {
		s.Engine.log.WarnContext(ctx, "cannot send a signal to a command", "signal", signal.String(), "err", err)
	}
}

// kill signals a command's process directly, because Docker has no API for that. It does
// nothing if the command has exited.
func (s Sessions) kill(ctx context.Context, exec string, signal syscall.Signal, ended <-chan struct{}) error {
	pid, err := s.pid(ctx, exec, ended)
	if err != nil || pid == 0 {
		return err
	}
	// Get a handle on the process, then inspect again, because the PID may have
	// been reused in between.
	process, err := os.FindProcess(pid)
	if err != nil {
		return err
	}
	defer process.Release()
	if now, err := s.Engine.api().ContainerExecInspect(ctx, exec); err != nil || !now.Running {
		return err
	}
	if err := process.Signal(signal); !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	return nil
}

// pid waits for a command's process ID, which Docker records some time after the command
// has started and may already have written output. It returns 0 if the command's output
// ends first.
func (s Sessions) pid(ctx context.Context, exec string, ended <-chan struct{}) (int, error) {
	for {
		state, err := s.Engine.api().ContainerExecInspect(ctx, exec)
		if err != nil || state.Pid != 0 {
			return state.Pid, err
		}
		select {
		case <-ended:
			return 0, nil
		case <-ctx.Done():
			return 0, fmt.Errorf("wait for the process ID: %w", ctx.Err())
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// stat sends the file information of a path in a container.
func (s Sessions) stat(ctx context.Context, id string, o session.Order, out *session.Writer) error {
	short, cancel := s.Engine.withTimeout(ctx)
	defer cancel()
	found, err := s.Engine.api().ContainerStatPath(short, id, o.Stat)
	if err != nil && !cerrdefs.IsNotFound(err) {
		return err
	}
	return out.Value(session.FrameOutput, session.File{Instance: o.Instance, Exists: err == nil, Dir: found.Mode.IsDir(), Target: found.LinkTarget})
}

// read sends a path in a container as a tar archive.
func (s Sessions) read(ctx context.Context, id, path string, out *session.Writer) (err error) {
	archive, _, err := s.Engine.api().CopyFromContainer(ctx, id, path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, archive.Close()) }()
	_, err = io.Copy(out.As(session.FrameOutput), archive)
	return err
}

// write extracts a tar archive into a directory in a container.
func (s Sessions) write(ctx context.Context, id, dir string, in <-chan session.Frame) error {
	archive, received := io.Pipe()
	var receiving sync.WaitGroup
	defer receiving.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer archive.Close()
	receiving.Go(func() { _ = received.CloseWithError(receive(ctx, in, received)) })
	return s.Engine.api().CopyToContainer(ctx, id, dir, archive, container.CopyToContainerOptions{})
}

// receive copies the caller's input to a writer until the input ends.
func receive(ctx context.Context, in <-chan session.Frame, to io.Writer) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case f, open := <-in:
			switch {
			case !open:
				return io.ErrUnexpectedEOF
			case f.Kind == session.FrameInputEnd:
				return nil
			case f.Kind != session.FrameInput:
				continue
			}
			if _, err := to.Write(f.Data); err != nil {
				return err
			}
		}
	}
}
