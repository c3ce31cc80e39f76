package history

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// Pool hosts are deleted with their disks, so the leader records their measurements. A step holds
// a mean over the time that has data, which leads to two rules:
//
//   - The leader records the total of all pool hosts, and zero if there are none. Otherwise a host
//     that existed for a minute would count for an entire step.
//   - The total has separate subjects. If a step had several leaders, their totals are averaged.

const (
	poolKindPrefix = "pool."
	// poolReportAge is how long a pool host's report counts if no newer report arrives.
	poolReportAge = 2500 * time.Millisecond
)

// poolSubject returns the subject that holds the pool's part of s.
func poolSubject(s exchange.Subject) exchange.Subject {
	return exchange.Subject{Kind: poolKindPrefix + s.Kind, Name: s.Name}
}

func isPoolSubject(s exchange.Subject) bool { return strings.HasPrefix(s.Kind, poolKindPrefix) }

// poolReport is the latest report of a pool host.
type poolReport struct {
	// sent is by the pool host's clock. counted is by this host's clock, and zero until the
	// report is first included in a total.
	sent, counted time.Time
	rows          map[exchange.Subject]*row
}

// TakeAsLeader records the measurements of pool hosts. The leader calls it with every report,
// including its own. It does not block on the disk.
func (k *Recorder) TakeAsLeader(r exchange.Report) {
	c, _ := k.Cluster.Current()
	if c.Spec.HostPool == nil && c.Machines.Len() == 0 {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case c.InPool(r.Host):
		k.holdPoolReport(c, r)
	case r.Host == k.Host:
		k.recordPoolTotal(c, r.At)
	}
}

func (k *Recorder) holdPoolReport(c state.Cluster, r exchange.Report) {
	previous := k.pool[r.Host]
	rows := maps.Collect(rowsOf(c, r, previous.sent))
	if use := r.Facts.Use; use.Memory > 0 {
		host := &row{}
		host.set(measured, 1)
		host.set(cpu, use.CPU)
		host.set(memory, use.Memory)
		host.set(disk, use.Disk)
		rows[exchange.Subject{Kind: exchange.OfHost, Name: r.Host}] = host
	}
	for subject, one := range rows {
		// Every permanent host derives these columns from the state.
		for _, column := range []int{ready, wanted, serving, up} {
			one.sum[column] = 0
			one.weight[column] = 0
		}
		if earlier := previous.rows[subject]; earlier != nil {
			one.takeLatencies(earlier)
		}
	}
	k.pool[r.Host] = poolReport{sent: r.At, rows: rows}
}

func (k *Recorder) recordPoolTotal(c state.Cluster, now time.Time) {
	totals := map[exchange.Subject]*row{}
	for name, s := range recordedServices(c) {
		totals[exchange.Subject{Kind: exchange.OfService, Name: name}] = idleRow(s)
	}
	for host, report := range k.pool {
		if report.counted.IsZero() {
			report.counted = now
			k.pool[host] = report
		}
		if now.Sub(report.counted).Abs() > poolReportAge || !c.InPool(host) {
			delete(k.pool, host)
			continue
		}
		for subject, one := range report.rows {
			if totals[subject] == nil {
				totals[subject] = &row{}
			}
			totals[subject].addHost(one)
		}
	}
	for subject, total := range totals {
		k.series.add(now, poolSubject(subject), total)
	}
}

// idleRow returns a service's row for hosts that have neither instances nor requests.
func idleRow(s state.Service) *row {
	one := &row{}
	one.zeroUsage()
	if s.OwnMetric != nil {
		one.set(ownMetric, 0)
	}
	if s.Ingress != nil {
		one.zero(requests, errored, answers2xx, answers3xx, answers4xx, answers5xx, forwarded, inFlight, queued)
	}
	return one
}

func (r *row) zeroUsage() { r.zero(measured, cpu, memory, cpuCores, memoryBytes) }

func (r *row) zero(columns ...int) {
	for _, column := range columns {
		r.set(column, 0)
	}
}

// addHost adds another host's row for the same moment, and takes that row's latencies.
func (r *row) addHost(o *row) {
	for column := range columns {
		if o.weight[column] > 0 {
			r.set(column, r.sum[column]+o.sum[column])
		}
	}
	r.takeLatencies(o)
}

// takeLatencies moves the histogram of o to r. Unlike a rate, a count must be recorded only once.
func (r *row) takeLatencies(o *row) {
	r.buckets = addBuckets(r.buckets, o.buckets)
	r.fine.Absorb(o.fine)
	o.buckets = nil
	o.fine = nil
}

// withPoolSubjects appends the pool's part of each subject, if the cluster has ever had a machine.
func withPoolSubjects(c state.Cluster, q exchange.RecordedQuery) exchange.RecordedQuery {
	if c.Pool.Serial != 0 {
		q.Subjects = slices.Clip(q.Subjects)
		for _, subject := range q.Subjects {
			q.Subjects = append(q.Subjects, poolSubject(subject))
		}
	}
	return q
}

// mergePool adds the pool's part of a subject to sum, given each permanent host's recording of it.
func mergePool(sum *exchange.Recording, shares []exchange.Recording, steps int) {
	value := func(r exchange.Recording, column exchange.Column, step int) exchange.Figure {
		if values := r.Columns[column]; step < len(values) {
			return values[step]
		}
		return exchange.Unknown()
	}
	mean := func(column exchange.Column, step int) exchange.Figure {
		var total, leaders exchange.Figure
		for _, share := range shares {
			if v := value(share, column, step); v.Known() {
				total = total + v
				leaders = leaders + 1
			}
		}
		if leaders == 0 {
			return exchange.Unknown()
		}
		return total / leaders
	}
	pool := exchange.Recording{Columns: map[exchange.Column][]exchange.Figure{}}
	for _, column := range columns {
		for step := range steps {
			// The zeros of an idle pool must not turn a gap into a measurement.
			if v := mean(column, step); v > 0 || (v == 0 && mean(exchange.ColumnMeasured, step) > 0) {
				if pool.Columns[column] == nil {
					pool.Columns[column] = slices.Repeat([]exchange.Figure{exchange.Unknown()}, steps)
				}
				pool.Columns[column][step] = v
			}
		}
	}
	merge(sum, pool, steps)
	for _, share := range shares {
		share.Columns = nil
		merge(sum, share, steps)
	}
}

// detailPoolHosts replaces the leader's recording of each pool host with the host's own, which
// also has network and pressure metrics. If the host does not respond, the leader's remains.
func (a All) detailPoolHosts(ctx context.Context, c state.Cluster, q exchange.RecordedQuery, sum []exchange.Recording) {
	ctx, cancel := context.WithTimeout(ctx, recordedTimeout)
	defer cancel()
	for n, subject := range q.Subjects {
		h, live := c.LiveHost(subject.Name)
		if subject.Kind != exchange.OfHost || !c.InPool(h.Name) || !live || a.Peers == nil {
			continue
		}
		single := q
		single.Subjects = []exchange.Subject{subject}
		own, err := a.Peers.Recorded(ctx, h.Peer, single)
		if err != nil || len(own.Subjects) != 1 {
			a.Log.DebugContext(ctx, "cannot read a pool host's own history", "host", h.Name, "err", err)
			continue
		}
		sum[n] = own.Subjects[0]
	}
}
