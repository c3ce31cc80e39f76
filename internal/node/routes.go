package node

import (
	"context"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/cluster/replica"
	"github.com/supervisord/supervisord/internal/ingress/files"
	"github.com/supervisord/supervisord/internal/state"
)

// assembleBorrower creates the component that gets routes from other members while this host has no leader.
func (n *Node) assembleBorrower(p Parts) {
	if p.Peers == nil {
		return
	}
	members := func() (addresses []string) {
		c, _, _ := n.Cluster.Newest()
		for _, s := range p.Log.Members() {
			// A host pool can be large, and has the same network as the voters.
			if h, _ := c.HostOfServer(s.ID); s.ID != p.Self.Server && !c.InPool(h.Name) {
				addresses = append(addresses, s.Address)
			}
		}
		return addresses
	}
	n.Loops.Add("borrowed routes", follow.AnyState, peer.Borrower{Cluster: n.Cluster, Peers: p.Peers, Members: members, Log: p.Logger.With("part", "cluster")}.Run)
}

// assembleImageFiles creates the component that copies the files which nginx serves from images.
func (n *Node) assembleImageFiles(p Parts) {
	if p.ImageFiles == nil {
		return
	}
	o := *p.ImageFiles
	o.Host, o.Cluster, o.Now, o.Log = p.Self.Name, replica.Routing{Replica: p.Replica}, n.Cluster.Now, p.Logger.With("part", "files")
	n.imageFiles = files.NewCopier(o)
	n.Loops.Add("files from images", follow.AnyState, func(ctx context.Context) error {
		if err := n.Cluster.AwaitRoutable(ctx); err != nil {
			return err
		}
		return n.imageFiles.Run(ctx)
	})
}

// linkReportInterval is the interval at which the network measures the links.
const linkReportInterval = 2 * time.Second

// linkReporter returns the step that records which databases this host's containers cannot reach.
func (n *Node) linkReporter(p Parts) follow.Step {
	return follow.Every(linkReportInterval, func(ctx context.Context, c state.Cluster) {
		broken := slices.DeleteFunc(n.Network.Unreachable(), func(service string) bool {
			s, _ := c.Service(service)
			return s.Database == nil
		})
		h, registered := c.Hosts.Get(p.Self.Name)
		if !registered || slices.Equal(h.BrokenLinks, broken) {
			return
		}
		if err := n.Cluster.Propose(ctx, state.ReportLinks{Host: h.Name, Broken: broken}); err != nil && ctx.Err() == nil {
			p.Logger.WarnContext(ctx, "cannot report the unreachable databases, retrying", "err", err)
		}
	})
}
