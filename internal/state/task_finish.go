package state

import (
	"maps"
	"slices"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

func (cmd FinishTask) apply(ch *change) error {
	t, ok := ch.Tasks.Get(cmd.Service)
	if !ok || t.ID != cmd.ID {
		return refuse("task %s was canceled", cmd.ID)
	}
	cmd.finish(ch, t)
	if cmd.Error != "" {
		ch.failSet(t)
	}
	return nil
}

func (cmd FinishTask) finish(ch *change, t Task) {
	ch.Tasks = ch.Tasks.Delete(t.Service)
	if cmd.Fallback != "" {
		t.Backup = cmd.Fallback
	}
	if t.Kind.Relocates() {
		cmd.Error = ch.endRelocation(t, cmd)
		ch.pauseRebuild(t, cmd.Error)
	}
	if cmd.leavesDoubt(t) {
		cmd.Error += "; the swap may have happened, so check which data is in use"
		ch.followDoubtfulSwap(t)
	}
	result := TaskResult{Task: t, Ended: ch.now, Error: cmd.Error, Detail: cmd.Detail}
	if cmd.Error == "" && t.replacesData() {
		ch.followReplacedData(&result)
	}
	ch.TaskResults = ch.TaskResults.Put(eventKey(ch.index)+t.ID, result)
	for ch.TaskResults.Len() > maxTaskResults {
		oldest, _, _ := ch.TaskResults.First()
		ch.TaskResults = ch.TaskResults.Delete(oldest)
	}
	if t.Kind.Relocates() {
		return
	}
	line, _ := ch.BackupLines.Get(t.Service)
	line.Service = t.Service
	switch t.Kind {
	case TaskBackup:
		line = cmd.backup(ch, t, line)
		ch.endReleaseBackup(t, cmd.Error != "" || cmd.Record == nil, cmd.Error)
		if t.Before != 0 && cmd.Error == "" && cmd.Record != nil {
			line.Owed = 0
		}
	case TaskRestoreTest:
		line = cmd.restoreTest(ch, t, line)
	case TaskRestore:
		cmd.restore(ch, t)
		if !ch.abandonRollback(t, cmd) {
			ch.endReleaseRestore(t, cmd.Error)
		}
	case TaskPrune:
		line = cmd.prune(ch, t, line)
	}
	ch.BackupLines = ch.BackupLines.Put(line.Service, line)
}

func (cmd FinishTask) backup(ch *change, t Task, line BackupLine) BackupLine {
	if cmd.Error != "" && t.Overtaken(ch.Cluster) != "" && ch.Supports(stateformat.DataFacts) {
		// The backup was canceled. Nothing is wrong, and nothing waits for another attempt.
		return line
	}
	line.Runs++
	if cmd.Error != "" || cmd.Record == nil {
		line.Failed++
		line.Backup = line.Backup.failed(ch.now, cmd.Error)
		e := t.event(EventBackupFailed)
		e.Reason, e.Failures, e.RetryIn = cmd.Error, line.Backup.Count, line.Backup.Retry.Sub(ch.now)
		ch.event(e)
		return line
	}
	r := *cmd.Record
	r.ID = t.Backup
	r.Service = t.Service
	r.Host = t.Host
	r.By = t.By
	r.Before = t.Before
	r.ByDefault = ch.takenByDefault(t)
	r.Data = ch.backupData(t, r.Began)
	ch.addReleaseBackup(t)
	if active := ch.Spec.Backup.Store(); r.Store != "" && r.Store != active {
		r = r.afterSwitch(r.Store, active)
	}
	ch.recordBackup(r)
	ch.followBackup(r)
	line.Backup = Streak{}
	line.LastSuccess = ch.now
	e := t.event(EventBackupDone)
	if len(r.Missing) > 0 {
		e.Kind = EventBackupPartial
	}
	e.Duration = ch.now.Sub(t.Began)
	e.Bytes = r.Size
	e.Rows = r.Rows
	e.Missing = r.Missing
	if IsStorageEngine(r.Engine) {
		e.Detail = r.Engine
	}
	ch.event(e)
	return line
}

func (cmd FinishTask) restoreTest(ch *change, t Task, line BackupLine) BackupLine {
	if isPoint(t.Backup) {
		cmd.replayTested(ch, t)
		return line
	}
	r, ok := ch.Backups.Get(BackupKey(t.Service, t.Backup))
	e := t.event(EventRestoreTestFailed)
	e.Reason = cmd.Error
	e.Damaged = cmd.Damaged
	switch {
	case cmd.Error == "":
		line.RestoreTest = Streak{}
		r.Verified = ch.now
		r.Damaged = ""
		r.RestoreTestSeconds = cmd.Seconds
		e.Kind = EventRestoreTestPassed
		e.Detail = cmd.Detail
	case cmd.Damaged:
		line.RestoreTest = line.RestoreTest.failed(ch.now, cmd.Error)
		r.Damaged = cmd.Error
	default:
		line.RestoreTest = line.RestoreTest.failed(ch.now, cmd.Error)
		line.RestoreTest.Needs = cmd.Needs
	}
	ch.event(e)
	if !ok {
		return line
	}
	for _, target := range slices.Sorted(maps.Keys(cmd.Bad)) {
		r = r.without(target, cmd.Bad[target])
		bad := t.event(EventRestoreTestFailed)
		bad.Target = target
		bad.Damaged = true
		bad.Reason = cmd.Bad[target]
		ch.event(bad)
	}
	ch.Backups = ch.Backups.Put(BackupKey(t.Service, t.Backup), r)
	return line
}

func (cmd FinishTask) restore(ch *change, t Task) {
	if isRestoreCheck(t.To) {
		return
	}
	e := ch.withSwapTarget(t.event(EventRestored))
	if cmd.Error != "" {
		e.Kind = EventRestoreFailed
	} else {
		ch.endSwap(t)
		ch.recordRestore(t)
	}
	e.Reason = cmd.Error
	e.Detail = cmd.Detail
	ch.event(e)
}

func (cmd FinishTask) prune(ch *change, t Task, line BackupLine) BackupLine {
	for _, id := range cmd.Removed {
		switch r, _ := ch.Backups.Get(BackupKey(t.Service, id)); {
		case !slices.Contains(t.Backups, id):
		case len(r.Absent) > 0:
			// The task has not reached the absent copies.
			r.Copies = []string{}
			ch.Backups = ch.Backups.Put(BackupKey(t.Service, id), r)
		default:
			ch.Backups = ch.Backups.Delete(BackupKey(t.Service, id))
		}
	}
	for _, id := range t.Backups {
		r, ok := ch.Backups.Get(BackupKey(t.Service, id))
		if !ok || len(cmd.Gone[id]) == 0 {
			continue
		}
		for _, target := range cmd.Gone[id] {
			r = r.without(target, "the retention has removed it")
		}
		ch.Backups = ch.Backups.Put(BackupKey(t.Service, id), r)
	}
	if cmd.Error == "" {
		line.Prune = Streak{}
		return line
	}
	if line.Prune.Reason != cmd.Error {
		e := t.event(EventPruneFailed)
		e.Reason = cmd.Error
		ch.event(e)
	}
	line.Prune = line.Prune.failed(ch.now, cmd.Error)
	return line
}
