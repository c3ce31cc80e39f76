package state

import (
	"fmt"
	"strings"
)

// BackupSettingsOf returns the x-supervisor.backup key of a service's project. A side project
// inherits nothing, not even the daemon's environment.
func (c Cluster) BackupSettingsOf(service string) BackupSettings {
	c = c.For(service)
	settings := c.Spec.Backup
	settings.NoEnvironment = c.view != nil
	return settings
}

// BackedUp returns the services and external databases of all projects that have backups.
func (c Cluster) BackedUp() (names []string) {
	for view := range c.Views() {
		names = append(names, view.Spec.BackedUp()...)
	}
	return names
}

// maxDataName is the longest qualified name that fits the path of a tunnel's socket and a backup's ID.
const maxDataName = 76

// checkDataNames returns an error if a side project's service could not store its backups or
// reach its standby under its qualified name.
func checkDataNames(next Spec) error {
	for _, name := range next.subjects() {
		backedUp := next.BackupOf(name) != nil
		if other, reserved := strings.CutSuffix(name, ".wal"); reserved && backedUp {
			return fmt.Errorf("the backups of %s would be in the WAL directory of a service named %s; rename the service", name, other)
		}
		if len(name) > maxDataName && (backedUp || next.Services[name].HasStandby()) {
			return fmt.Errorf("%s has backups or a standby, so its name must have at most %d characters", name, maxDataName)
		}
	}
	return nil
}
