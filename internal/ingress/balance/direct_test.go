package balance_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/ingress/balance"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

const address = "172.18.0.2:80"

// host is an engine and a network with a single address, which one container has at a time.
type host struct {
	*balance.DirectRoutes
	holder     agent.Container
	unroutable bool
}

func newHost() *host {
	h := &host{}
	h.DirectRoutes = &balance.DirectRoutes{Host: "a", Network: h, Inspect: h.inspect, Log: slog.New(slog.DiscardHandler)}
	return h
}

func (h *host) start(id, published string) agent.Container {
	h.holder = agent.Container{
		ID: id, Running: true, PID: h.holder.PID + 1, Address: published, IP: "172.18.0.2", Port: 80, StartedAt: time.Now(),
	}
	return h.holder
}

func (h *host) inspect(_ context.Context, id string) (agent.Container, error) {
	if id != h.holder.ID {
		return agent.Container{ID: id}, nil
	}
	return h.holder, nil
}

func (h *host) Interface(context.Context, int, string) (string, error) {
	if h.unroutable {
		return "", errors.New("no route")
	}
	return fmt.Sprint("veth", h.holder.PID), nil
}

func (h *host) Exists(r lbconfig.DirectRoute) bool {
	return r.Interface == fmt.Sprint("veth", h.holder.PID)
}

func TestRouteFollowsItsContainer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		expect := func(when string, k agent.Container, want string) {
			t.Helper()
			if got, _ := h.To(t.Context(), k); got.Interface != want {
				t.Errorf("%s: got %+v, want the interface %q", when, got, want)
			}
		}
		expect("started", h.start("first", "127.0.0.1:4000"), "veth1")
		first := h.start("first", "127.0.0.1:4000")
		expect("restarted", first, "veth2")
		time.Sleep(time.Minute)
		second := h.start("second", "127.0.0.1:4001")
		expect("exited unnoticed", first, "")
		expect("reused just now", second, "")
		if got := h.PublishedAt(address, time.Now()); got != first.Address {
			t.Errorf("the last requests of the first instance count for %s", got)
		}
		time.Sleep(time.Minute)
		expect("reused a while ago", second, "veth3")
		if got := h.PublishedAt(address, first.StartedAt); got == second.Address {
			t.Error("an old request counts for the second instance")
		}
		h.unroutable = true
		expect("unroutable", h.start("second", second.Address), "")
	})
}

func TestOnlyLocalInstancesBehindTheProxyHaveRoutes(t *testing.T) {
	for _, tc := range []struct {
		host, published string
		phase           state.Phase
		want            int
	}{
		{"a", "127.0.0.1:4000", state.Ready, 1},
		{"a", "[fd00::1]:4000", state.Ready, 1},
		{"a", "10.0.0.1:4000", state.Ready, 0},
		{"a", "127.0.0.1:4000", state.Parked, 0},
		{"b", "127.0.0.1:4000", state.Ready, 0},
	} {
		h, c := newHost(), state.New()
		h.start("k", tc.published)
		i := state.Instance{ID: "web-1.1", Host: tc.host, Container: "k", Address: tc.published, Phase: tc.phase}
		c.Instances = c.Instances.Put(i.ID, i)
		if got := h.All(t.Context(), c); len(got) != tc.want {
			t.Errorf("%+v: got %+v", tc, got)
		}
	}
}

type logs map[string]accesslog.Counts

func (l logs) ReadEach(each func([]byte, accesslog.Attempt)) (map[string]accesslog.Counts, error) {
	for address := range l {
		each(nil, accesslog.Attempt{Address: address})
	}
	return l, nil
}

func TestTrafficOfBothAddressesCountsOnce(t *testing.T) {
	const published = "127.0.0.1:4000"
	h := newHost()
	h.To(t.Context(), h.start("k", published))
	traffic := balance.DirectTraffic{
		Routes: h.DirectRoutes, Logs: logs{address: {Requests: 3, Unanswered: 2}, published: {Requests: 1}},
		Sockets: func(bool) (map[string]int, error) { return map[string]int{address: 5, published: 2}, nil },
	}
	all, err := traffic.ReadEach(func(_ []byte, last accesslog.Attempt) {
		if last.Address != published {
			t.Errorf("a line has the address %s", last.Address)
		}
	})
	if got := all[published]; err != nil || len(all) != 1 || got.Requests != 4 || got.Unanswered != 2 {
		t.Errorf("logged: %+v, %v", all, err)
	}
	if got, err := traffic.InFlight(false); err != nil || len(got) != 1 || got[published] != 5 {
		t.Errorf("in flight: %v, %v", got, err)
	}
}
