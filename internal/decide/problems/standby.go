package problems

import (
	"cmp"
	"fmt"

	"github.com/supervisord/supervisord/internal/state"
)

// Problems of databases that set x-database.standby.
const (
	// StandbyNotReady means that the standby is missing or disconnected, or that it could not
	// take over automatically although the cluster has enough hosts.
	StandbyNotReady Key = "standby_not_ready"
	// StandbyLag means that the standby replays changes late, so its reads are stale.
	StandbyLag Key = "standby_lag"
)

// minFailoverHosts is the number of hosts that automatic failover needs.
const minFailoverHosts = 3

func (v View) standbys() (all []Problem) {
	c := v.Cluster
	for name, s := range c.Services() {
		p, _ := c.Pairs.Get(name)
		home, _ := c.Hosts.Get(p.Primary)
		// The problem of a lost primary has the standby's status.
		if !s.HasStandby() || !v.wanted(name) || home.IsLost() {
			continue
		}
		problem := Problem{Severity: state.SeverityWarning, Subject: "standby of " + name, Service: name}
		if why := v.standbyUnready(p); why != "" {
			problem.Key = StandbyNotReady
			problem.Summary = fmt.Sprintf("%s has no standby that can take over: %s", name, why)
			problem.Hint = "run supervisord databases to follow its progress"
			if cause := cmp.Or(p.Standby.Unfit, p.Error); p.PromotionFailed(c) {
				problem.Severity = state.SeverityError
				problem.Hint = cause + "; " + cancelHint(c, p)
			} else if cause != "" {
				// Lists of problems show only the summary, which would otherwise suggest progress.
				problem.Summary += "; last error: " + cause
			}
			all = append(all, problem)
		}
		if p.Standby.Lag.Seconds() > RuleOf(c.Spec, StandbyLag).Above {
			problem.Key = StandbyLag
			problem.Summary = fmt.Sprintf("the standby of %s on %s is %s behind", name, p.Standby.Host, state.Brief(p.Standby.Lag))
			problem.Hint = fmt.Sprintf("look for long queries on %s, and check the disk and the CPU of %s", state.ReadOnlyName(s.LocalName()), p.Standby.Host)
			all = append(all, problem)
		}
	}
	return all
}

// cancelHint returns the way out of a promotion that cannot finish.
func cancelHint(c state.Cluster, p state.Pair) string {
	then := "return to the data on " + p.Switch.From
	if _, known := c.Hosts.Get(p.Switch.From); !known {
		then = "cancel the promotion and then restore a backup"
	}
	return fmt.Sprintf("repair the standby on %s, or %s: supervisord data switch %s --cancel", p.Switch.To, then, p.Service)
}

// standbyUnready returns why a standby is not as ready as the cluster's size allows, or "".
func (v View) standbyUnready(p state.Pair) string {
	c := v.Cluster
	h, assigned := c.Hosts.Get(p.Standby.Host)
	switch {
	case p.PromotionFailed(c):
		return "the standby on " + h.Name + " cannot be promoted"
	case p.Switch.Phase == state.SwitchPromoting:
		return "the standby on " + h.Name + " is being promoted"
	case !assigned && c.Hosts.Len() == 1:
		return "the cluster has only one host"
	case !assigned && len(c.PermanentHosts()) == 1:
		return "the cluster has only one permanent host"
	case !assigned:
		return "it is waiting for a ready primary and another host with the same CPU architecture that can run it"
	case h.IsLost():
		return "its host " + h.Name + " is lost"
	case h.Draining:
		return "its host " + h.Name + " is being drained"
	case p.Standby.Stage != state.StandbyBuilt:
		return "it is being built on " + h.Name
	case p.Standby.Unfit != "":
		return "the standby on " + h.Name + " could not be promoted"
	case !p.Standby.Streaming:
		return "the standby on " + h.Name + " is not connected to the primary"
	case len(c.PermanentHosts()) < minFailoverHosts:
		return ""
	case !c.SurvivesHostLoss():
		return "the cluster would have no quorum after the loss of another host"
	case p.WouldSplit(c):
		return c.StandbySharer(p.Service) + " mounts the primary's storage, and would stay behind"
	case !p.CanFailOver(c):
		return "the standby on " + h.Name + " is not synchronous"
	}
	return ""
}

// standbyAdvice returns what to do about a service on a lost host that has a standby, and
// the command if there is one. It returns empty strings if there is no standby to promote.
func (v View) standbyAdvice(service string) (hint, command string) {
	c := v.Cluster
	p, _ := c.Pairs.Get(service)
	h, _ := c.Hosts.Get(p.Standby.Host)
	switch {
	case p.Standby.Stage != state.StandbyBuilt || h.IsLost() || p.Broken():
		return "", ""
	case p.CanFailOver(c):
		return fmt.Sprintf("the standby of %s on %s takes over once it runs and no longer hears the primary", service, h.Name), ""
	}
	command = v.commandFor(service, "data switch "+service+" --force")
	why := "it may lack the last commits"
	if p.WouldSplit(c) {
		why = c.StandbySharer(service) + " mounts the primary's storage"
	}
	return fmt.Sprintf("the standby of %s on %s was not promoted, because %s; if %s will not return soon, power it off and run: %s",
		service, h.Name, why, p.Primary, command), command
}
