package network_test

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/host/network"
	"github.com/supervisord/supervisord/internal/state"
)

// slowHost is the Engine and Control of a host that takes delay to start or remove a relay.
type slowHost struct {
	network.Engine
	delay time.Duration

	mu          sync.Mutex
	relays      []network.Container
	starts      int
	silentUntil time.Time
	// killed lists the services whose running proxies Start has replaced.
	killed []string
	// open maps a service to the number of connections of its proxy.
	open map[string]int64
}

func (h *slowHost) locked(do func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	do()
}

func (h *slowHost) List(context.Context) (all []network.Container, _ error) {
	h.locked(func() { all = slices.Clone(h.relays) })
	return all, nil
}

func (h *slowHost) Start(ctx context.Context, r network.Relay) error {
	h.locked(func() {
		if slices.ContainsFunc(h.relays, func(k network.Container) bool { return k.ID == r.Name }) {
			h.killed = append(h.killed, r.Service)
		}
	})
	err := h.Remove(ctx, r.Name)
	h.locked(func() {
		h.starts++
		h.relays = append(h.relays, network.Container{
			ID: r.Name, Service: r.Service, Definition: r.Definition, Running: true, Networks: []string{"data"},
		})
	})
	return err
}

func (h *slowHost) Remove(_ context.Context, id string) error {
	time.Sleep(h.delay)
	h.locked(func() { h.relays = slices.DeleteFunc(h.relays, func(k network.Container) bool { return k.ID == id }) })
	return nil
}

func (*slowHost) Configure(string, relay.Config) error { return nil }
func (*slowHost) Configured(string) bool               { return true }
func (*slowHost) Forget(string) error                  { return nil }

func (h *slowHost) Ask(_ context.Context, definition string) (relay.Status, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	k := slices.IndexFunc(h.relays, func(k network.Container) bool { return k.Definition == definition })
	if k < 0 {
		return relay.Status{}, errors.New("not running")
	}
	if time.Now().Before(h.silentUntil) {
		return relay.Status{}, os.ErrDeadlineExceeded
	}
	return relay.Status{Open: h.open[h.relays[k].Service], Endpoints: []relay.EndpointStatus{{}}}, nil
}

// runSlowHost runs host b, whose web needs db and cache on host a. The function launch places web
// and checks that both proxies run from the moment at which web may start.
func runSlowHost(t *testing.T, h *slowHost) (c *cluster, launch func()) {
	c, hosts := world(t)
	db, cache := c.state.Spec.Services["db"], c.state.Spec.Services["db"]
	db.Database, cache.Name = &state.Database{}, "cache"
	c.state.Spec.Services["db"], c.state.Spec.Services["cache"] = db, cache
	c.put("db", "a", state.Ready)
	c.put("cache", "a", state.Ready)
	options := hosts["b"].Options
	options.Engine, options.Control = h, h
	n := network.New(options)
	t.Cleanup(run(t, map[string]host{"b": {Network: n}}))
	return c, func() {
		t.Helper()
		start := time.Now()
		c.put("web", "b", state.Assigned)
		if err := n.Await(t.Context(), "web"); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took > 2*h.delay+time.Second {
			t.Errorf("web waited for %s", took)
		}
		for range 100 {
			if all, _ := h.List(t.Context()); len(all) != 2 {
				t.Fatalf("web runs with the proxies %+v", all)
			}
			time.Sleep(h.delay / 25)
		}
	}
}

// A migration that exits leaves its host without instances until the application is placed there.
func TestInstanceStartsAfterItsProxies(t *testing.T) {
	for name, test := range map[string]struct {
		host *slowHost
		gap  time.Duration
	}{
		"slow starts":             {&slowHost{delay: 20 * time.Second}, time.Minute},
		"during a removal":        {&slowHost{delay: 2 * time.Second}, time.Second},
		"after a partial removal": {&slowHost{delay: time.Second / 4, open: map[string]int64{"db": 1}}, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, launch := runSlowHost(t, test.host)
				launch()
				c.put("web", "b", state.Done)
				time.Sleep(test.gap)
				launch()
			})
		})
	}
}

func TestRelayIsReplacedOnlyAfterLongSilence(t *testing.T) {
	for silence, starts := range map[time.Duration]int{20 * time.Second: 2, time.Minute: 4} {
		synctest.Test(t, func(t *testing.T) {
			h := &slowHost{delay: time.Second}
			_, launch := runSlowHost(t, h)
			launch()
			h.locked(func() { h.silentUntil = time.Now().Add(silence) })
			time.Sleep(2 * time.Minute)
			h.locked(func() {
				if h.starts != starts {
					t.Errorf("silent for %s: %d starts, want %d", silence, h.starts, starts)
				}
				if slices.Contains(h.killed, "db") {
					t.Error("the database's proxy had no chance to reset its connections")
				}
			})
		})
	}
}
