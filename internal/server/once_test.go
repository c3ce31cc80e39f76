package server

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/session"
	"github.com/supervisord/supervisord/internal/state"
)

func TestHostForOnce(t *testing.T) {
	c := state.New()
	for _, h := range []state.Host{{Name: "a"}, {Name: "b"}, {Name: "c"}, {Name: "gone", Lost: time.Unix(1, 0)}} {
		c.Hosts = c.Hosts.Put(h.Name, h)
	}
	c.Spec.Services = map[string]state.Service{
		"web": {Name: "web"}, "tool": {Name: "tool"}, "client": {Name: "client", DependsOn: []state.Dependency{{Service: "web"}}},
		"db": {Name: "db", Stateful: true}, "new": {Name: "new", Stateful: true}, "stranded": {Name: "stranded", Stateful: true},
		"picky": {Name: "picky", Placement: state.Placement{Constraints: []state.Constraint{{Value: "none"}}}},
	}
	c.Homes = c.Homes.Put("db", state.Home{Service: "db", Host: "a"}).Put("stranded", state.Home{Service: "stranded", Host: "gone"})
	id := state.InstanceID("web", 1, 1)
	c.Instances = c.Instances.Put(id, state.Instance{ID: id, Service: "web", Host: "c", Phase: state.Ready})
	for order, want := range map[string]string{
		"web": "on c", "client": "on c", "tool": "on b", "db": "on a", "web a": "on a",
		"db b": "the data of db is on a", "new": "has no data yet", "stranded": "host gone is lost", "picky": "no host is eligible",
		"web x": "not part of the cluster", "x": "not found",
	} {
		service, host, _ := strings.Cut(order, " ")
		got, err := hostForOnce(c, session.Once{Service: service, Host: host, Command: session.Command{Argv: []string{"sh"}}}, "b")
		if got = "on " + got; err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", order, got, want)
		}
	}
}
