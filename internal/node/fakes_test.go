package node

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/maintenance"
	"github.com/supervisord/supervisord/internal/cluster/replica"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/helper/vip"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/helpers"
	"github.com/supervisord/supervisord/internal/host/names"
	"github.com/supervisord/supervisord/internal/host/network"
	"github.com/supervisord/supervisord/internal/observe/sample"
	"github.com/supervisord/supervisord/raftstore"
)

// followerLog is the Raft log of a follower. It commits only while it has a leader.
type followerLog struct {
	Log
	replica   *replica.Replica
	hasLeader atomic.Bool
	mu        sync.Mutex
}

func (l *followerLog) Stats() raftstore.Stats {
	if !l.hasLeader.Load() {
		return raftstore.Stats{}
	}
	return raftstore.Stats{Leader: "b"}
}

func (l *followerLog) Propose(_ context.Context, data []byte) (any, uint64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.hasLeader.Load() {
		return nil, 0, raftstore.ErrNotLeader
	}
	c, _ := l.replica.Current()
	return l.replica.Apply(raftstore.Entry{Index: c.Index + 1, Data: data}), c.Index + 1, nil
}

func (*followerLog) WhileLeader(ctx context.Context, _ func(context.Context) error) error {
	<-ctx.Done()
	return ctx.Err()
}

// inventory has one object of each kind, and records which are gone. All calls fail until it is
// filled, so the loops keep retrying.
type inventory struct {
	filled atomic.Bool
	gone   sync.Map
}

func (v *inventory) has(kind string) bool {
	_, gone := v.gone.Load(kind)
	return !gone
}

func (v *inventory) remove(kind string) error {
	if !v.filled.Load() {
		return agenttest.ErrDown
	}
	v.gone.Store(kind, true)
	return nil
}

func list[C network.Container | names.Container | helpers.Container](v *inventory, kind string, c C) ([]C, error) {
	switch {
	case !v.filled.Load():
		return nil, agenttest.ErrDown
	case v.has(kind):
		return []C{c}, nil
	}
	return nil, nil
}

// ServeHTTP is Docker's API for networks.
func (v *inventory) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Api-Version", "1.44")
	// An idle connection would stop the virtual time.
	w.Header().Set("Connection", "close")
	switch resource := path.Base(r.URL.Path); {
	case r.Method == http.MethodDelete:
		v.gone.Store("network", true)
	case resource == "networks" && v.filled.Load() && v.has("network"):
		fmt.Fprintf(w, `[{"Id": "1", "Name": "new", "Labels": {%q: "tested"}}]`, docker.LabelCluster)
	case resource == "networks", resource == "json":
		fmt.Fprint(w, "[]")
	default:
		fmt.Fprint(w, "{}")
	}
}

type fakeRelays struct {
	network.Engine
	*inventory
}

func (f fakeRelays) Remove(context.Context, string) error { return f.remove("relay") }

func (f fakeRelays) List(context.Context) ([]network.Container, error) {
	return list(f.inventory, "relay", network.Container{ID: "1", Name: "new", Service: "new", Definition: "1", Running: true})
}

type fakeBalancers struct {
	names.Engine
	*inventory
}

func (f fakeBalancers) Remove(context.Context, names.Balancer) error {
	return f.remove("load balancer")
}

func (fakeBalancers) Redirect(context.Context, string, []vip.Redirect) error { return nil }

func (fakeBalancers) Apply(context.Context, names.Balancer, vip.Config) ([]netip.Prefix, error) {
	return nil, nil
}

func (f fakeBalancers) List(context.Context) ([]names.Container, error) {
	return list(f.inventory, "load balancer", names.Container{Service: "new", Definition: "1", Running: true})
}

type fakeTunnels struct {
	helpers.Engine
	*inventory
}

func (f fakeTunnels) Remove(context.Context, string) error { return f.remove("tunnel") }

func (f fakeTunnels) List(context.Context) ([]helpers.Container, error) {
	return list(f.inventory, "tunnel", helpers.Container{ID: "1", Definition: "1", Running: true})
}

type fakeSystem struct {
	maintenance.System
	*inventory
}

func (fakeSystem) Facts() problems.System                    { return problems.System{Boot: "1"} }
func (f fakeSystem) Reboot(context.Context) error            { return f.remove("uptime") }
func (f fakeSystem) Rebooting(context.Context) (bool, error) { return !f.has("uptime"), nil }

type noSamples struct{}

func (noSamples) Sample(context.Context, time.Time, []sample.Target) ([]autoscale.Sample, error) {
	return nil, nil
}

// silentListener has no clients.
type silentListener struct {
	closed chan struct{}
	once   sync.Once
}

func (*silentListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }

func (l *silentListener) Accept() (net.Conn, error) {
	<-l.closed
	return nil, net.ErrClosed
}

func (l *silentListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}
