package state

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Release is one revision of the spec and the outcome of its deployment.
type Release struct {
	Revision uint64    `json:"revision"`
	At       time.Time `json:"at"`
	// By describes who made the release, such as "a deploy by root on web1".
	By string `json:"by"`
	// Change describes the differences from the previous revision.
	Change string `json:"change"`
	// Spec is retained for rollbacks.
	Spec  Spec         `json:"spec"`
	State ReleaseState `json:"state"`
	// Why is the reason for a failure or a pause.
	Why   string    `json:"why,omitempty"`
	Ended time.Time `json:"ended,omitzero"`
	// Back is the revision that this release rolls back to, or 0.
	Back uint64 `json:"back,omitempty"`

	// WithData reports whether the rollback also restores data.
	WithData bool `json:"with_data,omitempty"`
	// Backups maps a service to the ID of the backup that was taken when this release was replaced.
	// It is nil if that was not recorded, which leaves only BackupRecord.Before.
	Backups   map[string]string `json:"backups,omitzero"`
	Migration MigrationState    `json:"migration,omitempty"`
	// Untried lists the services whose new definition has never run, because they were stopped.
	Untried []string `json:"untried,omitempty"`

	// Rollback is the last rollback with data that was prepared while this release was active.
	Rollback *PreparedRollback `json:"rollback,omitempty"`

	// AcceptErrors keeps the responses that clients get from failing the release.
	AcceptErrors bool `json:"accept_errors,omitempty"`

	// Stopped has the stops of the services that the next revision has removed. It requires stateformat.ExactDeploys.
	Stopped map[string]Rest `json:"stopped,omitempty"`

	// PlainHosts lists the hostnames with TLS that served HTTP and had no certificate when the release started.
	// It requires stateformat.ExactDeploys.
	PlainHosts []string `json:"plain_hosts,omitempty"`

	// JobsSince maps each migration job to the revision that deployed its definition. It requires stateformat.JobsSince.
	JobsSince map[string]uint64 `json:"jobs_since,omitempty"`
}

// ReleaseState is the status of a release.
type ReleaseState string

// Release states.
const (
	// ReleaseRolling means that the rollout is in progress.
	ReleaseRolling ReleaseState = "rolling"
	// ReleaseHealthy means that all instances served for their monitor period.
	ReleaseHealthy ReleaseState = "healthy"
	// ReleaseFailed means that instances failed and the release was rolled
	// back.
	ReleaseFailed ReleaseState = "failed"
	// ReleasePaused means that the release failed and is waiting for an operator,
	// or that it has missed its deadline.
	ReleasePaused ReleaseState = "paused"
	// ReleaseSuperseded means that another release arrived before this one
	// finished.
	ReleaseSuperseded ReleaseState = "superseded"
)

// Rollout is the release in progress. It is zero if there is none.
type Rollout struct {
	Revision uint64    `json:"revision"`
	Began    time.Time `json:"began"`
	// Good is the rollback target, the last healthy revision, or 0 if there is
	// none. Back is set if this rollout is itself a rollback, which cannot be
	// rolled back.
	Good uint64 `json:"good,omitempty"`
	Back bool   `json:"back,omitempty"`
	// Services lists the services whose definition changes, sorted.
	Services []string `json:"services"`
	// Failed counts the failures of new instances by service, and Last
	// describes the latest failure.
	Failed map[string]int `json:"failed,omitempty"`
	Last   string         `json:"last,omitempty"`
	// Paused reports whether the rollout is waiting for an operator.
	Paused bool `json:"paused,omitempty"`
	// Routes is the Raft log index that every host's nginx must have applied, or 0 if the release changes
	// no site.
	Routes uint64 `json:"routes,omitempty"`

	// Stalled reports whether the rollout has missed its deadline. It is still active.
	Stalled bool `json:"stalled,omitempty"`
	// Resumed is when the rollout last continued after a pause or a stall.
	Resumed time.Time `json:"resumed,omitzero"`
	// Backups lists the services whose backup must finish before anything is replaced.
	Backups []string `json:"backups,omitempty"`
	// Ran maps a stateful service to the definition that was last placed on its data.
	Ran map[string]string `json:"ran,omitempty"`

	// Index is the Raft log index at which the rollout started.
	Index uint64 `json:"index,omitempty"`
	// Restores lists the backups that must be restored before the rollback is healthy, in order.
	Restores []Restore `json:"restores,omitempty"`
}

// AcceptsErrors reports whether the release in progress has Release.AcceptErrors.
func (c Cluster) AcceptsErrors() bool {
	r, _ := c.Releases.Get(ReleaseKey(c.Rollout.Revision))
	return r.AcceptErrors
}

// acceptErrors sets AcceptErrors for the release in progress, if there is one.
func (ch *change) acceptErrors() {
	key := ReleaseKey(ch.Rollout.Revision)
	if r, ok := ch.Releases.Get(key); ok {
		r.AcceptErrors = true
		ch.Releases = ch.Releases.Put(key, r)
	}
}

// Active reports whether a rollout is in progress and not paused.
func (r Rollout) Active() bool { return r.Revision != 0 && !r.Paused }

// Of reports whether the rollout replaces instances of a service.
func (r Rollout) Of(service string) bool { return slices.Contains(r.Services, service) }

// maxReleases is the number of releases retained, in addition to the rollback
// target.
const maxReleases = 10

// FinishRollout marks a release as healthy.
type FinishRollout struct {
	Revision uint64 `json:"revision"`
	// Verify rejects the command if a service of the rollout has lost an instance since the command was
	// planned.
	Verify bool `json:"verify,omitempty"`
	// Full reports that an autoscaler wants more instances than fit. Verify then expects only the minimum
	// of autoscaled services.
	Full bool `json:"full,omitempty"`
}

// PauseRollout pauses a failed rollout until an operator resumes it, deploys
// another revision or rolls back.
type PauseRollout struct {
	Revision uint64 `json:"revision"`
	Why      string `json:"why"`
}

// RollBack restores the content of revision To as a new revision. It is
// rejected if Revision is not the active revision. An operator's rollback without
// data becomes an ordinary release if Cluster.NeedsMigration.
type RollBack struct {
	Revision uint64 `json:"revision"`
	To       uint64 `json:"to"`
	By       string `json:"by"`
	// Failed marks the active revision as failed, for the reason Why.
	Failed bool   `json:"failed,omitempty"`
	Why    string `json:"why,omitempty"`
	// Confirm is as in SetSpec. An automatic rollback that would need it pauses the
	// rollout instead.
	Confirm *Confirmation `json:"confirm,omitempty"`
	// Data is restored as a stage of the rollback, if it is set.
	Data *RollbackData `json:"data,omitempty"`
	// Stays maps each service that retains its active definition to the reason. It is a pointer, so that
	// commands remain comparable.
	Stays *map[string]string `json:"stays,omitempty"`
}

func (cmd RollBack) staying() map[string]string {
	if cmd.Stays == nil {
		return nil
	}
	return *cmd.Stays
}

// ReleaseKey returns the key of a revision in Cluster.Releases.
func ReleaseKey(revision uint64) string { return eventKey(revision) }

// beginRelease records a release for the newly applied spec, and starts a rollout if
// the spec changes any running service or any site.
func (ch *change) beginRelease(old Spec, r Release) {
	before := ch.Rollout
	good := old.Revision
	compare := old
	if p, _ := ch.Projects.Get(ch.Scope()); p.Removed() {
		// The empty revision of a removal is not a rollback target.
		good = 0
	} else if before.Revision != 0 {
		// A revision that never became healthy is not a rollback target.
		good = before.Good
		if g, ok := ch.Releases.Get(ReleaseKey(good)); ok {
			compare = g.Spec
		}
	} else if _, known := ch.Releases.Get(ReleaseKey(old.Revision)); !known && old.Revision > 0 {
		// The previous revision has no release record yet.
		ch.keep(Release{Revision: old.Revision, At: ch.now, By: "an earlier version", Spec: old, State: ReleaseHealthy, Ended: ch.now})
	}
	r.Revision = ch.Spec.Revision
	r.At = ch.now
	r.Spec = ch.Spec
	r.State = ReleaseRolling
	r.PlainHosts = ch.plainHosts(old, compare)
	r.JobsSince = ch.jobsSince(r)
	r.Change = difference(old, ch.Spec).String()
	ch.Rollout = Rollout{Revision: r.Revision, Began: ch.now, Good: good, Ran: before.Ran}
	if ch.Supports(stateformat.DataFacts) {
		ch.Rollout.Index = ch.index
	}
	if before.Revision == 0 {
		for _, s := range old.Services {
			ch.rememberRan(s)
		}
	}
	if r.Back != 0 {
		// An operator may return to a revision that was never healthy, which that does not make good.
		if to, _ := ch.Releases.Get(ReleaseKey(r.Back)); to.State == ReleaseHealthy || !ch.Supports(stateformat.DataFacts) {
			ch.Rollout.Good = r.Back
		}
		ch.Rollout.Back = true
		ch.recordFailure(r.Back, old.Revision)
	}
	for _, name := range slices.Sorted(maps.Keys(ch.Spec.Services)) {
		// Include the services of the previous rollout, although their change
		// may now be reverted.
		if h := ch.Spec.Services[name].Hash; h != old.Services[name].Hash || h != compare.Services[name].Hash || before.Of(name) {
			ch.Rollout.Services = append(ch.Rollout.Services, name)
		}
	}
	if len(ch.Rollout.Services) > 0 {
		jobs{ch}.markDue(old, r.Back != 0)
	}
	ch.awaitAddedReplicas(old)
	ch.forgetProgress(before.Services...)
	ch.forgetProgress(ch.Rollout.Services...)
	ch.awaitSites(old, before.Routes != 0)
	if len(ch.Rollout.Services) == 0 && ch.Rollout.Routes == 0 && !r.WithData {
		r.State = ReleaseHealthy
		r.Ended = ch.now
		ch.Rollout = Rollout{}
	}
	ch.keep(r)
}

// keep stores a release and drops the oldest ones beyond the limit.
func (ch *change) keep(r Release) {
	ch.Releases = ch.Releases.Put(ReleaseKey(r.Revision), r)
	for key, old := range ch.Releases.All() {
		if ch.Releases.Len() <= maxReleases {
			return
		}
		usedByPool := ch.view == nil && (old.Revision == ch.Pool.Revision || old.Revision == ch.Pool.TokenRevision)
		inUse := old.Revision == ch.Rollout.Good || old.Revision == ch.Spec.Revision || usedByPool
		if !inUse && !ch.definesRunningJob(old.Revision) && !ch.hasFilesOfStaying(old) {
			ch.Releases = ch.Releases.Delete(key)
			ch.retire(old.Spec)
		}
	}
}

// definesRunningJob reports whether a revision is the newest one with the definition of a running job.
func (c Cluster) definesRunningJob(revision uint64) bool {
	for i := range c.Instances.Values() {
		if i.Role != RoleJob || !i.Active() {
			continue
		}
		var newest uint64
		for r := range c.Releases.Values() {
			if r.Spec.Services[i.Service].Hash == i.Revision {
				newest = r.Revision
			}
		}
		if newest == revision {
			return c.Supports(stateformat.Stages)
		}
	}
	return false
}

// maxRetired is the maximum number of images listed for removal. Side projects raise it, because
// many removals finish together if they have waited for the same host.
const (
	maxRetired             = 50
	maxRetiredWithProjects = 1000
)

// retire lists for removal the images that only a dropped release or canary used.
func (ch *change) retire(dropped Spec) {
	limit := maxRetired
	if ch.ProjectChanges > 0 {
		limit = maxRetiredWithProjects
	}
	for _, name := range slices.Sorted(maps.Keys(dropped.Services)) {
		s := dropped.Services[name]
		if s.Project != "" && s.Container.Digest == "" && ch.Supports(stateformat.Maintenance) {
			// No registry has this image. An operator may have loaded it for the main project's next deploy.
			s.Container.Named = ""
		}
		for _, image := range s.Container.Calls() {
			if image != "" && !ch.Keeps(image) && !slices.Contains(ch.Retired, image) {
				retired := append(slices.Clone(ch.Retired), image)
				ch.Retired = retired[max(0, len(retired)-limit):]
			}
		}
	}
}

// Keeps reports whether the active spec, a running canary or a retained release of any project uses an image.
func (c Cluster) Keeps(image string) bool {
	has := func(s Spec) bool {
		for _, service := range s.Services {
			if slices.Contains(service.Container.Calls(), image) {
				return true
			}
		}
		return false
	}
	return slices.ContainsFunc(c.AllSpecs(), has)
}

// end closes the active release if it is still open.
func (ch *change) end(s ReleaseState, why string) {
	r, ok := ch.Releases.Get(ReleaseKey(ch.Spec.Revision))
	if !ok || (r.State != ReleaseRolling && r.State != ReleasePaused) {
		return
	}
	r.State = s
	r.Why = why
	r.Ended = ch.now
	ch.Releases = ch.Releases.Put(ReleaseKey(r.Revision), r)
}

// install replaces the active spec with s.
func (ch *change) install(s Spec) {
	ch.cancelRollback(fmt.Sprintf("revision %d came in between", ch.Spec.Revision+1))
	ch.leaveRelease(s)
	old := ch.Spec
	ch.Spec = ch.WithStorage(s)
	ch.Spec.Revision = old.Revision + 1
	ch.followGroups(old)
	ch.followStorage(old)
	for _, name := range slices.Sorted(maps.Keys(ch.Spec.Services)) {
		_, known := old.Services[name]
		if ch.Spec.Services[name].Hash != old.Services[name].Hash {
			ch.endRestart(name, RestartSuperseded, fmt.Sprintf("revision %d replaces the instances", ch.Spec.Revision))
		}
		ch.updateScale(old.Services[name], ch.Spec.Services[name])
		if !known && ch.view == nil {
			ch.awaitAdoption(name)
		}
	}
	ch.followStops(old)
	for name := range ch.Scales.All() {
		if _, kept := ch.Spec.Services[name]; !kept && ch.Owns(name) {
			ch.Scales = ch.Scales.Delete(name)
			ch.Failures = ch.Failures.Delete(name)
			ch.Suspicions = ch.Suspicions.Delete(name)
			ch.Adoptions = ch.Adoptions.Delete(name)
			ch.Jobs = ch.Jobs.Delete(name)
			ch.forgetProgress(name)
		}
	}
	ch.followRetention(old)
	ch.followStore(old)
	ch.wakeForRevision(old)
	if ch.view != nil {
		ch.ProjectChanges++
		return
	}
	ch.followReceivers()
	ch.followPool(old)
}

func (ch *change) rolling(revision uint64) error {
	if ch.Rollout.Revision == 0 || ch.Rollout.Revision != revision {
		return refuse("revision %d is not being rolled out", revision)
	}
	return nil
}

func (cmd FinishRollout) apply(ch *change) error {
	if err := ch.rolling(cmd.Revision); err != nil {
		return err
	}
	if name := ch.incompleteInRollout(cmd.Full); cmd.Verify && name != "" {
		return refuse("%s has fewer working instances than desired", name)
	}
	if pending := ch.Rollout.Restores; len(pending) > 0 {
		return refuse("the data of %s has not been restored", pending[0].Service)
	}
	ch.recordUntried()
	took := ch.now.Sub(ch.Rollout.Began)
	ch.end(ReleaseHealthy, "")
	replaced := ch.Rollout.Services
	ch.Rollout = Rollout{}
	ch.forgetProgress(replaced...)
	ch.event(Event{Kind: EventReleaseHealthy, Revision: cmd.Revision, Duration: took})
	ch.restartDependents(replaced)
	return nil
}

func (cmd PauseRollout) apply(ch *change) error {
	if err := ch.rolling(cmd.Revision); err != nil {
		return err
	}
	if ch.Rollout.Paused {
		return refuse("revision %d is already paused", cmd.Revision)
	}
	ch.pause(cmd.Why)
	return nil
}

func (ch *change) pause(why string) {
	ch.forgetAbandonment()
	ch.Rollout.Paused = true
	ch.Rollout.Stalled = false
	ch.end(ReleasePaused, why)
	ch.event(Event{Kind: EventReleasePaused, Revision: ch.Rollout.Revision, Reason: why})
}

// check returns the target and the restores of a rollback, or the reason why it is impossible.
func (cmd RollBack) check(ch *change) (Release, []Restore, error) {
	to, ok := ch.Releases.Get(ReleaseKey(cmd.To))
	switch {
	case cmd.Revision != ch.Spec.Revision:
		return to, nil, refuse("revision %d is active, not %d", ch.Spec.Revision, cmd.Revision)
	case !ok:
		return to, nil, refuse("revision %d is no longer retained", cmd.To)
	case cmd.To == cmd.Revision:
		return to, nil, refuse("revision %d is already active", cmd.To)
	}
	for _, name := range slices.Sorted(maps.Keys(cmd.staying())) {
		if _, defined := ch.Spec.Services[name]; !defined {
			return to, nil, refuse("service %q not found", name)
		}
	}
	if to.Spec = ch.WithStaying(to.Spec, cmd.staying()); cmd.Failed {
		to.Spec = ch.withActiveAccess(ch.withStayingStorage(to.Spec))
	}
	restores, err := cmd.restores(ch.Cluster, to)
	return to, restores, err
}

func (cmd RollBack) apply(ch *change) error {
	to, restores, err := cmd.check(ch)
	if err != nil {
		return err
	}
	if !cmd.Failed {
		if err := ch.confirmStorage(to.Spec, cmd.Confirm); err != nil {
			return err
		}
		ch.acceptEmpty(cmd.Confirm)
	} else if obstacle := ch.rollbackObstacle(to.Spec); obstacle != "" {
		return PauseRollout{Revision: cmd.Revision, Why: cmd.Why + "; " + obstacle}.apply(ch)
	}
	old := ch.Spec
	if cmd.Failed {
		ch.abandonFailedVolumes(to.Spec)
		ch.end(ReleaseFailed, cmd.Why)
		ch.event(Event{Kind: EventReleaseFailed, Revision: cmd.Revision, Reason: cmd.Why})
	} else {
		ch.end(ReleaseSuperseded, "")
	}
	ch.endCanary(CanaryAborted, fmt.Sprintf("revision %d came in between", old.Revision+1))
	ch.passOnRollback(cmd, func() { ch.beginRollback(cmd, to, restores) })
	ch.restoreStops(old)
	changed := difference(old, ch.Spec)
	ch.event(Event{Kind: EventRolledBack, Revision: ch.Spec.Revision, Previous: cmd.To, By: cmd.By, Change: &changed})
	return nil
}

// countAgainstRelease counts a failed instance against the release that introduced it.
func (ch *change) countAgainstRelease(i Instance, cmd Fail) {
	if !ch.Rollout.Active() || !ch.Rollout.Of(i.Service) || cmd.NameTaken || cmd.Blameless || i.Revision != ch.Spec.Services[i.Service].Hash {
		return
	}
	failed := maps.Clone(ch.Rollout.Failed)
	if failed == nil {
		failed = map[string]int{}
	}
	failed[i.Service]++
	ch.Rollout.Failed = failed
	ch.Rollout.Last = fmt.Sprintf("%s on %s failed: %s", i.Name, i.Host, cmd.Reason)
}
