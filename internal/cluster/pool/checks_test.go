package pool

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/state"
)

// site has the permanent hosts a and b, and the machine m. The leader is a.
type site struct {
	state.Cluster
	hosts map[string]Checker
	// broken is the one action that fails, such as "m ping" or "a dial 10.0.0.3:7947".
	broken    string
	listening map[string]bool
	tried     []string
}

type fakeEngine struct {
	*site
	host string
}

func (e fakeEngine) do(action string) error {
	if e.broken == e.host+" "+action {
		return errors.New("injected")
	}
	return nil
}

func (e fakeEngine) TryImage(_ context.Context, image string) error {
	e.tried = append(e.tried, e.host+" "+image)
	return e.do("create")
}

func (e fakeEngine) Listen(_ context.Context, gateway netip.AddrPort, use func(netip.AddrPort)) error {
	if err := e.do("listen"); err != nil {
		return err
	}
	instance := netip.AddrPortFrom(gateway.Addr(), 32700)
	e.listening = map[string]bool{gateway.String(): true, instance.String(): true}
	use(instance)
	e.listening = nil
	return nil
}

func newSite(broken string) *site {
	s := &site{Cluster: state.New(), hosts: map[string]Checker{}, broken: broken}
	s.Machines = s.Machines.Put("m", state.Machine{Name: "m"})
	s.Spec.Services = map[string]state.Service{
		"db":     {Name: "db", Stateful: true, Container: state.Container{Image: "postgres"}},
		"web":    {Name: "web", Replicas: 2, Container: state.Container{Image: "web:pinned"}},
		"worker": {Name: "worker", Replicas: 1, Container: state.Container{Image: "worker"}},
	}
	for n, name := range []string{"a", "b", "m"} {
		ip, e := fmt.Sprint("10.0.0.", n+1), fakeEngine{s, name}
		s.Hosts = s.Hosts.Put(name, state.Host{Name: name, Address: ip, Peer: ip + ":7946"})
		s.hosts[ip+":7946"] = Checker{
			Name: name, Engine: e,
			Ping:  func(context.Context) error { return e.do("ping") },
			Fetch: func(context.Context, string) error { return e.do("fetch") },
			Dial: func(_ context.Context, address string) error {
				if _, daemon := s.hosts[address]; !daemon && !s.listening[address] {
					return errors.New("connection refused")
				}
				return e.do("dial " + address)
			},
			Call: func(ctx context.Context, address string, step peer.CheckStep) error {
				return s.hosts[address].Step(ctx, step)
			},
		}
	}
	return s
}

// rehearse returns the first check that fails with its error, or "".
func (s *site) rehearse(ctx context.Context) string {
	machine, _ := s.Hosts.Get("m")
	for _, check := range []state.MachineCheck{state.CheckDocker, state.CheckImage, state.CheckContainer, state.CheckPorts} {
		if _, err := s.hosts["10.0.0.1:7946"].Run(ctx, s.Cluster, machine, check); err != nil {
			return fmt.Sprint(check, ": ", err)
		}
	}
	return ""
}

func TestWorkingMachineTriesAnImageThatAPeakWouldUse(t *testing.T) {
	s := newSite("")
	if got := s.rehearse(t.Context()); got != "" || !slices.Equal(s.tried, []string{"m web:pinned"}) {
		t.Errorf("failure %q, images %q", got, s.tried)
	}
}

func TestEveryFaultFailsItsCheck(t *testing.T) {
	faults := map[string]string{
		"m ping":   "docker: injected; check the machine image's daemon.json",
		"m fetch":  "image: injected; check the machine's disk space",
		"m create": "image: injected",
		"m listen": "container: m cannot run a container",
		"b listen": "ports: b cannot run a container",
	}
	for _, path := range [][2]string{{"a", "10.0.0.3"}, {"b", "10.0.0.3"}, {"m", "10.0.0.1"}, {"m", "10.0.0.2"}} {
		for port, purpose := range map[string]string{"7946": "the cluster port", "7947": "connections", "32700": "one of the instance ports"} {
			from, to := path[0], path[1]+":"+port
			faults[from+" dial "+to] = "ports: " + from + " cannot connect to " + to + " (" + purpose
		}
	}
	for broken, want := range faults {
		synctest.Test(t, func(t *testing.T) {
			if got := newSite(broken).rehearse(t.Context()); !strings.HasPrefix(got, want) {
				t.Errorf("%s: got %q, want %q", broken, got, want)
			}
		})
	}
}

func TestImageOfAServiceThatIsConstrainedOffThePoolIsNotTried(t *testing.T) {
	s := newSite("")
	api := state.Service{Name: "api", Replicas: 2, Container: state.Container{Image: "api"}}
	api.Placement.Constraints = []state.Constraint{{Value: "a"}}
	s.Spec.Services[api.Name] = api
	if got := s.rehearse(t.Context()); got != "" || !slices.Equal(s.tried, []string{"m web:pinned"}) {
		t.Errorf("failure %q, images %q", got, s.tried)
	}
}
