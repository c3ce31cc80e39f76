package state

import (
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// BackupData places the data of a backup among the releases. It outlives their records.
type BackupData struct {
	// Revision is the revision that was using the data.
	Revision uint64 `json:"revision"`
	DataVersion
	// AfterFailure is set if that revision had failed, or was a rollback without data. The data then
	// includes whatever the unsuccessful release has changed.
	AfterFailure bool `json:"after_failure,omitempty"`
	// BeforeFailure is set once the release that the backup was taken for is rolled back, or is
	// replaced without having become healthy.
	BeforeFailure bool `json:"before_failure,omitempty"`
}

// backupData describes the backup that a task has taken, starting at began. It returns nil while older hosts remain.
func (c Cluster) backupData(t Task, began time.Time) *BackupData {
	if !c.Supports(stateformat.Avoidance) {
		return nil
	}
	d := &BackupData{Revision: c.Spec.Revision}
	if t.Before != 0 {
		d.Revision = t.Before - 1
		d.BeforeFailure = t.Before < c.Spec.Revision
	}
	for r := range c.Releases.Values() {
		if t.Before == 0 && r.At.After(t.Began) {
			d.Revision = min(d.Revision, r.Revision-1)
		}
	}
	d.AfterFailure = c.hasFailedChanges(d.Revision)
	d.DataVersion = c.historyOf(t.Service).last(func(change DataChange) bool {
		return change.Index <= BackupIndex(t.Backup) || (t.AfterMigration && !change.At.After(began))
	})
	return d
}

// hasFailedChanges reports whether a retained revision's data includes the changes of an unsuccessful release.
func (c Cluster) hasFailedChanges(revision uint64) bool {
	r, retained := c.Releases.Get(ReleaseKey(revision))
	unsuccessful := r.State != ReleaseHealthy && r.State != ReleaseRolling
	revertsOnlyCode := r.Back != 0 && !r.WithData
	return retained && (unsuccessful || revertsOnlyCode)
}

// TakenAfterFailure is BackupData.AfterFailure for any backup from before a deploy.
func (c Cluster) TakenAfterFailure(b BackupRecord) bool {
	if b.Data != nil {
		return b.Data.AfterFailure
	}
	return c.hasFailedChanges(b.Before - 1)
}

// recordFailure marks the backups from before the releases that have followed revision after, up to revision last.
func (ch *change) recordFailure(after, last uint64) {
	for key, b := range ch.Backups.All() {
		if b.Data == nil || b.Before <= after || b.Before > last || !ch.Owns(b.Service) {
			continue
		}
		data := *b.Data
		data.BeforeFailure = true
		b.Data = &data
		ch.Backups = ch.Backups.Put(key, b)
	}
}

const (
	// PreDeployHold is how long a team may use data that a release has damaged without noticing it, as over
	// a long weekend. A few deploys displace every retained revision much sooner.
	PreDeployHold = 4 * 24 * time.Hour
	// preDeployPeriod limits the additional writes that are lost because a deploy's own backup was thinned out.
	preDeployPeriod = 4 * time.Hour
)

// outlivingBackups returns the set of the IDs of the backups that stay for PreDeployHold, although their
// revision is not retained. These are the backup from before each series of failures, and the first of each
// period, because a healthy release can damage data too. A backup without Data may be either.
func (c Cluster) outlivingBackups(service string) map[string]bool {
	c = c.For(service)
	p, _ := c.Pruning.Get(service)
	ids := map[string]bool{}
	covered := map[int64]bool{}
	for b := range c.BackupsOf(service) {
		if b.Before <= p.GivenUp || b.Damaged != "" || b.Unavailable() {
			continue
		}
		period := b.originalBegan().Truncate(preDeployPeriod).Unix()
		precedesFailures := b.Data != nil && b.Data.BeforeFailure && !b.Data.AfterFailure
		matters := b.Data == nil || precedesFailures || !covered[period]
		covered[period] = true
		if _, retained := c.Releases.Get(ReleaseKey(b.Before - 1)); matters && !retained {
			ids[b.ID] = true
		}
	}
	return ids
}
