package forecast

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/state"
)

// Memory analyzes the recorded memory usage of services: whether it depends on
// the instance count, and which instances leak.
type Memory struct {
	Cluster Cluster
	History Recorder
	Log     *slog.Logger

	found estimate[map[string]capacity.Memory]
}

const (
	// Services are analyzed over a day, and instances over the last half day.
	serviceSpan, serviceStep   = 24 * time.Hour, 5 * time.Minute
	instanceSpan, instanceStep = 12 * time.Hour, time.Minute
	// instancesPerQuery is the number of instances per query.
	instancesPerQuery = 50
)

// Found returns the latest results by service, or nil if this host is not the
// leader.
func (m *Memory) Found() map[string]capacity.Memory { return m.found.get() }

// Lead updates the results periodically until ctx is canceled. Unreadable
// history is treated as showing no problem.
func (m *Memory) Lead(ctx context.Context) error {
	var looked time.Time
	return m.found.follow(ctx, instanceStep, func() map[string]capacity.Memory {
		// A known leak is checked at every step, because it may have only minutes left.
		if last := m.Found(); !leaking(last) && time.Since(looked) < updateInterval-instanceStep/2 {
			return last
		}
		looked = time.Now()
		found, err := m.look(ctx)
		if err != nil && ctx.Err() == nil {
			m.Log.InfoContext(ctx, "cannot read the recorded memory usage", "err", err)
		}
		return found
	})
}

func leaking(found map[string]capacity.Memory) bool {
	for _, m := range found {
		if len(m.Leaks) > 0 {
			return true
		}
	}
	return false
}

func (m *Memory) look(ctx context.Context) (map[string]capacity.Memory, error) {
	c, _ := m.Cluster.Current()
	found := map[string]capacity.Memory{}
	var scaled []exchange.Subject
	for name, s := range c.Services() {
		if s.Autoscale != nil && s.Container.Resources.MemoryLimit > 0 {
			scaled = append(scaled, exchange.Subject{Kind: exchange.OfService, Name: name})
		}
	}
	if len(scaled) > 0 {
		recorded, err := m.recorded(ctx, scaled, serviceSpan, serviceStep)
		if err != nil {
			return nil, err
		}
		for n, r := range recorded.Subjects {
			l := loadOf(r, serviceStep, int(serviceSpan/serviceStep))
			found[scaled[n].Name] = capacity.Memory{NotShared: l.NotShared(), Use: l.LatestMemory()}
		}
	}
	return found, m.leaks(ctx, c, found)
}

func (m *Memory) recorded(ctx context.Context, of []exchange.Subject, span, step time.Duration) (exchange.Recorded, error) {
	to := m.Cluster.Now().UTC().Truncate(step)
	return m.History.Recorded(ctx, exchange.RecordedQuery{Subjects: of, From: to.Add(-span), Step: step, Steps: int(span / step)})
}

// leaks adds the leaking instances to found.
func (m *Memory) leaks(ctx context.Context, c state.Cluster, found map[string]capacity.Memory) error {
	var all []state.Instance
	for i := range c.Instances.Values() {
		if s, known := c.ServiceOf(i); known && i.Phase == state.Ready && s.Container.Resources.MemoryLimit > 0 && !s.Once() {
			all = append(all, i)
		}
	}
	for some := range slices.Chunk(all, instancesPerQuery) {
		subjects := make([]exchange.Subject, len(some))
		for n, i := range some {
			subjects[n] = exchange.Subject{Kind: exchange.OfInstance, Name: i.Name}
		}
		recorded, err := m.recorded(ctx, subjects, instanceSpan, instanceStep)
		if err != nil {
			return err
		}
		to := m.Cluster.Now().UTC().Truncate(instanceStep)
		for n, i := range some {
			// An earlier instance may have had the same name.
			age := int(to.Sub(i.PhaseAt) / instanceStep)
			columns := recorded.Subjects[n].Columns
			leak, leaks := capacity.LeakOf(instanceStep, latest(columns[exchange.ColumnCPU], age), latest(columns[exchange.ColumnMemory], age))
			if !leaks {
				continue
			}
			leak.ID = i.ID
			leak.Name = i.Name
			one := found[i.Service]
			one.Leaks = append(one.Leaks, leak)
			found[i.Service] = one
		}
	}
	return nil
}

// latest returns the last n values.
func latest(all []exchange.Figure, n int) []float64 {
	all = all[max(0, len(all)-max(0, n)):]
	out := make([]float64, len(all))
	for i, f := range all {
		out[i] = float64(f)
	}
	return out
}
