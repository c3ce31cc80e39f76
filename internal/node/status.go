package node

import (
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/observe/databases"
	"github.com/supervisord/supervisord/internal/observe/health"
)

// HostHealth reports the health of this host. *health.Reporter implements it.
type HostHealth interface {
	Reports() []exchange.HealthReport
	MachineUse() exchange.Machine
}

// Round returns the leader's latest round, updated with this host's newer measurements.
func (n *Node) Round() exchange.Round {
	round := n.view.Round()
	samples := map[string]autoscale.Sample{}
	maps.Copy(samples, round.Samples)
	// Only the leader has the client traffic of all hosts.
	for id, own := range n.Observer.Samples() {
		samples[id] = own.WithClients(round.Samples[id])
	}
	round.Samples = samples
	if n.databases != nil {
		own, _ := n.databaseSamples()
		round.Databases = databases.Merge(round.Databases, own)
	}
	return round
}

// OwnHealth returns what this host has observed about itself.
func (n *Node) OwnHealth() health.HostSymptoms {
	h := health.HostSymptoms{Reports: n.health.Reports(), Machine: n.health.MachineUse()}
	if n.Network != nil {
		for _, t := range n.Network.Traffic() {
			h.Links = append(h.Links, health.LinkSymptoms{Service: t.Service, Problem: t.Problem})
		}
	}
	if n.names != nil {
		h.Names = n.names.Failures()
	}
	if n.Helpers != nil {
		h.OutdatedHelpers = n.Helpers.Names()
	}
	if n.metrics != nil {
		h.Metrics = n.metrics.Failures()
	}
	if n.Waker != nil {
		h.CannotHold = n.Waker.Obstacle()
	}
	if n.StateCheck != nil {
		h.State = n.StateCheck.Difference()
	}
	if n.disk != nil {
		h.Disk = n.disk()
	}
	if n.system != nil {
		h.System = n.system.Facts()
	}
	// A daemon that has just started has not completed a round yet.
	if err := n.Alive(); err != nil && time.Since(n.Started) > stuckAfter {
		h.Stalled = err.Error()
	}
	return h
}

// facts returns the health of this host as it is reported to the leader.
func (n *Node) facts() problems.Facts { return n.OwnHealth().Facts() }

// Symptoms returns the input from which problems are derived.
func (n *Node) Symptoms() problems.View {
	c, _ := n.Cluster.Current()
	return health.Symptoms{
		Host: n.Cluster.Self().Name, Connected: n.Cluster.Connected(), Round: n.Round(), Facts: n.facts(), Receivers: n.Notifier.Receivers(),
	}.View(c, n.Cluster.Now())
}

// LastRound returns the time of this host's latest observation or planning
// round.
func (n *Node) LastRound() time.Time {
	round := n.Leader.LastRound()
	observed := n.Observer.LastRound()
	if observed.After(round) {
		return observed
	}
	return round
}

// stuckAfter is the age of the last round at which a loop counts as stuck.
// Rounds run at least once a second, but a commit may be slow on a busy disk.
const stuckAfter = 20 * time.Second

// Alive returns an error if this host's loop, or the planning loop while this
// host is the leader, is not making progress.
func (n *Node) Alive() error {
	observed := n.Observer.LastRound()
	round := n.Leader.LastRound()
	if round.IsZero() {
		return recent("host check", observed)
	}
	err := recent("planning round", round)
	if !observed.IsZero() {
		err = errors.Join(err, recent("host check", observed))
	}
	return err
}

func recent(what string, at time.Time) error {
	if at.IsZero() {
		return fmt.Errorf("no %s has completed yet", what)
	}
	if age := time.Since(at); age > stuckAfter {
		return fmt.Errorf("the last %s was %s ago", what, age.Round(time.Second))
	}
	return nil
}
