package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// An update replaces the instances of a service. A deploy, an edit, a promotion, a
// rollback and a restart all start one, and each update passes through the same stages.
// The leader decides when a stage is complete. The state records the result, so a stage
// does not open again if an instance crashes, and a new leader continues from there.

// Stage is a step of a service's update.
type Stage string

// The stages, in order.
const (
	// StageBackups waits for the backups that precede a release, and for the hosts to copy the
	// files that nginx serves from the images.
	StageBackups Stage = "backups"
	// StageJobs waits for migrations.
	StageJobs Stage = "jobs"
	// StageDependencies waits for the service's dependencies to be updated.
	StageDependencies Stage = "dependencies"
	// StageReplacement replaces the instances, or runs the job.
	StageReplacement Stage = "replacement"
	// StageMonitoring watches the new instances for the monitor period.
	StageMonitoring Stage = "monitoring"
	// StageVerdict waits for the other services of the release.
	StageVerdict Stage = "verdict"
)

func stages() []Stage {
	return []Stage{StageBackups, StageJobs, StageDependencies, StageReplacement, StageMonitoring, StageVerdict}
}

// Before reports whether s precedes other. The empty stage precedes all others.
func (s Stage) Before(other Stage) bool {
	return slices.Index(stages(), s) < slices.Index(stages(), other)
}

// Next returns the following stage. The last stage follows itself.
func (s Stage) Next() Stage {
	all := stages()
	return all[min(slices.Index(all, s)+1, len(all)-1)]
}

// Progress is the status of a service's update.
type Progress struct {
	Service string `json:"service"`
	Stage   Stage  `json:"stage"`
	// Left is the number of instances that the replacement stage has yet to provide. It
	// never rises within the stage.
	Left int `json:"left,omitempty"`
	// Since is when the update last advanced. Deadlines count from it.
	Since time.Time `json:"since"`
	// Recycles reports whether an instance has exited cleanly during the update.
	Recycles bool `json:"recycles,omitempty"`
}

// Updating reports whether a release or a restart of a service is open.
func (c Cluster) Updating(service string) bool {
	c = c.For(service)
	scale, _ := c.Scales.Get(service)
	return c.Rollout.Of(service) || scale.Restarting()
}

// AdvanceStage records the progress of a service's update. It is rejected if Revision is
// not the active revision, or if the update has already come that far.
type AdvanceStage struct {
	Service  string `json:"service"`
	Revision uint64 `json:"revision"`
	Stage    Stage  `json:"stage"`
	Left     int    `json:"left,omitempty"`
}

func (cmd AdvanceStage) apply(ch *change) error {
	was, _ := ch.Progress.Get(cmd.Service)
	switch {
	case cmd.Revision != ch.Spec.Revision:
		return refuse("revision %d is active, not %d", ch.Spec.Revision, cmd.Revision)
	case !ch.Updating(cmd.Service):
		return refuse("%s is not being updated", cmd.Service)
	case !slices.Contains(stages(), cmd.Stage):
		return refuse("unknown stage %q", cmd.Stage)
	case cmd.Stage.Before(was.Stage), cmd.Stage == was.Stage && cmd.Left >= was.Left:
		return refuse("%s has already reached the %s stage", cmd.Service, was.Stage)
	}
	if was.Stage != "" && was.Stage.Before(StageReplacement) && !cmd.Stage.Before(StageReplacement) {
		// The failures were those of the fallback. Try the new definition immediately.
		ch.Failures = ch.Failures.Delete(cmd.Service)
	}
	now := Progress{Service: cmd.Service, Stage: cmd.Stage, Left: cmd.Left, Since: ch.now, Recycles: was.Recycles}
	ch.Progress = ch.Progress.Put(cmd.Service, now)
	if ch.Rollout.Stalled && ch.Rollout.Of(cmd.Service) {
		ch.reopenRelease("")
	}
	return nil
}

// forgetProgress deletes the progress of services whose update has ended or starts over.
func (ch *change) forgetProgress(services ...string) {
	for _, name := range services {
		if _, recorded := ch.Progress.Get(name); recorded {
			ch.Progress = ch.Progress.Delete(name)
		}
	}
}

// StallRollout reports that a rollout has missed its deadline. The release is shown as
// paused, but it has not failed: it continues once the obstacle is gone.
type StallRollout struct {
	Revision uint64 `json:"revision"`
	Why      string `json:"why"`
}

func (cmd StallRollout) apply(ch *change) error {
	if err := ch.rolling(cmd.Revision); err != nil {
		return err
	}
	if ch.Rollout.Paused || ch.Rollout.Stalled {
		return refuse("revision %d is already paused", cmd.Revision)
	}
	ch.Rollout.Stalled = true
	ch.end(ReleasePaused, cmd.Why)
	ch.event(Event{Kind: EventReleasePaused, Revision: cmd.Revision, Reason: cmd.Why})
	return nil
}

// ResumeRollout continues a paused rollout at an operator's request. Earlier failures no
// longer count against the release, and its failed jobs run again.
type ResumeRollout struct {
	Revision uint64 `json:"revision"`
	By       string `json:"by"`
	// AcceptErrors sets Release.AcceptErrors.
	AcceptErrors bool `json:"accept_errors,omitempty"`
}

func (cmd ResumeRollout) apply(ch *change) error {
	if err := ch.rolling(cmd.Revision); err != nil {
		return err
	}
	switch {
	case !ch.Rollout.Paused && !ch.Rollout.Stalled:
		return refuse("revision %d is not paused", cmd.Revision)
	case ch.Canary.Active():
		return refuse("a canary is running: promote or abort it first")
	}
	ch.Rollout.Failed = nil
	ch.Rollout.Last = ""
	if cmd.AcceptErrors {
		ch.acceptErrors()
	}
	for _, name := range ch.Rollout.Services {
		ch.Failures = ch.Failures.Delete(name)
		jobs{ch}.retry(name)
	}
	// Repairs may have brought back old instances anywhere, so every stage is passed
	// again. Completed backups and jobs are not repeated.
	ch.forgetProgress(ch.Rollout.Services...)
	ch.reopenRelease(cmd.By)
	return nil
}

// reopenRelease marks the paused release as rolling. by is empty if no operator acted.
func (ch *change) reopenRelease(by string) {
	ch.Rollout.Paused, ch.Rollout.Stalled, ch.Rollout.Resumed = false, false, ch.now
	if r, ok := ch.Releases.Get(ReleaseKey(ch.Rollout.Revision)); ok {
		r.State = ReleaseRolling
		r.Why = ""
		r.Ended = time.Time{}
		ch.Releases = ch.Releases.Put(ReleaseKey(r.Revision), r)
	}
	ch.event(Event{Kind: EventReleaseResumed, Revision: ch.Rollout.Revision, By: by})
}

// FailRestart ends a restart that has missed its deadline. The instances that have not
// been replaced stay.
type FailRestart struct {
	Service string `json:"service"`
	Why     string `json:"why"`
}

func (cmd FailRestart) apply(ch *change) error {
	if scale, _ := ch.Scales.Get(cmd.Service); !scale.Restarting() {
		return refuse("%s is not being restarted", cmd.Service)
	}
	ch.endRestart(cmd.Service, RestartFailed, cmd.Why)
	return nil
}

// awaitBackups makes the new rollout wait for the backups that must precede it. taken maps each
// service that the deploy has already backed up to the ID of its backup.
func (ch *change) awaitBackups(old Spec, taken map[string]string) {
	ch.recordBackups(old.Revision, taken)
	ch.waiveOwedBackups(false)
	if len(ch.Rollout.Services) == 0 || !ch.Supports(stateformat.Stages) {
		return
	}
	for _, name := range ch.Spec.BackedUp() {
		if taken[name] == "" && ch.needsReleaseBackup(old, name) {
			ch.Rollout.Backups = append(ch.Rollout.Backups, name)
		}
	}
}

// endReleaseBackup records the result of a backup, if the rollout waits for it.
func (ch *change) endReleaseBackup(t Task, failed bool, why string) {
	owed := t.Before != 0 && t.Before == ch.OwedBackup(t.Service)
	awaited := t.Before == ch.Rollout.Revision && slices.Contains(ch.Rollout.Backups, t.Service)
	switch {
	case !owed && !awaited:
	case !failed:
		ch.Rollout.Backups = without(ch.Rollout.Backups, t.Service)
	case ch.Rollout.Active():
		if !slices.Contains(ch.Rollout.Backups, t.Service) {
			ch.Rollout.Backups = append(slices.Clone(ch.Rollout.Backups), t.Service)
		}
		ch.pause(fmt.Sprintf("the backup of %s before the release failed: %s; to skip it, run supervisord deploy --resume --no-backup", t.Service, why))
	}
}

// SkipReleaseBackup lets a rollout proceed without the backup of a service.
type SkipReleaseBackup struct {
	Revision uint64 `json:"revision"`
	Service  string `json:"service"`
	Why      string `json:"why"`
	// Later only postpones the backup; see Cluster.OwedBackup. It requires stateformat.SafeDefaults.
	Later bool `json:"later,omitempty" since:"23"`
}

func (cmd SkipReleaseBackup) apply(ch *change) error {
	if err := ch.rolling(cmd.Revision); err != nil {
		return err
	}
	if !slices.Contains(ch.Rollout.Backups, cmd.Service) {
		return refuse("revision %d is not waiting for a backup of %s", cmd.Revision, cmd.Service)
	}
	ch.Rollout.Backups = without(ch.Rollout.Backups, cmd.Service)
	if cmd.Later {
		// The data is still that from before the first release that went without a backup.
		ch.setOwedBackup(cmd.Service, cmp.Or(ch.OwedBackup(cmd.Service), cmd.Revision))
		return nil
	}
	ch.setOwedBackup(cmd.Service, 0)
	ch.event(Event{Kind: EventBackupSkipped, Service: cmd.Service, Revision: cmd.Revision, Reason: cmd.Why})
	return nil
}

// without returns a copy of names that lacks name, or nil if none are left.
func without(names []string, name string) (rest []string) {
	for _, other := range names {
		if other != name {
			rest = append(rest, other)
		}
	}
	return rest
}

// Reinstate returns an instance in reserve to service. It is rejected unless the instance's definition
// is active again or the release is paused.
type Reinstate struct {
	ID  string `json:"id"`
	Why string `json:"why"`
}

func (cmd Reinstate) apply(ch *change) error {
	i, ok := ch.Instances.Get(cmd.ID)
	switch {
	case !ok:
		return refuse("instance %q not found", cmd.ID)
	case !i.Reserve:
		return refuse("%s is %s and not in reserve", i.Name, i.Phase)
	case ch.OnLostHost(i):
		return refuse("host %s is lost", i.Host)
	case i.Revision != ch.Spec.Services[i.Service].Hash && !ch.Rollout.Paused:
		return refuse("%s has a newer definition", i.Service)
	}
	i.Reinstated = true
	ch.enter(i, Ready, cmd.Why)
	ready := instanceEvent(EventInstanceReady, i)
	ready.Reason = cmd.Why
	ch.event(ready)
	return nil
}

// holdInReserve takes a ready instance out of service, but postpones its drain.
func (ch *change) holdInReserve(i Instance, why string) {
	ch.enter(i, Draining, why)
	i, _ = ch.Instances.Get(i.ID)
	i.Reserve = true
	ch.Instances = ch.Instances.Put(i.ID, i)
	ch.event(instanceEvent(EventInstanceReserved, i))
}
