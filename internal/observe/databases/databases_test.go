package databases

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

func TestConnectionsAreThoseOfInstances(t *testing.T) {
	c := state.New()
	c.Instances = c.Instances.Put("web-2.7", state.Instance{ID: "web-2.7", Service: "web", Name: "web-2"})
	got := clientsOf(c, []dump.Client{
		{Address: "172.18.0.3", State: "idle", Connections: 4}, {Address: "172.18.0.9", State: "idle", Connections: 9},
		{Address: "172.18.0.3", State: "active", Connections: 2}, {State: "active", Connections: 1}, {Address: "10.0.0.7", State: "idle", Connections: 3},
		{Address: "172.18.0.5", State: "idle", Connections: 2},
	}, map[string]string{"172.18.0.3": "web-2.7", "172.18.0.9": Relay, "172.18.0.5": LocalProxy, "172.18.0.8": "gone-1.3"})
	want := []exchange.DatabaseClient{
		{Address: "172.18.0.9", OtherHosts: true, Connections: 9, States: map[string]int{"idle": 9}},
		{Address: "172.18.0.3", Service: "web", Instance: "web-2", Connections: 6, States: map[string]int{"idle": 4, "active": 2}},
		{Address: "10.0.0.7", Connections: 3, States: map[string]int{"idle": 3}},
		{Address: "172.18.0.5", ThisHost: true, Connections: 2, States: map[string]int{"idle": 2}},
		{Connections: 1, States: map[string]int{"active": 1}},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestBoardKeepsLatestSamples(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	b := NewBoard(func() time.Time { return now })
	// The clock of the other host is an hour ahead.
	report := func(connections int) {
		theirs := now.Add(time.Hour)
		b.Report(exchange.Report{Host: "b", At: theirs, Databases: []exchange.Database{{Name: "db", Instance: "db-1", At: theirs, Connections: connections}}})
	}
	report(3)
	now = now.Add(interval)
	report(4)
	b.Report(exchange.Report{Host: "b", At: now})
	want := []exchange.Database{{Name: "db", Instance: "db-1", At: now, Connections: 4}}
	if diff := cmp.Diff(want, b.All()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	own := exchange.Database{Name: "db", Instance: "db-1", At: now, Connections: 5}
	if diff := cmp.Diff([]exchange.Database{own}, Merge(b.All(), []exchange.Database{own})); diff != "" {
		t.Errorf("what this host sees itself counts (-want +got):\n%s", diff)
	}
	now = now.Add(staleAfter + time.Second)
	if all := b.All(); len(all) > 0 {
		t.Errorf("%+v is too old", all)
	}
}
