package problems

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// The problems of recovering from the loss of a host.
const (
	// RecoveryNotReady: a host could not take over a stateful service, because it
	// cannot read the newest backup or get the image.
	RecoveryNotReady Key = "recovery_not_ready"
	// HostRemoved: this host was removed from the cluster while it was unreachable.
	HostRemoved Key = "host_removed"
)

// ID identifies the problem. It equals the ID of the problem's alert.
func (p Problem) ID() string { return state.Alert{Key: string(p.Key), Subject: p.Subject}.ID() }

// rebootTime is how long a host may take to reboot.
const rebootTime = 3 * time.Minute

// lostHost returns the problem of a lost host. It is an error if a service that
// should be running has its data there.
func (v View) lostHost(h state.Host) Problem {
	return v.lostWith(h, slices.DeleteFunc(v.Cluster.Stranded(h.Name), v.Cluster.InPreview))
}

// strandedHint returns the advice for a service whose data is on a lost host. The advice for a
// side project names no service of another project.
func (v View) strandedHint(h state.Host, service string) string {
	if v.Cluster.Owns(service) {
		return v.lostHost(h).Hint
	}
	return v.lostWith(h, []string{service}).Hint
}

// lostWith is lostHost for some of the services that have their data on the host.
func (v View) lostWith(h state.Host, stranded []string) Problem {
	c := v.Cluster
	p := Problem{
		Key: HostLost, Severity: state.SeverityWarning, Subject: AboutHost.Subject(h.Name), Since: h.Lost,
		Summary: "host " + h.Name + " is lost",
		Hint:    "check the host, its network and its firewall, or remove it: supervisord hosts remove " + h.Name,
	}
	if c.InPool(h.Name) {
		p.Hint = lostPoolHostHint(c, h.Name)
	}
	if len(stranded) == 0 {
		return p
	}
	p.Summary += " with the data of " + strings.Join(stranded, ", ")
	if slices.ContainsFunc(stranded, v.wanted) {
		p.Severity = state.SeverityError
	}
	var outcomes, standbys []string
	waiting := false
	empty := false
	for _, name := range stranded {
		t, _ := c.Tasks.Get(name)
		switch hint, command := v.standbyAdvice(name); {
		case hint != "":
			standbys = append(standbys, hint)
			p.Command = cmp.Or(p.Command, command)
			continue
		case t.Kind == state.TaskRecover:
			outcomes = append(outcomes, fmt.Sprintf("%s is being recovered on %s", name, t.Host))
			continue
		case c.Recoverable(name) && c.For(name).Spec.ContinuousOf(name) != nil:
			outcomes = append(outcomes, name+" is restored from its continuous backup")
		case c.Recoverable(name):
			outcomes = append(outcomes, name+" is restored from its newest backup")
		default:
			outcomes = append(outcomes, name+" has no backup on another host and starts empty")
			empty = true
		}
		waiting = true
	}
	p.Hint = strings.Join(outcomes, "; ")
	switch {
	case waiting && empty && v.Now.Sub(h.Lost) < rebootTime:
		// Giving up data must not be the first advice.
		p.Hint = fmt.Sprintf("check whether %s is only rebooting; in a recovery, %s", h.Name, p.Hint)
	case waiting:
		p.Command = cmp.Or(p.Command, c.RecoverCommand(h.Name))
		p.Hint = fmt.Sprintf("if %s will not return soon, power it off and run: %s (%s)", h.Name, c.RecoverCommand(h.Name), p.Hint)
	}
	p.Hint = strings.TrimSuffix(strings.Join(append(standbys, p.Hint), "; "), "; ")
	return p
}

// wanted reports whether a service should be running.
func (v View) wanted(service string) bool {
	scale, _ := v.Cluster.Scales.Get(service)
	s := v.definition(service)
	_, exited := v.Cluster.ExitOf(service)
	return (scale.Wanted() > 0 || scale.Asleep) && !s.Once() && !exited
}

// strandedDown replaces the problems of services whose data is on a lost host. Their
// instances keep the phase that the host last reported, which no longer holds.
func (v View) strandedDown(all []Problem) []Problem {
	for h := range v.Cluster.Hosts.Values() {
		for _, name := range slices.DeleteFunc(v.Cluster.Stranded(h.Name), func(name string) bool { return !v.wanted(name) }) {
			down := Problem{
				Key: ServiceDown, Severity: state.SeverityError, Subject: AboutService.Subject(name), Since: h.Lost,
				Summary: fmt.Sprintf("%s is down: its host %s is lost", name, h.Name), Hint: v.strandedHint(h, name),
			}
			all = append(slices.DeleteFunc(all, func(p Problem) bool { return p.Subject == down.Subject }), down)
			if v.definition(name).Database != nil {
				primary, _ := v.Cluster.PrimaryOf(name)
				instance := cmp.Or(primary.Name, state.InstanceName(name, 1))
				down.Key = DatabaseDown
				down.Subject = AboutDatabase.Subject(instance)
				down.Service = name
				down.Summary = fmt.Sprintf("database %s is unreachable: its host %s is lost", instance, h.Name)
				all = append(all, down)
			}
		}
	}
	return all
}

// attributeToLostData sets the Cause of problems that follow from a lost host with data.
func (v View) attributeToLostData(all []Problem) {
	for h := range v.Cluster.Hosts.Values() {
		stranded := append(v.Cluster.Stranded(h.Name), v.failingOver(h.Name)...)
		if !slices.ContainsFunc(stranded, v.wanted) {
			continue
		}
		cause := v.lostHost(h)
		if !slices.ContainsFunc(all, func(p Problem) bool { return p.Ref == cause.ID() }) {
			continue
		}
		for n, p := range all {
			if p.Cause != "" || !slices.ContainsFunc(stranded, func(name string) bool { return v.follows(p, name, h.Lost) }) {
				continue
			}
			all[n].Cause = cause.ID()
		}
	}
}

// failingOver returns the databases whose standby is taking over from a lost host, or has just taken over.
func (v View) failingOver(host string) (services []string) {
	h, _ := v.Cluster.Hosts.Get(host)
	for p := range v.Cluster.Pairs.Values() {
		// A planned switch has a checkpoint.
		failedOver := p.Switch.From == host && p.Primary != host && p.Switch.Checkpoint == 0
		recent := p.Switch.Phase == state.SwitchPromoting || v.Now.Sub(p.Switch.Since) <= noticeLag
		if h.IsLost() && failedOver && recent {
			services = append(services, p.Service)
		}
	}
	return services
}

// noticeLag is how long before a failure is detected its symptoms may start.
const noticeLag = 2 * time.Minute

func (v View) hasJustLostHost() bool {
	justLost := func(h state.Host) bool { return h.IsLost() && v.Now.Sub(h.Lost) <= noticeLag }
	return slices.ContainsFunc(slices.Collect(v.Cluster.Hosts.Values()), justLost)
}

// follows reports whether p is a likely symptom of the service stranded, whose host
// has been lost since the given time.
func (v View) follows(p Problem, stranded string, lost time.Time) bool {
	switch p.Key {
	case LinkDown, DatabaseDown:
		return v.serviceBehind(p) == stranded
	case BackupOverdue:
		return p.Subject == AboutBackups.Subject(stranded)
	}
	if !failing(p.Key) || p.Service == stranded {
		return failing(p.Key)
	}
	s := v.definition(p.Service)
	home, _ := v.Cluster.Hosts.Get(v.Cluster.HomeOf(s))
	return !predates(p, lost) && !home.IsLost() && mayUse(s, v.definition(stranded))
}

// mayUse reports whether client depends on server or shares a network with it.
func mayUse(client, server state.Service) bool {
	if slices.ContainsFunc(client.DependsOn, func(d state.Dependency) bool { return d.Service == server.Name }) {
		return true
	}
	return client.Project == server.Project && slices.ContainsFunc(client.Container.Networks, func(a state.Attachment) bool {
		return slices.ContainsFunc(server.Container.Networks, func(b state.Attachment) bool { return a.Network == b.Network })
	})
}

// removed returns the problem of a host that has learned of its own removal.
func (v View) removed() (Problem, bool) {
	for _, c := range v.Facts[v.Host].Checks {
		if Key(c.Name) == HostRemoved {
			return Problem{
				Key: HostRemoved, Severity: state.SeverityError, Subject: AboutHost.Subject(v.Host), Since: c.Since,
				Summary: c.Detail + "; the other hosts no longer accept it, and its containers and nginx are not updated",
				Hint:    "send no traffic here; to join again, stop the daemon, remove its containers, move its state directory away and run supervisord join ADDRESS --token TOKEN",
			}, true
		}
	}
	return Problem{}, false
}
