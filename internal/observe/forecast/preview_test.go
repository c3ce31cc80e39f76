package forecast

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/wording"
)

// record is a fake history with a constant load over a given period.
type record struct {
	since time.Duration
	err   error
}

func (r record) Recorded(_ context.Context, q exchange.RecordedQuery) (exchange.Recorded, error) {
	columns := map[exchange.Column][]exchange.Figure{}
	for c, figure := range map[exchange.Column]exchange.Figure{
		exchange.ColumnCPU: 2, exchange.ColumnMemory: 1, exchange.ColumnMeasured: 4, exchange.ColumnReady: 4, exchange.ColumnRequests: 100,
	} {
		columns[c] = slices.Repeat([]exchange.Figure{exchange.Unknown()}, q.Steps)
		for n := max(0, q.Steps-int(r.since/q.Step)); n < q.Steps; n++ {
			columns[c][n] = figure
		}
	}
	return exchange.Recorded{Subjects: []exchange.Recording{{Columns: columns}}}, r.err
}

func scaled(hash string, above float64, image string) state.SetSpec {
	policy := &autoscale.Policy{Min: 1, Max: 20, Bands: autoscale.Bands{autoscale.CPU: {Above: above, Below: above / 2}}}
	return state.SetSpec{Spec: state.Spec{Hash: hash, Services: map[string]state.Service{
		"web": {Name: "web", Hash: image, Autoscale: policy, Container: state.Container{Image: image}},
	}}}
}

func TestPreviewOfScalingSettings(t *testing.T) {
	for _, tc := range []struct {
		name   string
		record record
		edit   state.SetSpec
		want   string
	}{
		{"other thresholds", record{since: 2 * time.Hour}, scaled("2", 0.3, "a"), "with the load of the last 2h, the new settings of web would have used "},
		{"another image", record{since: 2 * time.Hour}, scaled("2", 0.8, "b"), ""},
		{"too little is recorded", record{since: 30 * time.Minute}, scaled("2", 0.3, "a"), ""},
		{"the record cannot be read", record{since: 2 * time.Hour, err: errors.New("disk")}, scaled("2", 0.3, "a"), ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := replicatest.New(t, "a")
				cluster.Must(t, scaled("1", 0.8, "a"))
				p := Previewer{
					Cluster: cluster, History: tc.record, Log: slog.New(slog.NewTextHandler(io.Discard, nil)),
					Decisions: func() map[string]autoscale.Decision { return nil },
				}
				ctx, cancel := context.WithCancel(t.Context())
				ended := make(chan error)
				go func() { ended <- p.Lead(ctx) }()
				synctest.Wait()
				tc.edit.Base = 1
				cluster.Must(t, tc.edit)
				synctest.Wait()
				var said []string
				c, _ := cluster.Current()
				for e := range c.Events.Values() {
					if e.Kind == state.EventScalingPreviewed {
						said = append(said, wording.Event(e))
					}
				}
				if (tc.want == "" && len(said) > 0) || (tc.want != "" && (len(said) != 1 || !strings.HasPrefix(said[0], tc.want))) {
					t.Errorf("%q, want %q", said, tc.want)
				}
				cancel()
				if err := <-ended; !errors.Is(err, context.Canceled) {
					t.Error(err)
				}
			})
		})
	}
}
