package forecast

import (
	"context"
	"io"
	"log/slog"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/state"
)

// fortnight is a fake history. Services need ten instances in the hour after
// the current time of day and two otherwise, and the hosts' CPU usage grows
// every day.
type fortnight struct{}

func (fortnight) Recorded(_ context.Context, q exchange.RecordedQuery) (exchange.Recorded, error) {
	var out exchange.Recorded
	perDay := int(24 * time.Hour / q.Step)
	for _, s := range q.Subjects {
		columns := map[exchange.Column][]exchange.Figure{}
		for n := range q.Steps {
			cpu := .2 + .03*float64(n/perDay)
			if s.Kind == exchange.OfService {
				if cpu = 1.2; n%perDay < perDay/24 {
					cpu = 6.4
				}
			}
			columns[exchange.ColumnCPU] = append(columns[exchange.ColumnCPU], exchange.Figure(cpu))
			for _, c := range []exchange.Column{exchange.ColumnMemory, exchange.ColumnMeasured, exchange.ColumnReady} {
				columns[c] = append(columns[c], 10)
			}
		}
		out.Subjects = append(out.Subjects, exchange.Recording{Columns: columns})
	}
	return out, nil
}

func TestLoadForecastFromEarlierDays(t *testing.T) {
	cluster := replicatest.New(t)
	cluster.Must(t, state.RegisterHost{Name: "a", Server: "a", CPUs: 4, Format: state.Format})
	services := map[string]state.Service{}
	for _, name := range []string{"fast", "slow", "unknown"} {
		services[name] = state.Service{Name: name, Hash: "1", Autoscale: &autoscale.Policy{Min: 1, Max: 20}, Container: state.Container{Image: "a"}}
	}
	cluster.Must(t, state.SetSpec{Spec: state.Spec{Hash: "1", Services: services}})
	d := Days{
		Cluster: cluster, History: fortnight{}, Log: slog.New(slog.NewTextHandler(io.Discard, nil)),
		Decisions: func() map[string]autoscale.Decision {
			return map[string]autoscale.Decision{"fast": {TimeToServe: 2 * time.Second}, "slow": {TimeToServe: 90 * time.Second}}
		},
	}
	o, err := d.look(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, ahead := o.Needed["fast"]; ahead || o.Needed["slow"] != 10 || o.Needed["unknown"] != 10 {
		t.Errorf("needed: %v", o.Needed)
	}
	if days := o.FullAt.Sub(cluster.Now()).Hours() / 24; days < 8 || days > 12 {
		t.Errorf("the hosts are full in %.1f days", days)
	}

	c, _ := cluster.Current()
	pool := &state.HostPool{Max: 3, Exec: []string{"pool"}}
	cluster.Must(t, state.SetSpec{Spec: state.Spec{Hash: "2", Services: services, HostPool: pool}, Base: c.Spec.Revision})
	if o, err = d.look(t.Context()); err != nil || !o.FullAt.IsZero() {
		t.Fatalf("with a host pool: full at %v, error %v", o.FullAt, err)
	}
	d.found.set(o)
	for after, want := range map[time.Duration]int{0: 6, 59 * time.Minute: 6, time.Hour: 1, 3 * time.Hour: 0} {
		if got := d.Expected("fast", o.start.Add(after), o.start.Add(after+2*time.Minute)); int(got) != want {
			t.Errorf("expected load after %s = %.1f, want about %d", after, got, want)
		}
	}
}
