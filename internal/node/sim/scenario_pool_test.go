package sim

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/pool"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/raftstore/pki"
)

const (
	simPoolMax = 3
	// simBilling is short enough for a scenario to span several periods.
	simBilling = 2 * time.Minute
	keyPool    = "x-supervisor.host_pool"
	// quietRate fits on the permanent hosts.
	quietRate = 5
)

// TestSimPool takes a cluster with a host pool through a peak, with failing provider calls, lost pool
// hosts, elections and releases. The invariants of TestSimGenerated apply too.
func TestSimPool(t *testing.T) {
	testenv.CI(t)
	seeds := seedsToRun(10, 40)
	if *simSeed < 0 {
		// A run takes as long as many runs of the other simulations.
		seeds = seeds[:len(seeds)/10]
	}
	testenv.OnRequest(t, len(seeds) > 0, "-sim.runs=10")
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inParallel(t)
			sc := poolScenario(uint64(seed))
			o := play(t, sc, isDecisive)
			t.Log(o.took, "of virtual time reached", slices.Sorted(maps.Keys(o.reached)))
			if len(o.violations) > 0 {
				t.Errorf("%s\n%s\nThe end of the trace:%s", o.violations[0], sc, o.violations[0].history())
			}
		})
	}
}

func poolScenario(seed uint64) scenario {
	g := &generator{random: rand.New(rand.NewPCG(seed, 3))}
	k := composeKeys{
		keyPool + ".max": fmt.Sprint(simPoolMax), keyPool + ".exec": "[/usr/local/bin/pool]",
		keyPool + ".join_within": "1m", keyPool + ".remove_after": "30s", keyPool + ".billing": simBilling.String(),
	}
	addSite(g, k, "web")
	k.set("web", keyReplicas, "2")
	k.set("web", "x-autoscale.min", "2")
	k.set("web", "x-autoscale.max", "10")
	if g.chance(0.5) {
		addService(k, "agent", "agent:1")
		k.set("agent", "deploy.mode", "global")
	}
	withData := composeKeys{"services.files.volumes": "[data:/data]", "volumes.data": "{}"}
	addService(withData, "files", "files:1")

	sc := scenario{seed: seed, pooled: true, project: k, rate: quietRate, hosts: []hostSize{{cpus: 2, spareMiB: 4096}}}
	if seed%2 == 1 {
		sc.hosts = slices.Repeat([]hostSize{{cpus: 1, spareMiB: 2048}}, 3)
	}
	peak := step{action: "load", n: 80 + g.intn(60)}
	unreliable := func() step { return step{action: "cloud-fails", n: g.pick(0, 30, 60), lasts: 90 * time.Second} }
	election := func(command string) step {
		return step{action: "kill-leader-after", service: command, lasts: g.between(time.Second, 8*time.Second)}
	}
	sc.steps = []step{{action: "open-cluster", settled: true}, unreliable(), peak, election(g.pick("order_machine", "request_machine", "admit"))}
	for n := range 4 {
		release := composeKeys{"services.web.image": fmt.Sprint("web:", n+2, g.pick("", "", "-crash"))}
		st := g.pick(step{action: "deploy", edit: release}, step{action: "deploy", edit: withData},
			step{action: "lose-machine"}, step{action: "drain-machine"}, step{action: "rehearse-machine"},
			step{action: "load", n: quietRate, lasts: g.between(20*time.Second, 90*time.Second)},
			step{action: "partition", host: g.intn(3), lasts: g.between(time.Second, 20*time.Second)})
		st.after = g.between(0, 40*time.Second)
		sc.steps = append(sc.steps, st)
	}
	sc.steps = append(sc.steps, step{action: "expect-steady-pool", settled: true}, unreliable(), step{action: "load", n: quietRate})
	if g.chance(0.4) {
		sc.steps = append(sc.steps, step{action: "deploy", edit: composeKeys{keyPool: ""}})
	}
	sc.steps = append(sc.steps, election(g.pick("drain_machine", "delete_machine")), step{action: "expect-empty-pool"})
	return sc
}

func attachCloud(w *world) hooks {
	k := &simCloud{w: w, dir: w.t.TempDir(), servers: map[string]context.CancelFunc{}, ordered: map[string]bool{}, handedOver: map[string]bool{}}
	k.lives = map[string]simLife{}
	k.ctx, k.cancel = context.WithCancel(context.Background())
	w.cloud = k
	return hooks{actions: k.actions(), commit: k.checkCommit, tick: k.checkVoters, parts: func(h *simHost, p *node.Parts) {
		p.Tasks.Machine = "hardware of " + h.name
		p.OpenProvider = func(state.Spec, string) (pool.Provider, error) { return k, nil }
		p.UserData = func(_ state.Cluster, _ string, token pki.Token) ([]byte, error) { return []byte(token.String()), nil }
		p.CheckMachine = func(context.Context, state.Cluster, state.Host, state.MachineCheck) (string, error) { return "", nil }
		p.HandOver = func(ctx context.Context, host string) error {
			return k.call(ctx, "handover", func() { k.locked(func() { k.handedOver[host] = true }) })
		}
	}}
}

func (k *simCloud) actions() map[string]func(step) {
	w := k.w
	onJoined := func(f func(name string)) func(step) {
		return func(step) {
			for m := range w.state().Machines.Values() {
				if m.Phase == state.MachineJoined {
					f(m.Name)
					return
				}
			}
		}
	}
	failAt := func(percent int) func() {
		return func() { k.locked(func() { k.failureRate = float64(percent) / 100 }) }
	}
	return map[string]func(step){
		"open-cluster": func(step) {
			ca, err := pki.NewAuthority("simulated", time.Now())
			if err != nil {
				w.fail("cluster-starts", "%v", err)
			}
			w.command(state.OpenCluster{Authority: state.Authority{Cert: string(ca.Cert), Key: string(ca.Key)}})
		},
		"cloud-fails": func(st step) { w.disturb(st.lasts, failAt(st.n), failAt(0)) },
		// st.service is the kind of the command to wait for.
		"kill-leader-after": func(st step) {
			w.locked(func() { delete(w.reached, st.service) })
			w.holdsWithin(2*time.Minute, 50*time.Millisecond, func() (reached bool) {
				w.locked(func() { reached = w.reached[st.service] })
				return reached
			})
			w.actions["kill-leader"](st)
		},
		"lose-machine":       onJoined(func(name string) { w.disturb(time.Second, func() { k.powerOff(name) }, w.harm) }),
		"drain-machine":      onJoined(func(name string) { w.command(state.DrainHost{Name: name}) }),
		"rehearse-machine":   func(step) { w.command(state.RequestMachine{Rehearsal: true}) },
		"expect-steady-pool": k.expectSteady,
		"expect-empty-pool": func(step) {
			k.await("no-machine-leaks", func(c state.Cluster) bool {
				return len(k.names())+c.Machines.Len() == 0 && c.Pool.Revision == 0 && c.Tokens.Len() == 0
			})
			if !w.over() {
				k.checkBill(w.state())
			}
		},
	}
}

// await fails an invariant unless done holds within the time for a lost host to be deleted.
func (k *simCloud) await(invariant string, done func(state.Cluster) bool) {
	const limit = state.LostMachineAfter + promptly
	if !k.w.holdsWithin(limit, time.Second, func() bool { return k.w.over() || done(k.w.state()) }) {
		c := k.w.state()
		k.w.fail(invariant, "after %s, the provider has %v, and the state %+v with %+v",
			limit, k.names(), slices.Collect(c.Machines.Values()), c.Pool)
	}
}

// expectSteady checks that the pool comes to carry a constant load, and then stays as it is.
func (k *simCloud) expectSteady(step) {
	const quiet = 90 * time.Second
	w := k.w
	read := func(field *time.Time) (at time.Time) { k.locked(func() { at = *field }); return at }
	// The autoscaler can take longer than quiet for its last steps, and another number of instances may need other hosts.
	for retries := 2; ; retries-- {
		held := time.Now()
		k.await("pool-carries-load", func(c state.Cluster) bool {
			var overloaded time.Time
			w.locked(func() { overloaded = w.overloaded["web"] })
			if holdsBackRequests(c) {
				held = time.Now()
			}
			last := laterOf(laterOf(held, c.Pool.Retry), laterOf(overloaded, read(&k.changed)))
			return c.Hosts.Len() > len(w.hosts) && time.Since(last) > quiet
		})
		from := time.Now()
		time.Sleep(quiet)
		switch changed := read(&k.changed); {
		case !changed.After(from):
			return
		case retries == 0 || !read(&k.scaled).After(from) || read(&k.resumed).After(from):
			w.fail("steady-load-changes-no-host", "the pool changed at %s", changed.Sub(w.begin))
			return
		}
	}
}

// holdsBackRequests reports whether a request would wait for the budget, or for a deletion to free a slot.
func holdsBackRequests(c state.Cluster) bool {
	if now := time.Now(); c.Machines.Len() < simPoolMax {
		return c.Spec.HostPool != nil && c.Pool.BudgetAt(*c.Spec.HostPool, c.Machines.Len(), now).After(now)
	}
	return slices.ContainsFunc(slices.Collect(c.Machines.Values()), func(m state.Machine) bool { return m.Phase == state.MachineDeleting })
}

func (k *simCloud) checkCommit(before, after state.Cluster, cmd state.Command) {
	for home := range after.Homes.Values() {
		if after.InPool(home.Host) {
			k.w.fail("pool-holds-no-data", "%s has the data of %s", home.Host, home.Service)
		}
	}
	switch cmd := cmd.(type) {
	case state.RequestMachine, state.DrainMachine, state.RegisterHost:
		k.locked(func() { k.changed = time.Now() })
	case state.ScaleTo:
		k.locked(func() { k.scaled = time.Now() })
	case state.ResumeMachine:
		k.locked(func() { k.resumed = time.Now() })
	case state.DeleteMachine:
		if h, isHost := before.Hosts.Get(cmd.Name); isHost && !h.IsLost() {
			m, _ := before.Machines.Get(cmd.Name)
			k.checkRemoval(before, m, h)
		}
	}
}

// checkRemoval checks a host that is removed while it is in contact.
func (k *simCloud) checkRemoval(c state.Cluster, m state.Machine, h state.Host) {
	var handedOver bool
	k.locked(func() { handedOver = k.handedOver[m.Name] })
	if !handedOver && !m.Rehearsal {
		k.w.fail("handover-before-removal", "%s is removed without a handover", m.Name)
	}
	for _, entry := range k.w.hosts {
		record, _ := c.Hosts.Get(entry.name)
		for _, address := range entry.balance.Served()["web"] {
			if strings.HasPrefix(address, h.Address+":") && !record.IsLost() {
				k.w.fail("removal-loses-no-request", "%s is removed while nginx on %s sends to %s", m.Name, entry.name, address)
			}
		}
	}
}

func (k *simCloud) checkVoters(c state.Cluster) {
	for _, h := range k.w.hosts {
		p := h.process.Load()
		if p == nil {
			continue
		}
		for _, m := range p.store.Members() {
			if m.Voter && c.OwnsMachine(m.ID) {
				k.w.fail("pool-never-votes", "%s is a voter", m.ID)
			}
		}
	}
}
