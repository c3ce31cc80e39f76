package state

import (
	"cmp"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// AssignStandby chooses the host of a service's standby. It replaces an existing standby.
type AssignStandby struct {
	Service string `json:"service"`
	// Version is the version of the pair, or 0 if there is none yet.
	Version uint64 `json:"version"`
	Host    string `json:"host"`
	// Why is the reason for replacing a standby.
	Why string `json:"why,omitempty"`
}

func (cmd AssignStandby) apply(ch *change) error {
	p, exists := ch.Pairs.Get(cmd.Service)
	primary, _ := ch.PrimaryOf(cmd.Service)
	t, _ := ch.Tasks.Get(cmd.Service)
	h, err := ch.permanentHost(cmd.Host)
	switch {
	case err != nil:
		return err
	case !ch.Spec.Services[cmd.Service].HasStandby():
		return refuse("%s does not set x-database.standby", cmd.Service)
	case p.Version != cmd.Version || p.Switch.Phase != "" || t.Kind.Relocates() || t.Vacant:
		return refuse("the primary or the standby of %s is changing", cmd.Service)
	case primary.Phase != Ready || ch.OnLostHost(primary):
		// The existing standby may be the only copy.
		return refuse("the primary of %s is not ready", cmd.Service)
	case h.IsLost() || h.Name == primary.Host:
		return refuse("host %s cannot have the standby of %s", h.Name, cmd.Service)
	}
	if !exists {
		p = Pair{Service: cmd.Service, Primary: primary.Host, Lineage: fmt.Sprint(ch.index)}
	}
	ch.dropStandby(&p, cmd.Why)
	ch.assignStandby(&p, h.Name)
	p.Failures = 0
	ch.putPair(p)
	return nil
}

// PlaceStandby creates the instance of a standby whose data is complete.
type PlaceStandby struct {
	Service string `json:"service"`
	Slot    int    `json:"slot"`
	// Revision is as in Place.
	Revision string `json:"revision"`
}

func (cmd PlaceStandby) apply(ch *change) error {
	p, _ := ch.Pairs.Get(cmd.Service)
	s, defined := ch.Spec.Services[cmd.Service]
	h, _ := ch.Hosts.Get(p.Standby.Host)
	other, exists := ch.StandbyOf(cmd.Service)
	if old, ok := ch.Fallback(cmd.Service); ok && old.Hash == cmd.Revision {
		s = old
	}
	switch {
	case !defined || s.Hash != cmd.Revision:
		return refuse("%s has a newer definition", cmd.Service)
	case p.Standby.Stage != StandbyBuilt:
		return refuse("the standby of %s has no data yet", cmd.Service)
	case p.Switch.Phase == SwitchPromoting && p.Switch.Canceled:
		return refuse("the promotion of the standby of %s is being canceled", cmd.Service)
	case h.IsLost():
		return refuse("host %s is lost", h.Name)
	case exists:
		return refuse("%s still exists (%s)", other.Name, other.Phase)
	}
	for i := range ch.Of(cmd.Service) {
		if i.Slot == cmd.Slot {
			return refuse("%s still exists (%s)", i.Name, i.Phase)
		}
	}
	i := Instance{
		ID: InstanceID(s.Name, cmd.Slot, ch.index), Name: InstanceName(s.Name, cmd.Slot), Service: s.Name, Slot: cmd.Slot,
		Host: h.Name, Revision: s.Hash, Role: RoleStandby, PlacedAt: ch.now,
	}
	ch.enter(i, Assigned, "it holds the standby of "+s.Name)
	p.Standby.Streaming = false
	if ch.Supports(stateformat.Checkouts) {
		p.Standby.Revision, p.Standby.Limits, p.Standby.Unfit = s.Hash, p.Limits, ""
	}
	if p.LastFault() == FaultOtherDatabase {
		// The files may have been repaired.
		p.setError("")
	}
	ch.putPair(p)
	return nil
}

// SwitchPrimary makes a service's standby its primary. A primary that serves is shut down first.
type SwitchPrimary struct {
	Service string `json:"service"`
	By      string `json:"by"`
	// Force promotes a standby that may lack acknowledged commits if the primary is down. It also
	// accepts Cluster.SwitchLoss.
	Force bool `json:"force,omitempty"`
	// Cancel instead gives up a failed promotion, and returns to the old primary's data.
	Cancel bool `json:"cancel,omitempty"`
}

func (cmd SwitchPrimary) apply(ch *change) error {
	scale, err := ch.scale(cmd.Service)
	if err != nil {
		return err
	}
	p, _ := ch.Pairs.Get(cmd.Service)
	standby, _ := ch.StandbyOf(cmd.Service)
	primary, _ := ch.PrimaryOf(cmd.Service)
	switch t, vacant := Vacated(ch.Cluster, cmd.Service); {
	case !ch.Spec.Services[cmd.Service].HasStandby() && p.Switch.Phase != SwitchPromoting:
		return refuse("%s has no standby; set x-database.standby", cmd.Service)
	case vacant && t.Kind.Relocates():
		return refuse("a %s of %s is in progress (%s)", t.Kind, t.Service, t.ID)
	case cmd.Cancel && cmd.Force:
		return refuse("a switch cannot be both forced and canceled")
	case cmd.Cancel:
		p.Service = cmd.Service
		return ch.cancelPromotion(p)
	case p.PromotionFailed(ch.Cluster):
		return refuse("the standby of %s cannot be promoted; to give it up, add --cancel", cmd.Service)
	case p.Switch.Phase != "":
		return refuse("the primary of %s is already being switched to %s", cmd.Service, p.Switch.To)
	case scale.Wanted() == 0:
		return refuse("%s is stopped", cmd.Service)
	case standby.Phase != Ready || ch.OnLostHost(standby):
		return refuse("%s has no running standby; run supervisord databases for the reason", cmd.Service)
	case primary.Phase == Ready && !ch.OnLostHost(primary) && (primary.Unhealthy == "" || !cmd.Force):
		if why := ch.switchObstacle(p); why != "" {
			return refuse("%s", why)
		}
		if loss := ch.SwitchLoss(cmd.Service); loss != "" && !cmd.Force {
			return refuse("a switch of %s would lose %s; to switch anyway, add --force", cmd.Service, loss)
		}
		p.Switch = Switch{ID: ch.index, Phase: SwitchPreparing, From: p.Primary, To: standby.Host, By: cmd.By, Since: ch.now}
	case p.WouldSplit(ch.Cluster) && !cmd.Force:
		return refuse("%s would keep using the storage on %s; to promote the standby anyway, make sure that the primary is not running and add --force",
			ch.StandbySharer(cmd.Service), p.Primary)
	case !p.CanFailOver(ch.Cluster) && !cmd.Force:
		return refuse("the primary of %s is down, and the standby on %s may lack its last commits; to promote it anyway, make sure that the primary on %s is not running and add --force",
			cmd.Service, standby.Host, p.Primary)
	default:
		ch.failOver(&p, cmd.By, "the primary is down")
	}
	ch.putPair(p)
	return nil
}

// switchObstacle returns why a primary that serves must not be shut down for a switch, or "".
func (c Cluster) switchObstacle(p Pair) string {
	switch busy := c.switchOverlap(p); {
	case busy != "":
		return busy
	case p.Standby.Unfit != "":
		return fmt.Sprintf("the standby of %s cannot take over: %s", p.Service, p.Standby.Unfit)
	case !p.Standby.Streaming:
		return fmt.Sprintf("the standby of %s is not connected to the primary", p.Service)
	}
	return ""
}

// switchOverlap describes the operation that a switch must wait for, or returns "".
func (c Cluster) switchOverlap(p Pair) string {
	if c.Supports(stateformat.Avoidance) {
		if b, blocked := c.BlockerOf(c.Time, Operation{Kind: OperationSwitch, Service: p.Service}); blocked {
			return b.InProgress()
		}
		return ""
	}
	// Raft logs of earlier formats must replay to the same state.
	if job, migrating := c.MigrationUsing(p.Service); migrating && c.Supports(stateformat.DataFacts) {
		return fmt.Sprintf("%s is running and may use %s; wait for it to finish", job.Name, p.Service)
	}
	if t, busy := c.Tasks.Get(p.Service); busy && t.Kind != TaskRestoreTest && t.Kind != TaskPrune {
		return fmt.Sprintf("a %s of %s is in progress (%s)", t.Kind, t.Service, t.ID)
	}
	return ""
}

// PairStep is a step that the host of a primary or of a standby takes.
type PairStep string

// The steps of the primary's host.
const (
	// StepOffer: the primary has a slot for the standby. It sets Origin.
	StepOffer PairStep = "offer"
	// StepReport sets Streaming and Lag.
	StepReport PairStep = "report"
	// StepLimits sets Limits.
	StepLimits PairStep = "limits"
	// StepInspected sets Unreplicated to Reason. It requires stateformat.SafeDefaults.
	StepInspected PairStep = "inspected"
	// StepJoin precedes making commits wait for the standby.
	StepJoin PairStep = "join"
	// StepSynced: Instance waits for the standby, which has all earlier commits.
	StepSynced PairStep = "synced"
	// StepLeave precedes releasing the primary.
	StepLeave PairStep = "leave"
	// StepStop shuts down Instance for a switch. It sets Position.
	StepStop PairStep = "stop"
	// StepRewound: Instance is behind the standby, and must stop.
	StepRewound PairStep = "rewound"
	// StepForget: the primary has no replication settings left.
	StepForget PairStep = "forget"
)

// The steps of the standby's host.
const (
	// StepBuilt: the standby's data is complete.
	StepBuilt PairStep = "built"
	// StepRestart: the standby needs a new instance with at least Limits.
	StepRestart PairStep = "restart"
	// StepFitness records why the standby could not take over, or clears that.
	StepFitness PairStep = "fitness"
	// StepReached: the standby has replayed the WAL up to Position.
	StepReached PairStep = "reached"
	// StepHandOver: the standby has replayed the primary's shutdown checkpoint at Position.
	StepHandOver PairStep = "hand_over"
	// StepFailOver: the primary is silent and its host is lost.
	StepFailOver PairStep = "fail_over"
	// StepPromoted: the standby accepts writes.
	StepPromoted PairStep = "promoted"
)

// The steps of either host.
const (
	// StepError records why the standby is not ready.
	StepError PairStep = "error"
	// StepDrop gives up a standby that cannot follow the primary.
	StepDrop PairStep = "drop"
	// StepAbort abandons a switch.
	StepAbort PairStep = "abort"
)

// AdvancePair takes a step. It is rejected if the pair has changed since Version, so of a release and
// a promotion only the first to be committed takes place.
type AdvancePair struct {
	Service string   `json:"service"`
	Version uint64   `json:"version"`
	Step    PairStep `json:"step"`
	Reason  string   `json:"reason,omitempty"`
	// Fault classifies the Reason of StepError.
	Fault Fault `json:"fault,omitempty"`

	Instance  string        `json:"instance,omitempty"`
	Origin    PairOrigin    `json:"origin,omitzero"`
	Position  uint64        `json:"position,omitempty"`
	Streaming bool          `json:"streaming,omitempty"`
	Lag       time.Duration `json:"lag,omitempty"`
	Limits    ServerLimits  `json:"limits,omitzero"`
}

func (cmd AdvancePair) apply(ch *change) error {
	p, exists := ch.Pairs.Get(cmd.Service)
	if !exists || p.Version != cmd.Version {
		return refuse("the primary or the standby of %s has changed", cmd.Service)
	}
	switch {
	case cmd.Step == StepForget && !ch.Spec.Services[p.Service].HasStandby() && p.Standby.Host == "":
		ch.Pairs = ch.Pairs.Delete(p.Service)
	case cmd.Step == StepInspected:
		p.Unreplicated = cmd.Reason
		p.Inspected = ch.now
		ch.Pairs = ch.Pairs.Put(p.Service, p)
	case cmd.report(&p):
		ch.Pairs = ch.Pairs.Put(p.Service, p)
	case cmd.replicate(ch, &p), cmd.changePrimary(ch, &p):
		ch.putPair(p)
	default:
		return refuse("the standby of %s cannot take the step %q now", cmd.Service, cmd.Step)
	}
	return nil
}

// report applies a step on which no other step's safety depends.
func (cmd AdvancePair) report(p *Pair) (applied bool) {
	switch {
	case cmd.Step == StepError:
		p.setError(cmd.Reason)
		if cmd.Fault != "" {
			p.Fault = cmd.Fault
			p.FaultHost = p.Standby.Host
		}
	case cmd.Step == StepReached && p.Standby.Stage == StandbyBuilt:
		p.Standby.Reached = max(p.Standby.Reached, cmd.Position)
	case cmd.Step == StepFitness && p.Standby.Stage == StandbyBuilt:
		p.Standby.Unfit = cmd.Reason
	case cmd.Step == StepReport && p.Standby.Stage == StandbyBuilt:
		if cmd.Streaming && !p.Standby.Streaming {
			p.setError("")
			p.Failures = 0
		}
		p.Standby.Streaming = cmd.Streaming
		p.Standby.Lag = cmd.Lag
	default:
		return false
	}
	return true
}

// replicate applies a step in building, synchronizing or dropping the standby.
func (cmd AdvancePair) replicate(ch *change, p *Pair) (applied bool) {
	primary, _ := ch.PrimaryOf(p.Service)
	verified := primary.Active() && primary.ID == cmd.Instance
	switch stage := p.Standby.Stage; {
	case cmd.Step == StepRestart && stage == StandbyBuilt:
		ch.restartStandby(p, cmd.Limits)
	case p.Switch.Phase == SwitchPromoting:
		return false
	case cmd.Step == StepRewound && verified:
		ch.rewind(Home{Service: p.Service, Host: p.Primary}, true)
	case cmd.Step == StepLimits && verified:
		p.Limits = cmd.Limits
	case cmd.Step == StepOffer && stage == StandbyAssigned && verified:
		p.Origin = cmd.Origin
		p.Standby.Stage = StandbyOffered
	case cmd.Step == StepBuilt && stage == StandbyOffered:
		p.Standby.Stage = StandbyBuilt
		p.setError("")
	case cmd.Step == StepJoin && stage == StandbyBuilt && p.Sync == SyncOff && verified:
		p.Sync, p.Joined = SyncJoining, p.Version
	case cmd.Step == StepSynced && p.Sync != SyncOff && verified:
		if p.Sync == SyncJoining {
			ch.event(p.event(EventStandbyReady, SeverityInfo, ""))
		}
		p.Sync = SyncOn
		p.Fenced = primary.ID
		p.setError("")
	case cmd.Step == StepLeave && p.Sync != SyncOff:
		ch.leaveSync(p, SeverityWarning, cmd.Reason)
		p.setError(cmd.Reason)
	case cmd.Step == StepDrop && stage != "":
		ch.dropStandby(p, cmd.Reason)
		p.setError(cmd.Reason)
		p.Retry = ch.now.Add(rebuildDelay)
	default:
		return false
	}
	return true
}

// rebuildDelay is the pause before a standby that could not follow is built again.
const rebuildDelay = 5 * time.Second

// changePrimary applies a step of a switch or failover.
func (cmd AdvancePair) changePrimary(ch *change, p *Pair) (applied bool) {
	primary, exists := ch.PrimaryOf(p.Service)
	standby, _ := ch.StandbyOf(p.Service)
	home, _ := ch.Hosts.Get(p.Primary)
	switch phase := p.Switch.Phase; {
	case cmd.Step == StepAbort && (phase == SwitchPreparing || phase == SwitchStopping):
		ch.abandonSwitch(p, cmd.Reason)
	case cmd.Step == StepStop && phase == SwitchPreparing && primary.ID == cmd.Instance:
		if why := ch.switchObstacle(*p); why != "" {
			ch.abandonSwitch(p, why)
			break
		}
		p.Switch.Phase = SwitchStopping
		p.Switch.Position = cmd.Position
		p.Switch.Since = ch.now
		p.Switch.Stopped = ch.now
		ch.drain(primary, "the primary is being switched to "+p.Switch.To)
	case cmd.Step == StepHandOver && phase == SwitchStopping && !exists && cmd.Position >= max(1, p.Switch.Position):
		p.Switch.Checkpoint = cmd.Position
		ch.takeOver(p)
	case cmd.Step == StepFailOver && phase == "" && home.IsLost() && p.CanFailOver(ch.Cluster):
		ch.failOver(p, "supervisord", cmp.Or(cmd.Reason, "host "+home.Name+" is lost"))
	case cmd.Step == StepPromoted && phase == SwitchPromoting && standby.Active() && standby.ID == cmd.Instance:
		ch.promoted(p, standby)
	default:
		return false
	}
	return true
}

// promoted turns the standby's instance into the primary. After a clean shutdown, the old
// primary becomes the standby.
func (ch *change) promoted(p *Pair, i Instance) {
	i.Role = RoleServing
	i.Reason = "it was promoted"
	ch.Instances = ch.Instances.Put(i.ID, i)
	s := p.Switch
	ch.event(Event{Kind: EventPrimarySwitched, Service: p.Service, Instance: i.Name, Host: s.To, From: s.From, By: s.By, Duration: ch.now.Sub(s.Stopped)})
	p.Switch.Phase = ""
	p.Switch.Since = ch.now
	p.Standby = Standby{}
	p.setError("")
	p.Failures = 0
	p.Retry = time.Time{}
	if s.Checkpoint != 0 {
		ch.assignStandby(p, s.From)
		p.Standby.Checkpoint = s.Checkpoint
	}
}
