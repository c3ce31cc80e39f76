package state

import (
	"fmt"
	"strings"
	"time"
)

// TaskKind is an operation on a service's backups or data.
type TaskKind string

// Task kinds.
const (
	// TaskBackup takes a backup.
	TaskBackup TaskKind = "backup"
	// TaskRestoreTest is a restore test: it restores a backup into a dedicated
	// container and checks it.
	TaskRestoreTest TaskKind = "drill"
	// TaskRestore restores a backup.
	TaskRestore TaskKind = "restore"
	// TaskPrune removes backups from their targets.
	TaskPrune TaskKind = "prune"
	// TaskMove moves a service's data to another host.
	TaskMove TaskKind = "move"
	// TaskRecover recovers a service's data from a backup after its host was
	// lost.
	TaskRecover TaskKind = "recover"
)

// Task is long-running work assigned to one host. A service has at most one
// task, so its tasks never overlap. The task stays in the state until its host
// reports the result with FinishTask.
type Task struct {
	// ID is never reused.
	ID      string   `json:"id"`
	Kind    TaskKind `json:"kind"`
	Service string   `json:"service"`
	Host    string   `json:"host"`
	// Backup is the id of the backup to be made, or to be worked with; Backups
	// are those to be removed, or those that a recovery falls back to, in order.
	Backup  string   `json:"backup,omitempty"`
	Backups []string `json:"backups,omitempty"`
	// To is the destination of a restore: "" to replace the live database,
	// "database:NAME" or "volume:NAME" for a copy alongside it, "service:NAME" for
	// another service, or "file:PATH" for a plain dump on the host.
	To string `json:"to,omitempty"`
	RestoreOptions
	By    string    `json:"by"`
	Began time.Time `json:"began"`
	// Before is the revision for which a backup is taken.
	Before uint64 `json:"before,omitempty"`
	// Source is the host that has the data that Host is to receive, or empty if
	// that host was removed. Vacant means that no instance may run during the
	// task.
	Source string `json:"source,omitempty"`
	Vacant bool   `json:"vacant,omitempty"`
	// Storage lists the volumes and directories that a restore is replacing. No service that mounts them
	// may run.
	Storage []Mount `json:"storage,omitempty"`
	// Transfer is what a move takes along.
	Transfer Transfer `json:"transfer,omitzero"`
	RestoreSteps
	// AfterMigration is set if the task was accepted during a migration, and its host must wait for that.
	AfterMigration bool `json:"after_migration,omitempty"`
}

// Overtaken returns the reason why a backup for a revision can no longer capture the data from
// before that revision, or "" if it can. A release may change the data as soon as it is committed,
// unless it waits for the backup.
func (t Task) Overtaken(c Cluster) string {
	c = c.For(t.Service)
	if t.Kind != TaskBackup || t.Before == 0 || t.Before > c.Spec.Revision || c.awaitsBackup(t) {
		return ""
	}
	return fmt.Sprintf("revision %d became active before its backup was complete", t.Before)
}

// RestoreOptions selects what to restore and how to verify it first.
type RestoreOptions struct {
	// Only is the single database to restore from the backup. The default is
	// all.
	Only string `json:"only,omitempty"`
	// Trust allows restoring a backup for which the cluster has no proof.
	Trust bool `json:"trust,omitempty"`
	// From is the location of a backup that is not recorded in the state, as
	// TARGET/CLUSTER/SERVICE. For a recovery, it is the location of the rebuild.
	From string `json:"from,omitempty"`
	// SignedBy is the key that the manifest must be signed with.
	SignedBy string `json:"signed_by,omitempty"`
	// Empty makes a recovery start the service without data.
	Empty bool `json:"empty,omitempty"`
	// Join lets a move switch to the destination's copy of shared storage.
	Join bool `json:"join,omitempty"`
}

// TaskResult is the result of a task. The most recent results are retained.
type TaskResult struct {
	Task
	Ended time.Time `json:"ended"`
	// Error is empty on success. Detail is an additional description.
	Error  string `json:"error,omitempty"`
	Detail string `json:"detail,omitempty"`
	// Jobs lists the jobs, such as migrations, that run again because the task has replaced a preview's
	// data or is a recovery.
	Jobs []string `json:"jobs,omitempty"`
	// Missing is set if the restored data needs other jobs.
	Missing *MissingMigrations `json:"missing_migrations,omitempty"`
}

// replacesData reports whether the task replaces the live data of a service.
func (t Task) replacesData() bool {
	intoService := t.To == "" || strings.HasPrefix(t.To, "service:")
	return t.Kind == TaskRecover || (t.Kind == TaskRestore && intoService)
}

// maxTaskResults is the number of results retained.
const maxTaskResults = 100

// BeginTask assigns a task to a host. It is rejected while the service already
// has a task.
type BeginTask struct {
	Kind    TaskKind `json:"kind"`
	Service string   `json:"service"`
	Host    string   `json:"host"`
	Backup  string   `json:"backup,omitempty"`
	Backups []string `json:"backups,omitempty"`
	To      string   `json:"to,omitempty"`
	By      string   `json:"by"`
	Before  uint64   `json:"before,omitempty"`
	// Policy is the revision whose retention has selected the backups of a prune. If it is set, the
	// command is rejected once another revision is active.
	Policy uint64 `json:"policy,omitempty"`
	RestoreOptions
	// Due is the due time of a scheduled run, and Next is the following one.
	// The command is rejected if a run has already started for Due, so each due
	// time gets one run even across leader changes.
	Due  time.Time `json:"due,omitzero"`
	Next time.Time `json:"next,omitzero"`
	// ForRollback is as in RestoreSteps.
	ForRollback bool `json:"for_rollback,omitempty"`
	// AfterMigration is as in Task. Once rejects the command if Cluster.AlreadyRestored.
	AfterMigration bool `json:"after_migration,omitempty"`
	Once           bool `json:"once,omitempty"`
}

// FinishTask records the result of a task.
type FinishTask struct {
	ID      string `json:"id"`
	Service string `json:"service"`
	Error   string `json:"error,omitempty"`
	Detail  string `json:"detail,omitempty"`
	// Record describes the backup that was created.
	Record *BackupRecord `json:"record,omitempty"`
	// Removed lists the backups removed from all targets. Gone maps each partly
	// removed backup to the targets that no longer have it.
	Removed []string            `json:"removed,omitempty"`
	Gone    map[string][]string `json:"gone,omitempty"`
	// Damaged means that a restore test failed because of the backup itself.
	// Bad maps the targets with a damaged copy to the reason, if another copy
	// is intact.
	Damaged bool              `json:"damaged,omitempty"`
	Bad     map[string]string `json:"bad,omitempty"`
	Seconds float64           `json:"seconds,omitempty"`
	// Fallback is the backup that a recovery restored because the task's first choice was damaged.
	Fallback string `json:"fallback,omitempty"`
	// Needs is the least disk space that another attempt needs, if a restore test had too little.
	Needs int64 `json:"needs,omitempty"`
	// Unchanged is a host's assurance that a failed restore has left the live data alone, although its swap
	// was committed.
	Unchanged bool `json:"unchanged,omitempty"`
}

// TaskResultOf returns the result of a finished task.
func (c Cluster) TaskResultOf(id string) (TaskResult, bool) {
	for r := range c.TaskResults.Values() {
		if r.ID == id {
			return r, true
		}
	}
	return TaskResult{}, false
}

func (cmd BeginTask) apply(ch *change) error {
	if err := cmd.checkHost(ch); err != nil {
		return err
	}
	if t, busy := ch.taskOn(cmd.Service); busy && !(cmd.Kind == TaskRecover && ch.strandedSwap(t)) {
		return refuse("a %s of %s is in progress (%s)", t.Kind, t.Service, t.ID)
	}
	t := Task{
		ID: fmt.Sprintf("%s.%d", cmd.Service, ch.index), Kind: cmd.Kind, Service: cmd.Service, Host: cmd.Host,
		Backup: cmd.Backup, Backups: cmd.Backups, To: cmd.To, By: cmd.By, Before: cmd.Before, Began: ch.now, RestoreOptions: cmd.RestoreOptions,
		ForRollback: cmd.ForRollback, AfterMigration: cmd.AfterMigration,
	}
	if done, isRepeated := ch.AlreadyRestored(t, ch.now); isRepeated && cmd.Once {
		return refuse("%s has already been restored (%s)", t.Backup, done.ID)
	}
	if err := ch.checkOverlap(ch.TaskOperations(t)...); err != nil {
		return err
	}
	line, _ := ch.BackupLines.Get(cmd.Service)
	line.Service = cmd.Service
	switch cmd.Kind {
	case TaskBackup:
		if ch.Spec.BackupOf(cmd.Service) == nil {
			return refuse("%s has no x-backup", cmd.Service)
		}
		if err := cmd.checkBefore(ch); err != nil {
			return err
		}
		if !cmd.Due.IsZero() {
			if line.Next.IsZero() || cmd.Due.Before(line.Next) {
				return refuse("the backup of %s that was due at %s has already started", cmd.Service, cmd.Due.UTC().Format(time.RFC3339))
			}
			line.Next = cmd.Next
		}
		t.Backup = BackupID(cmd.Service, ch.now, ch.index)
		line.Wanted = ""
	case TaskRestoreTest, TaskRestore:
		if err := cmd.checkSource(ch); err != nil {
			return err
		}
		if cmd.Kind == TaskRestoreTest && !cmd.Due.IsZero() {
			if line.VerifyNext.IsZero() || cmd.Due.Before(line.VerifyNext) {
				return refuse("the restore test of %s that was due at %s has already started", cmd.Service, cmd.Due.UTC().Format(time.RFC3339))
			}
			line.VerifyNext = cmd.Next
		}
	case TaskPrune:
		if err := cmd.checkPrune(ch.Spec.Revision); err != nil {
			return err
		}
	case TaskMove, TaskRecover:
		return ch.beginRelocation(t)
	default:
		return refuse("unknown task kind %q", cmd.Kind)
	}
	ch.BackupLines = ch.BackupLines.Put(line.Service, line)
	ch.Tasks = ch.Tasks.Put(t.Service, t)
	if t.Kind == TaskRestore && !isRestoreCheck(t.To) {
		ch.event(ch.withSwapTarget(t.restoreBegun()))
	}
	return nil
}

// checkHost rejects a host that cannot run a task of the view's project.
func (cmd BeginTask) checkHost(ch *change) error {
	h, err := ch.permanentHost(cmd.Host)
	switch {
	case err != nil:
		return err
	case h.IsLost():
		return refuse("host %s is lost", h.Name)
	case h.HasLeftover(ch.Scope()):
		return errLeftover(h, ch.Scope())
	}
	return nil
}

// checkSource rejects a restore or a restore test of a backup that the cluster has no record of,
// unless the operator trusts the location that the backup is restored from.
func (cmd BeginTask) checkSource(ch *change) error {
	if cmd.From != "" && cmd.Kind == TaskRestore {
		if !cmd.Trust {
			return refuse("the cluster has no record of the backup in %s", cmd.From)
		}
		return nil
	}
	if _, known := ch.FindBackup(cmd.Backup); !known {
		return refuse("backup %s not found", cmd.Backup)
	}
	return nil
}

// checkPrune rejects a prune that is empty, or that was planned under an earlier revision.
func (cmd BeginTask) checkPrune(revision uint64) error {
	if len(cmd.Backups) == 0 {
		return refuse("there is nothing to remove")
	}
	if cmd.Policy != 0 && cmd.Policy != revision {
		return refuse("revision %d has replaced the retention of revision %d", revision, cmd.Policy)
	}
	return nil
}

func (t Task) restoreBegun() Event {
	e := t.event(EventRestoreBegun)
	if t.Trust {
		e.Detail = "trusted"
	}
	return e
}

// event returns an event about the task.
func (t Task) event(k EventKind) Event {
	return Event{Kind: k, Service: t.Service, Host: t.Host, Object: t.Backup, Target: t.To, By: t.By, From: t.Source}
}
