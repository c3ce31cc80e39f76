package remote

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/supervisord/supervisord/internal/base/text"
)

const (
	// loginTimeout is the timeout for the greeting. It allows for typing a passphrase.
	loginTimeout = 2 * time.Minute
	// exitTimeout is how long ssh has to exit after its output has closed.
	exitTimeout = time.Second
	// noticeDelay is how long ssh must wait after a message before the message is shown.
	noticeDelay = 500 * time.Millisecond
)

// conn is a connection through an ssh process.
type conn struct {
	address Address
	// in and out are ssh's standard input and output.
	in, out  *os.File
	reader   *bufio.Reader
	messages text.TailWriter
	// kill stops the process. exited is closed when the process is gone and status is set.
	kill   context.CancelFunc
	exited chan struct{}
	status error
}

// start runs ssh. The process is killed when ctx is done or the connection is closed.
func start(ctx context.Context, a Address, control string, options, environ []string) (*conn, error) {
	ssh, err := exec.LookPath("ssh")
	if err != nil {
		return nil, fmt.Errorf("run ssh: %w", err)
	}
	stdin, in, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer stdin.Close()
	out, stdout, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, in.Close())
	}
	defer stdout.Close()
	ctx, kill := context.WithCancel(ctx)
	c := &conn{address: a, in: in, out: out, reader: bufio.NewReader(out), kill: kill, exited: make(chan struct{})}
	// Ctrl-C is for this process, which may forward it. ssh and its proxy keep ignoring a signal,
	// unless ssh joins a shared session. Then it needs no terminal for prompts, and can leave it.
	shell := []string{"-c", `trap "" INT QUIT; exec "$0" "$@"`, ssh}
	cmd := exec.CommandContext(ctx, "/bin/sh", slices.Concat(shell, options, a.arguments(control))...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: isShared(ctx, control)}
	cmd.Env = environ
	cmd.Stdin = stdin
	cmd.Stdout = stdout
	cmd.Stderr = &c.messages
	// The process that owns a shared session inherits standard error and outlives this one.
	cmd.WaitDelay = 100 * time.Millisecond
	if err := cmd.Start(); err != nil {
		kill()
		return nil, errors.Join(fmt.Errorf("run ssh: %w", err), in.Close(), out.Close())
	}
	go func() {
		defer close(c.exited)
		c.status = cmd.Wait()
	}()
	return c, nil
}

// isShared reports whether a session accepts connections at a control socket.
func isShared(ctx context.Context, control string) bool {
	probe, err := new(net.Dialer).DialContext(ctx, "unix", control)
	return err == nil && probe.Close() == nil
}

// greet waits for the greeting. If there is none, it closes the connection and returns
// the reason.
func (c *conn) greet(ctx context.Context, notices io.Writer) (Greeting, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, loginTimeout, fmt.Errorf("no response within %s", loginTimeout))
	var showing sync.WaitGroup
	defer showing.Wait()
	defer cancel()
	showing.Go(func() { c.showMessages(ctx, notices) })
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	g, err := readGreeting(c.reader)
	switch {
	case !stop():
		err = context.Cause(ctx)
	case errors.Is(err, io.EOF):
		err = c.failure()
	}
	if err != nil {
		_ = c.Close()
	}
	return g, err
}

// showMessages copies ssh's messages to out if ssh keeps waiting after them, because
// they may ask the user to touch a key or visit a URL. A message with which ssh exits
// becomes the error instead.
func (c *conn) showMessages(ctx context.Context, out io.Writer) {
	tick := time.NewTicker(noticeDelay)
	defer tick.Stop()
	var shown, before string
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.exited:
			return
		case <-tick.C:
		}
		if text := c.messages.String(); text != before {
			before = text
		} else if text != shown {
			fmt.Fprint(out, strings.TrimPrefix(text, shown))
			shown = text
		}
	}
}

// failure returns the reason why ssh exited before the greeting.
func (c *conn) failure() error {
	select {
	case <-c.exited:
	case <-time.After(exitTimeout):
		c.kill()
		<-c.exited
	}
	message, hint, _ := strings.Cut(c.messages.String(), "\nhint: ")
	message = strings.Join(strings.Fields(message), " ")
	if message == "" {
		message = "ssh exited without a message"
	}
	code := 0
	if exit, ok := errors.AsType[*exec.ExitError](c.status); ok {
		code = exit.ExitCode()
	}
	const commandNotFound = 127
	switch {
	case code == commandNotFound:
		hint = "install supervisord on " + c.address.Host + " with supervisord setup " + c.address.String()
	case code == sshFailed:
		hint = "check that you can log in to " + c.address.Host + " with ssh"
	case strings.Contains(message, "unknown command"):
		hint = "upgrade supervisord on " + c.address.Host
	}
	return &hintedError{errors.New(message), strings.TrimSpace(hint)}
}

func (c *conn) Read(p []byte) (int, error)  { return c.reader.Read(p) }
func (c *conn) Write(p []byte) (int, error) { return c.in.Write(p) }

// Close stops ssh and waits for it.
func (c *conn) Close() error {
	err := errors.Join(c.in.Close(), c.out.Close())
	c.kill()
	<-c.exited
	return err
}

func (c *conn) LocalAddr() net.Addr  { return &net.UnixAddr{Net: "ssh"} }
func (c *conn) RemoteAddr() net.Addr { return &net.UnixAddr{Net: "ssh", Name: c.address.String()} }

func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}
func (c *conn) SetReadDeadline(t time.Time) error  { return c.out.SetReadDeadline(t) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.in.SetWriteDeadline(t) }

// hintedError is an error with advice on fixing it.
type hintedError struct {
	error
	hint string
}

func (e *hintedError) Unwrap() error { return e.error }

// Hint returns the advice.
func (e *hintedError) Hint() string { return e.hint }
