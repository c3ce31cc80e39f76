// Package rig sets up a complete single-host installation in a temporary
// directory: a private nginx, a compose file, and the real daemon as a child
// process, with unique ports and a unique Docker project. The demo, the
// end-to-end tests and the benchmarks use it. It never touches the host's nginx
// or unrelated containers.
package rig

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Rig is one installation. It is not safe for concurrent use.
type Rig struct {
	// Dir is the rig's directory, and Binary the path of the daemon binary.
	Dir    string
	Binary string
	// Public, Secure and Status are the addresses of nginx's HTTP, TLS and
	// status servers. API is the daemon's TCP address.
	Public, Secure, Status, API string
	// Client connects to the daemon over its socket.
	Client *api.Client
	// Flags and Env are additional flags and environment variables for the
	// daemon.
	Flags []string
	Env   []string

	nginx  *demo.PrivateNginx
	log    io.Writer
	daemon *exec.Cmd
	ended  chan error
	closed bool
	// cluster is the ID with which the daemon labels everything it creates. It
	// is cached because the daemon may be gone at cleanup time.
	cluster string
}

// New creates a directory, picks ports and starts nginx. The daemon's output
// goes to log. The caller must Close the rig.
func New(ctx context.Context, binary string, log io.Writer) (r *Rig, err error) {
	// Use /tmp regardless of TMPDIR, because a socket path is limited to 108
	// bytes.
	dir, err := os.MkdirTemp("/tmp", "supervisord-")
	if err != nil {
		return nil, err
	}
	r = &Rig{Dir: dir, Binary: binary, log: log}
	defer func() {
		if err != nil {
			err = errors.Join(err, r.Close(context.WithoutCancel(ctx)))
			r = nil
		}
	}()
	// nginx's workers do not run as root and must traverse the directory.
	if err := os.Chmod(dir, 0o755); err != nil {
		return r, err
	}
	for _, address := range []*string{&r.Public, &r.Secure, &r.Status, &r.API} {
		if *address, err = wait.ReservePorts(); err != nil {
			return r, err
		}
	}
	ng := &demo.PrivateNginx{Dir: filepath.Join(dir, "nginx"), User: workerUser()}
	if err := os.Mkdir(ng.Dir, 0o755); err != nil {
		return r, err
	}
	if err := ng.Start(ctx); err != nil {
		return r, err
	}
	r.nginx = ng
	r.Client, err = api.NewClient(api.Target{Socket: r.Socket()})
	return r, err
}

// workerUser returns the account that nginx's workers have on a real host, or "" if this host has no such account.
func workerUser() string {
	for _, name := range []string{"www-data", "nginx"} {
		if _, err := user.Lookup(name); err == nil {
			return name
		}
	}
	return ""
}

// Socket returns the path of the daemon's Unix socket.
func (r *Rig) Socket() string { return filepath.Join(r.Dir, "run", "supervisord.sock") }

// Compose returns the path of the compose file.
func (r *Rig) Compose() string { return filepath.Join(r.Dir, "docker-compose.prod.yml") }

// WriteCompose replaces the compose file by renaming, as an editor does.
func (r *Rig) WriteCompose(text string) error {
	aside := r.Compose() + ".new"
	if err := os.WriteFile(aside, []byte(text), 0o644); err != nil {
		return err
	}
	return os.Rename(aside, r.Compose())
}

// Start starts the daemon and returns when it reports that it is healthy.
func (r *Rig) Start(ctx context.Context) error {
	cmd := exec.Command(r.Binary, append([]string{"run",
		"--config", r.Compose(),
		"--state-dir", filepath.Join(r.Dir, "state"),
		"--run-dir", filepath.Join(r.Dir, "run"),
		"--host", "demo",
		"--listen", r.API,
		"--nginx-conf", r.nginx.Conf(),
		"--nginx-dir", r.nginx.Root(),
		"--nginx-pid", r.nginx.PIDFile(),
		"--nginx-error-log", r.nginx.ErrorLog(),
		"--nginx-access-log", r.nginx.AccessLog(),
		"--nginx-listen", r.Public,
		"--nginx-listen-tls", r.Secure,
		"--nginx-challenge", "127.0.0.1:0",
		"--nginx-status", r.Status,
	}, r.Flags...)...)
	cmd.Stdout = r.log
	cmd.Stderr = r.log
	cmd.Env = append(os.Environ(), r.Env...)
	// The daemon must not outlive a killed rig. It gets its own process group,
	// so that an interrupt at the terminal does not stop it before the rig is
	// done with it.
	cmd.SysProcAttr = demo.ChildProcess(syscall.SIGKILL)
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start the daemon: %w", err)
	}
	r.daemon = cmd
	r.ended = make(chan error, 1)
	go func(ended chan<- error) { ended <- cmd.Wait() }(r.ended)
	return wait.Poll(ctx, "start the daemon", func(ctx context.Context) error {
		select {
		case err := <-r.ended:
			r.daemon = nil
			return wait.Stop(fmt.Errorf("the daemon ended at its start: %w", err))
		default:
			return wait.Expect(r.well(ctx), "it is not healthy")
		}
	}, wait.Every(20*time.Millisecond))
}

// StopNginx shuts nginx down gracefully.
func (r *Rig) StopNginx(ctx context.Context) error { return r.nginx.Stop(ctx) }

// StartNginx starts nginx again after StopNginx.
func (r *Rig) StartNginx(ctx context.Context) error { return r.nginx.Start(ctx) }

// well reports whether the daemon is healthy, and records its cluster ID.
func (r *Rig) well(ctx context.Context) bool {
	if _, err := r.Client.Liveness(ctx); err != nil {
		return false
	}
	s, err := r.Client.Status(ctx)
	if err != nil || s.Cluster == "" {
		return false
	}
	r.cluster = s.Cluster
	return true
}

// PID returns the daemon's process ID.
func (r *Rig) PID() int { return r.daemon.Process.Pid }

// Kill kills the daemon as a power loss would, and waits for it to exit.
func (r *Rig) Kill() error { return r.end(syscall.SIGKILL) }

// Stop stops the daemon as systemd would, and waits for it to exit.
func (r *Rig) Stop() error { return r.end(syscall.SIGTERM) }

func (r *Rig) end(sig syscall.Signal) error {
	if r.daemon == nil {
		return nil
	}
	if err := r.daemon.Process.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	err := <-r.ended
	r.daemon = nil
	var exit *exec.ExitError
	if sig == syscall.SIGKILL && errors.As(err, &exit) {
		return nil
	}
	return err
}

// Close stops the daemon, killing it if ctx is done, and stops nginx. It
// removes the directory and all containers, networks and volumes labeled with
// the cluster ID, even if the daemon has already exited. It is idempotent.
func (r *Rig) Close(ctx context.Context) error {
	if r.closed {
		return nil
	}
	r.closed = true
	var errs []error
	if r.daemon != nil {
		if r.cluster == "" {
			// Start returned before the daemon was healthy.
			s, err := r.Client.Status(ctx)
			errs = append(errs, err)
			r.cluster = s.Cluster
		}
		process := r.daemon.Process
		patient := context.AfterFunc(ctx, func() {
			// This fails only if the daemon has already exited.
			_ = process.Kill()
		})
		errs = append(errs, r.Stop())
		patient()
	}
	if r.cluster != "" {
		errs = append(errs, r.removeAll(ctx))
	}
	if r.Client != nil {
		r.Client.Close()
	}
	if r.nginx != nil {
		errs = append(errs, r.nginx.Stop(ctx))
	}
	return errors.Join(append(errs, os.RemoveAll(r.Dir))...)
}

// removeAll removes the rig's containers, networks and volumes. It retries, because Docker
// may still be carrying out the stopped daemon's last requests.
func (r *Rig) removeAll(ctx context.Context) error {
	return wait.Poll(ctx, "remove the cluster's containers", func(ctx context.Context) error {
		return errors.Join(r.removeBalancers(ctx), r.removeSidecars(ctx), clear(ctx, r.cluster))
	}, wait.Every(time.Second))
}

// removeBalancers removes the load balancers of service names, which keep the networks in use.
func (r *Rig) removeBalancers(ctx context.Context) error {
	out, err := Docker(ctx, "ps", "-aq", "--filter", "label=io.supervisord.vip="+filepath.Join(r.Dir, "state", "names"))
	if ids := strings.Fields(out); err == nil && len(ids) > 0 {
		_, err = Docker(ctx, append([]string{"rm", "-f"}, ids...)...)
	}
	return err
}

// removeSidecars removes the tunnels, the WAL receivers and the container that holds volumes.
func (r *Rig) removeSidecars(ctx context.Context) (err error) {
	sidecar := "sidecar=" + filepath.Join(r.Dir, "state")
	for _, label := range []string{sidecar + "/tunnels", sidecar + "/wal", "holder=" + r.cluster} {
		out, failed := Docker(ctx, "ps", "-aq", "--filter", "label=io.supervisord."+label)
		if ids := strings.Fields(out); failed == nil && len(ids) > 0 {
			_, failed = Docker(ctx, append([]string{"rm", "-f", "-v"}, ids...)...)
		}
		err = errors.Join(err, failed)
	}
	return err
}

// clear removes everything labeled with the cluster ID, continuing after
// errors.
func clear(ctx context.Context, cluster string) error {
	filter := "label=io.supervisord.cluster=" + cluster
	anonymous, err := anonymousVolumes(ctx, filter)
	errs := []error{err}
	for _, kind := range []struct{ list, remove []string }{
		// A daemon that was killed leaves the container of a restore test.
		{[]string{"ps", "-aq", "--filter", "label=io.supervisord.scratch=" + cluster}, []string{"rm", "-f", "-v"}},
		{[]string{"ps", "-aq", "--filter", filter}, []string{"rm", "-f", "-v"}},
		{[]string{"network", "ls", "-q", "--filter", filter}, []string{"network", "rm"}},
		{[]string{"volume", "ls", "-q", "--filter", filter}, []string{"volume", "rm"}},
	} {
		out, err := Docker(ctx, kind.list...)
		if ids := strings.Fields(out); err == nil && len(ids) > 0 {
			_, err = Docker(ctx, append(kind.remove, ids...)...)
		}
		errs = append(errs, err)
	}
	if len(anonymous) > 0 {
		_, err := Docker(ctx, append([]string{"volume", "rm", "-f"}, anonymous...)...)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// anonymousVolumes returns the volumes that Docker named for the matching containers.
// They have no label, and a later container that got one does not remove it.
func anonymousVolumes(ctx context.Context, filter string) ([]string, error) {
	out, err := Docker(ctx, "ps", "-a", "--no-trunc", "--format", "{{.Mounts}}", "--filter", filter)
	return regexp.MustCompile(`\b[0-9a-f]{64}\b`).FindAllString(out, -1), err
}

// Docker runs the docker command and returns its output.
func Docker(ctx context.Context, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, "docker", args...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("docker %s: %w: %s", args[0], err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

// Use is the resource usage of a process.
type Use struct {
	// RSS is the resident memory in bytes.
	RSS int64
	// CPU is the total CPU time on all cores.
	CPU time.Duration
}

// Use measures the daemon's resource usage. The CPU time comes from the
// process's CPU clock, which is more precise than the ticks in /proc/PID/stat.
func (r *Rig) Use() (Use, error) {
	var u Use
	statm, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", r.PID()))
	if err != nil {
		return u, err
	}
	var size, resident int64
	if _, err := fmt.Sscan(string(statm), &size, &resident); err != nil {
		return u, fmt.Errorf("unexpected form of %q: %w", statm, err)
	}
	u.RSS = resident * int64(os.Getpagesize())
	// Compute the ID of the process's CPU clock; see clock_getcpuclockid(3).
	const scheduled = 2
	clock := int32(^r.PID()<<3 | scheduled)
	var t unix.Timespec
	if err := unix.ClockGettime(clock, &t); err != nil {
		return u, fmt.Errorf("read the daemon's CPU clock: %w", err)
	}
	u.CPU = time.Duration(t.Nano())
	return u, nil
}
