package plan_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// placed returns a cluster with the given services and their networks, and
// instances written as "SERVICE HOST PHASE".
func placed(services map[string]string, instances ...string) state.Cluster {
	c := state.New()
	c.Spec.Services = map[string]state.Service{}
	for n, name := range []string{"a", "b", "c"} {
		ip := fmt.Sprintf("10.0.0.%d", n+1)
		c.Hosts = c.Hosts.Put(name, state.Host{Name: name, Address: ip, Peer: ip + ":7946", Format: state.Format})
	}
	for name, networks := range services {
		s := state.Service{Name: name}
		for network := range strings.FieldsSeq(networks) {
			a := state.Attachment{Network: network, Aliases: []string{name}}
			if network == "host" {
				a.Aliases = nil
			}
			s.Container.Networks = append(s.Container.Networks, a)
		}
		c.Spec.Services[name] = s
	}
	for n, text := range instances {
		words := strings.Fields(text)
		i := state.Instance{ID: fmt.Sprintf("%s-%d.1", words[0], n), Service: words[0], Host: words[1], Phase: state.Phase(words[2])}
		c.Instances = c.Instances.Put(i.ID, i)
	}
	return c
}

func with(c state.Cluster, change func(*state.Cluster)) state.Cluster {
	change(&c)
	return c
}

func TestLinks(t *testing.T) {
	shop := map[string]string{"web": "front data", "db": "data", "mail": "front"}
	for _, tc := range []struct {
		name string
		c    state.Cluster
		// want is "HOST needs SERVICE of INSTANCES".
		want []string
	}{
		{"all on one host", placed(shop, "web a ready", "db a ready"), nil},
		{"a service that only another host has", placed(shop, "web b ready", "db a ready"),
			[]string{"a needs web of web-0.1", "b needs db of db-1.1"}},
		{"before the one that needs it has started", placed(shop, "web b assigned", "db a ready"),
			[]string{"a needs web of ", "b needs db of db-1.1"}},
		{"without a common network", placed(shop, "mail b ready", "db a ready"), nil},
		{"the host's own network has no names", placed(map[string]string{"web": "host", "db": "host"}, "web b ready", "db a ready"), nil},
		{"a shared one while one is ready here", placed(shop, "mail a ready", "web a ready", "web b ready"),
			[]string{"a needs web of web-2.1", "b needs mail of mail-0.1"}},
		{"until one is ready here", placed(shop, "mail a ready", "web a starting", "web b ready"),
			[]string{"a needs web of web-2.1", "b needs mail of mail-0.1"}},
		{"all that are ready elsewhere", placed(shop, "mail a ready", "web b ready", "web c ready", "web c draining"),
			[]string{"a needs web of web-1.1 web-2.1", "b needs mail of mail-0.1", "c needs mail of mail-0.1"}},
		{"not one that is unhealthy", with(placed(shop, "mail a ready", "web b ready", "web c ready"), func(c *state.Cluster) {
			i, _ := c.Instances.Get("web-1.1")
			i.Unhealthy = "it does not answer"
			c.Instances = c.Instances.Put(i.ID, i)
		}), []string{"a needs web of web-2.1", "b needs mail of mail-0.1", "c needs mail of mail-0.1"}},
		{"one of a lost host where there is no other", with(placed(shop, "web b ready", "db a ready"), func(c *state.Cluster) {
			h, _ := c.Hosts.Get("a")
			h.Lost = time.Unix(1, 0)
			c.Hosts = c.Hosts.Put("a", h)
		}), []string{"a needs web of web-0.1", "b needs db of db-1.1"}},
		{"a database that starts again at home needs nothing there", with(placed(shop, "web a ready", "db a failed", "web b ready"), func(c *state.Cluster) {
			db := c.Spec.Services["db"]
			db.Stateful = true
			c.Spec.Services["db"] = db
			c.Homes = c.Homes.Put("db", state.Home{Service: "db", Host: "a"})
		}), []string{"a needs web of web-2.1", "b needs db of "}},
		{"a database keeps its name where it leaves, and finds others where it goes", moving(shop, "web a ready", "db a ready"),
			[]string{"a needs db of ", "b needs web of web-0.1"}},
		{"a job has no name", with(placed(shop, "web b ready", "db a ready"), func(c *state.Cluster) {
			db := c.Spec.Services["db"]
			db.Job = &state.Job{}
			c.Spec.Services["db"] = db
		}), []string{"a needs web of web-0.1"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			links := plan.Links(tc.c)
			var got []string
			for _, host := range []string{"a", "b", "c"} {
				for _, l := range links[host] {
					var ids []string
					for _, i := range l.Instances {
						ids = append(ids, i.ID)
					}
					got = append(got, fmt.Sprintf("%s needs %s of %s", host, l.Service, strings.Join(ids, " ")))
				}
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestAGatewayIsAtThePortAfterTheDaemons(t *testing.T) {
	for _, tc := range []struct {
		h    state.Host
		want string
	}{
		{state.Host{Peer: "10.0.0.1:7946", Address: "10.1.0.1"}, "10.1.0.1:7947"},
		{state.Host{Peer: "[fd00::1]:7946", Address: "fd00::1"}, "[fd00::1]:7947"},
		{state.Host{Address: "10.1.0.1"}, ""},
		{state.Host{Peer: "10.0.0.1:7946", Address: "127.0.0.1"}, ""},
		{state.Host{Peer: "10.0.0.1:65535", Address: "10.1.0.1"}, ""},
	} {
		at, ok := plan.Gateway(tc.h)
		if ok != (tc.want != "") || (ok && at.String() != tc.want) {
			t.Errorf("the gateway of %s and %s is at %v, %v, want %q", tc.h.Peer, tc.h.Address, at, ok, tc.want)
		}
	}
}

// moving returns a cluster whose database is moving from a to b.
func moving(services map[string]string, instances ...string) state.Cluster {
	return with(placed(services, instances...), func(c *state.Cluster) {
		db := c.Spec.Services["db"]
		db.Stateful = true
		c.Spec.Services["db"] = db
		c.Homes = c.Homes.Put("db", state.Home{Service: "db", Host: "a"})
		c.Scales = c.Scales.Put("db", state.Scale{Service: "db", Desired: 1})
		c.Tasks = c.Tasks.Put("db", state.Task{ID: "db.1", Kind: state.TaskMove, Service: "db", Host: "b", Source: "a"})
	})
}

func TestAGatewayOutlivesTheDatabaseBehindIt(t *testing.T) {
	shop := map[string]string{"web": "data", "db": "data"}
	moved := with(moving(shop, "web c ready"), func(c *state.Cluster) {
		c.Tasks = c.Tasks.Delete("db")
		c.Homes = c.Homes.Put("db", state.Home{Service: "db", Host: "b"})
	})
	for _, tc := range []struct {
		name string
		c    state.Cluster
		want map[string]string
	}{
		{"while its data moves, both hosts have one", moving(shop, "web c ready", "db a ready"), map[string]string{"a": "db", "b": "db", "c": "web"}},
		{"until it starts on the other host", moved, map[string]string{"b": "db"}},
	} {
		links := plan.Links(tc.c)
		for _, host := range []string{"a", "b", "c"} {
			if got := strings.Join(plan.Gated(tc.c, links, host), " "); got != tc.want[host] {
				t.Errorf("%s: through the gateway of %s others reach %q, want %q", tc.name, host, got, tc.want[host])
			}
		}
	}
}

func TestLinkHoldsClientsDuringRestart(t *testing.T) {
	shop := map[string]string{"web": "data", "db": "data"}
	failed := func(c *state.Cluster) {
		c.Failures = c.Failures.Put("db", state.FailureStreak{Service: "db", Count: 1})
	}
	ended := func(c *state.Cluster) { c.Tasks = c.Tasks.Delete("db") }
	for _, tc := range []struct {
		name string
		c    state.Cluster
		held bool
	}{
		{"while it serves", moving(shop, "web a ready", "db a ready"), false},
		{"while it stops", moving(shop, "web a ready", "db a draining"), true},
		{"while its data is copied, whatever failed before", with(moving(shop, "web a ready"), func(c *state.Cluster) {
			t, _ := c.Tasks.Get("db")
			t.Vacant = true
			c.Tasks = c.Tasks.Put("db", t)
			failed(c)
		}), true},
		{"while it starts", with(moving(shop, "web b ready", "db a starting"), ended), true},
		{"while it restarts after a failure", with(with(moving(shop, "web b ready", "db a starting"), ended), failed), false},
		{"while somebody has stopped it", with(with(moving(shop, "web b ready"), ended), func(c *state.Cluster) {
			c.Scales = c.Scales.Put("db", state.Scale{Service: "db", Desired: 1, Rest: &state.Rest{}})
		}), false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			found := false
			for _, links := range plan.Links(tc.c) {
				for _, l := range links {
					if l.Service == "db" {
						found = true
						if l.Held != tc.held {
							t.Errorf("clients wait: %v, want %v", l.Held, tc.held)
						}
					}
				}
			}
			if !found {
				t.Error("nobody needs the database")
			}
		})
	}
}

func TestLinkNeedsAreNotCircular(t *testing.T) {
	on := []state.Attachment{{Network: "data", Aliases: []string{"x"}}}
	spec := state.Spec{Services: map[string]state.Service{
		"web":    {Container: state.Container{Networks: on}, DependsOn: []state.Dependency{{Service: "api"}}},
		"api":    {Container: state.Container{Networks: on}},
		"db":     {Container: state.Container{Networks: on}, Database: &state.Database{}},
		"lonely": {},
	}}
	for pair, want := range map[string]bool{"web api": true, "api web": false, "api db": true, "db api": false, "lonely db": false, "api lonely": false} {
		service, other, _ := strings.Cut(pair, " ")
		if got := plan.Needs(spec, service, other); got != want {
			t.Errorf("%s needs %s: %v, want %v", service, other, got, want)
		}
	}
}
