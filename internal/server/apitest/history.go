package apitest

import (
	"context"
	"math"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/decide/traffic"
)

// Recorded implements api.Backend. Every subject has a load that rises and
// falls once an hour. There is no data before the day of Epoch, or for the
// subject "nothing". Lost hosts are reported as missing.
func (b *Backend) Recorded(_ context.Context, q exchange.RecordedQuery) (exchange.Recorded, error) {
	c, _ := b.Current()
	out := exchange.Recorded{Missing: map[string]string{}}
	for h := range c.Hosts.Values() {
		if h.IsLost() {
			out.Missing[h.Name] = "the host is lost"
		}
	}
	for _, e := range c.EventsAfter(0) {
		if !e.At.Before(q.From) && e.At.Before(q.To()) {
			out.Events = append(out.Events, e)
		}
	}
	for _, subject := range q.Subjects {
		if subject.Name == "nothing" {
			out.Subjects = append(out.Subjects, exchange.Recording{})
			continue
		}
		r := exchange.Recording{Columns: map[exchange.Column][]exchange.Figure{}, Buckets: make([][]uint64, q.Steps)}
		for column, most := range map[exchange.Column]float64{
			exchange.ColumnCPU: 1.8, exchange.ColumnMemory: 1, exchange.ColumnDisk: .5, exchange.ColumnMeasured: 2,
			exchange.ColumnRequests: 100, exchange.ColumnErrors: 2, exchange.Column2xx: 90, exchange.Column3xx: 3, exchange.Column4xx: 5, exchange.Column5xx: 2,
			exchange.ColumnInFlight: 10, exchange.ColumnQueued: 4, exchange.ColumnReady: 2, exchange.ColumnWanted: 2,
			traffic.ColumnMemoryBytes: 1 << 30,
			exchange.ColumnReceived:   1 << 20, exchange.ColumnSent: 2 << 20, exchange.ColumnNetworkErrors: 0,
			exchange.ColumnCPUPressure: .1, exchange.ColumnMemoryPressure: 0, exchange.ColumnIOPressure: .3,
		} {
			figures := make([]exchange.Figure, q.Steps)
			for n := range figures {
				at := q.From.Add(time.Duration(n) * q.Step)
				figures[n] = exchange.Figure(most * (.75 + .25*math.Sin(2*math.Pi*at.Sub(Epoch()).Hours())))
				if column == exchange.ColumnMeasured || column == exchange.ColumnReady || column == exchange.ColumnWanted {
					figures[n] = exchange.Figure(most)
				}
				if at.Before(Epoch().Truncate(24 * time.Hour)) {
					figures[n] = exchange.Unknown()
				}
			}
			r.Columns[column] = figures
		}
		for n := range r.Buckets {
			r.Buckets[n] = []uint64{0, 0, 0, 10, 50, 30, 8, 2}
		}
		out.Subjects = append(out.Subjects, r)
	}
	return out, nil
}

// Decided implements api.Backend. For any time from Epoch on, it returns a
// decision made just after the backend scaled out.
func (b *Backend) Decided(_ context.Context, q exchange.DecidedQuery) (*exchange.Decided, map[string]string, error) {
	c, _ := b.Current()
	s := c.For(q.Service).Spec.Services[q.Service]
	if s.Autoscale == nil || q.To.Before(Epoch()) {
		return nil, nil, nil
	}
	return &exchange.Decided{Decision: ExampleDecision(q.To, 4, .55), Policy: *s.Autoscale, Turns: []capacity.Turn{{Metric: "cpu", Grows: .71, Shrinks: .29}}}, nil, nil
}

// Replay implements api.Backend. It reports one decision per minute since the
// start of the day of Epoch. The decision made one hour before Epoch replays
// differently.
func (b *Backend) Replay(_ context.Context, q exchange.DecidedQuery) (exchange.Replayed, error) {
	out := exchange.Replayed{}
	for at := q.From.Truncate(time.Minute); at.Before(q.To); at = at.Add(time.Minute) {
		if at.Before(Epoch().Truncate(24 * time.Hour)) {
			continue
		}
		if out.Decisions == 0 {
			out.Oldest = at
		}
		out.Decisions++
		out.Newest = at
		if at.Equal(Epoch().Add(-time.Hour)) {
			out.Different, out.First = 1, &exchange.Difference{Recorded: ExampleDecision(at, 4, .55), Now: ExampleGrowth(at)}
		}
	}
	return out, nil
}
