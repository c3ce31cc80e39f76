package operate

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/cluster/session"
	"github.com/supervisord/supervisord/supervisor/api"
)

const execHelp = `exec runs a command in a running instance on any host. If you specify a service,
one of its ready instances is used. exec exits with the command's exit code.

If standard input and output are a terminal, exec allocates a terminal for the
command and forwards the window size and Ctrl-C; -T disables this. Otherwise it
forwards standard input and signals. If the connection is lost, the command
receives SIGHUP.`

// execFlags are the flags of exec.
type execFlags struct {
	interactive, terminal, noTerminal bool
	command                           session.Command
}

// Exec returns the exec command.
func Exec(e cli.Env) *cobra.Command {
	f := &execFlags{}
	c := &cobra.Command{
		Use:   "exec [-it] INSTANCE|SERVICE [--] COMMAND [ARG...]",
		Short: "Run a command in an instance",
		Long:  execHelp,
		Example: `  supervisord exec backend sh
  supervisord exec db -- psql -U app < dump.sql
  supervisord exec -u root backend-2 -- apt-get update`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 && args[1] == "--" {
				args = args[1:]
			}
			if len(args) < 2 {
				return cli.Usage(errors.New("expected INSTANCE|SERVICE COMMAND"))
			}
			return nil
		},
		ValidArgsFunction: cli.Names(e, cli.Services),
		RunE: func(cmd *cobra.Command, args []string) error {
			e.CheckContainerArgs(cmd.Context(), args[1:])
			name := args[0]
			argv := args[1:]
			if argv[0] == "--" {
				argv = argv[1:]
			}
			f.command.Argv = argv
			t, err := f.terminals(e)
			if err != nil {
				return err
			}
			return e.WithClient(func(client *api.Client) error {
				return run(cmd.Context(), client, e, t, session.Order{Instance: name, By: e.User(), Run: &f.command})
			})
		},
	}
	// Flags after the instance name belong to the command.
	c.Flags().SetInterspersed(false)
	c.Flags().BoolVarP(&f.interactive, "interactive", "i", true, "forward standard input")
	c.Flags().BoolVarP(&f.terminal, "tty", "t", false, "allocate a terminal (the default when run in a terminal)")
	c.Flags().BoolVarP(&f.noTerminal, "no-tty", "T", false, "do not allocate a terminal")
	c.Flags().StringVarP(&f.command.User, "user", "u", "", "user to run as: NAME, UID or UID:GID")
	c.Flags().StringVarP(&f.command.Dir, "workdir", "w", "", "working directory in the container")
	c.Flags().StringArrayVarP(&f.command.Env, "env", "e", nil, "set an environment variable, as NAME=VALUE; can be repeated")
	c.MarkFlagsMutuallyExclusive("tty", "no-tty")
	return c
}

// terminals holds this process's terminal files if the command runs with a TTY.
type terminals struct{ in, out *os.File }

func (f *execFlags) terminals(e cli.Env) (*terminals, error) {
	in, isFile := e.In.(*os.File)
	isTerminal := isFile && term.IsTerminal(int(in.Fd()))
	out, toTerminal := e.Out.(*console.Terminal)
	switch {
	case f.terminal && !(isTerminal && toTerminal):
		return nil, cli.Usage(errors.New("-t requires standard input and output to be a terminal; omit -t"))
	case f.noTerminal || !isTerminal || !toTerminal || !f.interactive:
		return nil, nil
	}
	f.command.Terminal = true
	f.command.Size = sizeOf(out.File())
	return &terminals{in, out.File()}, nil
}

func sizeOf(f *os.File) session.Size {
	width, height, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return session.Size{}
	}
	return session.Size{Width: uint(width), Height: uint(height)}
}

// run runs a command in an instance and propagates its exit code.
func run(ctx context.Context, client *api.Client, e cli.Env, t *terminals, o session.Order) (err error) {
	if e.To.OverSSH() {
		// Log in first. The session's own ssh then needs no terminal, so Ctrl-C does not reach it.
		if _, err := client.Liveness(ctx); err != nil {
			return err
		}
	}
	out := output{out: e.Out, errs: e.Err}
	if t != nil {
		before, err := term.MakeRaw(int(t.in.Fd()))
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, term.Restore(int(t.in.Fd()), before)) }()
		// Give the command the raw terminal, without escaping.
		out.out = t.out
	}
	// An interrupt is forwarded to the command, whose exit ends the session.
	talking, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	in := make(chan session.Frame)
	go func() {
		// Do not wait for this goroutine: a terminal read returns only on the
		// next key press.
		if read(talking, e.In, in) != nil {
			send(talking, in, session.Frame{Kind: session.FrameInputEnd})
		}
	}()
	var passing sync.WaitGroup
	passing.Go(func() { passSignals(ctx, talking, cancel, t, in) })
	end, err := api.Talk(talking, client, o, in, out)
	cancel()
	passing.Wait()
	switch {
	case err != nil && ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil:
		return err
	case end.Error != "":
		return errors.New(end.Error)
	}
	return cli.Exited(end.Code)
}

// maxInput is the size of each read.
const maxInput = 256 << 10

// read forwards input as frames, followed by an end-of-input frame.
func read(ctx context.Context, from io.Reader, in chan<- session.Frame) error {
	for p := make([]byte, maxInput); ; {
		n, err := from.Read(p)
		if n > 0 && !send(ctx, in, session.Frame{Kind: session.FrameInput, Data: bytes.Clone(p[:n])}) {
			return nil
		}
		if errors.Is(err, io.EOF) {
			send(ctx, in, session.Frame{Kind: session.FrameInputEnd})
			return nil
		}
		if err != nil {
			return err
		}
	}
}

func send(ctx context.Context, in chan<- session.Frame, f session.Frame) bool {
	select {
	case in <- f:
		return true
	case <-ctx.Done():
		return false
	}
}

// output holds the destinations of the command's output.
type output struct{ out, errs io.Writer }

// Frame implements session.Sink.
func (o output) Frame(f session.Frame) (err error) {
	switch f.Kind {
	case session.FrameOutput:
		_, err = o.out.Write(f.Data)
	case session.FrameErrors:
		_, err = o.errs.Write(f.Data)
	}
	return err
}

// interruptTimeout is how long a command may take to exit after an interrupt
// before the session is closed.
const interruptTimeout = 10 * time.Second

// passSignals forwards this process's signals and terminal resizes to the
// command until the session ends. It closes the session if the command does not
// exit in time after an interrupt.
func passSignals(interrupted, talking context.Context, end context.CancelFunc, t *terminals, in chan<- session.Frame) {
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGWINCH)
	defer signal.Stop(signals)
	interrupts := interrupted.Done()
	var late <-chan time.Time
	for {
		select {
		case <-talking.Done():
			return
		case <-interrupts:
			interrupts = nil
			late = time.After(interruptTimeout)
		case <-late:
			end()
			return
		case s := <-signals:
			number, _ := s.(syscall.Signal)
			f := session.Frame{Kind: session.FrameSignal, Data: []byte{byte(number)}}
			if number == syscall.SIGWINCH {
				if t == nil {
					continue
				}
				f = resized(t)
			}
			send(talking, in, f)
		}
	}
}

func resized(t *terminals) session.Frame {
	// Encoding two numbers cannot fail.
	data, _ := json.Marshal(sizeOf(t.out))
	return session.Frame{Kind: session.FrameResize, Data: data}
}
