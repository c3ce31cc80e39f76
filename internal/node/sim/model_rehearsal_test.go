package sim

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"sync"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/base/diskspace"
	"github.com/supervisord/supervisord/internal/data/sandbox"
	"github.com/supervisord/supervisord/internal/data/tasks"
	"github.com/supervisord/supervisord/internal/decide/rehearsal"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/state"
)

// This file models what package sandbox needs: temporary containers, the copy's server, and calls between hosts.

// rowValue stands for production's data in the output of jobs and in the errors of the copy.
const rowValue = "jane@row.test"

var errScratchGone = errors.New("the container is not running")

// scratch is a copy or a job. It outlives its daemon. The model's lock protects it.
type scratch struct {
	host  *simHost
	task  string
	trial *trial
	// stopped is set if a fault has stopped the container.
	stopped bool
	// applied is the set of the migrations that a copy has, by image.
	applied map[string]bool
	// ends and exitCode are the outcome of a job.
	ends     time.Time
	exitCode int
	// wanted is the last time at which a request or a fault explained the container.
	wanted time.Time
}

// sandboxDaemon is one daemon's part of the model. It implements sandbox.Containers.
type sandboxDaemon struct {
	m    *rehearsalModel
	host *simHost
	node *node.Node
	// sandbox is nil in a daemon of the previous state format.
	sandbox *sandbox.Host
	// swept is set once the real task runner has listed the containers of earlier daemons. The model's lock protects it.
	swept bool
}

// sweptScratches shows a host's temporary containers to the real task runner.
type sweptScratches struct {
	tasks.Containers
	daemon *sandboxDaemon
}

// Scratches implements tasks.Containers.
func (s sweptScratches) Scratches(context.Context) (map[string]string, error) {
	defer s.daemon.m.lock()()
	all := map[string]string{}
	for id, k := range s.daemon.m.scratches {
		if k.host == s.daemon.host {
			all[id] = k.task
		}
	}
	s.daemon.swept = true
	return all, nil
}

// RemoveScratch implements tasks.Containers.
func (s sweptScratches) RemoveScratch(ctx context.Context, id string) error {
	return s.daemon.RemoveScratch(ctx, id)
}

// WithCopy mirrors tasks.Runner.WithCopy.
func (s *sandboxDaemon) WithCopy(
	ctx context.Context, task string, o rehearsal.Order, p *backup.Progress, use func(context.Context, string) error,
) error {
	for !s.isSwept() {
		if err := ctxtime.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
	t := s.m.trialOf(o)
	s.m.checkSource(t, o, s.host)
	p.Enter("start")
	c, _ := s.node.Cluster.Current()
	stored, err := backupRunner{dataHost: s.m.dataHostOf(s.host)}.open(c, state.Task{Service: o.Database.Name, Backup: o.Backup.ID})
	if err != nil {
		return err
	}
	k := &scratch{task: task, trial: t, applied: map[string]bool{}}
	for migration := range stored.schemas {
		k.applied[migration.image] = true
	}
	id := s.start(k)
	defer s.discard(task)
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() {
		for ctxtime.Sleep(ctx, 500*time.Millisecond) == nil {
			if s.host.checkSpace() != nil {
				cancel(&diskspace.Error{Reserve: 1 << 30})
			}
		}
	})
	p.Enter("restore")
	if err = ctxtime.Sleep(ctx, s.m.w.dice.Between("rehearsal/restore", 3*time.Second, 6*time.Second)); err == nil {
		err = use(ctx, id)
	}
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	} else if errors.Is(err, errScratchGone) {
		return fmt.Errorf("the temporary database stopped after it logged %s: %w", rowValue, err)
	}
	return err
}

func (s *sandboxDaemon) isSwept() bool {
	defer s.m.lock()()
	return s.swept
}

func (s *sandboxDaemon) start(k *scratch) (id string) {
	defer s.m.lock()()
	s.m.started++
	id, k.host, k.wanted = fmt.Sprint("scratch-", s.m.started), s.host, time.Now()
	s.m.scratches[id] = k
	return id
}

// discard removes the containers of a task, unless the daemon has ended.
func (s *sandboxDaemon) discard(task string) {
	defer s.m.lock()()
	if p := s.host.process.Load(); p != nil && p.node == s.node {
		maps.DeleteFunc(s.m.scratches, func(_ string, k *scratch) bool { return k.task == task })
	}
}

// running returns a container, or an error if it has been stopped or removed. The caller must hold the lock.
func (m *rehearsalModel) running(id string) (*scratch, error) {
	if k := m.scratches[id]; k != nil && !k.stopped {
		return k, nil
	}
	return nil, errScratchGone
}

// StartJob implements sandbox.Containers. A migration that the copy has already ends quickly.
func (s *sandboxDaemon) StartJob(_ context.Context, task, copyID string, spec state.Container) (string, error) {
	unlock := s.m.lock()
	db, err := s.m.running(copyID)
	unlock()
	if err != nil {
		return "", err
	}
	s.m.checkJob(db.trial, spec)
	definition := state.Service{Container: spec, Job: &state.Job{}}
	takes := max(timing(definition, "RUNS_FOR"), 2*time.Second)
	if db.applied[spec.Image] {
		takes = time.Second
	}
	k := &scratch{task: task, trial: db.trial, ends: time.Now().Add(takes)}
	if flawOf(definition) == crashes {
		k.exitCode = 1
	}
	return s.start(k), nil
}

// Wait implements sandbox.Containers.
func (s *sandboxDaemon) Wait(ctx context.Context, id string) (int, error) {
	for {
		unlock := s.m.lock()
		k, err := s.m.running(id)
		unlock()
		if err != nil {
			return 0, err
		}
		if !time.Now().Before(k.ends) {
			return k.exitCode, nil
		}
		if err := ctxtime.Sleep(ctx, min(time.Second, time.Until(k.ends))); err != nil {
			return 0, err
		}
	}
}

// Output implements sandbox.Containers.
func (s *sandboxDaemon) Output(ctx context.Context, id string, to io.Writer) error {
	if _, err := fmt.Fprintln(to, "updating", rowValue); err != nil {
		return err
	}
	_, err := s.Wait(ctx, id)
	return err
}

// RemoveScratch implements sandbox.Containers.
func (s *sandboxDaemon) RemoveScratch(_ context.Context, id string) error {
	defer s.m.lock()()
	delete(s.m.scratches, id)
	return nil
}

// copyServer implements sandbox.Server. Its queries are slow, which saves samples.
type copyServer struct {
	m  *rehearsalModel
	id string
}

func (s copyServer) query(ctx context.Context) error {
	if err := ctxtime.Sleep(ctx, 500*time.Millisecond); err != nil {
		return err
	}
	defer s.m.lock()()
	_, err := s.m.running(s.id)
	return err
}

func (s copyServer) Settle(ctx context.Context) error { return s.query(ctx) }

func (s copyServer) Catalog(ctx context.Context, _ rehearsal.Catalog) (rehearsal.Catalog, error) {
	return rehearsal.Catalog{{OID: 1, Name: "app", Version: "16"}}, s.query(ctx)
}

func (s copyServer) Sample(ctx context.Context) (rehearsal.Sample, error) {
	return rehearsal.Sample{Sessions: 1}, s.query(ctx)
}

// Close has no connection to close.
func (copyServer) Close() {}

// deadPeerTime is how long a connection survives a partition.
const deadPeerTime = 90 * time.Second

// rehearsalPeers implements sandbox.Peers.
type rehearsalPeers struct {
	simPeers
	m *rehearsalModel
}

// simStream is a response in transit. Like TCP, it buffers during a partition.
type simStream struct {
	mu   sync.Mutex
	data bytes.Buffer
	// ended is set once the handler has returned err, and left once the caller has closed the connection.
	ended, left bool
	err         error
}

// Write implements io.Writer.
func (s *simStream) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.data.Write(p)
}

func (s *simStream) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// RehearseMigrations implements sandbox.Peers. Neither side learns anything during a partition.
func (p rehearsalPeers) RehearseMigrations(ctx context.Context, address string, order json.RawMessage, to io.Writer) (err error) {
	_, h, err := p.to(ctx, address)
	if err != nil {
		return err
	}
	daemon, process := p.m.daemonOf(h)
	switch {
	case daemon == nil:
		return dialError(address, io.EOF)
	case daemon.sandbox == nil:
		p.m.w.fail("rehearsal-source", "an order is sent to %s, which has the previous state format", h.name)
		return errors.New("404 Not Found")
	}
	stream := &simStream{}
	defer stream.locked(func() { stream.left = true })
	connected := func() bool { return !p.net.broken(p.from, h) && !p.net.broken(h, p.from) }
	p.serve(process.ctx, daemon, order, stream, connected)
	for ended := false; !ended; {
		if err := ctxtime.Sleep(ctx, 250*time.Millisecond); err != nil {
			return err
		}
		var data []byte
		if connected() {
			stream.locked(func() { data, ended, err = bytes.Clone(stream.data.Next(stream.data.Len())), stream.ended, stream.err })
		}
		if _, err := to.Write(data); err != nil {
			return err
		}
	}
	return err
}

// serve runs a daemon's handler until it returns, the daemon ends, or the connection is known to be closed.
func (p rehearsalPeers) serve(ctx context.Context, daemon *sandboxDaemon, order json.RawMessage, s *simStream, connected func() bool) {
	ctx, cancel := context.WithCancel(ctx)
	p.m.w.afterward(0, func() {
		defer cancel()
		err := daemon.sandbox.Serve(ctx, order, s)
		if ctx.Err() != nil {
			err = fmt.Errorf("the response was truncated: %w", io.ErrUnexpectedEOF)
		} else if err != nil {
			// Only the text crosses the network.
			err = errors.New(err.Error())
		}
		s.locked(func() { s.ended, s.err = true, err })
	})
	p.m.w.later.Go(func() {
		defer cancel()
		for heard, left := time.Now(), false; !left && time.Since(heard) < deadPeerTime && ctxtime.Sleep(ctx, time.Second) == nil; {
			if connected() {
				heard = time.Now()
				s.locked(func() { left = s.left })
			}
		}
	})
}
