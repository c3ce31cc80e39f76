package wording

import (
	"cmp"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// Exposure explains why a service's data would be lost with its host, and how to protect
// the data. Unprotected names the volumes and directories that are in no backup.
func Exposure(service string, kind state.Exposure, unprotected []string) string {
	places := cmp.Or(strings.Join(unprotected, ", "), "its data")
	why := "there is no backup of " + places +
		"; add x-backup with an s3:// target, and with engine: files unless it is a database"
	switch kind {
	case state.ExposurePartialBackup:
		why = "its backups omit " + places + "; add that to x-backup.volumes"
	case state.ExposureLocalBackup:
		why = "its backups are stored only on the same host; add an s3:// target to x-backup.to"
	case state.ExposureWritableFile:
		why = "it mounts a writable file from that host; " +
			"if the service does not change the file, add :ro, and copy the file to all hosts unless it is in the project"
	case state.ExposureNoKey:
		why = "no host can decrypt its backups; set x-supervisor.backup.age_identity_file before a recovery"
	}
	return service + " cannot be restored from a backup if its host is lost: " + why
}
