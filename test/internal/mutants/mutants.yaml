# One-line bugs in safety conditions. Each replaces the boolean expression "find", which must occur
# once in the function, with "with", which must have no side effects. "survives" gives the reason
# why the simulation does not catch a mutant. If a second condition prevents the same harm, "needs"
# names its mutant, and both are active together.
#
# The list was chosen from the product code alone, without reading the simulation. If the code
# changes, move a mutant to the condition that now prevents the same harm.

- name: drain-before-replacement
  harm: A release drains all old instances before a new instance serves.
  file: internal/decide/plan/reconcile.go
  func: round.retireOutdated
  find: settled(i) && !s.Stateful
  with: "false"

- name: stop-recovering-database
  harm: A database is stopped while it initializes or recovers its data.
  file: internal/decide/plan/reconcile.go
  func: round.retireOutdated
  find: r.mustFinishStarting(i)
  with: "false"

- name: stop-without-successor
  harm: A database is stopped for a successor that fits on no host.
  file: internal/decide/plan/reconcile.go
  func: round.retireOutdated
  find: unfit != "" && (settled(i) || isRepairedInPlace(r.Cluster, s, i))
  with: "false"

- name: stop-first-counts-starting
  harm: A stop-first update stops the next instance while the previous replacement is still starting.
  file: internal/decide/plan/rollout.go
  func: round.stopFirst
  find: i.Phase != state.Ready
  with: "!i.Active()"
  needs: stale-drain

- name: stop-first-overlaps
  harm: A stop-first service starts an instance while its predecessor still runs.
  file: internal/decide/plan/grow.go
  func: round.grow
  find: n.active+leaving >= want
  with: "false"

- name: release-overtakes-backup
  harm: A release changes data before the backup that a rollback needs is complete.
  file: internal/decide/plan/stages.go
  func: awaitsBackups
  find: len(ro.Backups) > 0
  with: "false"

- name: code-before-migration
  harm: A service is updated before its migration has completed.
  file: internal/decide/plan/stages.go
  func: round.awaitsJobs
  find: "!r.Cluster.Completed(d.Service)"
  with: "false"

- name: database-replaced-under-job
  harm: A database is stopped for an update while a migration uses it.
  file: internal/decide/plan/overlap.go
  func: draft.stopAwaitsTurn
  find: s.Once() || seamless
  with: "true"

- name: paused-release-continues
  harm: A failed release that waits for an operator keeps replacing good instances.
  file: internal/decide/plan/stages.go
  func: isSuspended
  find: ro.Paused
  with: "false"

- name: removed-migration-killed
  harm: A rollback or a revision without the job kills a running migration.
  file: internal/decide/plan/jobs.go
  func: mustFinishRunning
  find: c.RolledBackAutomatically() || s.Job != nil || (!defined && !definitionOf(c, i).Scheduled())
  with: s.Job != nil

- name: job-overlaps-stopping-run
  harm: A job starts while the container of its previous run is still stopping.
  file: internal/decide/plan/jobs.go
  func: round.runJob
  find: "!r.Cluster.OnLostHost(i)"
  with: "false"

- name: migration-during-restore
  harm: A migration runs on a database that a restore is about to replace.
  file: internal/state/operations.go
  func: Cluster.TaskOperations
  find: t.replacesData()
  with: "false"

- name: backup-during-migration
  harm: A scheduled dump blocks a migration, and captures half of its changes.
  file: internal/state/operations.go
  func: Cluster.TaskOperations
  find: dumps && spec.hasSchema(t.Service)
  with: "false"

- name: prune-ignores-hold
  harm: Retention removes a backup that is on hold.
  file: internal/decide/plan/backup_schedule.go
  func: backupSchedule.prune
  find: e.Hold != ""
  with: "false"

- name: swap-abandoned
  harm: A restore is failed in the middle of its swap, so the service starts on incomplete storage.
  file: internal/decide/plan/backup_schedule.go
  func: endStrandedTasks
  find: h.IsLost() && !awaitsHost(d, t, h)
  with: h.IsLost()

- name: unhealthy-database-killed
  harm: A failed health check restarts a database that is busy or recovering.
  file: internal/decide/plan/health.go
  func: round.heal
  find: "!r.Cluster.HoldsData(i)"
  with: "true"

- name: no-panic-mode
  harm: A broken health check removes instances that still serve, including the last one.
  file: internal/decide/plan/health.go
  func: round.heal
  find: 2*len(unhealthy) > ready
  with: "false"

- name: two-stateful-instances
  harm: Two instances of a stateful service open the same data.
  file: internal/state/instance.go
  func: change.place
  find: s.Stateful && !ch.strandedWithoutData(i, s)
  with: "false"

- name: primary-starts-during-switch
  harm: The old primary starts again while its standby is being promoted.
  file: internal/state/instance.go
  func: change.place
  find: ch.switching(cmd.Service)
  with: "false"

- name: stale-drain
  harm: A drain that was planned before another instance failed leaves too few instances serving.
  file: internal/state/instance.go
  func: Drain.apply
  find: left < cmd.KeepReady
  with: "false"

- name: only-own-nginx-confirms
  harm: An instance is stopped while another host's nginx still sends it requests.
  file: internal/state/cluster.go
  func: Cluster.Unrouted
  find: h.Routes < since
  with: h.Name == caller && h.Routes < since

- name: failover-while-joining
  harm: A standby that lacks earlier commits is promoted.
  file: internal/state/pair.go
  func: Pair.CanFailOver
  find: p.Sync == SyncOn
  with: p.Sync != SyncOff

- name: stale-pair-step
  harm: A step that was decided for an earlier standby or primary is applied to the current one.
  file: internal/state/pair_commands.go
  func: AdvancePair.apply
  find: p.Version != cmd.Version
  with: "false"

- name: last-copy-replaced
  harm: A standby is discarded while the primary is down, although it may be the only copy.
  file: internal/state/pair_commands.go
  func: AssignStandby.apply
  find: primary.Phase != Ready || ch.OnLostHost(primary)
  with: "false"

- name: overlapping-tasks
  harm: A new task displaces a running restore or move of the same service.
  file: internal/state/task.go
  func: BeginTask.apply
  find: busy && !(cmd.Kind == TaskRecover && ch.strandedSwap(t))
  with: "false"

- name: stale-task-result
  harm: The late result of a canceled task completes the service's next task.
  file: internal/state/task_finish.go
  func: FinishTask.apply
  find: t.ID != cmd.ID
  with: "false"

- name: failed-backup-counts
  harm: A release proceeds although the backup before it has failed.
  file: internal/state/stage.go
  func: change.endReleaseBackup
  find: "!failed"
  with: "true"

- name: rollback-swaps-storage
  harm: An automatic rollback takes a service away from storage that holds acknowledged writes.
  file: internal/state/volume_change.go
  func: Cluster.storageLostBy
  find: (dropped && added) || !from.Served
  with: "true"

- name: drain-ignores-connections
  harm: A draining instance is stopped with requests in flight.
  file: internal/host/agent/retire.go
  func: Agent.quiet
  find: n > 0
  with: "false"

- name: drain-time-starts-early
  harm: The drain time runs out while an nginx still routes to the instance.
  file: internal/host/agent/diff.go
  func: drainEnd
  find: c.Unrouted(i, here.Host)
  with: "true"

- name: partitioned-host-repeats-job
  harm: A partitioned host starts a failed migration again.
  file: internal/host/agent/diff.go
  func: diffPartitioned
  find: "!isJobRun(want, i)"
  with: "true"

- name: partitioned-host-revives-primary
  harm: A partitioned host restarts a primary whose standby may have been promoted.
  file: internal/host/agent/diff.go
  func: diffPartitioned
  find: "!mayBeReplaced(want, i)"
  with: "true"

- name: stopped-job-completes
  harm: A migration that was stopped halfway, and exited with code 0, counts as complete.
  file: internal/host/agent/diff.go
  func: completed
  find: "!c.Stopped"
  with: "true"

- name: move-overwrites-data
  harm: A move or a recovery writes into storage that already holds data.
  file: internal/data/tasks/move.go
  func: mover.prepareEmpty
  find: used != ""
  with: "false"

- name: move-kills-job
  harm: A move stops its services while a job is running on their data.
  file: internal/data/tasks/move.go
  func: mover.vacate
  find: "!slices.ContainsFunc(left, running)"
  with: "true"

- name: sweep-removes-recorded-backup
  harm: The next backup deletes a recorded backup whose hold was not released.
  file: internal/data/tasks/backup.go
  func: Runner.sweep
  find: known && stored.Missing[t.String()] == ""
  with: "false"
  survives: The tasks that write backups are a model in the simulation.

- name: restore-runs-twice
  harm: A daemon that restarts repeats a completed swap, and reports the restore as failed.
  file: internal/data/tasks/dump_restore.go
  func: dumpKind.restore
  find: note.Result != ""
  with: "false"
  survives: The tasks that restore backups are a model in the simulation.

- name: promote-before-lease-expires
  harm: A standby is promoted while the old primary may still serve.
  file: internal/data/failover/standby.go
  func: turn.promote
  find: expired
  with: "!s.Receiving"

- name: hand-over-without-last-wal
  harm: A switch promotes a standby that has not replayed all of the primary's WAL.
  file: internal/data/failover/standby.go
  func: turn.handOver
  find: t.up && last
  with: t.up

- name: synced-before-catching-up
  harm: A standby that lacks earlier commits is recorded as synchronous.
  file: internal/data/failover/primary.go
  func: turn.synchronize
  find: "!marked || s.Flushed < t.mark || !t.sharesHistory(s)"
  with: "!marked"

- name: synced-without-lease
  harm: A failover becomes possible although no lease would close the old primary.
  file: internal/data/failover/primary.go
  func: turn.synchronize
  find: "!t.leased()"
  with: "false"

- name: release-before-commit
  harm: A primary stops waiting for its standby while the state still allows a failover.
  file: internal/data/failover/primary.go
  func: turn.release
  find: t.pair.Sync == state.SyncOff
  with: t.pair.Sync == state.SyncOff || t.silent()

- name: chain-ignores-timeline
  harm: A WAL chain continues across a restore or a promotion, so it replays the wrong history.
  file: internal/data/pitr/decide.go
  func: BrokenBy
  find: f.Timeline != currentSource(h).Timeline
  with: "false"
  survives: The modeled PostgreSQL has one timeline. A restore or a promotion ends its chain by losing the slot.

- name: wal-pruned-under-base-backup
  harm: The WAL that a base backup in progress needs is deleted.
  file: internal/data/pitr/decide.go
  func: walFloor
  find: "!needed && h.Open()"
  with: "false"
  survives: The modeled archive takes a base backup in no time, and deletes no WAL.

- name: library-change-accepted
  harm: PostgreSQL starts on files that were written with another C library, which corrupts its text indexes.
  file: internal/decide/dbversion/library.go
  func: changesLibrary
  find: from.library != to.library
  with: "false"
