package sample

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"syscall"
	"time"
)

// queueEvery is how often a listen queue is read. Nothing is decided by it.
const queueEvery = 2500 * time.Millisecond

// queue is the listen queue of a container's port. nginx passes each request on at once, so
// this is where requests wait for a free worker.
//
// After the sockets that listen, the kernel searches the host's whole table for the next
// connection of the container, which takes half a millisecond where it has none. So only the
// table with the port is read, and only if the number of its sockets has changed.
type queue struct {
	at time.Time
	// length is in connections; nil where it is not known.
	length *int
	// version ends the names of the files that have the port: "" for IPv4, or "6". Counts is
	// the one with the number of sockets, nil until the port is found.
	version string
	counts  *file
	sockets uint64
}

func (q *queue) close() {
	if q.counts != nil {
		q.counts.close()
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
	err := e.queue.read(filepath.Join(s.proc, strconv.Itoa(e.PID), "net"), e.Port, s.buffer)
	if err != nil {
		e.queue.close()
	}
	e.queue.at = now
	if err == nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
		// A process that has just ended has no queue, nor has one that does not listen yet.
		return nil
	}
	return fmt.Errorf("read its listen queue: %w", err)
}

// read returns fs.ErrNotExist where nobody listens on the port.
func (q *queue) read(net string, port int, buffer []byte) error {
	if q.counts == nil {
		return q.find(net, port)
	}
	r := reader{buffer: buffer}
	sockets := r.field(r.text(q.counts), q.counts, "TCP"+q.version+": inuse", true)
	if r.err != nil || sockets == q.sockets && *q.length == 0 {
		return r.err
	}
	q.sockets = sockets
	return q.scan(net, port)
}

// find looks for the table with the port. Connections come by IPv4, which a socket of IPv6
// gets only where there is no other.
func (q *queue) find(net string, port int) error {
	err := q.scan(net, port)
	if errors.Is(err, fs.ErrNotExist) {
		q.version = "6"
		err = q.scan(net, port)
	}
	if err != nil {
		return err
	}
	return open(&q.counts, net, "sockstat"+q.version)
}

// scan adds up the queues of the port: each worker may have a socket of its own.
func (q *queue) scan(net string, port int) error {
	length, found := 0, false
	err := scanTable(filepath.Join(net, "tcp"+q.version), listens, func(s tableSocket) {
		if int(s.local.Port()) == port {
			length, found = length+s.received, true
		}
	})
	if err == nil && !found {
		return fs.ErrNotExist
	}
	q.length = &length
	return err
}
