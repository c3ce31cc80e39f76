package problems_test

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// The second chain is healthy, but the WAL before its base backup is not archived.
func TestLostReceiverIsAProblemWhileItsChainIsOpen(t *testing.T) {
	c, now := state.New(), time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	c.Spec.Services = map[string]state.Service{"db": {Name: "db", Backup: &state.Backup{Continuous: &state.Continuous{}}}}
	c.Hosts = c.Hosts.Put("a", state.Host{Name: "a", Format: state.Format}).Put("b", state.Host{Name: "b", Lost: now.Add(-time.Hour), Format: state.Format})
	c.Instances = c.Instances.Put("db-1.1", state.Instance{ID: "db-1.1", Service: "db", Host: "a", Phase: state.Ready})
	second := state.Chain{Receiver: "a", Copies: []state.ChainCopy{{Target: "s3://b", Until: now}}, Bases: []state.BaseBackup{{Ended: now}}}
	for closed, want := range map[time.Time]bool{{}: true, now: false} {
		c.Archives = c.Archives.Put("db", state.Archive{Service: "db", Chains: []state.Chain{{Receiver: "b", Closed: closed}, second}})
		if p, found := (problems.View{Cluster: c, Now: now}).ContinuousBackup("db"); found != want || strings.Contains(p.Summary, "host b is lost") != want {
			t.Errorf("with the first chain closed at %s, the problem is %+v", closed, p)
		}
	}
}
