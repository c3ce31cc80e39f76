package nginx

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
)

// A worker sets its process title when it is ready, and changes it when it
// starts shutting down.
const (
	accepting = "nginx: worker process"
	finishing = "nginx: worker process is shutting down"
)

// workersOf returns the PIDs of a master's workers that have the given title.
func workersOf(master int, title string) ([]int, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", master, master))
	if err != nil {
		return nil, fmt.Errorf("listing nginx's workers: %w", err)
	}
	var workers []int
	for field := range strings.FieldsSeq(string(text)) {
		if pid, err := strconv.Atoi(field); err == nil && titled(pid, title) {
			workers = append(workers, pid)
		}
	}
	return workers, nil
}

func titled(pid int, title string) bool {
	got, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	return err == nil && strings.TrimRight(string(got), "\x00 ") == title
}

// maxGenerations is the minimum number of reloads that a long request survives.
// Beyond that, the oldest workers are terminated, because each uses several
// megabytes.
const maxGenerations = 16

// limitOldWorkers terminates the oldest draining workers if there are too many, and
// returns how many it terminated.
func limitOldWorkers(master, working int) (ended int, err error) {
	old, err := workersOf(master, finishing)
	over := len(old) - maxGenerations*max(working, 1)
	if err != nil || over <= 0 {
		return 0, err
	}
	// PIDs wrap around, so they do not indicate age.
	age := map[int]uint64{}
	for _, pid := range old {
		if age[pid], err = startOf(pid); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return 0, err
		}
	}
	slices.SortFunc(old, func(a, b int) int { return cmp.Compare(age[a], age[b]) })
	for _, pid := range old[:over] {
		if signalWorker(pid, finishing, syscall.SIGTERM) {
			ended++
		}
	}
	return ended, nil
}

// startOf returns a process's start time in ticks since boot: field 22 of
// /proc/PID/stat (proc_pid_stat(5)).
func startOf(pid int) (uint64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, fmt.Errorf("looking for nginx's oldest workers: %w", err)
	}
	// The name, in parentheses, may contain anything.
	fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
	if len(fields) < 20 {
		return 0, fmt.Errorf("looking for nginx's oldest workers: /proc/%d/stat has %d fields", pid, len(fields))
	}
	return strconv.ParseUint(fields[19], 10, 64)
}

const (
	// retireTimeout is the timeout for new workers to start. Loading a very
	// large configuration takes a second.
	retireTimeout = 3 * time.Second
	retireEvery   = time.Millisecond
)

// retire waits until as many new workers are ready as there are old ones, and
// then signals the old ones to finish. It reports whether it did so. If not,
// the reload is still in progress, has failed, or has reduced the worker count,
// and the master handles the old workers itself.
func retire(ctx context.Context, master int, old []int) bool {
	limit := time.Now().Add(retireTimeout)
	var first time.Time // when the first new worker was ready
	for {
		now, err := workersOf(master, accepting)
		fresh := slices.DeleteFunc(now, func(pid int) bool { return slices.Contains(old, pid) })
		if err == nil && len(fresh) >= len(old) {
			break
		}
		if len(fresh) > 0 && first.IsZero() {
			first = time.Now()
		}
		late := !first.IsZero() && time.Since(first) > masterOverlap
		if err != nil || late || !time.Now().Before(limit) || ctxtime.Sleep(ctx, retireEvery) != nil {
			return false
		}
	}
	for _, pid := range old {
		// The worker exits after finishing its current requests.
		if !signalWorker(pid, accepting, syscall.SIGQUIT) {
			return false
		}
	}
	return true
}

// signalWorker signals a worker that has the given title. It also succeeds if
// the worker has exited or changed its title.
func signalWorker(pid int, title string, signal syscall.Signal) bool {
	// As with the master, get the handle before checking the process.
	worker, err := os.FindProcess(pid)
	if err != nil {
		return false
	}
	defer func() { _ = worker.Release() }()
	return !titled(pid, title) || worker.Signal(signal) == nil || !titled(pid, title)
}
