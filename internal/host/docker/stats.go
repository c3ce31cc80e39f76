package docker

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/docker/docker/api/types/container"
)

// Stat is one reading of a container's counters.
type Stat struct {
	// At is when Docker read the counters.
	At time.Time
	// CPU is the total CPU time on all cores since the container started.
	CPU time.Duration
	// Periods counts the scheduler periods in which the container was runnable
	// since it started, and Throttled counts those in which its limit throttled
	// it.
	Periods   uint64
	Throttled uint64
	// Memory is the usage in bytes, excluding reclaimable file cache.
	// MemoryLimit is the container's limit, or the host's memory if it has
	// none.
	Memory      uint64
	MemoryLimit uint64
}

// StatsStream calls f with one reading per second until the container exits, in
// which case it returns nil, or ctx is canceled. It costs Docker about 3 ms of
// CPU per second; reading the cgroup files is far cheaper if possible.
func (e *Engine) StatsStream(ctx context.Context, id string, f func(Stat)) error {
	if err := e.stats(ctx, id, f); err != nil {
		return failure(ctx, err, "stream the statistics of container %s", id)
	}
	return nil
}

func (e *Engine) stats(ctx context.Context, id string, f func(Stat)) (err error) {
	c, err := e.find(ctx, id)
	if err != nil {
		return err
	}
	stream, err := e.api().ContainerStats(ctx, c.ID, true)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stream.Body.Close()) }()
	for readings := json.NewDecoder(stream.Body); ; {
		var s container.StatsResponse
		if err := readings.Decode(&s); err != nil {
			return e.statsEnd(ctx, c.ID, err)
		}
		if !s.Read.IsZero() {
			f(reading(s))
			continue
		}
		// For a container that is not running, Docker sends empty readings
		// forever.
		now, err := e.find(ctx, c.ID)
		if err != nil || !now.State.Running {
			return err
		}
	}
}

// statsEnd determines whether the stream closed because the container exited or
// because Docker stopped, which look the same.
func (e *Engine) statsEnd(ctx context.Context, id string, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	c, lookErr := e.find(ctx, id)
	if lookErr != nil {
		return lookErr
	}
	if !c.State.Running {
		return nil
	}
	return err
}

func reading(s container.StatsResponse) Stat {
	m := s.MemoryStats
	cache, ok := m.Stats["total_inactive_file"] // cgroup v1
	cache += m.Stats["total_active_file"]
	if !ok {
		cache = m.Stats["inactive_file"] + m.Stats["active_file"] + m.Stats["slab_reclaimable"]
	}
	return Stat{
		At:          s.Read,
		CPU:         time.Duration(s.CPUStats.CPUUsage.TotalUsage),
		Periods:     s.CPUStats.ThrottlingData.Periods,
		Throttled:   s.CPUStats.ThrottlingData.ThrottledPeriods,
		Memory:      m.Usage - min(cache, m.Usage),
		MemoryLimit: m.Limit,
	}
}
