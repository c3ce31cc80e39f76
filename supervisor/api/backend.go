package api

import (
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// Local is one host's view of itself and of the last planning round.
type Local struct {
	Host      string    `json:"host"`
	Version   string    `json:"version"`
	StartedAt time.Time `json:"started_at"`
	Raft      Raft      `json:"raft"`
	// Decisions holds the latest autoscaling decision for each service,
	// including those that change nothing. Pending maps a service to the reason
	// why its desired instances are not placed. Both come from the leader.
	Decisions map[string]autoscale.Decision `json:"decisions"`
	Pending   map[string]string             `json:"pending"`
	// Pool is the leader's latest decision for the host pool, if any.
	Pool *plan.PoolDecision `json:"pool,omitempty"`
	// Verdicts holds the leader's canary verdict for each service.
	Verdicts map[string]Verdict `json:"verdicts,omitempty"`
	// Samples maps an instance ID to its latest sample.
	Samples map[string]autoscale.Sample `json:"samples"`
	Machine Machine                     `json:"machine"`
	// LastRound is when the loop last completed a round.
	LastRound time.Time `json:"last_round"`
	// Memory describes each service's memory usage according to the recorded
	// history.
	Memory map[string]capacity.Memory `json:"memory,omitempty"`
	// FullAt is when the hosts will run out of CPU at the current growth rate,
	// or zero if that is not foreseeable.
	FullAt time.Time `json:"full_at,omitzero"`
	// Skew maps each host to how far its clock is ahead of the cluster time.
	Skew map[string]time.Duration `json:"skew"`
	// Facts holds each host's view of its own health. This host's facts are
	// rebuilt from its reports, links and machine data, which are newer.
	Facts map[string]problems.Facts `json:"-"`
	// FailingRoutes lists the routes that have been failing since a release.
	FailingRoutes []traffic.Finding `json:"-"`
	// Connections lists the usage of each database's connections.
	Connections []plan.ConnectionUsage `json:"-"`
	// Stalled is the reason why this host's loop counts as stuck, or empty if
	// it does not.
	Stalled string `json:"stalled,omitempty"`
	// Receivers holds the delivery status of the notification receivers while
	// this host is the leader.
	Receivers []Receiver `json:"receivers,omitempty"`
	// Metrics maps a service to the reason why its application metric cannot be
	// read on this host.
	Metrics map[string]string `json:"metrics,omitempty"`
	// Names maps a service to the reason why its load balancer does not work on this host.
	Names map[string]string `json:"names,omitempty"`
	// Links holds the traffic of this host's relays by service.
	Links []Link `json:"links,omitempty"`
	// Traffic maps each service to the responses of this host's nginx to its
	// clients since the daemon started.
	Traffic map[string]accesslog.Counts `json:"traffic,omitempty"`
	// Databases lists the monitored databases of all hosts.
	Databases []Database `json:"databases,omitempty"`
	// Members lists the Raft servers.
	Members []Member `json:"members"`
	// Connected is false while this host is partitioned. No leader is known
	// then, and the state may be stale.
	Connected bool `json:"connected"`
}

// Link is the traffic that a relay carries between this host and the others.
type Link struct {
	// Service is the remote service that this host's instances use. It is empty
	// for all inbound traffic from other hosts.
	Service string `json:"service,omitempty"`
	// Open is the current number of connections. Total and Failed count since
	// the relay started.
	Open   int64 `json:"open"`
	Total  int64 `json:"total"`
	Failed int64 `json:"failed"`
	// Sent and Received are bytes to and from the other hosts.
	Sent     int64 `json:"sent"`
	Received int64 `json:"received"`
	// ConnectP95 is the 95th percentile of recent connect times, in seconds.
	ConnectP95 float64 `json:"connect_p95,omitempty"`
	// Problem is the reason why no connection can be made, or empty if some
	// can.
	Problem string `json:"problem,omitempty"`
}

// Member is one Raft server.
type Member struct {
	Server  string `json:"server"`
	Address string `json:"address"`
	Voter   bool   `json:"voter"`
}

// NewToken is a newly created join token. Its text is shown only once.
type NewToken struct {
	ID      string    `json:"id"`
	Token   string    `json:"token"`
	Address string    `json:"address"`
	Expires time.Time `json:"expires"`
}
