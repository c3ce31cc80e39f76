package agent_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

func TestSitesServeWhatIsReady(t *testing.T) {
	h := begin(t)
	h.do(state.RegisterHost{Name: "b", Address: "10.0.0.2", CPUs: 4, Memory: 8 << 30, Format: state.Format})
	h.instance("web", 3, state.Ready)
	h.instance("web", 1, state.Ready)
	h.instance("web", 2, state.Starting)
	h.instance("web", 4, state.Draining)
	h.instance("web", 5, state.Failed)
	h.instance("web", 6, state.Assigned)
	h.instance("worker", 1, state.Ready)
	h.do(state.Place{Service: "web", Slot: 10, Host: "b", Revision: "w1"})
	h.do(state.Observe{ID: state.InstanceID("web", 10, h.Index), Phase: state.Ready, Container: "x", Address: "10.0.0.2:4000"})

	want := lbconfig.Config{
		Generation: h.Index, Listen: []string{"80"}, Status: "127.0.0.1:9371",
		Sites: []lbconfig.Site{{Service: "web", Ingress: *shop().Services["web"].Ingress, Servers: []lbconfig.Server{
			{Instance: "web-1", Address: "10.0.0.1:4001", Definition: "w1"},
			{Instance: "web-10", Address: "10.0.0.2:4000", Definition: "w1"},
			{Instance: "web-3", Address: "10.0.0.1:4003", Definition: "w1"},
		}}},
	}
	got, next := agent.Sites(h.Cluster, []string{"80"}, "127.0.0.1:9371", h.Time)
	if !next.IsZero() {
		t.Errorf("it changes with time at %s", next)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestASiteWithoutInstancesIsThereAllTheSame(t *testing.T) {
	h := begin(t)
	got, _ := agent.Sites(h.Cluster, []string{"80"}, "", h.Time)
	if len(got.Sites) != 1 || got.Sites[0].Service != "web" || len(got.Sites[0].Servers) != 0 {
		t.Errorf("got %+v, want the site of web without servers", got.Sites)
	}
}

func TestTheSiteOfAStoppedServiceIsClosed(t *testing.T) {
	h := begin(t)
	h.do(state.StopService{Service: "web", By: "ann"})
	if got, _ := agent.Sites(h.Cluster, []string{"80"}, "", h.Time); !got.Sites[0].Closed {
		t.Errorf("got %+v, want a closed site", got.Sites)
	}
	h.do(state.StartService{Service: "web", By: "ann"})
	if got, _ := agent.Sites(h.Cluster, []string{"80"}, "", h.Time); got.Sites[0].Closed {
		t.Errorf("got %+v, want an open site", got.Sites)
	}
}

func TestListenAddressesComeFromComposeFile(t *testing.T) {
	h := begin(t)
	spec := shop()
	spec.Hash, spec.Nginx.Listen = "s2", []string{"8080", "[::]:8080"}
	h.do(state.SetSpec{Spec: spec, Base: 1})
	got, _ := agent.Sites(h.Cluster, []string{"80"}, "", h.Time)
	if diff := cmp.Diff(spec.Nginx.Listen, got.Listen); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
func TestSitesHideTheListOfEveryInstance(t *testing.T) {
	revision := func(hash, path string) state.Spec {
		in := &lbconfig.Ingress{Hosts: []string{"app.test"}}
		if path != "" {
			in.Domains = &lbconfig.Domains{Path: path}
		}
		return state.Spec{Services: map[string]state.Service{"web": {Name: "web", Hash: hash, Ingress: in}}}
	}
	// The instance has the definition "a".
	for name, tc := range map[string]struct {
		revisions []state.Spec
		want      []string
	}{
		"removed":            {[]state.Spec{revision("a", "/old"), revision("b", "")}, []string{"/old"}},
		"moved":              {[]state.Spec{revision("a", "/old"), revision("b", "/new")}, []string{"/old"}},
		"added and removed":  {[]state.Spec{revision("a", ""), revision("a", "/old"), revision("b", "")}, []string{"/old"}},
		"unchanged":          {[]state.Spec{revision("a", "/old"), revision("b", "/old")}, nil},
		"only the key":       {[]state.Spec{revision("a", "/old"), revision("a", "")}, nil},
		"instances replaced": {[]state.Spec{revision("b", "/old"), revision("a", "")}, nil},
	} {
		c := state.New()
		for n, spec := range tc.revisions {
			c.Spec, c.Releases = spec, c.Releases.Put(state.ReleaseKey(uint64(n+1)), state.Release{Spec: spec})
		}
		c.Instances = c.Instances.Put("web-1.1", state.Instance{ID: "web-1.1", Service: "web", Revision: "a", Phase: state.Draining})
		got, _ := agent.Sites(c, nil, "", time.Time{})
		if diff := cmp.Diff(tc.want, got.Sites[0].Hidden); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}

	c := state.New()
	c.Spec, c.Canary.Spec = revision("a", ""), revision("b", "/new")
	c.Canary.State = state.CanaryServing
	c.Instances = c.Instances.Put("web-2.1", state.Instance{
		ID: "web-2.1", Service: "web", Revision: "b", Role: state.RoleCanary, Phase: state.Starting,
	})
	if got, _ := agent.Sites(c, nil, "", time.Time{}); !cmp.Equal(got.Sites[0].Hidden, []string{"/new"}) {
		t.Errorf("with a canary, the hidden paths are %q", got.Sites[0].Hidden)
	}
}

func TestEverySiteOfTheProjectHidesTheList(t *testing.T) {
	c := state.New()
	c.Spec.Services = map[string]state.Service{
		"api": {Name: "api", Ingress: &lbconfig.Ingress{}},
		"web": {Name: "web", Ingress: &lbconfig.Ingress{Domains: &lbconfig.Domains{Path: "/list"}}},
	}
	if got, _ := agent.Sites(c, nil, "", time.Time{}); !cmp.Equal(got.Sites[0].Hidden, []string{"/list"}) {
		t.Errorf("%s hides %q", got.Sites[0].Service, got.Sites[0].Hidden)
	}
}
