package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/state"
)

// scheduleBackups starts the due backups, restore tests and prunes, and fails the tasks
// of lost hosts.
func scheduleBackups(d *draft) {
	endStrandedTasks(d)
	for _, name := range d.Cluster.Spec.BackedUp() {
		policy := *d.Cluster.Spec.BackupOf(name)
		policy.Schedule = d.Cluster.BackupScheduleOf(name)
		backupSchedule{d, name, policy}.run()
	}
}

// endStrandedTasks fails the tasks that can no longer finish. A restore that is replacing storage
// continues, because it must not leave that storage incomplete.
func endStrandedTasks(d *draft) {
	for t := range owned(d.Cluster, d.Cluster.Tasks) {
		if h, ok := d.Cluster.Hosts.Get(t.Host); !ok || (h.IsLost() && !awaitsHost(d, t, h)) {
			d.do(state.FinishTask{ID: t.ID, Service: t.Service, Error: "its host " + t.Host + " is lost"}, "host lost")
		} else if p := currentProject(d.Cluster); p.Removing() && (p.Removal.Volumes || !t.Irrevocable()) {
			d.do(state.FinishTask{ID: t.ID, Service: t.Service, Error: "its project is being removed"}, "project removed")
		} else if t.ForRollback && !t.Committed && !d.Cluster.AwaitsCopy(t) {
			d.do(state.FinishTask{ID: t.ID, Service: t.Service, Error: "its rollback has ended"}, "its copy is not needed")
		} else if why := t.Overtaken(d.Cluster); why != "" {
			// This is committed no later than the release's first step.
			d.do(state.FinishTask{ID: t.ID, Service: t.Service, Error: why}, "a release has overtaken it")
		} else if t.Kind.Relocates() {
			if why := cmp.Or(t.Obstacle(d.Cluster), awaitsSilentJob(d.Cluster, t)); why != "" {
				d.do(state.FinishTask{ID: t.ID, Service: t.Service, Error: why}, "its data cannot move to another host")
			}
		}
	}
}

// awaitsHost reports whether a task stays with its lost host.
func awaitsHost(d *draft, t state.Task, h state.Host) bool {
	if t.Irrevocable() {
		return true
	}
	return d.Cluster.OutlastsSilence(t) && !d.elapsed(h.Lost, loadPatience)
}

// awaitsSilentJob returns why a move would wait for a job on a lost host, or "". No backup could run meanwhile.
func awaitsSilentJob(c state.Cluster, t state.Task) string {
	for _, name := range t.Services() {
		b, _ := c.BlockerOf(c.Time, state.Operation{Kind: state.OperationInterrupt, Service: name})
		if job := b.Job; job.Active() && t.Kind == state.TaskMove && c.OnLostHost(job) && c.Working(name) > 0 {
			return fmt.Sprintf("%s may still be using %s%s", job.Name, name, abortHint(c, job))
		}
	}
	return ""
}

// backupSchedule starts the scheduled tasks of one database.
type backupSchedule struct {
	*draft
	name   string
	policy state.Backup
}

// run arms a changed schedule, and starts the first task that is due.
func (s backupSchedule) run() {
	line, armed := s.Cluster.BackupLines.Get(s.name)
	b := s.policy
	outdated := !armed || line.Schedule != b.Schedule || line.Verify != b.Verify || line.Timezone != b.Timezone
	if outdated || skipsRun(b.Schedule, b.Timezone, line.Next, s.Now) || skipsRun(b.Verify, b.Timezone, line.VerifyNext, s.Now) {
		s.arm(line)
		line, _ = s.Cluster.BackupLines.Get(s.name)
	}
	tasks := []func(state.BackupLine) bool{s.beginBackup}
	if !releaseNeedsTask(s.Cluster, s.name) {
		tasks = append(tasks, s.beginRestoreTest, s.beginReplayTest)
	}
	for _, begin := range append(tasks, s.prune) {
		if _, busy := s.Cluster.Tasks.Get(s.name); busy {
			// Anything that becomes due meanwhile starts after this task.
			return
		}
		begin(line)
	}
}

// releaseNeedsTask reports whether a release or a rollback is waiting to back up or restore a service. It
// would cancel a restore test in every round, and each new test starts a container.
func releaseNeedsTask(c state.Cluster, service string) bool {
	ofService := func(r state.Restore) bool { return r.Service == service }
	if p, loading := c.LoadingRollback(); loading && slices.ContainsFunc(p.Loads, ofService) {
		return true
	}
	if c.OwedBackup(service) != 0 {
		return true
	}
	ro := c.Rollout
	return ro.Active() && (slices.Contains(ro.Backups, service) || slices.ContainsFunc(ro.Restores, ofService))
}

// arm computes the next due times of a changed schedule. An unchanged schedule
// keeps its time, so that missed runs are caught up.
func (s backupSchedule) arm(line state.BackupLine) {
	b := s.policy
	cmd := state.ArmBackup{
		Service: s.name, Schedule: b.Schedule, Verify: b.Verify, Timezone: b.Timezone,
		Next: line.Next, VerifyNext: line.VerifyNext,
	}
	zoneChanged := line.Timezone != b.Timezone
	if line.Schedule != b.Schedule || zoneChanged || skipsRun(b.Schedule, b.Timezone, line.Next, s.Now) {
		cmd.Next = next(b.Schedule, b.Timezone, s.Now)
	}
	if line.Verify != b.Verify || zoneChanged || skipsRun(b.Verify, b.Timezone, line.VerifyNext, s.Now) {
		cmd.VerifyNext = next(b.Verify, b.Timezone, s.Now)
	}
	s.do(cmd, "schedule")
}

// skipsRun reports whether a stored due time is later than the schedule's next one.
// Versions before stateformat.Lifecycle stored a day that matches both of a cron line's day
// fields, which can be months away. The hour's margin prevents a leader with a
// slow clock from repeating a run.
func skipsRun(text, zone string, stored, now time.Time) bool {
	if !backup.MatchesEitherDay(text) {
		return false
	}
	at := next(text, zone, now.Add(time.Hour))
	return !at.IsZero() && at.Before(stored)
}

// next returns the next time of a schedule, or the zero time if the schedule is
// empty or this version cannot parse it.
func next(text, zone string, after time.Time) time.Time {
	if text == "" {
		return time.Time{}
	}
	s, err := backup.ParseSchedule(text, zone)
	if err != nil {
		return time.Time{}
	}
	return s.Next(after).UTC()
}

// due returns the latest scheduled time that has passed without a run, and the
// following time. Any number of missed runs is caught up with a single run.
func due(text, zone string, waiting, now time.Time) (at, then time.Time, ok bool) {
	if waiting.IsZero() || now.Before(waiting) {
		return at, then, false
	}
	s, err := backup.ParseSchedule(text, zone)
	if err != nil {
		return at, then, false
	}
	at = waiting
	if last, later := s.Last(waiting, now); later {
		at = last
	}
	return at.UTC(), s.Next(at).UTC(), true
}

// ServingHost returns the host on which a database is backed up and restored:
// the host of the service's ready instance, or the designated host for an
// external database. It returns "" if there is none.
func ServingHost(c state.Cluster, service string) string {
	c = c.For(service)
	if db, ok := c.Spec.ExternalDatabase(service); ok {
		return externalHost(c, db.Login.Host)
	}
	if c.Spec.BackupOf(service).OfFiles() {
		return filesHost(c, service)
	}
	return readyHost(c, service)
}

// readyHost returns the permanent host of a ready instance, or "" if there is none.
func readyHost(c state.Cluster, service string) string {
	for i := range c.Of(service) {
		if h, ok := c.Hosts.Get(i.Host); i.Phase == state.Ready && ok && !h.IsLost() && !c.InPool(i.Host) {
			return i.Host
		}
	}
	return ""
}

// externalHost returns the host that backs up an external database: the
// configured host, or the first available permanent host by name.
func externalHost(c state.Cluster, only string) string {
	for h := range c.Hosts.Values() {
		eligible := h.Name == only || (only == "" && !h.Draining)
		if !h.IsLost() && !c.InPool(h.Name) && eligible {
			return h.Name
		}
	}
	return ""
}

// beginBackup starts a backup that is due, or retries a failed backup after its
// backoff.
func (s backupSchedule) beginBackup(line state.BackupLine) bool {
	at, then, isDue := due(s.policy.Schedule, s.policy.Timezone, line.Next, s.Now)
	retry := line.Backup.Count > 0 && !s.Now.Before(line.Backup.Retry)
	wanted := (line.Wanted != "" || line.Owed != 0) && line.Backup.Count == 0
	if !isDue && !retry && !wanted {
		s.wakeFor(line.Next, line.Backup)
		return false
	}
	host := ServingHost(s.Cluster, s.name)
	if host == "" || (line.Owed != 0 && awaitsNewLogin(s.Cluster, s.name)) {
		// The backup starts once a host is available.
		s.pend(s.name, "a backup is due and is waiting for "+backupAwaits(s.Cluster, s.name))
		return false
	}
	if waiting := s.backupAwaitsTurn(s.name, host); waiting != "" {
		s.pend(s.name, "a backup is due and is "+waiting)
		return false
	}
	if line.Owed == 0 && s.Cluster.AwaitsCompleteRestore() {
		s.pend(s.name, "a backup is due and is waiting for a complete restore, because the stores may be from different moments")
		return false
	}
	if isDue && line.Owed == 0 && s.awaitsOtherStores(at) {
		return false
	}
	cmd := state.BeginTask{Kind: state.TaskBackup, Service: s.name, Host: host, By: "schedule", Before: line.Owed}
	why := cmp.Or(line.Wanted, "another attempt")
	if line.Owed != 0 {
		why = "before the release"
	}
	if isDue {
		cmd.Due = at
		cmd.Next = then
		why = "due"
	}
	return s.do(cmd, why)
}

// setPatience is how long a due backup waits for the other stores that are due, in order to form a set with them.
const setPatience = 5 * time.Minute

// awaitsOtherStores reports whether another store is due at the same time, and is busy or starting.
func (s backupSchedule) awaitsOtherStores(due time.Time) bool {
	isBusy := func(name string) bool {
		line, _ := s.Cluster.BackupLines.Get(name)
		if name == s.name || !line.Next.Equal(due) {
			return false
		}
		_, hasTask := s.Cluster.Tasks.Get(name)
		host := ServingHost(s.Cluster, name)
		if host == "" {
			return hasTask || !CannotServe(s.Cluster, name, s.Now)
		}
		return hasTask || s.backupAwaitsTurn(name, host) != ""
	}
	return slices.ContainsFunc(s.Cluster.Spec.Stores(), isBusy) && !s.elapsed(due, setPatience)
}

// backupAwaits describes what a backup is waiting for.
func backupAwaits(c state.Cluster, name string) string {
	db, ok := c.Spec.ExternalDatabase(name)
	switch {
	case !ok:
		return "a ready instance"
	case db.Login.Host != "":
		return "host " + db.Login.Host
	}
	return "a host"
}

func (s backupSchedule) wakeFor(at time.Time, failures state.Streak) {
	for _, t := range []time.Time{at, failures.Retry} {
		if t.After(s.Now) {
			s.wake(t)
		}
	}
}

// beginRestoreTest starts a due restore test of the newest backup. A test that could not
// run is retried. After a test that found damage, the next test waits for the next
// scheduled time or a newer backup.
func (s backupSchedule) beginRestoreTest(line state.BackupLine) bool {
	at, then, isDue := due(s.policy.Verify, s.policy.Timezone, line.VerifyNext, s.Now)
	newest, ok := newestBackup(s.Cluster, s.name)
	retry := s.policy.Verify != "" && line.RestoreTest.Count > 0 && !s.Now.Before(line.RestoreTest.Retry) &&
		newest.Damaged == "" && newest.Began.After(time.Time{})
	first := s.policy.Verify != "" && line.RestoreTest.Count == 0 && ok && neverRestoreTested(s.Cluster, s.name)
	wanted := isDue || retry || first
	if !ok || !wanted {
		s.wakeFor(line.VerifyNext, line.RestoreTest)
		return false
	}
	host := s.testHost(newest, Reader(s.Cluster, newest))
	if host == "" {
		return false
	}
	cmd := state.BeginTask{Kind: state.TaskRestoreTest, Service: s.name, Host: host, Backup: newest.ID, By: "schedule"}
	why := "another attempt"
	if isDue {
		cmd.Due = at
		cmd.Next = then
		why = "due"
	}
	return s.do(cmd, why)
}

// testHost returns a host with the disk space for a restore test, or "" if there is none. The test is then
// suspended, and disk_filling reports that.
func (s backupSchedule) testHost(b state.BackupRecord, usual string) string {
	if usual == "" {
		return ""
	}
	return SpareDisk(s.SpareDisk).AfterCopies(s.Cluster).TestHost(s.Cluster, b, usual, TestFootprint(s.Cluster, b))
}

// neverRestoreTested reports whether none of a service's available backups has had a
// restore test. The first backup is then tested without waiting for the schedule.
func neverRestoreTested(c state.Cluster, service string) bool {
	for b := range c.BackupsOf(service) {
		if !b.Unavailable() && !c.LeftWithHost(b) && (!b.Verified.IsZero() || b.Damaged != "") {
			return false
		}
	}
	return true
}

func newestBackup(c state.Cluster, service string) (newest state.BackupRecord, ok bool) {
	for b := range c.BackupsOf(service) {
		if !b.Unavailable() {
			newest = b
			ok = true
		}
	}
	return newest, ok
}

// Reader returns a host that can read a backup: the host that took it, or any permanent
// host if a copy is in a bucket. It returns "" if there is none at the moment.
func Reader(c state.Cluster, b state.BackupRecord) string {
	if h, ok := c.Hosts.Get(b.Host); ok && !h.IsLost() {
		return b.Host
	}
	if !slices.ContainsFunc(b.Copies, remote) {
		return ""
	}
	for h := range c.Hosts.Values() {
		if !h.IsLost() && !c.InPool(h.Name) {
			return h.Name
		}
	}
	return ""
}

// maxPruned is the maximum number of backups that one task removes.
const maxPruned = 50

// prune starts removing the expired backups that have no hold.
func (s backupSchedule) prune(line state.BackupLine) bool {
	if line.Prune.Count > 0 && s.Now.Before(line.Prune.Retry) {
		s.wake(line.Prune.Retry)
		return false
	}
	cmd := state.BeginTask{Kind: state.TaskPrune, Service: s.name, By: "schedule"}
	cmd.Policy = s.Cluster.Spec.Revision
	for _, e := range s.Cluster.ExpiredBackups(s.name, s.Now) {
		if e.Hold != "" {
			s.wakeFor(e.Until, state.Streak{})
			continue
		}
		old, _ := s.Cluster.Backups.Get(state.BackupKey(s.name, e.ID))
		host := Reader(s.Cluster, old)
		otherHost := cmd.Host != "" && host != cmd.Host
		if host == "" || otherHost || len(cmd.Backups) == maxPruned {
			continue
		}
		cmd.Host = host
		cmd.Backups = append(cmd.Backups, old.ID)
	}
	if cmd.Host == "" {
		return false
	}
	return s.do(cmd, fmt.Sprintf("backups past retention: %d", len(cmd.Backups)))
}

// activeBounds returns the scheduled bounds that took effect most recently within
// the last year, or the zero value if there are none. On a tie, the later entry
// wins.
func activeBounds(schedule []autoscale.Scheduled, now time.Time) (holds autoscale.Scheduled) {
	var since time.Time
	for _, bounds := range schedule {
		s, err := backup.ParseSchedule(bounds.At, bounds.Timezone)
		if err != nil {
			// The schedule was validated by a different version.
			continue
		}
		if at, ok := s.Last(now.AddDate(-1, 0, 0), now); ok && !at.Before(since) {
			since = at
			holds = bounds
		}
	}
	return holds
}
