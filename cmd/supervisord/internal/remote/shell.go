package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/text"
)

// Shell runs scripts as root on one host. The scripts share one SSH session.
type Shell struct {
	address Address
	environ []string
	// controls is the directory of the control socket, or empty if the session is not shared.
	controls string
	// arguments precede the remote command.
	arguments []string
	// sudo precedes each command, and password its input. Both may be empty.
	sudo, password string
}

const (
	// outputMark separates a command's output from the output of the user's login scripts.
	outputMark = "supervisord-output"
	// sshFailed is the exit code of ssh's own errors.
	sshFailed = 255
)

// OpenShell logs in to a host. If sudo needs a password, it calls askPassword. The caller must close the Shell.
func OpenShell(ctx context.Context, a Address, environ []string, askPassword func() (string, error)) (*Shell, error) {
	s := &Shell{address: a, environ: environ, controls: controlDir()}
	control := ""
	if s.controls != "" {
		control = filepath.Join(s.controls, "0")
	}
	// The session is idle during the steps of other hosts. The first value of an option wins.
	s.arguments = slices.Concat([]string{"-o", "ControlPersist=600"}, readConfig(ctx, a, environ).options(), a.login(control))
	ctx, cancel := context.WithTimeoutCause(ctx, loginTimeout, fmt.Errorf("no response within %s", loginTimeout))
	defer cancel()
	if err := s.becomeRoot(ctx, askPassword); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Shell) becomeRoot(ctx context.Context, askPassword func() (string, error)) error {
	const hint = "log in as root, or as a user who may run any command with sudo"
	access, err := s.Run(ctx, `if [ "$(id -u)" = 0 ]; then echo root
elif sudo -n -k true; then echo sudo
elif command -v sudo >/dev/null; then echo password
fi`, nil)
	if err != nil {
		return err
	}
	switch strings.TrimSpace(access) {
	case "root":
	case "sudo":
		s.sudo = "sudo -n "
	case "password":
		password, err := askPassword()
		if err != nil {
			return &hintedError{fmt.Errorf("sudo needs a password: %w", err), hint + " and no password"}
		}
		s.sudo = "sudo -S -k -p '' "
		s.password = password + "\n"
		// After a wrong password, sudo would take the lines of a script for further attempts.
		if _, err := s.ssh(ctx, s.sudo+"true", strings.NewReader(s.password)); err != nil {
			return &hintedError{err, "check the password, or " + hint}
		}
	default:
		return &hintedError{errors.New("the user is not root, and sudo is not installed"), hint}
	}
	return nil
}

// Run runs a script with input, which may be nil, and returns its output. The script appears in no
// argument list, so it may contain secrets.
func (s *Shell) Run(ctx context.Context, script string, input io.Reader) (string, error) {
	// The braces make a truncated script a syntax error.
	script = "{\necho " + outputMark + "\n" + script + "\n}"
	all := io.Reader(strings.NewReader(s.password + script))
	if input != nil {
		all = io.MultiReader(all, input)
	}
	out, err := s.ssh(ctx, fmt.Sprintf(`%ssh -c 'eval "$(dd bs=1 count=%d 2>/dev/null)"'`, s.sudo, len(script)), all)
	if err != nil {
		return "", err
	}
	_, result, found := strings.Cut(out, outputMark+"\n")
	if !found {
		return "", &hintedError{fmt.Errorf("the login runs no commands: %s", text.Head(text.Line(out), 200)), "log in as a user with a shell"}
	}
	return result, nil
}

func (s *Shell) ssh(ctx context.Context, command string, input io.Reader) (string, error) {
	var out strings.Builder
	var messages text.TailWriter
	cmd := exec.CommandContext(ctx, "ssh", append(slices.Clip(s.arguments), command)...)
	cmd.Env = s.environ
	cmd.Stdin = input
	cmd.Stdout = &out
	cmd.Stderr = &messages
	// The process that owns a shared session may inherit standard error.
	cmd.WaitDelay = exitTimeout
	err := cmd.Run()
	switch {
	case ctx.Err() != nil:
		return "", context.Cause(ctx)
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		return out.String(), nil
	}
	message := text.Line(cmp.Or(messages.String(), text.Tail(out.String(), 400)))
	if cmd.ProcessState.ExitCode() == sshFailed {
		return "", &hintedError{errors.New(cmp.Or(message, "the SSH connection was closed")), "check that you can log in to " + s.address.Host + " with ssh"}
	}
	return "", errors.New(cmp.Or(message, err.Error()))
}

// Close closes the session.
func (s *Shell) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	var err error
	if s.controls != "" && isShared(ctx, filepath.Join(s.controls, "0")) {
		cmd := exec.CommandContext(ctx, "ssh", append([]string{"-O", "exit"}, s.arguments...)...)
		cmd.Env = s.environ
		if err = cmd.Run(); err != nil {
			err = fmt.Errorf("close the session with %s: %w", s.address.Host, err)
		}
	}
	return errors.Join(err, os.RemoveAll(s.controls))
}
