package statecheck

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore"
)

// cluster has the hosts a, b and so on, of which a leads at first.
type cluster struct {
	hosts  []*host
	voters int
	leader string
	calls  int
}

type host struct {
	*cluster
	*Checker
	state  state.Cluster
	isDown bool
}

// newCluster gives each host the state that a letter stands for.
func newCluster(states string, voters int) *cluster {
	k := &cluster{voters: voters, leader: "a"}
	for n, letter := range states {
		h := &host{cluster: k, state: state.New()}
		h.state.Index, h.state.Retired = 7, []string{string(letter)}
		self := state.RegisterHost{Server: string(rune('a' + n)), Version: "1"}
		h.Checker = New(Options{Self: self, Cluster: h, Log: hostLog{h}, Peers: k, Logger: slog.New(slog.DiscardHandler)})
		k.hosts = append(k.hosts, h)
	}
	return k
}

func (h *host) Current() (state.Cluster, <-chan struct{}) { return h.state, nil }

func (k *cluster) Checksums(ctx context.Context, address string, q peer.ChecksumQuery) (state.Checksums, error) {
	k.calls++
	if h := k.hosts[address[0]-'a']; !h.isDown {
		return h.Checker.Checksums(ctx, q)
	}
	return nil, errors.New("unreachable")
}

type hostLog struct{ *host }

func (l hostLog) Stats() raftstore.Stats {
	return raftstore.Stats{Leader: l.leader, IsLeader: l.leader == l.Self.Server}
}

func (l hostLog) Members() (all []raftstore.Member) {
	for n, h := range l.hosts {
		all = append(all, raftstore.Member{ID: h.Self.Server, Address: h.Self.Server, Voter: n < l.cluster.voters})
	}
	return all
}

func (l hostLog) HandOver(_ context.Context, among ...string) error {
	l.leader = among[0]
	return nil
}

func (hostLog) WhileLeader(ctx context.Context, f func(context.Context) error) error { return f(ctx) }

// round lets each host compare, and describes the results.
func (k *cluster) round() string {
	time.Sleep(compareEvery)
	var all []string
	for _, h := range k.hosts {
		if !h.isDown {
			h.Step(context.Background(), h.state)
		}
		if d := h.Difference(); d.Outvoted {
			all = append(all, h.Self.Server+" is outvoted")
		} else if len(d.Parts) > 0 {
			all = append(all, h.Self.Server+" is in doubt")
		}
	}
	return strings.Join(append(all, k.leader+" leads"), ", ")
}

func TestWhoDiffers(t *testing.T) {
	for name, tc := range map[string]struct {
		states  string
		voters  int
		arrange func(hosts []*host)
		want    string
	}{
		"equal":             {"xxx", 3, nil, "a leads"},
		"alone":             {"x", 1, nil, "a leads"},
		"a follower":        {"xxy", 3, nil, "c is outvoted, a leads"},
		"the leader":        {"yxx", 3, nil, "a is outvoted, b leads"},
		"two hosts":         {"xy", 1, nil, "b is outvoted, a leads"},
		"two voters":        {"xy", 2, nil, "b is in doubt, a leads"},
		"all":               {"xyz", 3, nil, "b is in doubt, c is in doubt, a leads"},
		"nonvoters":         {"xxyyy", 3, nil, "c is outvoted, d is outvoted, e is outvoted, a leads"},
		"a voter is down":   {"yxx", 3, func(h []*host) { h[2].isDown = true }, "b is in doubt, a leads"},
		"a host is behind":  {"xxy", 3, func(h []*host) { h[2].state.Index-- }, "a leads"},
		"a rolling upgrade": {"xyy", 3, func(h []*host) { h[1].Self.Version, h[2].Self.Version = "2", "2" }, "a leads"},
	} {
		synctest.Test(t, func(t *testing.T) {
			k := newCluster(tc.states, tc.voters)
			if tc.arrange != nil {
				tc.arrange(k.hosts)
			}
			if got := k.round(); got != tc.want {
				t.Errorf("%s: got %q, want %q", name, got, tc.want)
			}
		})
	}
}

func TestUnchangedStateIsNotComparedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster("xxx", 3)
		for range 10 {
			k.round()
		}
		if k.calls != 6 {
			t.Errorf("%d calls, want 6", k.calls)
		}
	})
}

func TestOutvotedHostLeadsOnlyOnceItAgrees(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster("yxx", 3)
		k.round()
		a := k.hosts[0]
		leads := func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			return a.WhileLeader(ctx, func(context.Context) error { return nil }) == nil
		}
		commit := func() {
			for _, h := range k.hosts {
				h.state.Index++
			}
		}
		commit()
		k.leader, k.hosts[2].isDown = "a", true
		if got := fmt.Sprint(leads(), " ", k.round()); got != "false a is outvoted, b leads" {
			t.Errorf("with a voter down: %s", got)
		}
		commit()
		a.state.Retired = k.hosts[1].state.Retired
		if got := fmt.Sprint(k.round(), " ", leads()); got != "b leads true" {
			t.Errorf("with the same state: %s", got)
		}
	})
}
