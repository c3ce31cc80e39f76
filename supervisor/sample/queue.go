package sample

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"syscall"
	"time"
)

// queueEvery is how often a listen queue is read. Nothing is decided by it, and reading it
// makes the kernel walk its table of all connections.
const queueEvery = 2500 * time.Millisecond

// queue is the listen queue of a container's port. nginx passes each request on at once, so
// this is where requests wait for a free worker.
type queue struct {
	// devices is the container's net/dev, and counters its text when the queue was read.
	devices  *file
	counters []byte
	at       time.Time
	// length is in connections; nil where it is not known.
	length *int
}

func (q *queue) close() {
	if q.devices != nil {
		q.devices.close()
	}
	*q = queue{}
}

// readQueue updates the queue of a container that has a port and whose process can be seen.
func (s *Sampler) readQueue(e *entry, now time.Time) error {
	if e.Port == 0 || e.group == nil {
		e.queue.close()
		return nil
	}
	if now.Sub(e.queue.at).Abs() < queueEvery {
		return nil
	}
	err := e.queue.read(filepath.Join(s.proc, strconv.Itoa(e.PID)), e.Port, s.buffer)
	if err != nil {
		e.queue.close()
	}
	e.queue.at = now
	if err == nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
		// A process that has just ended has no queue.
		return nil
	}
	return fmt.Errorf("read its listen queue: %w", err)
}

func (q *queue) read(proc string, port int, buffer []byte) error {
	if q.devices == nil {
		if err := open(&q.devices, proc, "net/dev"); err != nil {
			return err
		}
	}
	r := reader{buffer: buffer}
	counters := r.text(q.devices)
	if r.err != nil {
		return r.err
	}
	if q.length != nil && *q.length == 0 && bytes.Equal(counters, q.counters) {
		// Without a packet no connection has arrived.
		return nil
	}
	length := 0
	err := scanTables(proc, listens, func(s tableSocket) {
		if int(s.local.Port()) == port {
			length += s.received
		}
	})
	q.counters, q.length = append(q.counters[:0], counters...), &length
	return err
}
