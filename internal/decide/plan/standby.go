package plan

import (
	"fmt"
	"maps"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

const (
	// standbyGrace is how long a standby's host may be lost before another host gets the
	// standby. A reboot is shorter, and cheaper than a new copy.
	standbyGrace = 2 * time.Minute
	// standbyPatience is how long a release waits for each phase of a standby's restart.
	standbyPatience = 30 * time.Second
	// switchRetryDelay is the pause after a failed switch away from a draining host.
	switchRetryDelay = 5 * time.Minute
	// inspectionPatience is how long a drain waits for a current report on what a switch would lose.
	inspectionPatience = 10 * time.Second
	// slotDelay is the time in which a standby that has started gets the slots of the WAL chains.
	slotDelay = 5 * time.Second
)

// standby keeps a standby for a service on another host. The hosts of the primary and the
// standby take the steps that depend on PostgreSQL.
func (r *round) standby(s state.Service) {
	if _, paired := r.Cluster.Pairs.Get(s.Name); !paired && !s.HasStandby() {
		return
	}
	r.leaveDrainingHost(s)
	r.assignStandby(s)
	if old, ok := fallbackFor(r.Cluster, r.Now, s); ok && r.held(s) {
		// A failover must not bring in a definition that the release is holding back.
		s = old
	}
	r.runStandby(s, !r.Cluster.Rollout.Of(s.Name))
}

// awaitsStandby updates the standby of a service whose release has proven itself, and reports
// whether the release should wait for that. A standby that fails or stalls delays no release.
func (r *round) awaitsStandby(s state.Service) bool {
	p, _ := r.Cluster.Pairs.Get(s.Name)
	h, _ := r.Cluster.Hosts.Get(p.Standby.Host)
	if p.Standby.Stage != state.StandbyBuilt || h.IsLost() || p.Failures > 0 || p.Switch.Phase != "" ||
		standbyIdleReason(r.Cluster, s, p) != "" {
		return false
	}
	r.runStandby(s, true)
	p, _ = r.Cluster.Pairs.Get(s.Name)
	i, exists := r.Cluster.StandbyOf(s.Name)
	streaming := i.Phase == state.Ready && p.Standby.Streaming
	ready := streaming && (p.CanFailOver(r.Cluster) || !r.Cluster.SurvivesHostLoss())
	until := i.PhaseAt.Add(standbyPatience)
	if !exists || ready || !r.Now.Before(until) {
		return false
	}
	r.wake(until)
	return true
}

// leaveDrainingHost switches a primary away from a host that is being drained.
func (r *round) leaveDrainingHost(s state.Service) {
	p, _ := r.Cluster.Pairs.Get(s.Name)
	from, _ := r.Cluster.Hosts.Get(p.Primary)
	to, _ := r.Cluster.Hosts.Get(p.Standby.Host)
	if !from.Draining || !s.Eligible(to) || r.Cluster.Working(s.Name) == 0 || r.Cluster.Rollout.Of(s.Name) {
		return
	}
	if !p.Inspected.IsZero() && r.Cluster.AwaitsInspection(p) && !r.elapsed(from.DrainedAt, inspectionPatience) {
		return
	}
	if loss := r.Cluster.SwitchLoss(s.Name); loss != "" {
		r.pend(s.Name, "its primary stays on "+from.Name+", because a switch would lose "+loss)
		return
	}
	if why := r.awaitsTurn(state.Operation{Kind: state.OperationSwitch, Service: s.Name}); why != "" {
		r.pend(s.Name, why)
		return
	}
	if why := SwitchCutsOff(r.Cluster, s.Name, r.BrokenLinks); why != "" {
		r.pend(s.Name, "its primary stays on "+from.Name+", because "+why)
		return
	}
	if retry := p.Switch.Since.Add(switchRetryDelay); p.Switch.Error != "" && r.Now.Before(retry) {
		r.wake(retry)
		return
	}
	if i, _ := r.Cluster.StandbyOf(s.Name); len(receiversOf(r.Cluster, s.Name)) > 0 && !r.elapsed(i.PhaseAt, slotDelay) {
		return
	}
	r.do(state.SwitchPrimary{Service: s.Name, By: "the drain of " + from.Name}, "its host is being drained")
}

// SwitchCutsOff returns which clients of a serving primary could not reach it after a switch, or "".
// broken is as View.BrokenLinks. The read-only name leads to both servers, so if only that link is
// broken, the standby is out of reach.
func SwitchCutsOff(c state.Cluster, service string, broken map[string]map[string]string) string {
	if primary, _ := c.PrimaryOf(service); primary.Phase != state.Ready || c.OnLostHost(primary) {
		return ""
	}
	for h := range c.Hosts.Values() {
		if why := broken[h.Name][state.ReadOnlyName(service)]; why != "" && broken[h.Name][service] == "" && !h.IsLost() {
			return fmt.Sprintf("clients on %s cannot reach the standby (%s)", h.Name, why)
		}
	}
	return ""
}

// assignStandby chooses a host for a missing standby, or for one that must be replaced.
func (r *round) assignStandby(s state.Service) {
	p, _ := r.Cluster.Pairs.Get(s.Name)
	primary, _ := r.Cluster.PrimaryOf(s.Name)
	why := r.standbyReplaceReason(s, p)
	spare := SpareDisk(r.SpareDisk)
	size := DataFootprint(r.Cluster, s.Name)
	// A copy in progress also takes space, so the host itself must have reported a failure.
	cramped := why == "" && p.Standby.Stage == state.StandbyOffered && spare.Lacks(p.Standby.Host, size) &&
		p.LastFault() == state.FaultClone
	if cramped {
		why = "its host " + p.Standby.Host + " lacks the disk space"
	}
	// The servers must run the same version of PostgreSQL.
	if (p.Standby.Host != "" && why == "") || primary.Revision != s.Hash {
		return
	}
	if r.Now.Before(p.Retry) {
		r.wake(p.Retry)
		return
	}
	rooms := maps.Clone(r.free)
	maps.DeleteFunc(rooms, func(name string, room *Room) bool {
		_, reachable := Gateway(room.Host)
		return name == primary.Host || !reachable || !r.Cluster.SuitsFiles(s, primary.Host, name)
	})
	if room, ok := rooms[p.Standby.Host]; ok {
		// The standby may be built again in the same place.
		room.release(s.Name)
	}
	roomy := maps.Clone(rooms)
	left := spare.AfterCopies(r.Cluster)
	maps.DeleteFunc(roomy, func(name string, _ *Room) bool { return left.Lacks(name, size) })
	avoid := p.Standby.Host
	if receivers := receiversOf(r.Cluster, s.Name); avoid == "" && len(receivers) > 0 {
		// After a switch to the receiver's host, the receiver would move and need a base backup.
		avoid = receivers[0]
	}
	host, _ := roomy.Choose(s, "", avoid)
	if host == "" && cramped {
		if room, ok := rooms[p.Standby.Host]; ok {
			room.setAside(s)
		}
		return
	}
	if host == "" {
		// A host that lacks the space may have it once it has dropped an earlier copy.
		host, _ = rooms.Choose(s, "", p.Standby.Host)
	}
	if host == "" {
		r.claimForStandby(rooms, s)
	} else if r.do(state.AssignStandby{Service: s.Name, Version: p.Version, Host: host, Why: why}, "a standby is needed") {
		rooms[host].setAside(s)
	}
}

// receiversOf returns the hosts that receive a service's WAL.
func receiversOf(c state.Cluster, service string) (hosts []string) {
	a, _ := c.Archives.Get(service)
	for _, h := range a.Chains {
		if h.Open() {
			hosts = append(hosts, h.Receiver)
		}
	}
	return hosts
}

// standbyReplaceReason returns why a standby should be built again, or "".
func (r *round) standbyReplaceReason(s state.Service, p state.Pair) string {
	h, known := r.Cluster.Hosts.Get(p.Standby.Host)
	k, against := s.Placement.Against(h)
	converted := p.Standby.Since.Add(standbyGrace)
	primary, _ := r.Cluster.Hosts.Get(p.Primary)
	// A primary can leave an operator's drain only through a standby that runs.
	away := h.IsLost() || h.Draining
	primaryCanWait := !primary.Draining || primary.AutoResume
	awaited := away && IsShortAbsence(r.Cluster, h, r.Now) && primaryCanWait
	switch until := h.Lost.Add(standbyGrace); {
	case !known, awaited:
	case h.IsLost() && r.Now.Before(until):
		r.wake(until)
	case h.IsLost():
		return "its host " + h.Name + " is lost"
	case h.Draining && p.Standby.Checkpoint != 0 && p.Standby.Stage != state.StandbyBuilt && r.Now.Before(converted):
		// Only once the former primary's data is marked as a standby's may its host discard that data later.
		r.wake(converted)
	case h.Draining:
		return "its host " + h.Name + " is being drained"
	case against:
		return "its host " + h.Name + " does not meet " + k.String()
	case !r.Cluster.SuitsFiles(s, p.Primary, h.Name):
		return "its host " + h.Name + " has another CPU architecture than the primary's"
	case p.Broken() && !r.Cluster.Rollout.Of(s.Name):
		return p.Error
	}
	return ""
}

// runStandby starts, updates and stops the instance of a standby. proven is false while the
// definition s may still be rolled back.
func (r *round) runStandby(s state.Service, proven bool) {
	p, _ := r.Cluster.Pairs.Get(s.Name)
	i, exists := r.Cluster.StandbyOf(s.Name)
	primary, running := r.Cluster.PrimaryOf(s.Name)
	running = running && !r.Cluster.OnLostHost(primary)
	idle := standbyIdleReason(r.Cluster, s, p)
	// A new definition may be the repair.
	untried := p.Standby.Revision != "" && p.Standby.Revision != s.Hash
	settled := p.Switch.Phase == "" && primary.Phase == state.Ready && primary.Revision == s.Hash && proven
	switch {
	case p.Standby.Stage != state.StandbyBuilt:
	case !exists && idle == "" && r.Now.Before(p.Retry) && !untried:
		r.wake(p.Retry)
	case !exists && idle == "":
		r.placeStandby(s, p)
	case !exists || !i.Active():
	case idle != "" && (!running || (primary.Active() && stopped(r.Cluster, s.Name) == "")):
		// A primary that is stopping sends its last WAL first.
		r.do(state.Drain{ID: i.ID, Why: idle}, "the standby is not needed")
	case i.Revision != s.Hash && (i.Phase == state.Assigned || settled):
		// The standby keeps the old definition until the new one has proven itself.
		r.do(state.Drain{ID: i.ID, Why: definitionChanged}, "outdated")
	case settled && running && !p.Limits.Covers(p.Standby.Limits):
		// The standby's host restarts it for higher limits, which cannot wait.
		r.do(state.Drain{ID: i.ID, Why: "the primary has lowered a limit such as max_connections"}, "outdated")
	}
}

// placeStandby starts a standby that has its data. A switch does not wait for memory, because
// the database is down meanwhile.
func (r *round) placeStandby(s state.Service, p state.Pair) {
	room, known := r.free[p.Standby.Host]
	if !known {
		return
	}
	room.release(s.Name)
	if _, memory := Need(s); p.Switch.Phase == "" && memory > max(0, room.available(s.Project)) {
		r.pend(s.Name, fmt.Sprintf("its standby needs %d MiB of memory on %s", memory>>20, p.Standby.Host))
		r.claimForStandby(Rooms{p.Standby.Host: room}, s)
		return
	}
	if r.reclaimInstance(p.Standby.Host, s) && p.Switch.Phase == "" {
		return
	}
	if r.do(state.PlaceStandby{Service: s.Name, Slot: freeSlot(r.Cluster, s), Revision: s.Hash}, "the standby has its data") {
		room.take(s.Name, s)
	}
}

// standbyIdleReason returns why a standby should not run, or "".
func standbyIdleReason(c state.Cluster, s state.Service, p state.Pair) string {
	scale, _ := c.Scales.Get(s.Name)
	h, _ := c.Hosts.Get(p.Standby.Host)
	primary, _ := c.Hosts.Get(p.Primary)
	switch {
	case p.Switch.Phase != "":
		return ""
	case scale.Wanted() == 0:
		return s.Name + " is stopped"
	case h.Draining && !primary.IsLost():
		return "its host " + h.Name + " is being drained"
	}
	return ""
}

// paired reports whether local proxies have the names of a service on every host, because
// its instances can change roles and therefore have none.
func paired(c state.Cluster, s state.Service) bool {
	if s.Database == nil || s.HasStandby() {
		return s.HasStandby()
	}
	primary, exists := c.PrimaryOf(s.Name)
	if !exists {
		return false
	}
	own, _ := c.OwnDefinition(primary)
	return own.HasStandby()
}

// pairLinks adds the links to the primaries and standbys.
func pairLinks(c state.Cluster, links map[string][]Link) {
	var hosts map[string]resident
	for name, s := range namedServices(c) {
		if !paired(c, s) {
			continue
		}
		if hosts == nil {
			hosts = residents(c)
		}
		p, _ := c.Pairs.Get(name)
		for h := range c.Hosts.Values() {
			own := hosts[h.Name][name] || h.Name == c.HomeOf(s) || h.Name == p.Standby.Host
			if h.Peer != "" && (own || hosts[h.Name].uses(c, name, named(s))) {
				links[h.Name] = append(links[h.Name], linksOfPair(c, s, h.Name)...)
			}
		}
	}
}

// linksOfPair returns a host's links for the two names of a service.
func linksOfPair(c state.Cluster, s state.Service, host string) []Link {
	p, _ := c.Pairs.Get(s.Name)
	held := isRestarting(c, s, whereabouts(c, s)) || p.Switch.Phase == state.SwitchStopping
	write := Link{Service: s.Name, Networks: named(s), Held: held, Pair: s.Name}
	read := Link{Service: state.ReadOnlyName(s.Name), Networks: named(s), Held: held, Pair: s.Name}
	for k := range read.Networks {
		read.Networks[k].Aliases = []string{state.ReadOnlyName(read.Networks[k].NameOf(s.Project, s.Name))}
	}
	if i, _ := c.PrimaryOf(s.Name); i.Phase == state.Ready {
		write.add(i, host)
		read.add(i, host)
		read.Fallback = i.ID
	}
	// A standby whose primary is down has the newest data that there is.
	current := p.Standby.Streaming || p.Switch.Phase == state.SwitchPromoting
	if i, _ := c.StandbyOf(s.Name); i.Phase == state.Ready && current {
		read.add(i, host)
	}
	return []Link{write, read}
}

// add adds an instance to a link on a host.
func (l *Link) add(i state.Instance, host string) {
	if i.Host == host {
		l.Local = append(l.Local, i)
	} else {
		l.Instances = append(l.Instances, i)
	}
}
