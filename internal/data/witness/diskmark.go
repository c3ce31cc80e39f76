package witness

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/supervisord/supervisord/internal/base/durable"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

// This file detects that a host's disk has gone back in time, as it does if the host is
// booted from a snapshot.
//
// The host stores a counter on its disk, and commits it only afterward. A crash or a power loss
// therefore never leaves the disk behind the state. No clock is involved.

const (
	// markEvery is the interval between marks, and thus the shortest rewind that is always detected.
	markEvery = 30 * time.Second
	// retryDelay is the pause while the host has yet to report a rewind.
	retryDelay     = time.Second
	proposeTimeout = 10 * time.Second
)

// MarkerCluster provides this host's view of the cluster.
type MarkerCluster interface {
	follow.Writable
	follow.Lagging
}

// Marker maintains the mark of one host.
type Marker struct {
	host, file string
	cluster    MarkerCluster
	log        *slog.Logger
	// stored is the mark in the file. It is nil if the file is unreadable, which proves nothing.
	stored atomic.Pointer[uint64]
}

// NewMarker reads a host's mark from a file.
func NewMarker(host, file string, cluster MarkerCluster, log *slog.Logger) *Marker {
	m := &Marker{host: host, file: file, cluster: cluster, log: log}
	if mark, err := read(file); err != nil {
		log.Warn("cannot check whether this host was booted from a snapshot", "file", file, "err", err)
	} else {
		m.stored.Store(&mark)
	}
	return m
}

func read(file string) (uint64, error) {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		// A snapshot may be older than the first mark.
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return strconv.ParseUint(string(text), 10, 64)
}

// Connected is Cluster.Connected, but is false until the state has recorded a rewind of this host.
// The agent starts no container meanwhile.
func (m *Marker) Connected() bool {
	if !m.cluster.Connected() {
		return false
	}
	c, _ := m.cluster.Current()
	return !m.isBehind(c)
}

func (m *Marker) isBehind(c state.Cluster) bool {
	h, _ := c.Hosts.Get(m.host)
	stored := m.stored.Load()
	return stored != nil && *stored < h.DiskMark
}

// Step maintains the mark.
func (m *Marker) Step(ctx context.Context, c state.Cluster) follow.Next {
	pause := markEvery
	if m.isBehind(c) {
		pause = retryDelay
	}
	if err := m.mark(ctx, c); err != nil && ctx.Err() == nil {
		m.log.WarnContext(ctx, "cannot mark this host's disk, retrying", "err", err)
	}
	return follow.After(pause)
}

// mark reports a rewind, or advances the mark.
func (m *Marker) mark(ctx context.Context, c state.Cluster) error {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	h, _ := c.Hosts.Get(m.host)
	if m.isBehind(c) {
		m.log.WarnContext(ctx, "this host's disk has gone back in time")
		return m.cluster.Propose(ctx, state.MarkDisk{Host: m.host, Mark: *m.stored.Load(), Lost: h.DiskMark})
	}
	hasData := slices.ContainsFunc(slices.Collect(c.Homes.Values()), func(home state.Home) bool {
		p, _ := c.Pairs.Get(home.Service)
		return home.Host == m.host || p.Standby.Host == m.host
	})
	// The state of a single host goes back with its disk.
	if !hasData || len(c.PermanentHosts()) < 2 {
		return nil
	}
	next := h.DiskMark + 1
	if stored := m.stored.Load(); stored != nil {
		// If this copy of the state lags, a lower mark would look like a rewind once it has caught up.
		next = max(next, *stored)
	}
	if err := durable.WriteFile(m.file, strconv.AppendUint(nil, next, 10), 0o600); err != nil {
		return fmt.Errorf("store the mark: %w", err)
	}
	m.stored.Store(&next)
	return m.cluster.Propose(ctx, state.MarkDisk{Host: m.host, Mark: next})
}
