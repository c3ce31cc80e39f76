package main

import "path"

// A subject is a feature whose guards protect data or availability.
type subject struct {
	name string
	// files has paths. If a file has other jobs too, the functions to mutate follow its path.
	files []string
}

const (
	failoverPackage = "supervisor/internal/postgres/failover"
	pitrPackage     = "supervisor/internal/postgres/pitr"
)

// subjects returns the files from which mutants are generated.
func subjects() []subject {
	return []subject{
		{"failover", []string{
			"supervisor/state/pair.go",
			"supervisor/state/pair_cancel.go",
			"supervisor/state/pair_commands.go",
			"supervisor/plan/standby.go",
			failoverPackage + "/failover.go",
			failoverPackage + "/limits.go",
			failoverPackage + "/primary.go",
			failoverPackage + "/retention.go",
			failoverPackage + "/standby.go",
			"supervisor/internal/postgres/standby/leases.go",
		}},
		{"maintenance", []string{
			"supervisor/state/maintenance.go",
			"supervisor/state/reboot.go",
			"supervisor/internal/maintenance/decide.go",
			"supervisor/internal/maintenance/drain.go",
			"supervisor/internal/maintenance/host.go",
			"supervisor/internal/maintenance/leader.go",
			"supervisor/internal/maintenance/absence/absence.go",
		}},
		{"rollback", []string{
			"supervisor/state/release.go",
			"supervisor/state/release_restore.go",
			"supervisor/plan/rollback.go",
			"supervisor/plan/rollback_data.go",
			"supervisor/plan/rollback_restore.go",
		}},
		{"deletion", []string{
			"backup/retention.go",
			"backup/sweep.go",
			"supervisor/state/backup_drop.go",
			"supervisor/state/deletion.go",
			"supervisor/state/deletion_backups.go",
			"supervisor/state/deletion_wait.go",
			"supervisor/state/machine_commands.go",
			"supervisor/state/project_removal.go",
			"supervisor/state/volume.go sameSource Cluster.InUse ForgetStorage.apply change.releaseHome",
			"supervisor/state/volume_anonymous.go Service.keepsAnonymous Cluster.KeepsVolume",
			"supervisor/engine/volumes.go Data.RemoveVolume Data.RemoveTemporary",
			"supervisor/plan/expiry.go",
			"supervisor/images/gc.go",
			"supervisor/images/unused.go",
			"supervisor/internal/containers/removal/removal.go",
			"supervisor/internal/pool/phases.go",
			"supervisor/internal/pool/term.go call.succeeded call.due term.start term.step term.listedSince term.startList",
			pitrPackage + "/base.go Prunable Archiver.prune Archiver.removeFiles removeFrom",
			pitrPackage + "/decide.go configured walFloor settled",
			"supervisor/tasks/backup.go Runner.prune",
			"supervisor/tasks/restic.go resticFormat.prune",
			"supervisor/tasks/restic_repository.go repository.forget",
			"supervisor/tasks/swap_discard.go",
		}},
		{"reuse", []string{
			"supervisor/state/silence.go",
			"supervisor/plan/parking.go round.mayPark round.unpark keptParked round.uselessParked parkedOn",
			"supervisor/agent/reuse.go",
		}},
	}
}

// testers returns the packages whose quick tests run against the mutants of a file.
func testers(file string) []string {
	switch own := path.Dir(file); own {
	case "supervisor/state":
		return []string{
			own, "supervisor/plan", failoverPackage, "supervisor/internal/maintenance",
			"supervisor/internal/pool", "supervisor/internal/containers/removal",
		}
	case "supervisor/internal/maintenance/absence":
		return []string{"supervisor/internal/maintenance", "supervisor/plan"}
	default:
		return []string{own}
	}
}
