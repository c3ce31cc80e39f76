package supervisor

import (
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/supervisor/databases"
	"github.com/supervisord/supervisord/supervisor/exchange"
	"github.com/supervisord/supervisord/supervisor/internal/symptoms"
	"github.com/supervisord/supervisord/supervisor/problems"
)

// hostHealth reports the health of this host. *health.Reporter implements it.
type hostHealth interface {
	Reports() []exchange.HealthReport
	MachineUse() exchange.Machine
}

// round returns the leader's latest round, updated with this host's newer measurements.
func (n *Node) round() exchange.Round {
	round := n.view.Round()
	samples := map[string]autoscale.Sample{}
	maps.Copy(samples, round.Samples)
	// Only the leader has the client traffic of all hosts.
	for id, own := range n.observer.Samples() {
		samples[id] = own.WithClients(round.Samples[id])
	}
	round.Samples = samples
	if n.databases != nil {
		own, _ := n.databaseSamples()
		round.Databases = databases.Merge(round.Databases, own)
	}
	return round
}

// ownHealth returns what this host has observed about itself.
func (n *Node) ownHealth() symptoms.Host {
	h := symptoms.Host{Reports: n.health.Reports(), Machine: n.health.MachineUse()}
	if n.network != nil {
		for _, t := range n.network.Traffic() {
			h.Links = append(h.Links, symptoms.Link{Service: t.Service, Problem: t.Problem})
		}
	}
	if n.names != nil {
		h.Names = n.names.Failures()
	}
	if n.metrics != nil {
		h.Metrics = n.metrics.Failures()
	}
	if n.waker != nil {
		h.CannotHold = n.waker.Obstacle()
	}
	if n.optional.disk != nil {
		h.Disk = n.optional.disk()
	}
	if n.optional.system != nil {
		h.System = n.optional.system.Facts()
	}
	// A daemon that has just started has not completed a round yet.
	if err := n.alive(); err != nil && time.Since(n.started) > stuckAfter {
		h.Stalled = err.Error()
	}
	return h
}

// facts returns the health of this host as it is reported to the leader.
func (n *Node) facts() problems.Facts { return n.ownHealth().Facts() }

// symptoms returns the input from which problems are derived.
func (n *Node) symptoms() problems.View {
	c, _ := n.cluster.Current()
	return symptoms.Input{
		Host: n.cluster.Self().Name, Connected: n.cluster.Connected(), Round: n.round(), Facts: n.facts(), Receivers: n.notifier.Receivers(),
	}.View(c, n.cluster.Now())
}

// lastRound returns the time of this host's latest observation or planning
// round.
func (n *Node) lastRound() time.Time {
	round, observed := n.leader.LastRound(), n.observer.LastRound()
	if observed.After(round) {
		return observed
	}
	return round
}

// stuckAfter is the age of the last round at which a loop counts as stuck.
// Rounds run at least once a second, but a commit may be slow on a busy disk.
const stuckAfter = 20 * time.Second

// alive returns an error if this host's loop, or the planning loop while this
// host is the leader, is not making progress.
func (n *Node) alive() error {
	observed, round := n.observer.LastRound(), n.leader.LastRound()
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
