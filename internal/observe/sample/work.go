package sample

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// An application declares a job by binding a Unix socket whose name has jobMarker, followed by the
// name of the job. Unlike a file, the socket disappears with a process that crashes, and the daemon
// can see it without a call to Docker or a program in the image.
const (
	jobMarker  = "supervisord-busy-"
	maxJobName = 64
	// maxJobAge is the time after which a job counts as stuck, and no longer keeps its service awake.
	maxJobAge = 24 * time.Hour
	// maxUnixTable limits the bytes read from a container's table, which is enough for 10,000 sockets.
	maxUnixTable = 1 << 20
	// usualUnixTable is the initial size of the buffer. Most tables have only a header.
	usualUnixTable = 512
)

// work is what a container would lose if it were stopped.
type work struct {
	// since maps the inode of each job's socket to the time at which it was first seen.
	since         map[string]time.Time
	jobs, sockets int
}

// readWork updates a container's work if that is wanted and its process is visible.
func (s *Sampler) readWork(e *entry) error {
	before := e.work
	if e.work = (work{}); !e.Work || e.group == nil {
		return nil
	}
	jobs, err := s.jobsByInode(e.PID)
	if err == nil {
		e.work.sockets, err = s.countSockets(e.PID)
	}
	if errors.Is(err, fs.ErrNotExist) {
		// The process has just exited.
		return nil
	}
	if err != nil {
		return fmt.Errorf("read its work in progress: %w", err)
	}
	now := s.clock()
	e.work.since = make(map[string]time.Time, len(jobs))
	for inode := range jobs {
		since, seen := before.since[inode]
		if !seen {
			since = now
		}
		if e.work.since[inode] = since; now.Sub(since) < maxJobAge {
			e.work.jobs++
		}
	}
	return nil
}

// Jobs returns the sorted names of the jobs that a process's container has declared. The error wraps
// fs.ErrNotExist if the process has exited.
func (s *Sampler) Jobs(pid int) ([]string, error) {
	jobs, err := s.jobsByInode(pid)
	return slices.Sorted(maps.Values(jobs)), err
}

// Declare records a job for a process's container until done is called.
func (s *Sampler) Declare(pid int, name string) (done func()) {
	job := &declaredJob{pid, name}
	s.declared.Store(job, true)
	return func() { s.declared.Delete(job) }
}

// declaredJob is a job that the daemon has started in a container.
type declaredJob struct {
	pid  int
	name string
}

// Clients counts the established TCP connections that a process's container has accepted from outside.
func (s *Sampler) Clients(pid int) (int, error) {
	proc := filepath.Join(s.proc, strconv.Itoa(pid))
	ports, err := listening(proc)
	if err != nil || len(ports) == 0 {
		return 0, err
	}
	open := 0
	err = scanTables(proc, established, func(s tableSocket) {
		if slices.Contains(ports, int(s.local.Port())) && !s.remote.Addr().Unmap().IsLoopback() {
			open++
		}
	})
	return open, err
}

// jobsByInode maps the inode of each job's socket to the job's name.
func (s *Sampler) jobsByInode(pid int) (map[string]string, error) {
	file, err := openFile(filepath.Join(s.proc, strconv.Itoa(pid), "net", "unix"))
	if errors.Is(err, syscall.ESRCH) || errors.Is(err, syscall.EINVAL) {
		// The process is exiting.
		return nil, fs.ErrNotExist
	}
	if err != nil {
		return nil, err
	}
	defer file.close()
	jobs := map[string]string{}
	for key := range s.declared.Range {
		if job, _ := key.(*declaredJob); job.pid == pid {
			jobs[fmt.Sprintf("%p", job)] = job.name
		}
	}
	lines := bufio.NewScanner(io.LimitReader(file, maxUnixTable))
	lines.Buffer(make([]byte, usualUnixTable), bufio.MaxScanTokenSize)
	for lines.Scan() {
		// A line such as "00000000b10e5b1c: 00000002 00000000 00000000 0001 01 50896 @name" ends
		// with the inode and the address.
		const inode = 6
		if start, name, found := bytes.Cut(lines.Bytes(), []byte(jobMarker)); found {
			if fields := bytes.Fields(start); len(fields) > inode {
				jobs[string(fields[inode])] = jobName(string(name))
			}
		}
	}
	return jobs, lines.Err()
}

// jobName makes a name that an application has chosen safe to print.
func jobName(name string) string {
	// The kernel prints the zero bytes with which some runtimes pad an address as "@".
	name = strings.TrimRight(name, "@")
	if name == "" {
		return "unnamed"
	}
	return strings.Map(func(r rune) rune {
		if ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z') || ('0' <= r && r <= '9') || strings.ContainsRune(".:-", r) {
			return r
		}
		return '_'
	}, name[:min(len(name), maxJobName)])
}

// countSockets returns the number of a container's TCP sockets. The kernel has that number at hand,
// whereas a list of the connections takes a search of the host's entire table.
func (s *Sampler) countSockets(pid int) (int, error) {
	r := reader{buffer: s.buffer}
	total := 0
	for _, version := range []string{"", "6"} {
		f, err := openFile(filepath.Join(s.proc, strconv.Itoa(pid), "net", "sockstat"+version))
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
			// The host has no IPv6, or the process has just exited.
			continue
		}
		if err != nil {
			return 0, err
		}
		total += int(r.field(r.text(f), f, "TCP"+version+": inuse", false))
		f.close()
	}
	return total, r.err
}
