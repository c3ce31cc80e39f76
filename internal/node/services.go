package node

import (
	"github.com/supervisord/supervisord/internal/cluster/lead"
	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/data/tasks"
)

// Orders returns the component that accepts orders for tasks.
func (n *Node) Orders() tasks.Orders {
	return tasks.Orders{Runner: n.Tasks, Peers: n.Peers}
}

// Services returns the services that a node offers to other hosts. images and
// logs come from Docker, and multi-host tests omit them.
func (n *Node) Services(servers membership.Servers, images peer.Images, logs peer.Logs, cache peer.Cache) peer.Services {
	s := peer.Services{
		Log: n.Cluster, Members: membership.Entrance{Cluster: n.Cluster, Servers: servers}, Telemetry: n.Observer,
		Leader: lead.Endpoint{Place: n.Cluster, Leader: n.Leader, Reported: n.reported},
		Images: images, Adoption: n.Candidates, Logs: logs, Cache: cache, Lender: peer.StateLender{BorrowerCluster: n.Cluster},
	}
	// A nil pointer in an interface is not nil.
	if n.Tasks != nil {
		s.Tasks, s.Data = n.Tasks, tasks.Sender{Runner: n.Tasks}
	}
	if n.owners != nil {
		s.Owners = n.owners
	}
	if n.gauge != nil {
		s.Gauge = n.gauge
	}
	if n.StateCheck != nil {
		s.Checksummer = n.StateCheck
	}
	if n.requests != nil {
		s.LongRequests = n.requests
	}
	if n.frames != nil {
		s.Frames = n.frames
	}
	if n.Certs != nil {
		s.Certs = n.Certs
	}
	return s
}
