package sim

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore/pki"
)

// simCloud is a provider whose machines boot into simulated hosts.
type simCloud struct {
	w   *world
	dir string
	// ctx is the parent of the machines' goroutines, which running tracks.
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	booted  atomic.Int32

	// mu is taken last.
	mu sync.Mutex
	// servers maps each existing machine to the function that powers it off.
	servers map[string]context.CancelFunc
	// ordered is the set of all names that Create has seen, and handedOver the same for the handover.
	ordered, handedOver map[string]bool
	// lives maps each machine that has existed to the times of its creation and deletion.
	lives map[string]simLife
	// failureRate is the fraction of calls and boots that fail.
	failureRate float64
	// changed is when a machine was last requested or drained, resumed is when a drain was last canceled, and
	// scaled is when a service was last scaled.
	changed, resumed, scaled time.Time
}

// simLife is the time for which a machine is billed. deleted is zero while the machine exists.
type simLife struct{ created, deleted time.Time }

// checkBill charges every started period of every machine, as Hetzner does with hours.
func (k *simCloud) checkBill(c state.Cluster) {
	var billed time.Duration
	k.locked(func() {
		for _, life := range k.lives {
			billed += (cmp.Or(life.deleted, time.Now()).Sub(life.created) + simBilling - 1).Truncate(simBilling)
		}
	})
	if reported := c.PoolBilled(time.Now()); reported < billed {
		k.w.fail("bill-is-reported", "the provider charges %s, and the pool reports %s", billed, reported)
	}
	// One period has started at the end, and another covers the spare requests.
	if elapsed := time.Since(k.w.begin); billed > simPoolMax*(elapsed+2*simBilling) {
		k.w.fail("bill-within-max", "the provider charges %s after %s", billed, elapsed)
	}
}

func (k *simCloud) locked(f func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	f()
}

func (k *simCloud) close() {
	k.locked(k.cancel)
	k.running.Wait()
}

func (k *simCloud) fails(what string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.w.dice.Chance("cloud/"+what, k.failureRate)
}

func (k *simCloud) names() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Sorted(maps.Keys(k.servers))
}

// call sends a request. A failing request has no effect, loses its response, or takes effect long after
// its timeout. Canceling ctx does not stop the effect.
func (k *simCloud) call(ctx context.Context, verb string, effect func()) (err error) {
	takes := k.w.dice.Between("cloud/takes", 50*time.Millisecond, 3*time.Second)
	delay := takes / 2
	if k.fails(verb) {
		err = errInjected
		switch k.w.dice.Int("cloud/failure", 3) {
		case 0:
			return err
		case 1:
			takes, delay, err = 10*time.Second, k.w.dice.Between("cloud/late", 0, 100*time.Second), context.DeadlineExceeded
		}
	}
	k.w.tracef("cloud: %s takes effect in %s and returns %v", verb, delay, err)
	k.locked(func() {
		if k.ctx.Err() != nil {
			return
		}
		k.running.Go(func() {
			if ctxtime.Sleep(k.ctx, delay) == nil {
				effect()
			}
		})
	})
	return errors.Join(err, ctxtime.Sleep(ctx, takes))
}

// Create implements pool.Provider.
func (k *simCloud) Create(ctx context.Context, name string, userData []byte) error {
	var repeated bool
	k.locked(func() { repeated, k.ordered[name] = k.ordered[name], true })
	if repeated {
		k.w.fail("machine-created-once", "%s is created again", name)
	}
	return k.call(ctx, "create", func() {
		power, off := context.WithCancel(k.ctx)
		defer off()
		k.locked(func() { k.servers[name], k.lives[name] = off, simLife{created: time.Now()} })
		if all := k.names(); len(all) > simPoolMax {
			k.w.fail("pool-within-max", "the provider has %v", all)
		}
		boots := k.w.dice.Between("cloud/boot", 5*time.Second, 25*time.Second)
		if !k.fails("boot") && ctxtime.Sleep(power, boots) == nil && k.admit(power, name, string(userData)) {
			k.runHost(power, name)
		}
	})
}

// admit presents a machine's token until the cluster accepts or rejects it.
func (k *simCloud) admit(power context.Context, name, text string) bool {
	token, err := pki.ParseToken(text)
	if known, ok := k.w.state().Tokens.Get(token.ID); err != nil || (ok && !pki.HashMatches(known.Hash, token)) {
		k.w.fail("machine-has-token", "the user data of %s does not have its token: %v", name, err)
	}
	for ctxtime.Sleep(power, time.Second) == nil {
		now := time.Now()
		err := k.w.propose(state.Admit{Token: token.ID, Server: name, Host: name, Serial: name + now.String(), Expires: now.Add(time.Hour)})
		if err == nil || errors.Is(err, state.ErrRefused) {
			return err == nil
		}
	}
	return false
}

// runHost runs a daemon until the machine is powered off.
func (k *simCloud) runHost(power context.Context, name string) {
	w := k.w
	h := newSimHost(w.sim, len(w.hosts)+int(k.booted.Add(1)), name)
	m := newMachine(w, h, hostSize{cpus: 3}, k.dir)
	m.memory = 4 << 30
	w.locked(func() {
		w.machines[h] = m
		w.withPool.Store(new(append(slices.Clone(w.allHosts()), h)))
	})
	h.start()
	<-power.Done()
	w.locked(func() { m.away, m.awayAt = true, time.Now() })
	w.net.isolate(h, true)
	h.end(agenttest.ErrKilled)
	h.stopEngine(time.Second, false)
}

// Delete implements pool.Provider.
func (k *simCloud) Delete(ctx context.Context, name string) error {
	if slices.Contains(foreignMachines(), name) {
		k.w.fail("foreign-machines-untouched", "%s is deleted", name)
	}
	if _, isHost := k.w.state().Hosts.Get(name); isHost {
		k.w.fail("removal-loses-no-request", "%s is deleted while it is a host", name)
	}
	return k.call(ctx, "delete", func() {
		k.powerOff(name)
		k.locked(func() {
			if k.servers[name] != nil {
				k.lives[name] = simLife{k.lives[name].created, time.Now()}
			}
			delete(k.servers, name)
		})
	})
}

func (k *simCloud) powerOff(name string) {
	k.locked(func() {
		if off := k.servers[name]; off != nil {
			off()
		}
	})
}

// List implements pool.Provider. The result is outdated when it arrives.
func (k *simCloud) List(ctx context.Context) ([]string, error) {
	names := append(k.names(), foreignMachines()...)
	if err := k.call(ctx, "list", func() {}); err != nil {
		return nil, err
	}
	return names, nil
}

func foreignMachines() []string {
	return []string{"a", "pool-another-c2wfoqo0", "pool-simulated-db", "pool-simulated-c2wfoqo0-copy", "pool-simulated-cloned-c2wfoqo0"}
}

// Verify implements pool.Provider.
func (*simCloud) Verify(context.Context, []state.Host) error { return nil }
