package state

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// change is a proposal being applied to the state.
type change struct {
	Cluster
	index uint64
	now   time.Time
}

// Apply returns the cluster after applying a proposal at a Raft log index, and
// one error per command. The error is nil if the command was applied, and wraps
// ErrRefused if it conflicts with the state. A rejected command changes nothing
// and does not affect the other commands. If c is the view of a side project,
// so is the result, and the commands are applied as Scoped returns them.
func Apply(c Cluster, index uint64, p Proposal) (Cluster, []error) {
	// A proposer with a slow clock must not move time backward, because
	// cooldowns and backoffs are differences of these times.
	now := p.At
	if now.Before(c.Time) || p.Corrections != c.Corrections {
		now = c.Time
	}
	ch := &change{Cluster: c, index: index, now: now}
	ch.Time = now
	ch.Index = index
	errs := make([]error, len(p.Commands))
	for i, cmd := range p.Commands {
		if ch.Projects.Len() > 0 || c.view != nil {
			ch.switchTo(ch.projectOf(subjectOf(cmd)))
		}
		if err := c.Scoped(cmd).apply(ch); err != nil {
			errs[i] = fmt.Errorf("%s: %w", reportedKind(cmd), err)
		}
		ch.followSleep()
		ch.switchTo("")
		if errs[i] == nil && ch.Projects.Len() > 0 {
			ch.followClaims(c.Scoped(cmd))
		}
		ch.followHosts(cmd)
		ch.followOwners(cmd)
		ch.followPairs(cmd)
		ch.followRemovals(cmd)
	}
	ch.switchTo(c.Scope())
	return ch.Cluster, errs
}

// MaxSkew is the maximum tolerated difference between a host's clock and
// cluster time.
const MaxSkew = 5 * time.Second

// CorrectTime adjusts the cluster time, which otherwise only advances.
type CorrectTime struct {
	// By is the adjustment, negative to set the time back.
	By time.Duration `json:"by"`
}

// apply also shifts the times in the state if the time goes back, so that past
// events do not lie in the future and no wait gets longer. Certificate validity
// periods and the times of backups are not shifted.
func (cmd CorrectTime) apply(ch *change) error {
	if cmd.By == 0 {
		return refuse("the cluster time is already correct")
	}
	was := ch.now
	ch.now = was.Add(cmd.By)
	ch.Time = ch.now
	ch.Corrections++
	if cmd.By < 0 {
		ch.Cluster = setBack(ch.Cluster, was)
	}
	ch.eachProject(func() { ch.followCorrection(cmd.By) })
	ch.postponeExpiry(cmd.By)
	ch.event(Event{Kind: EventTimeCorrected, Duration: cmd.By})
	return nil
}

// rearmedAfter is how far the time must go back for schedules to be recomputed.
// For smaller corrections, a run that happened too early is not repeated.
const rearmedAfter = 24 * time.Hour

// setBack shifts the times in a cluster whose time was set back.
func setBack(c Cluster, was time.Time) Cluster {
	s := shift{was: was, now: c.Time}
	c.Hosts, c.Scales, c.Instances, c.Failures = shifted(s, c.Hosts), shifted(s, c.Scales), shifted(s, c.Instances), shifted(s, c.Failures)
	c.Events, c.Tokens, c.Releases, c.Adoptions = shifted(s, c.Events), shifted(s, c.Tokens), shifted(s, c.Releases), shifted(s, c.Adoptions)
	c.Suspicions, c.CertOrders, c.Blobs, c.Locks = shifted(s, c.Suspicions), shifted(s, c.CertOrders), shifted(s, c.Blobs), shifted(s, c.Locks)
	c.Tasks, c.TaskResults = shifted(s, c.Tasks), shifted(s, c.TaskResults)
	if !c.Supports(stateformat.DataFacts) {
		c.Backups = shifted(s, c.Backups)
	}
	c.Alerts, c.Silences, c.Deliveries = shifted(s, c.Alerts), shifted(s, c.Silences), shifted(s, c.Deliveries)
	if c.Onsets.Len() > 0 {
		c.Onsets = shifted(s, c.Onsets)
	}
	if c.Progress.Len() > 0 {
		c.Progress = shifted(s, c.Progress)
	}
	if c.Pairs.Len() > 0 {
		c.Pairs = shifted(s, c.Pairs)
	}
	if c.Storage.Len() > 0 {
		c.Storage = shifted(s, c.Storage)
	}
	if c.Pruning.Len() > 0 {
		c.Pruning = shifted(s, c.Pruning)
	}
	if c.Ledgers.Len() > 0 {
		c.Ledgers = convert(c.Ledgers, func(l Ledger) Ledger { return l.setBack(s) })
	}
	if c.Machines.Len() > 0 {
		c.Machines = shifted(s, c.Machines)
	}
	c.Projects, c.Pool = c.projectsSetBack(s), shiftedOne(s, c.Pool)
	c.Access, c.Maintenance = c.Access.setBack(s), c.Maintenance.setBack(s)
	if c.Archives.Len() > 0 {
		c.Archives = convert(c.Archives, func(a Archive) Archive { return a.setBack(s) })
	}
	c.Rollout, c.Canary, c.CertOrderTimes = shiftedOne(s, c.Rollout), shiftedOne(s, c.Canary), shiftedOne(s, c.CertOrderTimes)
	if c.DataHistories.Len() > 0 {
		c.DataHistories = shifted(s, c.DataHistories)
	}
	c.SideOrders = shiftedOne(s, c.SideOrders)
	c.Publication.ErrorSince, c.Publication.ConfirmedAt = shiftedOne(s, c.Publication.ErrorSince), shiftedOne(s, c.Publication.ConfirmedAt)
	c.Certificates = convert(c.Certificates, func(old Certificate) Certificate { return old.setBack(s) })
	return c.domainsSetBack(s).schedulesSetBack(s)
}

// schedulesSetBack shifts the records of scheduled work. The due times follow the calendar and are not shifted.
func (c Cluster) schedulesSetBack(s shift) Cluster {
	again := s.was.Sub(s.now) > rearmedAfter
	c.BackupLines = convert(c.BackupLines, func(old BackupLine) BackupLine {
		l := shiftedOne(s, old)
		l.Next = old.Next
		l.VerifyNext = old.VerifyNext
		// An extra backup does no harm, unlike hours without one.
		if again || (c.Supports(stateformat.DataFacts) && s.was.Sub(s.now) > largeCorrection) {
			l.Schedule = ""
			l.Verify = ""
		}
		return l
	})
	c.Jobs = convert(c.Jobs, func(old JobRun) JobRun {
		r := shiftedOne(s, old)
		r.Next = old.Next
		if again {
			r.Schedule = ""
		}
		return r
	})
	return c
}

func (c Cluster) projectsSetBack(s shift) Table[Project] {
	for name, p := range c.Projects.All() {
		p.Releases = shifted(s, p.Releases)
		moved := shiftedOne(s, p)
		// The time may have jumped ahead after the deploy, which must not shorten a preview's lifetime.
		if moved.Expires = p.Expires; p.Expires.After(c.Time.Add(p.Expire)) {
			moved.Expires = c.Time.Add(p.Expire)
		}
		c.Projects = c.Projects.Put(name, moved)
	}
	return c.Projects
}

func refuse(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrRefused, fmt.Sprintf(format, args...))
}

func (cmd CreateCluster) apply(ch *change) error {
	if cmd.ID == "" {
		return refuse("a cluster requires an ID")
	}
	if ch.ID != "" {
		return refuse("cluster %s already exists", ch.ID)
	}
	ch.ID = cmd.ID
	ch.event(Event{Kind: EventClusterStarted, Object: cmd.ID})
	return nil
}

func (cmd SetSpec) apply(ch *change) error {
	old := ch.Spec
	if cmd.Base != old.Revision {
		return refuse("the spec is based on revision %d, but revision %d is active", cmd.Base, old.Revision)
	}
	var err error
	if cmd.Spec, err = ch.withContents(cmd.Spec); err != nil {
		return err
	}
	if err := ch.confirmStorage(cmd.Spec, cmd.Confirm); err != nil {
		return err
	}
	if h, ok := ch.Hosts.Get(cmd.Host); ok && h.SpecError != "" && ch.view == nil {
		h.SpecError = ""
		ch.Hosts = ch.Hosts.Put(h.Name, h)
	}
	if cmd.Spec.Same(old) && old.Revision > 0 {
		ch.updateProvenance(cmd.Spec)
		return nil
	}
	ch.acceptEmpty(cmd.Confirm)
	if cmd.By != "" {
		ch.end(ReleaseSuperseded, "")
	}
	ch.endCanary(CanaryAborted, fmt.Sprintf("revision %d came in between", old.Revision+1))
	ch.install(cmd.Spec)
	// Proposals from daemons without release support have no By and create no
	// release.
	if cmd.By != "" {
		ch.beginRelease(old, Release{By: cmd.By})
		if cmd.AcceptErrors {
			ch.acceptErrors()
		}
	}
	if cmd.By != "" && !cmd.BackedUp {
		ch.awaitBackups(old, cmd.Backups)
	} else if cmd.Backups != nil {
		ch.waiveOwedBackups(true)
		ch.recordBackups(old.Revision, cmd.Backups)
	}
	changed := difference(old, ch.Spec)
	ch.event(Event{Kind: EventSpecAccepted, Host: cmd.Host, Revision: ch.Spec.Revision, Change: &changed})
	return nil
}

// updateScale sets the count of a new or changed service. It preserves a count
// chosen by autoscaling, which an edit must not reset.
func (ch *change) updateScale(old, s Service) {
	scale, known := ch.Scales.Get(s.Name)
	scale.Service = s.Name
	hadFixedCount := old.Autoscale == nil && scale.Hold == nil
	switch {
	case s.Global:
		scale.Desired = len(ch.EligibleHosts(s))
		scale.Hold = nil
	case s.Autoscale == nil && scale.Hold == nil:
		scale.Desired = s.Replicas
	case s.Autoscale != nil && (!known || hadFixedCount):
		scale.Desired = min(max(s.Replicas, s.Autoscale.Min), s.Autoscale.Max)
	}
	if s.Stateful {
		scale.Desired = min(scale.Desired, 1)
	}
	if scale.Hold != nil {
		ch.fitHold(&scale, s)
	}
	ch.Scales = ch.Scales.Put(s.Name, scale)
	if len(old.MountedFiles) > 0 {
		ch.releaseHome(s.Name)
	}
	if old.Hash != s.Hash {
		// The failures were of the old definition. Try the new one immediately.
		ch.Failures = ch.Failures.Delete(s.Name)
	}
}

// fitHold clamps an operator's hold to the bounds of a changed service.
func (ch *change) fitHold(scale *Scale, s Service) {
	held := *scale.Hold
	fit := held
	switch {
	case s.Stateful:
		fit = min(held, 1)
	case s.Autoscale != nil:
		fit = min(max(held, s.Autoscale.Min), s.Autoscale.Max)
	}
	if fit == held {
		return
	}
	scale.Hold = &fit
	scale.Desired = fit
	ch.event(Event{Kind: EventHeld, Service: s.Name, Count: fit, Was: held})
}

func (cmd ReportSpecError) apply(ch *change) error {
	h, ok := ch.Hosts.Get(cmd.Host)
	if !ok {
		return refuse("host %q is not part of the cluster", cmd.Host)
	}
	if h.SpecError == cmd.Problem {
		return nil
	}
	h.SpecError = cmd.Problem
	ch.Hosts = ch.Hosts.Put(h.Name, h)
	if cmd.Problem != "" {
		ch.event(Event{Kind: EventSpecRejected, Host: h.Name, Revision: ch.Spec.Revision, Reason: cmd.Problem})
	}
	return nil
}

func (cmd ScaleTo) apply(ch *change) error {
	scale, ok := ch.Scales.Get(cmd.Service)
	d := cmd.Decision
	switch {
	case !ok:
		return refuse("service %q not found", cmd.Service)
	case scale.Desired != d.From:
		return refuse("%s is at %d, but the decision was made at %d", cmd.Service, scale.Desired, d.From)
	case scale.Hold != nil && *scale.Hold != d.To:
		return refuse("%s is held at %d by an operator", cmd.Service, *scale.Hold)
	case !d.Changes():
		return refuse("the decision changes nothing")
	}
	kind := EventScaledOut
	if d.To > d.From {
		scale.LastOut = ch.now
	} else {
		kind = EventScaledIn
		scale.LastIn = ch.now
	}
	scale.Desired = d.To
	scale.Decision = d
	ch.Scales = ch.Scales.Put(cmd.Service, scale)
	ch.event(Event{Kind: kind, Service: cmd.Service, Was: d.From, Count: d.To, Decision: &d})
	return nil
}

func (cmd Hold) apply(ch *change) error {
	s, ok := ch.Spec.Services[cmd.Service]
	if !ok {
		return refuse("service %q not found", cmd.Service)
	}
	scale, _ := ch.Scales.Get(cmd.Service)
	scale.Service = cmd.Service
	if cmd.Count == nil {
		scale.Hold = nil
		if s.Autoscale == nil {
			scale.Desired = s.Replicas
		}
		ch.Scales = ch.Scales.Put(cmd.Service, scale)
		ch.event(Event{Kind: EventReleased, Service: cmd.Service, Count: scale.Desired})
		ch.wakeProject("manual scaling")
		return nil
	}
	n := *cmd.Count
	switch {
	case s.Global:
		return refuse("%s is global and runs one instance on each eligible host; change deploy.placement, or stop the service", cmd.Service)
	case s.SidecarOf() != "":
		return refuse("%s runs once beside each instance of %s; scale that service instead", cmd.Service, s.SidecarOf())
	case n > 1 && slices.ContainsFunc(ch.Spec.Sidecars(s.Name), func(sidecar Service) bool { return sidecar.Stateful }):
		return refuse("%s has a stateful sidecar and can only have 0 or 1 instances", cmd.Service)
	case n < 0:
		return refuse("%d is not a valid number of instances", n)
	case s.Declared != nil && !s.Declared.Stateful && n > 1:
		return refuse("%s stores data in an anonymous volume, so it runs one instance; "+
			"if the volume is scratch space, set deploy.replicas or x-autoscale", cmd.Service)
	case s.Stateful && n > 1:
		return refuse("%s is stateful and can only have 0 or 1 instances", cmd.Service)
	case s.Idle > 0 && n == 0:
		return refuse("%s sleeps when it is idle and cannot be held at 0; to keep it down, run supervisord stop %[1]s", cmd.Service)
	case s.Autoscale != nil && (n < s.Autoscale.Min || n > s.Autoscale.Max):
		return refuse("%d is outside the range of %s: x-autoscale.min %d, max %d", n, cmd.Service, s.MinInstances(), s.Autoscale.Max)
	}
	before := scale.Desired
	scale.Hold = &n
	scale.Desired = n
	ch.Scales = ch.Scales.Put(cmd.Service, scale)
	ch.event(Event{Kind: EventHeld, Service: cmd.Service, By: "an operator", Count: n, Was: before})
	ch.wake(cmd.Service, "manual scaling")
	return nil
}

func (cmd ConfirmRoutes) apply(ch *change) error {
	h, ok := ch.Hosts.Get(cmd.Host)
	if !ok {
		return refuse("host %q is not part of the cluster", cmd.Host)
	}
	if (cmd.Error == "") != (h.NginxError == "") {
		e := Event{Kind: EventNginxFailed, Host: h.Name, Reason: cmd.Error}
		if cmd.Error == "" {
			e.Kind, e.Duration = EventNginxRecovered, ch.now.Sub(h.NginxErrorSince)
		}
		ch.event(e)
		h.NginxErrorSince = time.Time{}
		if cmd.Error != "" {
			h.NginxErrorSince = ch.now
		}
	}
	h.NginxError = cmd.Error
	if cmd.Error != "" {
		ch.Hosts = ch.Hosts.Put(h.Name, h)
		return nil
	}
	h.Routes = max(h.Routes, cmd.Index)
	for _, s := range slices.Sorted(maps.Keys(cmd.Rejected)) {
		if h.RejectedSites[s] != cmd.Rejected[s] {
			ch.event(Event{Kind: EventSiteRejected, Service: s, Host: h.Name, Reason: cmd.Rejected[s]})
		}
	}
	for _, s := range slices.Sorted(maps.Keys(h.RejectedSites)) {
		if _, still := cmd.Rejected[s]; !still {
			ch.event(Event{Kind: EventSiteAccepted, Service: s, Host: h.Name})
		}
	}
	h.RejectedSites = maps.Clone(cmd.Rejected)
	h.Files = maps.Clone(cmd.Files)
	ch.Hosts = ch.Hosts.Put(h.Name, h)
	return nil
}

func (cmd Note) apply(ch *change) error {
	ch.countProcessKill(cmd.Event)
	ch.event(cmd.Event)
	return nil
}
