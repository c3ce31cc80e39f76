# The generated mutants that no quick test catches, and why each harms neither data nor availability.
# A model judged them by reading the code. A key has the function and the removed text, with a
# number if the text is repeated in the function. If a mutant may do harm, write a test. Until
# then, start its reason with UNTESTED, so that it is counted separately.

internal/state/pair.go:
  'Pair.CanFailOver: exists':
    A missing instance has no phase.
  'change.followHome: hasOld':
    If both hosts are gone, either branch drops the standby, and the service has no data left.
  'change.followSpec: p.Origin.Source != ""':
    An empty directory is on no mount, so the sources are equal.
  'change.followPrimary: phase == ""':
    abandonSwitch does nothing without a switch.
  'change.followPrimary: drained':
    Another command leaves an empty ID, which no draining instance has.
  'Cluster.standbyObstacle: !known':
    Without a standby, no later case returns an obstacle.

internal/state/pair_commands.go:
  'PlaceStandby.apply: ok':
    A missing fallback has no hash, and the planner always names one.
  'PlaceStandby.apply: !defined':
    A missing service has no hash, and the planner always names one.

internal/decide/plan/standby.go:
  'round.standby: !paired && !s.HasStandby()':
    A shortcut. The state rejects a standby that the service does not request.
  'round.awaitsStandby: !exists':
    A missing instance has a zero time, so its wait has expired.
  'round.standbyReplaceReason: !known':
    Without a standby, one is assigned regardless of the reason.
  'round.standbyReplaceReason: h.IsLost() (2)':
    A host in contact has a zero time, so its grace has expired.
  'round.runStandby: idle == ""':
    It only schedules another round.
  'round.runStandby: !exists (3)':
    The state rejects the drain of a missing, failed or draining instance.
  'round.runStandby: !i.Active()':
    The state rejects the drain of a missing, failed or draining instance.
  'paired: s.Database == nil':
    A shortcut. Otherwise the proxies would stay until the last instance that had a standby is replaced.
  'paired: !exists':
    A missing instance has no definition.

internal/data/failover/failover.go:
  'Instance: exists':
    A missing instance has no host.
  'Machine.Next: m.waits == nil':
    The first subject differs from the zero value, because serial numbers start at 1.
  'Machine.Next: !exists':
    A missing pair names no host.

internal/data/failover/limits.go:
  'turn.raiseLimits: t.up (3)':
    At worst, the control file is read once a minute.

internal/data/failover/primary.go:
  'turn.primary: connected':
    A missing sender has flushed nothing.
  'turn.report: !streaming':
    It affects only the lag that is shown for a disconnected standby.
  'turn.report: was.Stage != state.StandbyBuilt':
    Only a built standby has an instance that could stream.
  'turn.join: !p.Standby.Streaming':
    If the standby could join, the rule report comes first and records that it streams.
  'turn.join: standby.Phase == state.Ready':
    The rule report comes first, and records that such a standby does not stream.

internal/data/failover/retention.go:
  'turn.dropOverflowingSlot: t.needsSlot()':
    No copy depends on the slot yet, and the rule offer creates it again.

internal/data/failover/standby.go:
  'turn.reportFitness: t.up':
    The result is unused while the server is down, and its next position restarts the timer.

internal/data/standby/leases.go:
  'Standbys.keepLeases: needsSync':
    It only saves calls to Docker.
  'Standbys.keepLeases: len(specs) > 0':
    It only saves calls to Docker.
  'Standbys.keepLeases: time.Since(syncedAt) >= listEvery':
    It only saves calls to Docker.
  'Standbys.syncKeepers: len(specs) == 0':
    The loop removes the same files. Only the empty directory, or a warning about its absence, remains.

internal/cluster/maintenance/decide.go:
  'limit: phase == state.MaintenanceDraining':
    It only adds the TTL to the timeouts of two more phases.
  'schedule: s.Schedule != ""':
    An empty schedule does not parse.
  'Waiting: why == ""':
    The round waits in either case, with another message.
  'staleArchive: c.Owns(a.Service)':
    The main spec has no continuous backup for another project's service.

internal/cluster/maintenance/drain.go:
  'Staying: !defined':
    The entry would have no name, so it would match no instance.
  'lacksMemory: len(rooms) == 0':
    The services of a single host stay, so the loop skips them.
  'lacksMemory: defined':
    An undefined service needs no memory.

internal/cluster/maintenance/host.go:
  'Host.Step: !errors.Is(err, state.ErrRefused)':
    It affects only the daemon's log.

internal/decide/plan/absence.go:
  'MayBeDown: !r.Ended.IsZero()':
    A zero time is long ago.

internal/state/release.go:
  'change.keep: old.Revision == ch.Spec.Revision':
    The active revision is the newest, so the loop reaches it only if ten others are in use.
  'change.keep: ch.view == nil':
    A side project would retain up to two old releases in place of the next oldest.
  'change.end: !ok':
    A missing release has no state.

internal/state/release_restore.go:
  'Restore.isRestoredBy: t.Kind == TaskRestore':
    The only caller passes restores.
  'RollBack.restores: t.Kind == TaskPrune':
    Only a prune has a list of backups to remove.
  'change.endReleaseRestore: failure != "" && ro.Paused':
    Pausing again only replaces the reason and repeats the event.
  'change.pauseForOtherRestore: !ch.Rollout.Active()':
    A paused rollout would be paused again, and an ended one has no restores.

internal/decide/plan/rollback.go:
  'lostWriterWarnings: i.Phase != state.Done':
    It only avoids a needless warning.
  'rollbackWarnings: target.Inputs == nil':
    It only avoids a needless warning.
  'rollbackWarnings: len(active.Inputs.Files) > 0':
    It only avoids a needless warning.

internal/decide/plan/rollback_data.go:
  'backupsOfRevision: !retained':
    A missing release has no services, so its code differs.
  'backupsBefore: !seen':
    Every backup is newer than the zero record.

internal/decide/plan/rollback_restore.go:
  'round.stopForRestore: !i.Active() && i.Phase != state.Parked':
    The state rejects the drain of a failed or draining instance.

backup/sweep.go:
  'Remove: !errors.Is(err, ErrStalled)':
    The backup is being removed anyway. The attempt only waits for another timeout.

internal/state/backup_drop.go:
  'AcknowledgeDrop.apply: !ok':
    The next case rejects the command with another message.
  'AcknowledgeDrop.apply: !r.HoldsPruning()':
    A second acknowledgment only replaces the operator's name.

internal/state/deletion_backups.go:
  'Cluster.ExpiredBackups: len(ids) == 0':
    A shortcut with the same result.
  'Cluster.ExpiredBackups: len(routine) == len(candidates)':
    A shortcut with the same result.
  'Cluster.ExpiredBackups: e.Hold == ""':
    The backup is held in either case, with another reason.
  'Cluster.expire: len(all) == 0':
    A shortcut with the same result.
  'Cluster.expire: e.Hold == ""':
    The backup is held in either case, with another end in the status.
  'Cluster.expire: r.Spec.BackupOf(service) != nil':
    Backups would only be held longer, while that revision applies.
  'Cluster.expire: e.Hold == "" (2)':
    The backup is held in either case, with another reason.
  'Cluster.ExpiredBases: !b.Expired':
    It only lists a base backup that is already being removed.
  'Cluster.ExpiredBases: e.Hold == ""':
    The base backup is held in either case, with another reason.
  'Cluster.ExpiredBases: e.Hold == "" (2)':
    The base backup is held in either case, with another reason.

internal/state/deletion_wait.go:
  'waitEnd: !since.IsZero()':
    A zero time is long ago.

internal/state/machine_commands.go:
  'RequestMachine.apply: cmd.Rehearsal':
    At worst, a failed machine is kept and billed for longer, as the command requested.
  'change.drainPoolHost: m.Phase == MachineDraining':
    Resuming a machine that serves only records an event and a new time.
  'change.drainPoolHost: !m.Manual':
    Draining again only records an event and a new time.
  'DeleteMachine.apply: joined':
    The leader sets Broken only for a machine that has joined.

internal/state/project_removal.go:
  'change.followRemovals: !ch.Supports(stateformat.Maintenance)':
    A shortcut. The loop checks the format again.
  'Cluster.deletesDataOf: p.Removing()':
    Volumes is set only by a removal, and a finished one has left no homes.
  'change.postponeExpiry: p.IsPreview()':
    A permanent project never expires, whatever its time is.

internal/decide/plan/expiry.go:
  'expirePreviews: !p.IsPreview()':
    The state rejects the expiry of such a project.
  'expirePreviews: p.Removed()':
    The state rejects the expiry of such a project.

internal/host/images/gc.go:
  'GC.clean: errors.Is(err, ErrUsed)':
    It affects only the daemon's log.

internal/host/upkeep/removal.go:
  'Remover.awaited: p.Removing()':
    UnconfirmedHosts checks the same.
  'Remover.advance: at.failures >= reportAfter':
    It affects only when a warning is recorded.
  'Remover.advance: !at.deleted':
    It affects only when a warning is recorded.

internal/cluster/pool/phases.go:
  'term.track: !p.probe.succeeded()':
    It only saves probes.
  'term.orderNext: next == ""':
    It only chooses which requested machine is ordered first.
  'term.orderNext: m.Phase == state.MachineRequested':
    The step forgets any other unordered machine instead of ordering.
  'term.awaitJoin: m.Rehearsal':
    It affects only the reported outcome of a rehearsal that an election interrupts.
  'term.watchHost: m.Rehearsal':
    The machine of a rehearsal would hand over its logs first.
  'term.watchHost: p.handOver.err != nil':
    Without an error, either the handover has succeeded or its time has just started.
  'term.delete: p.delete.succeeded()':
    The deletion would wait for a successful list. That can cost money, but the machine runs nothing.

internal/data/tasks/swap_discard.go:
  'swapper.discardSwap: err != nil && !errors.Is(err, os.ErrNotExist)':
    The note stays, so the cleanup is repeated after the next change of the state.

internal/cluster/maintenance/leader.go:
  'Leader.step: !errors.Is(err, state.ErrRefused)':
    It only suppresses a warning.

internal/data/pitr/base.go:
  'Prunable: e.Chain == h.ID':
    ExpireBases ignores the IDs that its chain does not have.
  'Archiver.prune: !errors.Is(err, witness.ErrUnreconciled)':
    It only suppresses a warning.
  'Archiver.prune: len(cmds) == 0':
    An empty proposal changes nothing, and prune starts only if there was work.

internal/data/tasks/restic.go:
  'resticFormat.prune: !done[key]':
    A shortcut. A second pass over a repository finds nothing more to forget.

internal/decide/plan/parking.go:
  'round.unpark: i.Phase != state.Parked':
    The state rejects Unpark for an instance that is not parked, and the loop tries the next instance.
  'round.unpark: r.free.anyFull()':
    A shortcut. The result matters only for a host that is full.

internal/data/tasks/backup.go:
  'Runner.prune: !ok':
    A missing record has no copies and no size, so it is reported as removed either way.
