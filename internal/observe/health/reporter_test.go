package health

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

type fixed state.Cluster

func (f fixed) Current() (state.Cluster, <-chan struct{}) { return state.Cluster(f), nil }
func (f fixed) Now() time.Time                            { return f.Time }

func TestAHostChecksItsOwnDatabases(t *testing.T) {
	c := state.New()
	c.Spec.Services = map[string]state.Service{"db": {Name: "db", Database: &state.Database{}}}
	for name, host := range map[string]string{"db-1": "a", "db-2": "b"} {
		c.Instances = c.Instances.Put(name, state.Instance{ID: name, Name: name, Service: "db", Host: host, Phase: state.Ready})
	}
	checks := NewReporter(Options{Host: "b", Cluster: fixed(c)}).databases()
	if len(checks) != 1 || checks[0].name != "database:db-2" {
		t.Errorf("it checks %d databases, want db-2", len(checks))
	}
}

// TestHealthReportRetention adds a report every three seconds for two hours, with
// one brief failure.
func TestHealthReportRetention(t *testing.T) {
	begin := time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	var all []exchange.HealthReport
	const wrongFrom, wrongTo = 6600, 6630
	for s := 0; s < 7200; s += 3 {
		status := exchange.Healthy
		if s >= wrongFrom && s < wrongTo {
			status = exchange.Unhealthy
		}
		all = keep(all, exchange.HealthReport{At: begin.Add(time.Duration(s) * time.Second), Components: []exchange.Component{{Name: "nginx", Status: status}}})
	}
	if len(all) != maxReports || all[0].At.After(begin.Add(time.Hour)) || !all[len(all)-1].At.Equal(begin.Add(7197*time.Second)) {
		t.Errorf("%d reports from %s to %s", len(all), all[0].At, all[len(all)-1].At)
	}
	var first, last time.Time
	for _, r := range all {
		if r.Components[0].Status != exchange.Healthy {
			if first.IsZero() {
				first = r.At
			}
			last = r.At
		}
	}
	if !first.Equal(begin.Add(wrongFrom*time.Second)) || !last.Equal(begin.Add((wrongTo-3)*time.Second)) {
		t.Errorf("it was wrong from %s to %s", first, last)
	}
}
