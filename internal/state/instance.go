package state

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// The backoff between attempts to run a failing service. The first failure is
// retried immediately, and the nth after backoffBase × 2^(n-2), up to
// backoffMax.
const (
	backoffBase = time.Second
	backoffMax  = time.Minute
	// An instance that has served this long ends the streak, so its failure
	// starts a new one.
	streakEnds = time.Minute
	// A streak also ends after this long without a failure.
	streakExpiry = 10 * time.Minute
)

func (cmd Place) apply(ch *change) error {
	s, ok := ch.Spec.Services[cmd.Service]
	if !ok {
		return refuse("service %q not found", cmd.Service)
	}
	if cmd.Fallback {
		s, ok = ch.Fallback(cmd.Service)
	}
	if !ok || cmd.Revision != s.Hash {
		return refuse("%s has a newer definition", cmd.Service)
	}
	if scale, _ := ch.Scales.Get(cmd.Service); scale.Wanted() < cmd.Desired {
		return refuse("the desired count of %s is now %d, not %d", cmd.Service, scale.Wanted(), cmd.Desired)
	}
	if s.Once() {
		if err := ch.checkOverlap(ch.JobOperations(s)...); err != nil {
			return err
		}
	}
	owner, err := ch.ownerFor(s, cmd)
	if err != nil {
		return err
	}
	i, err := ch.place(s, cmd)
	if err != nil {
		return err
	}
	i.Owner = owner
	switch {
	case s.Once():
		i.Role = RoleJob
	case cmd.Spare:
		i.Role = RoleSpare
	}
	ch.Instances = ch.Instances.Put(i.ID, i)
	ch.rememberRan(s)
	if s.HasHome() {
		ch.Homes = ch.Homes.Put(s.Name, Home{Service: s.Name, Host: i.Host})
	}
	return nil
}

// place puts an instance of a definition on a host.
func (ch *change) place(s Service, cmd Place) (Instance, error) {
	h, err := ch.host(cmd.Host)
	t, vacated := Vacated(ch.Cluster, cmd.Service)
	home := ch.HomeOf(s)
	if ch.Supports(stateformat.Stages) {
		home = ch.HostFor(s)
	}
	switch {
	case err != nil:
		return Instance{}, err
	case vacated && t.Kind == TaskRestore:
		return Instance{}, refuse("the data of %s is being restored", cmd.Service)
	case vacated:
		return Instance{}, refuse("the data of %s is being moved to %s", cmd.Service, t.Host)
	case ch.LeftBehind(cmd.Service):
		return Instance{}, refuse("the shared storage of %s was recovered on another host", cmd.Service)
	case ch.HeldByRewind(cmd.Service):
		return Instance{}, refuse("the data of %s has gone back in time", cmd.Service)
	case ch.switching(cmd.Service):
		return Instance{}, refuse("the primary of %s is being switched", cmd.Service)
	case h.IsLost():
		return Instance{}, refuse("host %s is lost", h.Name)
	case h.HasLeftover(s.Project):
		return Instance{}, errLeftover(h, s.Project)
	case h.Draining && home == "" && cmd.Owner == "":
		return Instance{}, refuse("host %s is being drained", h.Name)
	case ch.InPool(h.Name) && ch.NeedsPermanentHost(s):
		return Instance{}, refuse("%s may store data, so it cannot run on pool host %s", cmd.Service, h.Name)
	case home != "" && home != h.Name:
		return Instance{}, refuse("the data of %s is on %s", cmd.Service, home)
	}
	if i, exists := ch.StandbyOf(cmd.Service); exists && i.Slot == cmd.Slot {
		return Instance{}, refuse("%s still exists (%s)", i.Name, i.Phase)
	}
	for i := range ch.Of(cmd.Service) {
		if i.Slot == cmd.Slot {
			return Instance{}, refuse("%s still exists (%s)", i.Name, i.Phase)
		}
		if s.Global && s.Update.StopFirst && i.Host == cmd.Host {
			return Instance{}, refuse("%s still exists on %s (%s)", i.Name, i.Host, i.Phase)
		}
		if s.Stateful && !ch.strandedWithoutData(i, s) {
			return Instance{}, refuse("%s is stateful and %s still exists (%s)", cmd.Service, i.Name, i.Phase)
		}
	}
	i := Instance{
		ID:         InstanceID(cmd.Service, cmd.Slot, ch.index),
		Name:       InstanceName(cmd.Service, cmd.Slot),
		Service:    cmd.Service,
		Slot:       cmd.Slot,
		Host:       cmd.Host,
		Revision:   cmd.Revision,
		Phase:      Assigned,
		PhaseAt:    ch.now,
		PhaseIndex: ch.index,
		PlacedAt:   ch.now,
		Reason:     cmd.Why,
	}
	ch.Instances = ch.Instances.Put(i.ID, i)
	return i, nil
}

// strandedWithoutData reports whether an instance is left on a lost host from before its service
// became stateful. It stays in the state until the host returns, but cannot harm the data of s.
func (ch *change) strandedWithoutData(i Instance, s Service) bool {
	own, known := ch.OwnDefinition(i)
	stranded := known && !i.Active() && ch.OnLostHost(i)
	harmless := !own.HasHome() && s.Declared == nil && !s.HasStandby()
	return stranded && harmless && ch.Supports(stateformat.Stages)
}

func (cmd Observe) apply(ch *change) error {
	i, ok := ch.Instances.Get(cmd.ID)
	if !ok {
		return refuse("instance %q not found", cmd.ID)
	}
	switch {
	case cmd.Phase == Starting && i.Phase == Assigned:
		i.Container = cmd.Container
		i.Address = cmd.Address
	case cmd.Phase == Ready && (i.Phase == Starting || i.Phase == Assigned):
		i.Container = cmd.Container
		i.Address = cmd.Address
		if i.Role != RoleSpare {
			ready := instanceEvent(EventInstanceReady, i)
			ready.Duration = ch.now.Sub(laterOf(i.PlacedAt, i.UnparkedAt))
			if i.Role == RoleJob {
				ready.Role = RoleJob
			}
			ch.event(ready)
		}
	default:
		return refuse("%s is %s and cannot become %s", i.Name, i.Phase, cmd.Phase)
	}
	if h, ok := ch.Hosts.Get(i.Host); ok && i.Phase == Assigned && cmd.Port != 0 {
		ch.Hosts = ch.Hosts.Put(h.Name, h.withPort(cmd.Port))
	}
	ch.enter(i, cmd.Phase, "")
	ch.recordWriter(i.ID)
	return nil
}

func (cmd Fail) apply(ch *change) error {
	i, ok := ch.Instances.Get(cmd.ID)
	if !ok {
		return refuse("instance %q not found", cmd.ID)
	}
	if !i.Active() && i.Phase != Parked {
		return refuse("%s is %s and cannot fail", i.Name, i.Phase)
	}
	if cmd.Phase != "" && cmd.Phase != i.Phase {
		return refuse("%s is %s and no longer %s", i.Name, i.Phase, cmd.Phase)
	}
	if cmd.Unhealthy && i.Role == RoleServing && !ch.MayGiveUp(i.Service, ch.now) {
		return refuse("%s is unhealthy, and another instance of %s is being replaced", i.Name, i.Service)
	}
	if i.Role == RoleStandby {
		ch.failStandby(i, cmd.Reason)
		return nil
	}
	stoppedReplica := cmd.Stopped && i.Role != RoleJob
	if stoppedReplica || i.Phase == Parked || i.Returning() {
		ch.enter(i, Failed, cmd.Reason)
		stopped := instanceEvent(EventInstanceFailed, i)
		stopped.Reason = cmd.Reason
		stopped.Severity = SeverityWarning
		if i.Role == RoleSpare {
			// Clients are not affected.
			stopped.Role = i.Role
			stopped.Severity = SeverityInfo
		}
		ch.event(stopped)
		return nil
	}
	if i.Role == RoleCanary {
		ch.failCanary(i, cmd)
		return nil
	}
	if cmd.Return && i.IsAdopted() {
		ch.returnAdopted(i, cmd.Reason)
		return nil
	}
	cmd.Reason = jobs{ch}.withCancellation(i, cmd.Reason)
	if cmd.OutOfMemory {
		ch.countKill(i)
	}
	f := ch.extendStreak(i, cmd)
	// A failure that was not the instance's fault does not count as a run.
	if (cmd.NameTaken || cmd.Blameless || !(jobs{ch}).fail(i, cmd.Reason)) && !ch.lostRace(i, cmd, f) {
		ch.countAgainstRelease(i, cmd)
	}
	if !cmd.NameTaken && !cmd.Blameless {
		ch.countRestartFailure(i, cmd.Reason)
	}
	ch.enter(i, Failed, cmd.Reason)
	failed := instanceEvent(EventInstanceFailed, i)
	failed.Reason, failed.Failures, failed.RetryIn = cmd.Reason, f.Count, f.Retry.Sub(ch.now)
	ch.event(failed)
	return nil
}

// extendStreak adds a failure to the streak of its service, and returns the streak.
func (ch *change) extendStreak(i Instance, cmd Fail) FailureStreak {
	f, _ := ch.Failures.Get(i.Service)
	served := i.Phase == Ready && ch.now.Sub(i.PhaseAt) >= streakEnds
	if served || ch.now.Sub(f.Last) >= streakExpiry {
		f.Count = 0
	}
	f = FailureStreak{Service: i.Service, Count: f.Count + 1, Last: ch.now, Reason: cmd.Reason, Fault: cmd.Fault, Host: i.Host, TakenSlots: f.TakenSlots}
	if cmd.NameTaken && !slices.Contains(f.TakenSlots, i.Slot) {
		// The next instance gets another name and needs no backoff.
		f.Count--
		f.TakenSlots = append(slices.Clone(f.TakenSlots), i.Slot)
	}
	unstartable := i.Phase == Assigned && !cmd.Blameless && !cmd.NameTaken
	if unstartable && i.Revision != ch.Spec.Services[i.Service].Hash && ch.Supports(stateformat.Stages) {
		f.Unstartable = i.Revision
	}
	f.Retry = ch.now.Add(Backoff(f.Count))
	ch.Failures = ch.Failures.Put(i.Service, f)
	return f
}

// replacementDelay is the time allowed for the leader to notice a failure and
// place a replacement.
const replacementDelay = 5 * time.Second

// MayGiveUp reports whether an unhealthy instance of a service may be failed
// now. It may not while another is being replaced. If all instances look
// unhealthy together, the check or a shared dependency is at fault, and
// removing them all would cause an outage. They are therefore failed one at a
// time, each only after the previous one has a healthy replacement.
func (c Cluster) MayGiveUp(service string, now time.Time) bool {
	for i := range c.Replicas(service) {
		if i.Phase == Assigned || i.Phase == Starting {
			return false
		}
	}
	f, failed := c.Failures.Get(service)
	return !failed || (now.Sub(f.Last) >= replacementDelay && now.Sub(f.Retry) >= replacementDelay)
}

// Failing returns a service's current failure streak. A streak ends once an
// instance that became ready after the last failure has served for a minute, or
// after a long time without failures.
func Failing(c Cluster, service string, now time.Time) (f FailureStreak, failing bool) {
	f, failing = c.Failures.Get(service)
	if !failing || now.Sub(f.Last) >= streakExpiry {
		return FailureStreak{}, false
	}
	for i := range c.Replicas(service) {
		if i.Phase == Ready && i.PhaseAt.After(f.Last) && now.Sub(i.PhaseAt) >= streakEnds {
			return FailureStreak{}, false
		}
	}
	return f, true
}

// Backoff returns the delay after the nth consecutive failure.
func Backoff(n int) time.Duration { return ctxtime.Backoff(n-1, backoffBase, backoffMax) }

func (cmd Drain) apply(ch *change) error {
	i, ok := ch.Instances.Get(cmd.ID)
	if !ok {
		return refuse("instance %q not found", cmd.ID)
	}
	liveSpare := i.Role == RoleSpare && (i.Active() || i.Phase == Parked)
	if i.Phase == Done || liveSpare {
		// The container is removed without affecting clients.
		ch.enter(i, Draining, cmd.Why)
		return nil
	}
	if i.Reserve && !cmd.Reserve {
		// The phase starts again, so every nginx must confirm the removal.
		ch.drain(i, cmd.Why)
		return nil
	}
	if !i.Active() {
		return refuse("%s is already %s", i.Name, i.Phase)
	}
	if scale, _ := ch.Scales.Get(i.Service); cmd.Desired > 0 && scale.Wanted() > cmd.Desired {
		return refuse("the desired count of %s is now %d, not %d", i.Service, scale.Wanted(), cmd.Desired)
	}
	if cmd.Asleep && !ch.Asleep(i.Service) {
		return refuse("%s is awake", i.Service)
	}
	if left := ch.otherReady(i); left < cmd.KeepReady {
		return refuse("without %s only %d of %s would be ready, %d must stay", i.Name, left, i.Service, cmd.KeepReady)
	}
	if err := cmd.checkOverlap(ch, i); err != nil {
		return err
	}
	if cmd.Reserve && i.Phase == Ready {
		ch.holdInReserve(i, cmd.Why)
		return nil
	}
	i.Parking = cmd.Park && i.Phase == Ready
	i.AfterJobs = cmd.AfterJobs
	ch.drain(i, cmd.Why)
	return nil
}

func (ch *change) drain(i Instance, why string) {
	ch.enter(i, Draining, why)
	e := instanceEvent(EventInstanceDraining, i)
	e.Reason = why
	ch.event(e)
}

// otherReady counts the other ready instances of i's service.
func (ch *change) otherReady(i Instance) int {
	n := 0
	for other := range ch.Replicas(i.Service) {
		if other.Phase == Ready && other.ID != i.ID {
			n++
		}
	}
	return n
}

func (cmd Gone) apply(ch *change) error {
	i, ok := ch.Instances.Get(cmd.ID)
	if !ok {
		// A duplicate report. The state is already as requested.
		return nil
	}
	if i.Active() || i.Phase == Done || i.Phase == Parked {
		return refuse("%s is %s; it must drain or fail before it is removed", i.Name, i.Phase)
	}
	ch.Instances = ch.Instances.Delete(i.ID)
	if i.IsAdopted() {
		ch.goneAdopted(i)
	}
	if i.Phase == Draining && !i.Killed && !i.Exited && !i.Adopted.Return && i.Role != RoleSpare {
		e := instanceEvent(EventInstanceGone, i)
		e.Duration = ch.now.Sub(i.PhaseAt)
		ch.event(e)
	}
	return nil
}

func (ch *change) enter(i Instance, p Phase, reason string) {
	ch.recordTriedBy(i)
	i.Phase = p
	i.PhaseAt = ch.now
	i.PhaseIndex = ch.index
	i.Reserve = false
	i.AfterJobs = i.AfterJobs && p == Draining
	i.Unhealthy = ""
	i.UnhealthySince = time.Time{}
	i.Slow = false
	i.SlowStart, i.Misconfigured = "", false
	i.Avoided = ""
	if reason != "" {
		i.Reason = reason
	}
	ch.Instances = ch.Instances.Put(i.ID, i)
}

// Brief formats a duration for use in a sentence.
func Brief(d time.Duration) string {
	if d < time.Second {
		return d.Round(time.Millisecond).String()
	}
	return d.Round(100 * time.Millisecond).String()
}

// countKill records for the autoscaler that an instance, or a process in it, was killed for running
// out of memory. Only an instance that serves can have been killed by load.
func (ch *change) countKill(i Instance) {
	scale, known := ch.Scales.Get(i.Service)
	serves := i.Phase == Ready && i.Role == RoleServing
	// During a release or its rollback, the new definition is the likelier cause.
	releasing := ch.Rollout.Active() && ch.Rollout.Good != 0 && ch.Rollout.Of(i.Service)
	if known && serves && !releasing && ch.Supports(stateformat.Avoidance) {
		scale.Kills = scale.Kills.After(ch.now, scale.LastOut)
		ch.Scales = ch.Scales.Put(i.Service, scale)
	}
}

// countProcessKill calls countKill if e reports a killed process.
func (ch *change) countProcessKill(e Event) {
	if e.Kind != EventProcessKilled {
		return
	}
	for i := range ch.Replicas(e.Service) {
		if i.Name == e.Instance {
			ch.countKill(i)
		}
	}
}

// lostRace reports whether a failure may be that of an instance that has started together with another, and has
// lost a race for something that only one can do, such as a migration. docker compose would restart the loser,
// so each instance of a batch may exit once without failing its release. streak includes the failure.
func (ch *change) lostRace(i Instance, cmd Fail, streak FailureStreak) bool {
	s := ch.Spec.Services[i.Service]
	// Only a site's readiness shows that its start is over.
	starting := i.Phase != Ready || (s.Ingress == nil && ch.now.Sub(i.PhaseAt) < streakEnds)
	mayRace := cmd.Exited && !cmd.OutOfMemory && starting && i.Role == RoleServing && s.Database == nil
	if !mayRace || !ch.HasWayBack(i.Service) || streak.Count > max(1, s.Update.Parallelism) {
		return false
	}
	for _, name := range ch.Rollout.Services {
		for rival := range ch.Replicas(name) {
			isNew := rival.Revision == ch.Spec.Services[name].Hash && !rival.PlacedAt.Before(ch.Rollout.Began)
			if rival.ID != i.ID && rival.Active() && isNew {
				return true
			}
		}
	}
	return false
}
