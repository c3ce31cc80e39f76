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

// queueEvery is the interval between reads of a listen queue. No decision
// depends on it.
const queueEvery = 2500 * time.Millisecond

// queue is the listen queue of a container's port. nginx forwards each request
// immediately, so this is where requests wait for a free worker.
//
// After listing the listening sockets, the kernel searches the host's entire
// table for the container's next connection, which takes half a millisecond if
// there is none. Therefore only the table with the port is read, and only if
// its socket count has changed.
type queue struct {
	at time.Time
	// length is the number of queued connections, or nil if unknown.
	length *int
	// version is the suffix of the files that have the port: "" for IPv4 or
	// "6". counts is the file with the socket count, and is nil until the port
	// is found.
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

// readQueue updates a container's queue if it has a port and its process is
// visible.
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
		// A process that has just exited or is not listening yet has no queue.
		return nil
	}
	return fmt.Errorf("read its listen queue: %w", err)
}

// read updates the queue length. It returns fs.ErrNotExist if nothing listens
// on the port.
func (q *queue) read(net string, port int, buffer []byte) error {
	if q.counts == nil {
		return q.find(net, port)
	}
	r := reader{buffer: buffer}
	sockets := r.field(r.text(q.counts), q.counts, "TCP"+q.version+": inuse", true)
	if r.err != nil || (sockets == q.sockets && *q.length == 0) {
		return r.err
	}
	q.sockets = sockets
	return q.scan(net, port)
}

// find locates the table that has the port. Connections arrive over IPv4, and
// an IPv6 socket receives them only if there is no IPv4 socket.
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

// scan sums the port's queues, because each worker may have its own socket.
func (q *queue) scan(net string, port int) error {
	length := 0
	found := false
	err := scanTable(filepath.Join(net, "tcp"+q.version), listens, func(s tableSocket) {
		if int(s.local.Port()) == port {
			length = length + s.received
			found = true
		}
	})
	if err == nil && !found {
		return fs.ErrNotExist
	}
	q.length = &length
	return err
}
