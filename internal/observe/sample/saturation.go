package sample

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"
)

// Saturation describes what requests wait for inside a container.
type Saturation struct {
	// Queued is set if connections wait in the accept queue, so no worker is free.
	Queued bool
	// Waiting counts the connections in that queue whose clients have not left.
	Waiting int
	// ShortOfCPU is set if the container is at its CPU limit, waits for the host's CPUs, or does most of
	// its work in threads that never rest.
	ShortOfCPU bool
}

const (
	// saturationPeriod is the time between the two readings. It is two periods of a CPU limit.
	saturationPeriod = 200 * time.Millisecond
	// nearlyAll is the fraction of a limit or of a thread's time that counts as all of it.
	nearlyAll = 0.85
	// maxThreads limits the files read for one container. With more threads, only its limit counts.
	maxThreads = 512
)

// threadTimes is the time that a thread has run, and the time that it has waited for a CPU.
type threadTimes struct{ ran, waited time.Duration }

// activity is one reading of a container.
type activity struct {
	figures
	threads map[string]threadTimes
}

// Saturation measures a container for 200 ms. It is independent of Sample.
func (s *Sampler) Saturation(ctx context.Context, t Target) (Saturation, error) {
	g, err := s.open(t)
	if err != nil {
		return Saturation{}, &TargetError{t.Instance, err}
	}
	defer g.close()
	queueBefore, queueErr := s.acceptQueue(t)
	before, err := s.readActivity(g)
	if err := errors.Join(queueErr, err); err != nil {
		return Saturation{}, &TargetError{t.Instance, err}
	}
	select {
	case <-ctx.Done():
		return Saturation{}, ctx.Err()
	case <-time.After(saturationPeriod):
	}
	after, err := s.readActivity(g)
	found := Saturation{ShortOfCPU: isShortOfCPU(before, after, s.cpuLimit(after.cpuLimit))}
	if queueBefore.Queued {
		var queueAfter Saturation
		queueAfter, queueErr = s.acceptQueue(t)
		found.Queued, found.Waiting = queueAfter.Queued, min(queueBefore.Waiting, queueAfter.Waiting)
	}
	if err := errors.Join(queueErr, err); err != nil {
		return Saturation{}, &TargetError{t.Instance, err}
	}
	return found, nil
}

// acceptQueue returns one reading of Queued and Waiting.
func (s *Sampler) acceptQueue(t Target) (found Saturation, err error) {
	if t.Port == 0 {
		return found, nil
	}
	var q queue
	defer q.close()
	net := filepath.Join(s.proc, strconv.Itoa(t.PID), "net")
	if err := q.find(net, t.Port); err != nil || *q.length == 0 {
		return found, optional(err)
	}
	found.Queued = true
	err = scanTable(filepath.Join(net, "tcp"+q.version), established, func(k tableSocket) {
		if int(k.local.Port()) == t.Port && k.isUnaccepted {
			found.Waiting++
		}
	})
	return found, optional(err)
}

func (s *Sampler) readActivity(g *group) (activity, error) {
	s.mu.Lock()
	f, err := s.readGroup(g, time.Time{})
	s.mu.Unlock()
	if err != nil {
		return activity{}, err
	}
	threads, err := s.readThreads(g)
	return activity{f, threads}, err
}

// readThreads returns a cgroup's threads by ID. It omits them if the kernel has no scheduler statistics.
func (s *Sampler) readThreads(g *group) (map[string]threadTimes, error) {
	name := "cgroup.threads"
	if g.usage != nil {
		name = "tasks"
	}
	list, err := os.ReadFile(filepath.Join(filepath.Dir(g.cpu.path), name))
	ids := bytes.Fields(list)
	if err != nil || len(ids) > maxThreads {
		return nil, optional(err)
	}
	all := make(map[string]threadTimes, len(ids))
	for _, id := range ids {
		stat, err := os.ReadFile(filepath.Join(s.proc, string(id), "schedstat"))
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read its threads: %w", err)
		}
		ran, waited, _ := bytes.Cut(stat, []byte(" "))
		all[string(id)] = threadTimes{time.Duration(digits(ran)), time.Duration(digits(waited))}
	}
	return all, nil
}

func isShortOfCPU(before, after activity, limit float64) bool {
	elapsed := after.clock.Sub(before.clock).Seconds()
	used := (after.CPU - before.CPU).Seconds()
	var waited, ranWithoutRest float64
	for id, now := range after.threads {
		then, known := before.threads[id]
		if !known {
			continue
		}
		ran, wait := (now.ran - then.ran).Seconds(), (now.waited - then.waited).Seconds()
		waited += wait
		if ran+wait >= nearlyAll*elapsed {
			ranWithoutRest += ran
		}
	}
	atLimit := used >= nearlyAll*limit*elapsed
	// On average, one thread or more was waiting for a CPU.
	contended := waited >= elapsed
	return atLimit || contended || ranWithoutRest > used/2
}
