package membership

import (
	"context"
	"sync"
	"time"

	"github.com/supervisord/supervisord/raftstore"
)

const (
	// forgetAfter is how long a host may be lost before it is removed from the
	// Raft configuration. It enters again if it returns.
	forgetAfter = 72 * time.Hour
	// standingTimeout is the timeout for querying a server's Raft log status.
	standingTimeout = time.Second
)

// VoterPolicy returns the server information that the Raft store needs to
// choose voters.
func (m *Member) VoterPolicy() raftstore.VoterPolicy {
	return raftstore.VoterPolicy{
		Servers: func() map[string]raftstore.ServerInfo {
			c, _ := m.Cluster.Current()
			all := map[string]raftstore.ServerInfo{}
			for h := range c.Hosts.Values() {
				if h.Server == "" {
					continue
				}
				health := raftstore.Alive
				if h.IsLost() && m.Cluster.Now().Sub(h.Lost) >= forgetAfter {
					health = raftstore.Failed
				}
				all[h.Server] = raftstore.ServerInfo{Address: h.Peer, Health: health, NeverVotes: c.InPool(h.Name)}
			}
			for d := range c.Denied.Values() {
				all[d.Server] = raftstore.ServerInfo{Health: raftstore.Left, NeverVotes: true}
			}
			return all
		},
		Stats: m.standings,
	}
}

// standings queries servers for their Raft log status. Servers that do not
// respond are omitted.
func (m *Member) standings(ctx context.Context, ids []string) map[string]raftstore.ServerStats {
	c, _ := m.Cluster.Current()
	ctx, cancel := context.WithTimeout(ctx, standingTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	all := make(map[string]raftstore.ServerStats, len(ids))
	for _, id := range ids {
		if id == m.Self.Server {
			s := m.Store.Stats()
			mu.Lock()
			all[id] = raftstore.ServerStats{LastTerm: s.LastTerm, LastIndex: s.LastIndex}
			mu.Unlock()
			continue
		}
		h, ok := c.HostOfServer(id)
		if !ok || h.Peer == "" {
			continue
		}
		wg.Go(func() {
			s, err := m.Peers.Standing(ctx, h.Peer)
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			all[id] = raftstore.ServerStats{LastContact: s.LastContact, LastTerm: s.LastTerm, LastIndex: s.LastIndex}
		})
	}
	wg.Wait()
	return all
}
