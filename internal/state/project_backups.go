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
	for spec := range c.activeSpecs() {
		names = append(names, spec.BackedUp()...)
	}
	return names
}

// checkBackupNames returns an error if the qualified name of a side project's service is the
// directory in which a target stores the WAL of another service.
func checkBackupNames(next Spec) error {
	for _, name := range next.BackedUp() {
		if other, reserved := strings.CutSuffix(name, ".wal"); reserved {
			return fmt.Errorf("the backups of %s would be in the WAL directory of a service named %s; rename the service", name, other)
		}
	}
	return nil
}
