package plan_test

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// poolWorld runs a round every second, and stands in for the provider, the hosts and the clients. The
// permanent host has 4 cores and 8 GiB.
type poolWorld struct {
	*world
	pool state.HostPool
	// machine describes the hosts that join.
	machine state.RegisterHost
	// boot, start and stop are the times for a machine to join, and for an instance to serve and to leave.
	boot, start, stop time.Duration
	// load maps service name to the cores that its clients need. other is the remaining usage of host a.
	load  map[string]float64
	other float64
	// edit changes the input of each round. It may be nil.
	edit func(*plan.View)

	frames map[string][]autoscale.Frame
	last   plan.Result
	use    map[string]plan.HostUse
	// changes lists the pool's commands with their reasons, and placed counts the placements.
	changes []string
	placed  int
	// overloaded counts the seconds in which the instances could not serve the load, and hostsShort
	// counts the part in which a full host was involved.
	overloaded, hostsShort int
}

func newPoolWorld(t testing.TB, pool state.HostPool, services ...state.Service) *poolWorld {
	pool.Exec, pool.JoinWithin, pool.RemoveAfter = []string{"pool"}, time.Hour, cmp.Or(pool.RemoveAfter, time.Minute)
	w := &poolWorld{
		world: newWorld(t), pool: pool, boot: 10 * time.Second, load: map[string]float64{}, frames: map[string][]autoscale.Frame{},
		machine: state.RegisterHost{Address: "10.0.0.2", CPUs: 4, Memory: 8 << 30, Labels: pool.Labels, Format: state.Format},
	}
	w.must(state.OpenCluster{Authority: state.Authority{Cert: "c", Key: "k"}})
	w.deploy(services...)
	return w
}

// poolService returns a service whose instances have one core and the given GiB of memory.
func poolService(name string, replicas int, memory int64) state.Service {
	s := state.Service{Name: name, Hash: "v1", Replicas: replicas}
	s.Container = state.Container{Image: name, Resources: state.Resources{CPULimit: 1, MemoryLimit: memory << 30}}
	return s
}

func elastic(s state.Service, most int) state.Service {
	policy := autoscale.Policy{Min: s.Replicas, Max: most}.WithDefaults()
	s.Autoscale = &policy
	return s
}

// next returns the active spec with w.pool and the given services.
func (w *poolWorld) next(services ...state.Service) state.Spec {
	s := state.Spec{Hash: fmt.Sprint(w.Index), Services: map[string]state.Service{}, HostPool: new(w.pool)}
	maps.Copy(s.Services, w.Spec.Services)
	for _, service := range services {
		s.Services[service.Name] = service
	}
	return s
}

func (w *poolWorld) deploy(services ...state.Service) {
	w.t.Helper()
	w.must(state.SetSpec{Spec: w.next(services...), Base: w.Spec.Revision, By: "a test"})
}

func (w *poolWorld) run(seconds int) {
	w.t.Helper()
	for range seconds {
		w.now = w.now.Add(time.Second)
		w.actForProvider()
		w.actForHosts()
		v := w.measure()
		if w.edit != nil {
			w.edit(&v)
		}
		w.last = plan.Round(v)
		for _, s := range w.last.Steps {
			declared(w.t, s)
			w.must(s.Command)
			switch s.Command.(type) {
			case state.RequestMachine:
				w.changes = append(w.changes, "request "+s.Why)
			case state.DrainMachine:
				w.changes = append(w.changes, "drain "+s.Why)
			case state.ResumeMachine:
				w.changes = append(w.changes, "resume "+s.Why)
			case state.DeleteMachine:
				w.changes = append(w.changes, "delete "+s.Why)
			case state.Place:
				w.placed++
			}
		}
	}
}

func (w *poolWorld) actForProvider() {
	for name, m := range w.Machines.All() {
		switch {
		case m.Phase == state.MachineDeleting:
			w.must(state.ForgetMachine{Name: name})
		case m.Ordered.IsZero():
			w.must(state.OrderMachine{Name: name, Revision: w.Spec.Revision, Token: name, Hash: "h"}, state.ConfirmMachine{Name: name})
		case m.Phase == state.MachineRequested && w.now.Sub(m.Ordered) >= w.boot:
			w.machine.Name, w.machine.Server = name, name
			w.must(state.Admit{Token: name, Host: name, Server: name, Serial: name, Expires: w.now.Add(time.Hour)}, w.machine)
		case w.MachineDrained(m) && !m.Keep:
			w.must(state.DeleteMachine{Name: name})
		}
	}
}

func (w *poolWorld) actForHosts() {
	before := w.Index
	for id, i := range w.Instances.All() {
		switch age := w.now.Sub(i.PhaseAt); {
		case w.OnLostHost(i):
		case i.Phase == state.Assigned && age >= w.start:
			w.must(state.Observe{ID: id, Phase: state.Ready, Container: id})
		case i.Parking && i.Phase == state.Draining, i.Role == state.RoleSpare && i.Phase == state.Ready:
			w.park()
		case (i.Phase == state.Draining || i.Phase == state.Failed) && age >= w.stop:
			w.must(state.Gone{ID: id})
		}
	}
	if w.Index != before || w.Rollout.Active() {
		w.must(w.routes(w.Index + 1)...)
	}
}

// measure spreads each service's load evenly over its ready instances. A full host slows all of its instances.
func (w *poolWorld) measure() plan.View {
	const requestsPerCore, latency = 100, 0.01
	ready, needed := map[string][]state.Instance{}, map[string]float64{"a": w.other}
	for i := range w.Instances.Values() {
		if i.Phase == state.Ready {
			ready[i.Service] = append(ready[i.Service], i)
		}
	}
	names := slices.Sorted(maps.Keys(ready))
	share := func(name string) float64 {
		return min(w.For(name).Spec.Services[name].Container.Resources.CPULimit, w.load[name]/float64(len(ready[name])))
	}
	for _, name := range names {
		for _, i := range ready[name] {
			needed[i.Host] += share(name)
		}
	}
	w.use = map[string]plan.HostUse{}
	for name, h := range w.Hosts.All() {
		w.use[name] = plan.HostUse{CPU: min(1, needed[name]/h.CPUs)}
	}
	v := plan.View{
		Now: w.now, Cluster: w.Cluster, Hosts: w.use, Samples: map[string]autoscale.Sample{}, PoolHistory: w.last.NextPoolHistory,
		PreviewHistory: w.last.NextPreviewHistory,
		Frames:         func(name string) []autoscale.Frame { return w.frames[name] }, TimeToServe: map[string]time.Duration{},
	}
	for _, name := range names {
		served, full := 0., false
		for _, i := range ready[name] {
			h, _ := w.Hosts.Get(i.Host)
			cores, use := share(name)/max(1, needed[i.Host]/h.CPUs), w.use[i.Host]
			use.Instances += cores / h.CPUs
			v.Samples[i.ID], w.use[i.Host] = autoscale.Sample{At: w.now, CPUCores: cores}, use
			served, full = served+cores, full || use.CPU >= 1
		}
		if served < w.load[name]-1e-6 {
			if w.overloaded++; full {
				w.hostsShort++
			}
		}
		f := autoscale.Frame{At: w.now, Counted: len(ready[name]), CPUs: w.For(name).Spec.Services[name].Container.Resources.CPULimit}
		f.Use[autoscale.CPU], f.Use[autoscale.Requests] = served/float64(f.Counted)/f.CPUs, w.load[name]*requestsPerCore
		f.Use[autoscale.InFlight] = (w.load[name]*latency + max(0, w.load[name]-served)) * requestsPerCore
		w.frames[name], v.TimeToServe[name] = append(w.frames[name], f), w.start+time.Second
	}
	return v
}

// expect checks the latest reason, the number of machines, and the changes since the previous call.
func (w *poolWorld) expect(reason plan.PoolReason, machines int, changes ...string) {
	w.t.Helper()
	if w.last.Pool.Reason != reason || w.Machines.Len() != machines || !slices.Equal(w.changes, changes) {
		w.t.Fatalf("got %d machines after %q, want %d after %q and reason %s\ndecision: %+v\nhosts: %v\npending: %v",
			w.Machines.Len(), w.changes, machines, changes, reason, *w.last.Pool, w.use, w.last.Pending)
	}
	w.changes = nil
}

func (w *poolWorld) firstMachine() state.Machine { return slices.Collect(w.Machines.Values())[0] }

// serving returns the number of a service's ready instances, and how many of them are on pool hosts.
func (w *poolWorld) serving(service string) (all, pooled int) {
	for i := range w.Of(service) {
		if i.Phase == state.Ready {
			if all++; w.InPool(i.Host) {
				pooled++
			}
		}
	}
	return all, pooled
}

func (w *poolWorld) expectServing(service string, all, pooled int) {
	w.t.Helper()
	if gotAll, gotPooled := w.serving(service); gotAll != all || gotPooled != pooled {
		w.t.Fatalf("%s has %d ready, %d in the pool; want %d and %d (%v)", service, gotAll, gotPooled, all, pooled, w.last.Pending)
	}
}
