package nginx

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Host is an nginx that runs on this host, as a service or started manually.
type Host struct {
	// Binary is the path or name of the executable. The default is "nginx".
	Binary string
	// PIDFile is the master's PID file. The default is /run/nginx.pid.
	PIDFile string
	// Status is the address of the status server, as in lbconfig.Config.
	Status string
	// Log receives warnings about interrupted requests. It may be nil.
	Log *slog.Logger
}

var _ Process = Host{}

// Test runs nginx -t.
func (h Host) Test(ctx context.Context, conf string) error {
	binary := cmp.Or(h.Binary, "nginx")
	return testConfiguration(conf, func(args ...string) ([]byte, int, error) {
		cmd := exec.CommandContext(ctx, binary, args...)
		cmd.WaitDelay = time.Second
		output, err := cmd.CombinedOutput()
		if ctx.Err() != nil {
			return nil, 0, fmt.Errorf("running %s -t: %w", binary, ctx.Err())
		}
		var exit *exec.ExitError
		if err != nil && !errors.As(err, &exit) {
			return nil, 0, fmt.Errorf("running %s -t: %w", binary, err)
		}
		return output, cmd.ProcessState.ExitCode(), nil
	})
}

// Reload sends SIGHUP to the master. nginx -s reload does the same, but first
// parses the entire configuration to find the PID file.
//
// Reload then signals the old workers to finish as soon as new workers are
// accepting. The master would do so 100ms later, and until then nearly every
// connection would go to an old worker, because those are first in the kernel's
// queue. This makes no difference to the master, which only sees workers exit
// after being signaled. If a worker is signaled although the reload did not
// happen, the master replaces it.
//
// A second reload within those 100ms waits until they are over.
func (h Host) Reload(ctx context.Context) (time.Duration, error) {
	master, err := h.master()
	if err != nil {
		return 0, err
	}
	defer func() { _ = master.Release() }()
	old, listErr := workersOf(master.Pid, accepting)
	ended, err := limitOldWorkers(master.Pid, len(old))
	if err != nil {
		return 0, err
	}
	if ended > 0 && h.Log != nil {
		h.Log.Warn("too many reloads with requests in flight: the oldest requests were interrupted", "workers", ended)
	}
	err = master.Signal(syscall.SIGHUP)
	if errors.Is(err, os.ErrProcessDone) {
		return 0, fmt.Errorf("%w: process %d has exited", ErrNotRunning, master.Pid)
	}
	if err != nil {
		return 0, fmt.Errorf("sending SIGHUP to nginx's master, process %d: %w", master.Pid, err)
	}
	if listErr != nil || !retire(ctx, master.Pid, old) {
		return masterOverlap, nil
	}
	return 0, nil
}

// master returns the process named in the PID file, if it is an nginx.
func (h Host) master() (*os.Process, error) {
	file := h.PIDFile
	if file == "" {
		file = "/run/nginx.pid"
	}
	text, err := os.ReadFile(file)
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%w: %s does not exist", ErrNotRunning, file)
	}
	if err != nil {
		return nil, fmt.Errorf("reading nginx's process id: %w", err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || pid < 2 {
		return nil, fmt.Errorf("%w: %s contains %.20q, not a process id", ErrNotRunning, file, text)
	}
	// Get the handle before checking the name, so that a signal cannot reach
	// another process that reuses the PID in between.
	master, err := os.FindProcess(pid)
	if err != nil {
		return nil, fmt.Errorf("finding nginx's master: %w", err)
	}
	comm, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
	if err != nil || strings.TrimSpace(string(comm)) != "nginx" {
		_ = master.Release()
		return nil, fmt.Errorf("%w: process %d of %s is %.20q", ErrNotRunning, pid, file, strings.TrimSpace(string(comm)))
	}
	return master, nil
}

// Version queries the status server.
func (h Host) Version(ctx context.Context) (string, error) { return askVersion(ctx, h.Status) }

// OldWorkers returns the number of workers that are only finishing requests
// from before a reload.
func (h Host) OldWorkers() (int, error) {
	old, err := h.oldWorkers()
	return len(old), err
}

// OldWorkersSince is like OldWorkers, but omits workers that started before the given process.
func (h Host) OldWorkersSince(pid int) (int, error) {
	since, err := startOf(pid)
	if err != nil {
		return 0, err
	}
	old, err := h.oldWorkers()
	n := 0
	for _, worker := range old {
		// A worker without a start time has just exited.
		if started, err := startOf(worker); err == nil && started >= since {
			n++
		}
	}
	return n, err
}

func (h Host) oldWorkers() ([]int, error) {
	master, err := h.master()
	if err != nil {
		return nil, err
	}
	defer func() { _ = master.Release() }()
	return workersOf(master.Pid, finishing)
}

// Instances queries the status server.
func (h Host) Instances(ctx context.Context, reread bool) (uint32, error) {
	return askInstances(ctx, h.Status, reread)
}

// Generation queries the status server.
func (h Host) Generation(ctx context.Context) (uint64, error) { return askGeneration(ctx, h.Status) }
