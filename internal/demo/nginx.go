package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
)

// PrivateNginx is a dedicated nginx for the demo, run as a child process with
// all its files in one directory. The host's nginx is not used or modified. It
// defines no servers itself and listens only as configured by the files in
// Root.
type PrivateNginx struct {
	// Dir is the directory for its files. It must exist.
	Dir string
	// Binary is the nginx executable. If empty, "nginx" is looked up in PATH
	// and in /usr/sbin.
	Binary string
	// MimeTypes is the path of nginx's mime.types file. It defaults to
	// Debian's.
	MimeTypes string
	// User is the account of the workers if this process is root. It must be able to enter Dir. The default
	// is root, because temporary directories are closed to other users.
	User string

	process *os.Process
	done    chan struct{}
	// ended is the exit error. It is valid after done is closed.
	ended error
}

// ErrNginxEnded indicates that nginx has exited.
var ErrNginxEnded = errors.New("nginx exited")

// Conf returns the path of the main configuration file.
func (n *PrivateNginx) Conf() string { return filepath.Join(n.Dir, "nginx.conf") }

// Root returns the directory of configuration generations that the main file
// includes.
func (n *PrivateNginx) Root() string { return filepath.Join(n.Dir, "supervisord.d") }

// PIDFile returns the path of the master's PID file.
func (n *PrivateNginx) PIDFile() string { return filepath.Join(n.Dir, "nginx.pid") }

// AccessLog returns the path of the access log.
func (n *PrivateNginx) AccessLog() string { return filepath.Join(n.Dir, "access.log") }

// ErrorLog returns the path of the error log.
func (n *PrivateNginx) ErrorLog() string { return filepath.Join(n.Dir, "error.log") }

// Done returns a channel that is closed when nginx exits for any reason. It may
// be called only after Start.
func (n *PrivateNginx) Done() <-chan struct{} { return n.done }

// Start starts nginx and returns when its master is up. ctx applies only to the
// startup. nginx runs until Stop is called or this process exits for any
// reason.
func (n *PrivateNginx) Start(ctx context.Context) error {
	binary, err := n.binary()
	if err != nil {
		return fmt.Errorf("start nginx: %w", err)
	}
	if err := n.prepare(); err != nil {
		return fmt.Errorf("start nginx: %w", err)
	}
	if err := n.spawn(binary); err != nil {
		return fmt.Errorf("start nginx: %w", err)
	}
	if err := n.up(ctx); err != nil {
		// ctx is done or nginx has exited, so skip the graceful shutdown.
		n.killGroup()
		<-n.done
		return fmt.Errorf("start nginx: %w: %s", err, n.errorLogTail())
	}
	return nil
}

func (n *PrivateNginx) binary() (string, error) {
	name := cmp.Or(n.Binary, "nginx")
	path, err := exec.LookPath(name)
	if err != nil && n.Binary == "" {
		if path, err := exec.LookPath("/usr/sbin/nginx"); err == nil {
			return path, nil
		}
	}
	return path, err
}

// prepare creates the directories and the main configuration file.
func (n *PrivateNginx) prepare() error {
	for _, dir := range []string{n.Root(), n.path("cache"), n.path("temp")} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
	}
	if n.User != "" {
		// The umask must not keep the workers out.
		if err := errors.Join(os.Chmod(n.Dir, 0o755), os.Chmod(n.Root(), 0o755), os.Chmod(n.path("temp"), 0o755)); err != nil {
			return err
		}
	}
	if err := os.Remove(n.PIDFile()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	o := lbconfig.DefaultBase()
	o.User = ""
	if os.Geteuid() == 0 {
		o.User = cmp.Or(n.User, "root")
	}
	o.WorkerProcesses = "1"
	o.PIDFile, o.ErrorLog, o.AccessLog = n.PIDFile(), n.ErrorLog(), n.AccessLog()
	o.MimeTypes = cmp.Or(n.MimeTypes, o.MimeTypes)
	o.Root, o.CacheDir, o.TempDir = n.Root(), n.path("cache"), n.path("temp")
	return os.WriteFile(n.Conf(), lbconfig.Base(o), 0o644)
}

func (n *PrivateNginx) path(name string) string { return filepath.Join(n.Dir, name) }

// spawn starts the master in the foreground. It gets its own process group, so
// that an interrupt at the terminal does not stop it before the demo is done
// with it, and a parent-death signal, so that it does not outlive this process.
func (n *PrivateNginx) spawn(binary string) error {
	cmd := exec.Command(binary, "-c", n.Conf(), "-g", "daemon off;")
	// The option is new in version 1.19.5.
	if exec.Command(binary, "-e", "stderr", "-v").Run() == nil {
		cmd.Args = append(cmd.Args, "-e", n.ErrorLog())
	}
	cmd.SysProcAttr = ChildProcess(syscall.SIGTERM)
	n.done = make(chan struct{})
	started := make(chan error)
	go func() {
		defer close(n.done)
		// The parent-death signal is sent when the thread that started the
		// child exits, so that thread must outlive the child.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		n.process = cmd.Process
		started <- err
		if err == nil {
			n.ended = cmd.Wait()
			// Workers keep running if their master is killed.
			n.killGroup()
		}
	}()
	if err := <-started; err != nil {
		<-n.done
		return err
	}
	return nil
}

// up waits for the PID file, which the master writes after reading its
// configuration and opening its sockets, and for the first worker. A signal
// that arrives between the two is not handled until the next signal arrives.
func (n *PrivateNginx) up(ctx context.Context) error {
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		text, err := os.ReadFile(n.PIDFile())
		if err == nil && strings.TrimSpace(string(text)) == strconv.Itoa(n.process.Pid) && n.hasWorker() {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-n.done:
			return fmt.Errorf("%w: %v", ErrNginxEnded, n.ended)
		case <-tick.C:
		}
	}
}

func (n *PrivateNginx) hasWorker() bool {
	children, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", n.process.Pid))
	return err == nil && len(children) > 0
}

// Stop shuts nginx down gracefully and waits for it to exit. If ctx is done
// first, it kills nginx and returns an error. If nginx has already exited, it
// returns ErrNginxEnded with the reason.
func (n *PrivateNginx) Stop(ctx context.Context) error {
	if n.done == nil {
		return nil
	}
	select {
	case <-n.done:
		return fmt.Errorf("stop nginx: %w before: %v: %s", ErrNginxEnded, n.ended, n.errorLogTail())
	default:
	}
	if err := n.process.Signal(syscall.SIGQUIT); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("stop nginx: %w", err)
	}
	select {
	case <-n.done:
		return nil
	case <-ctx.Done():
		n.killGroup()
		<-n.done
		return fmt.Errorf("stop nginx: requests were interrupted: %w", ctx.Err())
	}
}

// killGroup kills the process group of the master and its workers.
func (n *PrivateNginx) killGroup() {
	// This fails only if no process is left.
	_ = syscall.Kill(-n.process.Pid, syscall.SIGKILL)
}

func (n *PrivateNginx) errorLogTail() string {
	f, err := os.Open(n.ErrorLog())
	if err != nil {
		return err.Error()
	}
	defer f.Close()
	return lastLines(f, 5)
}
