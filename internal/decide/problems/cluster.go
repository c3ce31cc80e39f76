package problems

import (
	"fmt"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Problems of hosts and of the compose file.
const (
	// NoLeader means that this host is partitioned from the others or that most
	// hosts are down.
	NoLeader  Key = "no_leader"
	HostLost  Key = "host_lost"
	ClockSkew Key = "clock_skew"
	// NginxOutdated means that a host's nginx is not serving the current
	// configuration.
	NginxOutdated Key = "nginx_outdated"
	// LinkDown means that a host cannot reach a remote service by name.
	LinkDown Key = "link_down"
	// DatagramsLost means that a UDP service is used from a host on which it
	// does not run.
	DatagramsLost Key = "datagrams_lost"
	// SpecRejected means that a host's compose file has an error.
	SpecRejected  Key = "spec_rejected"
	RolloutPaused Key = "rollout_paused"
	// AdoptionPending means that an operator must decide what to do with
	// unmanaged containers.
	AdoptionPending Key = "adoption_pending"
)

func (v View) hosts() (all []Problem) {
	if !v.Connected {
		voters := "hosts"
		if v.Cluster.Machines.Len() > 0 {
			voters = "permanent hosts"
		}
		all = append(all, Problem{
			Key: NoLeader, Severity: state.SeverityError, Subject: AboutHost.Subject(v.Host),
			Summary: v.Host + " cannot reach a leader: containers keep running, but no changes can be made",
			Hint: "check the other hosts and the network between them; more than half of the " + voters +
				" must be up; if they are gone permanently, see supervisord recover --help",
		})
	}
	for h := range v.Cluster.Hosts.Values() {
		if h.IsLost() {
			all = append(all, v.lostHost(h))
		}
		if h.NginxError != "" {
			all = append(all, Problem{
				Key: NginxOutdated, Severity: state.SeverityError, Subject: AboutHost.Subject(h.Name), Since: h.NginxErrorSince,
				Summary: fmt.Sprintf("nginx on %s cannot be updated and may send requests to instances that are gone: %s", h.Name, h.NginxError),
				Hint:    "run nginx -t on " + h.Name,
			})
		}
		if ahead := v.Skew[h.Name]; ahead.Abs() > state.MaxSkew {
			word := "ahead of"
			if ahead < 0 {
				word = "behind"
			}
			all = append(all, Problem{
				Key: ClockSkew, Severity: state.SeverityWarning, Subject: AboutHost.Subject(h.Name),
				Summary: fmt.Sprintf("the clock of %s is %s %s the cluster's time", h.Name, ahead.Abs().Round(time.Second), word),
				Hint:    "check its time synchronization: logs and certificates depend on it",
			})
		}
	}
	return all
}

func (v View) spec() (all []Problem) {
	c := v.Cluster
	for h := range c.Hosts.Values() {
		if h.SpecError == "" {
			continue
		}
		all = append(all, Problem{
			Key: SpecRejected, Severity: state.SeverityWarning, Subject: AboutHost.Subject(h.Name),
			Since:   v.since(state.EventSpecRejected, func(e state.Event) bool { return e.Host == h.Name }),
			Summary: fmt.Sprintf("the compose file on %s was rejected, revision %d stays active: %s", h.Name, c.Spec.Revision, h.SpecError),
		})
	}
	for t := range c.Adoptions.Values() {
		hosts, found := c.ForeignOf(t.Service)
		if t.State != state.AdoptionWaiting || len(found) == 0 {
			continue
		}
		var names []string
		for n, f := range found {
			names = append(names, f.Name+" on "+hosts[n])
		}
		hint := fmt.Sprintf("run supervisord adopt to adopt the containers, or supervisord adopt --ignore %s to start instances alongside them", t.Service)
		if owner := c.Spec.Services[t.Service].SidecarOf(); owner != "" {
			hint = "a sidecar cannot be adopted; adopt " + owner + ", and then remove these containers"
		}
		all = append(all, Problem{
			Key: AdoptionPending, Severity: state.SeverityWarning, Subject: AboutService.Subject(t.Service), Since: t.Since,
			Summary: fmt.Sprintf("docker compose is running %s (%s), so supervisord does not start it", t.Service, strings.Join(names, ", ")),
			Hint:    hint,
		})
	}
	return all
}

func (v View) rollouts() (all []Problem) {
	for c := range v.Cluster.Views() {
		if !c.Rollout.Paused && !c.Rollout.Stalled {
			continue
		}
		r, _ := c.Releases.Get(state.ReleaseKey(c.Rollout.Revision))
		subject := fmt.Sprintf("revision %d", c.Rollout.Revision)
		if c.Scope() != "" {
			subject += " of " + c.Scope()
		}
		hint := "deploy a corrected file, run supervisord rollback, or remove the cause and run supervisord deploy --resume"
		if c.Rollout.Good == 0 || c.Rollout.Back {
			hint = "deploy a corrected file, or remove the cause and run supervisord deploy --resume"
		}
		all = append(all, Problem{
			Key: RolloutPaused, Severity: state.SeverityWarning, Subject: subject, Since: r.Ended, Project: c.Scope(),
			Summary: fmt.Sprintf("the rollout of %s is paused: %s", subject, r.Why),
			Hint:    hint,
		})
	}
	return all
}

// HostTooOld means that the cluster changes nothing, because a host's version is too old for a rolling upgrade.
const HostTooOld Key = "host_too_old"

func tooOldHosts(v View) (all []Problem) {
	for h := range v.Cluster.Hosts.Values() {
		if h.Supports(stateformat.Floor) {
			continue
		}
		all = append(all, Problem{
			Key: HostTooOld, Severity: state.SeverityError, Subject: AboutHost.Subject(h.Name),
			Summary: fmt.Sprintf("%s runs %s, which is older than %s, so nothing is deployed, scaled or replaced", h.Name, h.Version, stateformat.FloorVersion),
			Hint:    "install this version on " + h.Name + "; if that host is gone, run supervisord hosts remove --force " + h.Name,
		})
	}
	return all
}

// StateDiffers means that a host's copy of the replicated state is not the same as the other hosts'.
const StateDiffers Key = "state_differs"

// StateDifference is the result of a host's comparison of its state with the voters'.
type StateDifference struct {
	// Parts names the parts of the state that differ.
	Parts []string `json:"parts,omitempty"`
	// Outvoted is set if a majority of the voters share the other state. Otherwise, that state is the leader's.
	Outvoted bool `json:"outvoted,omitempty"`
}

func differingStates(v View) (all []Problem) {
	for _, host := range v.reporting() {
		d := v.Facts[host].State
		if len(d.Parts) == 0 {
			continue
		}
		parts := strings.Join(d.Parts, ", ")
		p := Problem{
			Key: StateDiffers, Severity: state.SeverityError, Subject: AboutHost.Subject(host),
			Summary: fmt.Sprintf("the state on %s differs from the leader's (%s), and no majority shows which is right", host, parts),
			Hint:    "start the hosts that are down, and run the same version on all hosts",
		}
		if d.Outvoted {
			p.Summary = fmt.Sprintf("the state on %s differs from the cluster's (%s), so it does not lead", host, parts)
			p.Hint = "on " + host + ", stop the daemon, move log and snapshots out of its state directory, and start it again"
		}
		all = append(all, p)
	}
	return all
}
