package plan

import (
	"fmt"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// A database that is down cannot be backed up before a release. It starts first, is backed up, and
// only then do the migrations run.

// awaitsOwedBackup returns why a job, or the new code of a service, must wait for a backup that a
// release has postponed, or "".
func awaitsOwedBackup(c state.Cluster, s state.Service) string {
	for line := range c.BackupLines.Values() {
		if line.Owed == 0 || !c.Owns(line.Service) || !followsBackup(c, s, line.Service, line.Owed) {
			continue
		}
		why := fmt.Sprintf("waiting for the backup of %s before revision %d", line.Service, line.Owed)
		if line.Backup.Count > 0 {
			why += ", which has failed: " + line.Backup.Reason + "; to skip it, deploy with x-backup.before_deploy: false"
		}
		return why
	}
	return ""
}

// awaitsNewLogin reports whether the release has yet to replace an instance with whose password a backup may fail.
func awaitsNewLogin(c state.Cluster, service string) bool {
	replaced, _ := c.Releases.Get(state.ReleaseKey(c.Spec.Revision - 1))
	return c.Rollout.Active() && state.ChangesBackupLogin(replaced.Spec, c.Spec, service) && !allReplaced(c, c.Spec.Services[service])
}

// followsBackup reports whether s may change the data that a backup from before a revision must have.
// Whatever the database needs for its own start goes first.
func followsBackup(c state.Cluster, s state.Service, database string, revision uint64) bool {
	if s.Name == database || s.SidecarOf() == database || slices.Contains(dependencies(c.Spec, database), s.Name) {
		return false
	}
	if s.Once() {
		// A job cannot change a stopped server, and may have nothing to do with it.
		isUnreachable := stopped(c, database) != "" && !c.Spec.BackupOf(database).SwapsStorage()
		isRequired := slices.Contains(dependencies(c.Spec, s.Name), database)
		return !s.Scheduled() && c.Spec.Prepares(s.Name, database) && (isRequired || !isUnreachable)
	}
	// With before_deploy, new code may migrate when it starts. After its release, it has done so already.
	replaced, _ := c.Releases.Get(state.ReleaseKey(revision - 1))
	changed := replaced.Spec.Services[s.Name].Hash != s.Hash && c.Rollout.Of(s.Name)
	return changed && s.Database == nil && c.Spec.BackupOf(database).BeforeDeploy && stopped(c, database) == ""
}
