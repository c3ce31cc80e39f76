package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// RoleStandby instances replicate their service's database on another host. Cluster.Of and
// Cluster.Replicas skip them.
const RoleStandby Role = "standby"

// Event kinds of standbys. Host is the standby's host.
const (
	// EventStandbyReady reports that a standby has every acknowledged commit and can take over.
	EventStandbyReady EventKind = "standby_ready"
	// EventStandbyLeft reports that commits no longer wait for the standby.
	EventStandbyLeft EventKind = "standby_left"
	// EventStandbyDropped reports that a standby was given up.
	EventStandbyDropped EventKind = "standby_dropped"
	// EventDataKept reports that the earlier data on Host was moved to the volume Object to
	// make room for a standby.
	EventDataKept EventKind = "data_kept"
	// EventFailover reports that the standby takes over without the primary on From.
	EventFailover EventKind = "failover"
	// EventPrimarySwitched reports that the primary is on Host instead of From.
	EventPrimarySwitched EventKind = "primary_switched"
	// EventSwitchFailed reports that the primary stays on From.
	EventSwitchFailed EventKind = "switch_failed"
)

// Pair is the replication status of a PostgreSQL service. It outlives the compose key until the
// primary has no replication settings left.
type Pair struct {
	Service string `json:"service"`
	// Version increases with every change except a report. A host's step is rejected unless
	// it was decided on the current version.
	Version uint64 `json:"version"`
	// Primary is the host of the primary, or of the standby that is being promoted.
	Primary string     `json:"primary"`
	Origin  PairOrigin `json:"origin,omitzero"`
	// Lineage changes when the primary may lack rows that earlier standbys have.
	Lineage string `json:"lineage"`
	// Serial counts the standbys so far.
	Serial  int     `json:"serial"`
	Standby Standby `json:"standby,omitzero"`
	// Sync is the stage of synchronous replication, and Joined is the version that started it.
	Sync   SyncStage `json:"sync,omitempty"`
	Joined uint64    `json:"joined,omitempty"`
	// Fenced is the ID of the primary instance that is known to wait for the standby and to
	// depend on a lease.
	Fenced string `json:"fenced,omitempty"`
	// Switch is the current or last change of the primary.
	Switch Switch `json:"switch,omitzero"`
	// Error is the last reason why the standby is not ready.
	Error string `json:"error,omitempty"`
	// Fault classifies Error, and FaultHost is the standby's host at that time; see LastFault.
	Fault     Fault  `json:"fault,omitempty"`
	FaultHost string `json:"fault_host,omitempty"`
	// Failures counts the consecutive failures of standbys, and Retry is the earliest time of
	// the next attempt.
	Failures int       `json:"failures,omitempty"`
	Retry    time.Time `json:"retry,omitzero"`
	// Limits are the limits for the standby's next instance.
	Limits ServerLimits `json:"limits,omitzero"`
	// Unreplicated describes what only the primary has, such as unlogged tables. Inspected is when its
	// host last reported that. They require stateformat.SafeDefaults.
	Unreplicated string    `json:"unreplicated,omitempty"`
	Inspected    time.Time `json:"inspected,omitzero"`
}

// PairOrigin is what a standby's host must know about the primary.
type PairOrigin struct {
	// System is PostgreSQL's system identifier, and User is a superuser.
	System string `json:"system"`
	User   string `json:"user"`
	// Directory is the data directory, and Source is the volume or host directory that has it.
	Directory string `json:"directory"`
	Source    string `json:"source"`
}

// Standby is the standby of a pair.
type Standby struct {
	Host  string       `json:"host"`
	Stage StandbyStage `json:"stage"`
	Since time.Time    `json:"since"`
	// Checkpoint is set if the host had the primary until a switch. It is the WAL position of
	// the shutdown checkpoint, from which that data can follow the new primary.
	Checkpoint uint64 `json:"checkpoint,omitempty"`
	// Streaming is set while the standby receives WAL. Lag is its approximate replay delay.
	Streaming bool          `json:"streaming,omitempty"`
	Lag       time.Duration `json:"lag,omitempty"`
	// Revision and Limits are the definition and the limits that the last instance was given. Unfit is the
	// reason why it could not take over although it may receive WAL.
	Revision string       `json:"revision,omitempty"`
	Limits   ServerLimits `json:"limits,omitzero"`
	Unfit    string       `json:"unfit,omitempty"`
	// Reached is a WAL position that the standby has replayed.
	Reached uint64 `json:"reached,omitempty"`
}

// StandbyStage is the progress in building a standby.
type StandbyStage string

// The stages of a standby.
const (
	// StandbyAssigned means that the standby has a host.
	StandbyAssigned StandbyStage = "assigned"
	// StandbyOffered means that the primary retains WAL for the standby, so it can be cloned.
	StandbyOffered StandbyStage = "offered"
	// StandbyBuilt means that the host has a complete copy.
	StandbyBuilt StandbyStage = "built"
)

// SyncStage is the stage of synchronous replication.
type SyncStage string

// The stages of synchronous replication.
const (
	// SyncOff is the only stage in which the primary may be released from waiting.
	SyncOff SyncStage = ""
	// SyncJoining means that commits start to wait, but the standby may lack earlier ones.
	SyncJoining SyncStage = "joining"
	// SyncOn means that the standby has every acknowledged commit.
	SyncOn SyncStage = "on"
)

// Switch is a change of the primary.
type Switch struct {
	// ID is the Raft log index at which the change started.
	ID    uint64      `json:"id"`
	Phase SwitchPhase `json:"phase,omitempty"`
	From  string      `json:"from"`
	To    string      `json:"to"`
	By    string      `json:"by"`
	// Since is the start of the phase, and Stopped is when the old primary stopped serving.
	Since   time.Time `json:"since"`
	Stopped time.Time `json:"stopped,omitzero"`
	// Position is a WAL position from just before the old primary stopped.
	Position uint64 `json:"position,omitempty"`
	// Checkpoint is the position of the old primary's shutdown checkpoint. It is zero in a
	// failover, in which the old primary may still be running.
	Checkpoint uint64 `json:"checkpoint,omitempty"`
	// Canceled is set once an operator has given up a failed promotion.
	Canceled bool `json:"canceled,omitempty"`
	// Error is the reason why the change was abandoned.
	Error string `json:"error,omitempty"`
}

// SwitchPhase is the progress of a switch. It is empty once the switch has ended.
type SwitchPhase string

// The phases of a switch. A failover starts with SwitchPromoting.
const (
	// SwitchPreparing means that the primary serves while the standby catches up.
	SwitchPreparing SwitchPhase = "preparing"
	// SwitchStopping means that the primary shuts down and does not restart.
	SwitchStopping SwitchPhase = "stopping"
	// SwitchPromoting means that the standby's data is the service's data. Only an operator
	// can undo that, and only if the promotion has failed.
	SwitchPromoting SwitchPhase = "promoting"
)

// HasStandby reports whether the service sets x-database.standby.
func (s Service) HasStandby() bool { return s.Database != nil && s.Database.Standby }

// ReadOnlyName returns the DNS name that leads to a service's standby.
func ReadOnlyName(service string) string { return service + "-ro" }

// StandbyOf returns the instance of a service's standby.
func (c Cluster) StandbyOf(service string) (Instance, bool) {
	for _, i := range c.Instances.Prefix(service + "-") {
		if i.Service == service && i.Role == RoleStandby {
			return i, true
		}
	}
	return Instance{}, false
}

// PrimaryOf returns the instance of a stateful service, in any phase.
func (c Cluster) PrimaryOf(service string) (Instance, bool) {
	for i := range c.Replicas(service) {
		return i, true
	}
	return Instance{}, false
}

// SurvivesHostLoss reports whether the hosts in contact would still be a majority without
// any one of them. Otherwise nothing could release a primary from a standby that has died.
func (c Cluster) SurvivesHostLoss() bool {
	const maxVoters = 5
	hosts := c.PermanentHosts()
	lost := 0
	for _, h := range hosts {
		if h.IsLost() {
			lost++
		}
	}
	// Every lost host may be a voter.
	return lost < (min(len(hosts), maxVoters)-1)/2
}

// CanFailOver reports whether the standby can take over without the primary's help, such
// that no acknowledged commit is lost, the old primary acknowledges no more, and no service stays behind.
func (p Pair) CanFailOver(c Cluster) bool {
	i, exists := c.PrimaryOf(p.Service)
	// Clients are sent only to an instance that has been ready.
	served := exists && (i.Phase == Ready || i.Phase == Draining)
	return p.Sync == SyncOn && (!served || i.ID == p.Fenced) && !p.WouldSplit(c)
}

// DirectorySource returns the volume or host directory on which a service stores a path,
// or "" if the path is not on its own storage.
func (s Spec) DirectorySource(service, directory string) string {
	var best Mount
	for _, m := range s.Services[service].Container.Mounts {
		if within(directory, m.Target) && len(m.Target) > len(best.Target) {
			best = m
		}
	}
	if !slices.ContainsFunc(s.DataOf(service), func(m Mount) bool { return m.Source == best.Source }) {
		return ""
	}
	return best.Source
}

// switching reports whether a service's primary must not start.
func (c Cluster) switching(service string) bool {
	p, _ := c.Pairs.Get(service)
	return p.Switch.Phase == SwitchStopping || p.Switch.Phase == SwitchPromoting
}

// putPair stores a change that invalidates the steps in flight.
func (ch *change) putPair(p Pair) {
	p.Version++
	ch.Pairs = ch.Pairs.Put(p.Service, p)
}

func (p Pair) event(kind EventKind, severity Severity, reason string) Event {
	return Event{Kind: kind, Severity: severity, Service: p.Service, Host: p.Standby.Host, From: p.Primary, Reason: reason}
}

// leaveSync lets the primary's host release the primary, and rules out a failover.
func (ch *change) leaveSync(p *Pair, severity Severity, why string) {
	if p.Sync == SyncOn {
		ch.event(p.event(EventStandbyLeft, severity, why))
	}
	p.Sync = SyncOff
	p.Fenced = ""
}

func (ch *change) abandonSwitch(p *Pair, why string) {
	if p.Switch.Phase == "" {
		return
	}
	p.Switch.Phase = ""
	p.Switch.Since = ch.now
	p.Switch.Error = why
	ch.event(p.event(EventSwitchFailed, SeverityWarning, why))
}

// dropStandby gives up the standby. Its host removes the container and keeps the data.
func (ch *change) dropStandby(p *Pair, why string) {
	if p.Standby.Host == "" {
		return
	}
	ch.abandonSwitch(p, why)
	ch.event(p.event(EventStandbyDropped, SeverityInfo, why))
	if i, exists := ch.StandbyOf(p.Service); exists {
		ch.Instances = ch.Instances.Delete(i.ID)
	}
	p.Standby = Standby{}
	p.Sync = SyncOff
	p.Fenced = ""
}

func (ch *change) assignStandby(p *Pair, host string) {
	p.Serial++
	p.Standby = Standby{Host: host, Stage: StandbyAssigned, Since: ch.now}
}

// takeOver makes the standby's data the service's data. The old primary's host removes its
// container when it sees this state, and keeps its data.
func (ch *change) takeOver(p *Pair) {
	for i := range ch.Of(p.Service) {
		ch.Instances = ch.Instances.Delete(i.ID)
	}
	if ch.HeldByRewind(p.Service) {
		ch.endRewind(p.Service)
	}
	ch.interruptArchive(p.Service, false)
	ch.failRestore(*p, "the standby on "+p.Standby.Host+" has taken over")
	p.Primary = p.Standby.Host
	p.Sync = SyncOff
	p.Fenced = ""
	// Earlier failures of the standby say nothing about its promotion.
	p.setError("")
	p.Failures = 0
	p.Retry = time.Time{}
	p.Standby.Unfit = ""
	p.Switch.Phase = SwitchPromoting
	p.Switch.Since = ch.now
	ch.Failures = ch.Failures.Delete(p.Service)
	ch.Homes = ch.Homes.Put(p.Service, Home{Service: p.Service, Host: p.Primary})
	ch.moveStorage(p.Service, p.Primary, false)
}

// failRestore ends a restore on the primary's host, whose data the service is about to leave.
func (ch *change) failRestore(p Pair, why string) {
	for t := range ch.Tasks.Values() {
		affected := t.Service == p.Service || (t.Uses() == p.Service && ch.Supports(stateformat.Avoidance))
		if affected && t.Kind == TaskRestore && t.Host == p.Primary {
			// FinishTask accepts any current task.
			_ = FinishTask{ID: t.ID, Service: t.Service, Error: why}.apply(ch)
		}
	}
}

// failOver promotes the standby without the primary's help.
func (ch *change) failOver(p *Pair, by, why string) {
	e := p.event(EventFailover, SeverityWarning, why)
	e.By = by
	if !p.CanFailOver(ch.Cluster) {
		p.Lineage = fmt.Sprint(ch.index)
		e.Detail = "forced"
		ch.interruptArchive(p.Service, true)
	}
	ch.event(e)
	p.Switch = Switch{ID: ch.index, From: p.Primary, To: p.Standby.Host, By: by, Stopped: ch.now}
	ch.takeOver(p)
}

// failStandby records the failure of a standby's instance. It does not count against the
// primary or a release.
func (ch *change) failStandby(i Instance, reason string) {
	ch.enter(i, Failed, reason)
	p, _ := ch.Pairs.Get(i.Service)
	p.Failures++
	p.setError(i.Name + " failed: " + reason)
	p.Retry = ch.now.Add(Backoff(p.Failures))
	p.Standby.Streaming = false
	ch.putPair(p)
	e := instanceEvent(EventInstanceFailed, i)
	e.Reason = reason
	e.Role = i.Role
	e.Severity = SeverityWarning
	ch.event(e)
}

// followPairs keeps the pairs consistent with the rest of the state after cmd.
func (ch *change) followPairs(cmd Command) {
	for was := range ch.Pairs.Values() {
		p := was
		if !ch.followHome(&p) {
			ch.dropStandby(&p, "the service has no data")
			ch.Pairs = ch.Pairs.Delete(p.Service)
			continue
		}
		ch.followSpec(&p)
		ch.followPrimary(&p, cmd)
		if p != was {
			ch.putPair(p)
		}
	}
}

// followHome follows moves, recoveries, restores and removed hosts. It returns false if the
// service has no data left.
func (ch *change) followHome(p *Pair) bool {
	standby, known := ch.Hosts.Get(p.Standby.Host)
	if _, hasOld := ch.Hosts.Get(p.Switch.From); !known && hasOld && p.Switch.Phase == SwitchPromoting {
		// The old primary has the only copy of the data.
		p.Switch.Canceled = true
		ch.revertPromotion(p)
	} else if !known {
		ch.dropStandby(p, "its host was removed")
	}
	home, hasHome := ch.Homes.Get(p.Service)
	_, primaryKnown := ch.Hosts.Get(p.Primary)
	switch t, vacant := Vacated(ch.Cluster, p.Service); {
	case !hasHome && !primaryKnown && p.Standby.Stage == StandbyBuilt:
		ch.failOver(p, "an operator", "host "+p.Primary+" was removed")
	case !hasHome:
		return false
	case home.Host != p.Primary:
		ch.dropStandby(p, "the data has moved to "+home.Host)
		p.Primary = home.Host
	case vacant && t.Kind == TaskMove:
		// If the move or the recovery fails, the standby may have the newest data.
		ch.leaveSync(p, SeverityInfo, "the data is being moved")
	case vacant && t.Kind == TaskRecover && standby.IsLost():
		ch.leaveSync(p, SeverityInfo, "the data is being recovered")
		p.Lineage = t.ID
	case vacant:
		ch.dropStandby(p, "the data is being replaced")
		p.Lineage = t.ID
	}
	return true
}

// followSpec drops a standby that the active revision has no use for. A promotion is
// completed regardless.
func (ch *change) followSpec(p *Pair) {
	spec := ch.For(p.Service).Spec
	switch {
	case p.Switch.Phase == SwitchPromoting:
	case !spec.Services[p.Service].HasStandby():
		ch.dropStandby(p, "the compose file no longer requests it")
	case p.Origin.Source != "" && spec.DirectorySource(p.Service, p.Origin.Directory) != p.Origin.Source:
		ch.dropStandby(p, "the service has other storage")
		p.Origin = PairOrigin{}
		p.Lineage = fmt.Sprint(ch.index)
	}
}

// followPrimary reacts to a primary that stops, and to lost hosts during a switch.
func (ch *change) followPrimary(p *Pair, cmd Command) {
	i, _ := ch.PrimaryOf(p.Service)
	primary, _ := ch.Hosts.Get(p.Primary)
	standby, _ := ch.Hosts.Get(p.Standby.Host)
	switch phase := p.Switch.Phase; {
	case phase == SwitchPromoting && p.Switch.Canceled:
		ch.revertPromotion(p)
	case phase == "" || phase == SwitchPromoting:
	case primary.IsLost():
		ch.abandonSwitch(p, "host "+primary.Name+" is lost")
	case standby.IsLost():
		ch.abandonSwitch(p, "host "+standby.Name+" is lost")
	case phase == SwitchPreparing && i.Phase != Ready:
		ch.abandonSwitch(p, "the primary has stopped")
	}
	// The setting that makes commits wait is stored with the data, which may next be used
	// without a standby: by another revision, on another host, or by docker compose.
	if d, drained := cmd.(Drain); drained && d.ID == i.ID && i.Phase == Draining && !primary.IsLost() && !ch.switching(p.Service) {
		ch.leaveSync(p, SeverityInfo, "the primary is stopping")
	}
}

// standbyObstacle returns why a move or recovery must not start, or "".
func (c Cluster) standbyObstacle(t Task) string {
	p, _ := c.Pairs.Get(t.Service)
	h, known := c.Hosts.Get(p.Standby.Host)
	switch {
	case !known:
		return ""
	case t.Kind == TaskRecover && p.Standby.Stage == StandbyBuilt && !h.IsLost() && p.Failures < maxStandbyFailures:
		return fmt.Sprintf("%s has a standby on %s, which is newer than its backups; promote it with supervisord data switch %s", t.Service, h.Name, t.Service)
	case t.Kind == TaskRecover:
		return ""
	case p.Switch.Phase != "":
		return fmt.Sprintf("the primary of %s is being switched to %s", t.Service, h.Name)
	case t.Host == h.Name:
		return fmt.Sprintf("%s has the standby of %s; run supervisord data switch %s instead", h.Name, t.Service, t.Service)
	}
	return ""
}

// maxStandbyFailures is the number of consecutive failures after which a standby's data is
// presumed to be unusable.
const maxStandbyFailures = 5

// Broken reports whether the standby's instance has failed so often that it should be rebuilt.
func (p Pair) Broken() bool { return p.Failures >= maxStandbyFailures }
