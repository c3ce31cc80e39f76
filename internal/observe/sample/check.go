package sample

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"
)

// Docker runs a health check in the container's cgroup, but not as a descendant of its main process.
// The check's CPU time is therefore the cgroup's time minus the time of that process tree, even if the
// check starts and exits between two readings.
const (
	// clockTick is the unit of the times in /proc/PID/stat.
	clockTick = 10 * time.Millisecond
	// maxProcesses limits the files read for one container. With more processes, all usage counts as load.
	maxProcesses = 256
)

// processes is a reading of a container's processes.
type processes struct {
	// valid is false if the usage cannot be attributed.
	valid bool
	// own is the CPU time of the main process and its descendants, including those that have exited.
	own time.Duration
	// execs maps the PID of each process that Docker has added to the time at which it was first seen.
	execs map[int]time.Time
}

// check separates the CPU usage of a container's health check from the usage of its application.
type check struct {
	last, next processes
	// unexplained is set if the application's processes did not account for the previous interval.
	unexplained bool
	// before is the utilization in the last interval without a check.
	before float64
}

// readProcesses reads the processes of a container that has a health check.
func (s *Sampler) readProcesses(e *entry) error {
	e.check.next = processes{}
	if e.CheckTimeout == 0 || e.group == nil {
		return nil
	}
	all, err := s.processTable(e.group)
	if err != nil {
		return fmt.Errorf("read its processes: %w", err)
	}
	now := s.clock()
	next := processes{execs: map[int]time.Time{}}
	_, next.valid = all[e.PID]
	for pid, p := range all {
		switch rootOf(all, pid) {
		case e.PID:
			next.own += p.cpu
		case pid:
			since, seen := e.check.last.execs[pid]
			if !seen {
				since = now
			}
			next.execs[pid] = since
			// A command that outlives the timeout is no health check.
			next.valid = next.valid && now.Sub(since) <= e.CheckTimeout
		}
	}
	e.check.next = next
	return nil
}

type processStat struct {
	parent int
	cpu    time.Duration
}

// rootOf returns the oldest ancestor of a process within its container.
func rootOf(all map[int]processStat, pid int) int {
	for range len(all) {
		if _, inside := all[all[pid].parent]; !inside {
			break
		}
		pid = all[pid].parent
	}
	return pid
}

// processTable returns a cgroup's processes by PID, or nil if the cgroup is gone or has too many.
func (s *Sampler) processTable(g *group) (map[int]processStat, error) {
	// The file is reopened because cgroup v1 caches the list for an open file.
	list, err := os.ReadFile(filepath.Join(filepath.Dir(g.cpu.path), "cgroup.procs"))
	pids := bytes.Fields(list)
	if err != nil || len(pids) > maxProcesses {
		return nil, optional(err)
	}
	all := make(map[int]processStat, len(pids))
	for _, text := range pids {
		pid := int(digits(text))
		stat, err := os.ReadFile(filepath.Join(s.proc, strconv.Itoa(pid), "stat"))
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
			continue
		}
		if err != nil {
			return nil, err
		}
		// The fields are counted from the end of the command's name, which may contain anything.
		const ppid, utime, cstime = 1, 11, 14
		fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
		if len(fields) <= cstime {
			return nil, fmt.Errorf("the status of process %d is incomplete", pid)
		}
		p := processStat{parent: int(digits(fields[ppid]))}
		for _, ticks := range fields[utime : cstime+1] {
			p.cpu += time.Duration(digits(ticks)) * clockTick
		}
		all[pid] = p
	}
	return all, nil
}

// advance returns the health check's part of the utilization use. total is the container's CPU time
// since the last reading.
func (c *check) advance(total time.Duration, use float64) float64 {
	own := c.next.own - c.last.own
	known := c.last.valid && c.next.valid && own >= 0
	seen := len(c.last.execs)+len(c.next.execs) > 0
	// Lasting usage without a visible check comes from children that their parent does not wait for.
	plausible := seen || !c.unexplained
	c.unexplained = known && total-own > max(2*clockTick, total/10)
	c.last = c.next
	if !c.unexplained || !plausible {
		c.before = use
		return 0
	}
	// At the limit, a check takes up to about half of the CPU from a busy application.
	const atLimit, competing, surge = 0.9, 0.4, 0.2
	application := use * float64(own) / float64(total)
	if use >= atLimit && application >= competing {
		if application > c.before+surge {
			return 0
		}
		application = max(application, c.before)
	}
	return max(0, use-application)
}
