package adoption

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// shop returns a cluster of one or more hosts whose spec has the services web
// and db.
func shop(t *testing.T, hosts int) state.Cluster {
	t.Helper()
	cmds := []state.Command{state.CreateCluster{ID: "c1"}}
	for n := range hosts {
		cmds = append(cmds, state.RegisterHost{Name: string(rune('a' + n)), Address: fmt.Sprintf("10.0.0.%d", n+1), CPUs: 4, Memory: 8 << 30, Format: state.Format})
	}
	cmds = append(cmds, state.SetSpec{Spec: state.Spec{Hash: "s1", Project: "shop", Services: map[string]state.Service{
		"web": {Name: "web", Hash: "w1", Replicas: 2, Container: state.Container{Image: "web"}, Ingress: &lbconfig.Ingress{Hosts: []string{"_"}, Port: 80}},
		"db":  {Name: "db", Hash: "d1", Replicas: 1, Stateful: true, Container: state.Container{Image: "db"}},
	}}})
	c, refused := state.Apply(state.New(), 1, state.Proposal{At: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Commands: cmds})
	if err := state.Refused(refused); err != nil {
		t.Fatal(err)
	}
	return c
}

// judged returns the candidate for a modified container of the shop's web or
// db.
func judged(t *testing.T, hosts int, service string, change func(*state.Service, *Foreign)) state.Candidate {
	t.Helper()
	c := shop(t, hosts)
	s := c.Spec.Services[service]
	s.Container.Networks = []state.Attachment{{Network: "shop_default"}}
	f := Foreign{
		ID: "f1", Name: "shop_" + service + "_1", Project: "shop", Service: service, Running: true, Restart: "always",
		Image: s.Container.Image, Networks: map[string]string{"shop_default": "172.18.0.2"},
		Own:       Settings{Environment: []string{"PATH=/bin"}, Command: []string{"serve"}, WorkingDir: "/"},
		FromImage: Settings{Environment: []string{"PATH=/bin"}, Command: []string{"serve"}, WorkingDir: "/"},
	}
	if service == "db" {
		s.Container.Mounts = []state.Mount{{Type: "volume", Source: "shop_data", Target: "/data"}}
		f.Mounts = []state.Mount{{Type: "volume", Source: "shop_data", Target: "/data"}}
	}
	change(&s, &f)
	host, _ := c.Hosts.Get("a")
	return Judge(c, host, s, f)
}

func TestAdoptionIngressAddress(t *testing.T) {
	published := func(ip, port string) func(*state.Service, *Foreign) {
		return func(_ *state.Service, f *Foreign) {
			f.Ports = []state.Port{{HostIP: "0.0.0.0", Published: "9999", Target: 81, Protocol: "tcp"}, {HostIP: ip, Published: port, Target: 80, Protocol: "tcp"}}
		}
	}
	for _, tc := range []struct {
		name         string
		hosts        int
		change       func(*state.Service, *Foreign)
		address, why string
	}{
		{"its own address", 1, func(*state.Service, *Foreign) {}, "172.18.0.2:80", ""},
		{"published everywhere", 1, published("0.0.0.0", "8080"), "10.0.0.1:8080", ""},
		{"published everywhere, IPv6", 1, published("::", "8080"), "10.0.0.1:8080", ""},
		{"published here", 1, published("127.0.0.1", "8080"), "127.0.0.1:8080", ""},
		{"published at an address", 2, published("10.0.0.1", "8080"), "10.0.0.1:8080", ""},
		{"the host's network", 2, func(_ *state.Service, f *Foreign) { f.Networks = map[string]string{"host": ""} }, "10.0.0.1:80", ""},
		{"no network", 1, func(_ *state.Service, f *Foreign) { f.Networks = nil }, "", "its port 80 is not published and it has no IP address"},
		{"only here, for others", 2, published("127.0.0.1", "8080"), "", "its port 80 is not published on an address that nginx on other hosts can reach"},
		{"not published, for others", 2, func(*state.Service, *Foreign) {}, "", "its port 80 is not published on an address that nginx on other hosts can reach"},
		{"no ingress", 2, func(s *state.Service, _ *Foreign) { s.Ingress = nil }, "", ""},
		{"another port", 1, func(s *state.Service, _ *Foreign) { s.Ingress = &lbconfig.Ingress{Port: 81} }, "172.18.0.2:81", ""},
	} {
		k := judged(t, tc.hosts, "web", tc.change)
		if k.Address != tc.address || k.Cannot != tc.why {
			t.Errorf("%s: at %q, %q; want %q, %q", tc.name, k.Address, k.Cannot, tc.address, tc.why)
		}
	}
}

func TestAdoptionObstacles(t *testing.T) {
	for _, tc := range []struct {
		want   string
		change func(*state.Service, *Foreign)
	}{
		{"", func(*state.Service, *Foreign) {}},
		{"it belongs to supervisord's cluster other", func(_ *state.Service, f *Foreign) { f.Cluster = "other" }},
		{"it is not running", func(_ *state.Service, f *Foreign) { f.Running = false }},
		{"it is paused", func(_ *state.Service, f *Foreign) { f.Busy = "paused" }},
		{"it was started with docker run --rm, so the engine removes it when it exits", func(_ *state.Service, f *Foreign) { f.AutoRemove = true }},
		{"its host does not meet node.hostname == b", func(s *state.Service, _ *Foreign) {
			s.Placement.Constraints = []state.Constraint{{Value: "b"}}
		}},
		{"its data at /data is blog_data, but the compose file specifies shop_data", func(_ *state.Service, f *Foreign) { f.Mounts[0].Source = "blog_data" }},
		{"its data at /data is its own, but the compose file specifies shop_data", func(_ *state.Service, f *Foreign) { f.Mounts = nil }},
	} {
		if k := judged(t, 1, "db", tc.change); k.Cannot != tc.want {
			t.Errorf("%q, want %q", k.Cannot, tc.want)
		}
	}
}

func TestAdoptionListsDifferencesFromFile(t *testing.T) {
	if k := judged(t, 1, "db", func(*state.Service, *Foreign) {}); len(k.Differences) > 0 {
		t.Errorf("the same: %q", k.Differences)
	}
	k := judged(t, 1, "db", func(s *state.Service, f *Foreign) {
		s.Container.Environment = []string{"SAME=1", "MISSING=secret", "OTHER=secret"}
		s.Container.Ports = []state.Port{{Published: "5432", Target: 5432, Protocol: "tcp"}}
		s.Container.Networks = []state.Attachment{{Network: "shop_default"}, {Network: "shop_back"}}
		s.Container.Resources = state.Resources{CPULimit: 1.5, MemoryLimit: 64 << 20}
		s.Container.Mounts = append(s.Container.Mounts, state.Mount{Type: "bind", Source: "/etc/db", Target: "/etc/db", ReadOnly: true})
		f.Image = "db:old"
		f.Own.Environment = []string{"PATH=/bin", "SAME=1", "OTHER=another secret", "MORE=secret"}
		f.Own.Command, f.Own.Entrypoint, f.Own.User = []string{"serve", "--password=secret"}, []string{"/x"}, "root"
		f.Ports = []state.Port{{HostIP: "0.0.0.0", Published: "15432", Target: 5432, Protocol: "tcp"}, {HostIP: "::", Published: "15432", Target: 5432, Protocol: "tcp"}}
		f.Networks = map[string]string{"shop_default": "172.18.0.2", "bridge": "172.17.0.2"}
		f.Mounts = append(f.Mounts, state.Mount{Type: "volume", Source: "4f3a", Target: "/anonymous"})
		f.CPULimit = 1
	})
	want := []string{
		"image db:old, the file specifies db",
		"without the variables MISSING", "a different value for OTHER", "the file does not set MORE",
		"a different command", "a different entrypoint", `user "root", the file specifies ""`,
		"nothing is mounted at /etc/db", "the file does not mount 4f3a at /anonymous",
		"without network shop_back", "network bridge is not in the file",
		"without published port 5432→5432/tcp", "published port 15432→5432/tcp is not in the file",
		"1 CPUs, the file specifies 1.5 CPUs", "no limit of memory, the file specifies 64 MiB",
	}
	if diff := cmp.Diff(want, k.Differences); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
