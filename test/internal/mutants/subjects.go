package main

import "path"

// A subject is a feature whose guards protect data or availability.
type subject struct {
	name string
	// files has paths. If a file has other jobs too, the functions to mutate follow its path.
	files []string
}

const (
	failoverPackage = "internal/data/failover"
	pitrPackage     = "internal/data/pitr"
)

// subjects returns the files from which mutants are generated.
func subjects() []subject {
	return []subject{
		{"failover", []string{
			"internal/state/pair.go",
			"internal/state/pair_cancel.go",
			"internal/state/pair_commands.go",
			"internal/decide/plan/standby.go",
			failoverPackage + "/failover.go",
			failoverPackage + "/limits.go",
			failoverPackage + "/primary.go",
			failoverPackage + "/retention.go",
			failoverPackage + "/standby.go",
			"internal/data/standby/leases.go",
		}},
		{"maintenance", []string{
			"internal/state/maintenance.go",
			"internal/state/reboot.go",
			"internal/cluster/maintenance/decide.go",
			"internal/cluster/maintenance/drain.go",
			"internal/cluster/maintenance/host.go",
			"internal/cluster/maintenance/leader.go",
			"internal/decide/plan/absence.go",
		}},
		{"rollback", []string{
			"internal/state/release.go",
			"internal/state/release_restore.go",
			"internal/decide/plan/rollback.go",
			"internal/decide/plan/rollback_data.go",
			"internal/decide/plan/rollback_restore.go",
		}},
		{"deletion", []string{
			"backup/retention.go",
			"backup/sweep.go",
			"internal/state/backup_drop.go",
			"internal/state/deletion.go",
			"internal/state/deletion_backups.go",
			"internal/state/deletion_wait.go",
			"internal/state/machine_commands.go",
			"internal/state/project_removal.go",
			"internal/state/volume.go sameSource Cluster.InUse ForgetStorage.apply change.releaseHome",
			"internal/state/volume_anonymous.go Service.keepsAnonymous Cluster.KeepsVolume",
			"internal/host/docker/volumes.go Data.RemoveVolume Data.RemoveTemporary",
			"internal/decide/plan/expiry.go",
			"internal/host/images/gc.go",
			"internal/host/images/unused.go",
			"internal/host/upkeep/removal.go",
			"internal/cluster/pool/phases.go",
			"internal/cluster/pool/term.go call.succeeded call.due term.start term.step term.listedSince term.startList",
			pitrPackage + "/base.go Prunable Archiver.prune Archiver.removeFiles removeFrom",
			pitrPackage + "/decide.go configured walFloor settled",
			"internal/data/tasks/backup.go Runner.prune",
			"internal/data/tasks/restic.go resticFormat.prune",
			"internal/data/tasks/restic_repository.go repository.forget",
			"internal/data/tasks/swap_discard.go",
		}},
		{"reuse", []string{
			"internal/state/silence.go",
			"internal/decide/plan/parking.go round.mayPark round.unpark keptParked round.uselessParked parkedOn",
			"internal/host/agent/reuse.go",
		}},
	}
}

// testers returns the packages whose quick tests run against the mutants of a file.
func testers(file string) []string {
	switch own := path.Dir(file); own {
	case "internal/state":
		return []string{
			own, "internal/decide/plan", failoverPackage, "internal/cluster/maintenance",
			"internal/cluster/pool", "internal/host/upkeep",
		}
	case "internal/decide/plan":
		return []string{"internal/cluster/maintenance", "internal/decide/plan"}
	default:
		return []string{own}
	}
}
