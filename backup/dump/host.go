package dump

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/supervisord/supervisord/internal/base/text"
)

// Host runs the tools on this host for an external database. A daemon running
// as root runs them as the user "nobody", because they parse data from a
// database or an archive.
type Host struct {
	// Env holds the tools' own connection variables. They inherit nothing else
	// from the environment except PATH.
	Env []string
	// Secret is the path of a file that only this process can read. The tools
	// get a copy at secretCopy.
	Secret string
}

var _ Execer = Host{}

// exitTimeout is how long a tool may take to exit after being signaled.
const exitTimeout = 5 * time.Second

// Exec implements Execer.
func (h Host) Exec(ctx context.Context, c Command) (int, error) {
	if len(c.Argv) == 0 {
		return 0, errors.New("run a database client: empty command")
	}
	cmd := exec.CommandContext(ctx, c.Argv[0], c.Argv[1:]...)
	cmd.Env = append(append([]string{"PATH=" + os.Getenv("PATH")}, h.Env...), c.Env...)
	cmd.Stdin = c.Stdin
	cmd.Stdout = c.Stdout
	cmd.Stderr = c.Stderr
	if c.Stdout != nil {
		cmd.Stdout = largePipeWriter{c.Stdout}
	}
	// Use a process group so that the shell and its children are stopped
	// together.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: unprivileged()}
	cmd.Dir = "/"
	if h.Secret != "" {
		secret, err := copyOf(h.Secret)
		if err != nil {
			return 0, fmt.Errorf("%w: %w", ErrCredentials, err)
		}
		defer secret.Close()
		cmd.ExtraFiles = []*os.File{secret}
	}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	cmd.WaitDelay = exitTimeout
	if c.Stdin == nil {
		held, hold, err := os.Pipe()
		if err != nil {
			return 0, fmt.Errorf("run %s: %w", c.Argv[0], err)
		}
		defer func() { _ = errors.Join(held.Close(), hold.Close()) }()
		cmd.Stdin = held
	} else {
		cmd.Stdin = onlyReader{c.Stdin}
	}
	err := cmd.Run()
	if errors.Is(err, syscall.EPERM) && cmd.Process == nil {
		return 0, fmt.Errorf("run %s as nobody: %w: the systemd unit needs CAP_SETUID and CAP_SETGID; update it with supervisord install", c.Argv[0], err)
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && ctx.Err() == nil && exit.ExitCode() >= 0 {
		return exit.ExitCode(), nil
	}
	if ctx.Err() != nil {
		return 0, fmt.Errorf("run %s: %w", c.Argv[0], context.Cause(ctx))
	}
	if err != nil {
		return 0, fmt.Errorf("run %s: %w", c.Argv[0], err)
	}
	return 0, nil
}

// nobody is the ID of the unprivileged account that every Linux system has.
const nobody = 65534

// unprivileged returns the account that tools run as, or nil for the account of
// this process.
func unprivileged() *syscall.Credential {
	if os.Geteuid() != 0 {
		return nil
	}
	return &syscall.Credential{Uid: nobody, Gid: nobody}
}

// secretCopy is the path at which a tool finds the copy of Host.Secret: its
// first inherited file descriptor.
const secretCopy = "/proc/self/fd/3"

// maxSecret is the maximum size of a password file.
const maxSecret = 1 << 20

// copyOf returns an in-memory copy of a file that the tools' account can read.
// The copy has no directory entry and disappears when the last process closes
// it.
func copyOf(path string) (*os.File, error) {
	from, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer from.Close()
	data, err := io.ReadAll(io.LimitReader(from, maxSecret))
	if err != nil {
		return nil, err
	}
	fd, err := memoryFile("credentials")
	if err != nil {
		return nil, fmt.Errorf("copy %s: %w", path, err)
	}
	to := os.NewFile(uintptr(fd), "credentials")
	_, err = to.Write(text.Decode(data))
	if err == nil {
		err = to.Chmod(0o600)
	}
	if as := unprivileged(); err == nil && as != nil {
		err = to.Chown(int(as.Uid), int(as.Gid))
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("copy %s: %w", path, err), to.Close())
	}
	return to, nil
}

// onlyReader hides that a reader is a file, which the child process would
// otherwise share.
type onlyReader struct{ io.Reader }

// largePipeWriter enlarges the pipe from a command to a writer to the kernel's maximum.
// Tools write 4 KiB at a time, and with the default 64 KiB the tool and its
// reader constantly block each other, which costs a third of the throughput on
// two cores.
type largePipeWriter struct{ io.Writer }

const (
	wideBytes = 1 << 20
	readBytes = 256 << 10
)

// ReadFrom implements io.ReaderFrom, which os/exec uses for copying.
func (w largePipeWriter) ReadFrom(r io.Reader) (int64, error) {
	if pipe, ok := r.(syscall.Conn); ok {
		if fd, err := pipe.SyscallConn(); err == nil {
			// On failure the pipe keeps its size, which is only slower.
			_ = fd.Control(widenPipe)
		}
	}
	return io.CopyBuffer(onlyWriter(w), onlyReader{r}, make([]byte, readBytes))
}

// onlyWriter hides io.ReaderFrom, which would bypass the buffer.
type onlyWriter struct{ io.Writer }

// Outside describes an external database that this host's tools connect to.
type Outside struct {
	// Address is "host:port".
	Address string
	// User is the account name. It may be empty only for the default Redis
	// user.
	User string
	// File is the path of a password file on this host, readable only by its
	// owner: a .pgpass file for PostgreSQL, an option file with a [client]
	// section for MySQL and MariaDB, or the bare password for Redis.
	File string
}

// NewOutside returns an Engine that runs its tools on this host against an
// external database. The tools read the password from the file themselves.
func NewOutside(o Options, at Outside) (Engine, error) {
	host, port, err := net.SplitHostPort(at.Address)
	if err != nil {
		return nil, fmt.Errorf("parse the database address: %w", err)
	}
	if err := private(at.File); err != nil {
		return nil, err
	}
	var env []string
	switch o.Engine {
	case "postgres":
		env = []string{"PGHOST=" + host, "PGPORT=" + port, "PGUSER=" + at.User, "PGPASSFILE=" + secretCopy, "POSTGRES_DB=" + o.Database}
	case "mysql", "mariadb":
		env = []string{"SVD_HOST=" + host, "SVD_PORT=" + port, "SVD_USER=" + at.User, "SVD_LOGIN=" + secretCopy}
	case "redis":
		env = []string{"SVD_HOST=" + host, "SVD_PORT=" + port, "SVD_USER=" + at.User, "REDIS_PASSWORD_FILE=" + secretCopy}
	}
	return New(o, Host{Env: env, Secret: at.File})
}

// ErrCredentials indicates that the password file cannot be used.
var ErrCredentials = errors.New("cannot use the credentials file")

func private(file string) error {
	info, err := os.Stat(file)
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", ErrCredentials, err)
	case !info.Mode().IsRegular():
		return fmt.Errorf("%w: %s is not a regular file", ErrCredentials, file)
	case info.Size() == 0:
		return fmt.Errorf("%w: %s is empty", ErrCredentials, file)
	case info.Mode().Perm()&0o077 != 0:
		return fmt.Errorf("%w: %s is readable by other users (mode %04o); run chmod 600 on it", ErrCredentials, file, info.Mode().Perm())
	}
	return nil
}
