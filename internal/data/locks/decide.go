package locks

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// Session is a server process that waits for a lock or blocks another process.
type Session struct {
	// ID is unique even if the PID is reused.
	ID  string
	PID int
	// Client is the zero value unless the session uses TCP. Internal is set for a process such as autovacuum.
	Client             netip.AddrPort
	Internal           bool
	Application, State string
	// Transaction is the age of the transaction in seconds.
	Transaction float64
	// Wait identifies one wait of one statement, and is empty if the session is not waiting. ForTable is set if
	// the lock is on a table or an index.
	Wait     string
	ForTable bool
	// Table is the object of the lock. Its OID is 0 if the server does not report it.
	Table Table
	// Blockers has the PIDs that hold the lock or are ahead in its queue. A prepared transaction has the PID 0.
	Blockers []int
	// Statement may be truncated, in which case Complete is false. Maintains is set if the session holds or awaits a
	// SHARE UPDATE EXCLUSIVE lock, as every concurrent schema change does.
	Statement           string
	Complete, Maintains bool

	// waited is how long the guard has seen this wait. owner is the ID of the session's instance, if that is known.
	waited           time.Duration
	owner, tableName string
	// tracing is set until the first lookup of the owner has finished.
	tracing bool
}

// Table identifies a table or an index.
type Table struct {
	Database string
	OID      uint32
}

// job is a running job.
type job struct {
	state.Instance
	// limit is x-deploy.lock_wait, or 0. shared is set if other containers use the job's network namespace.
	limit  time.Duration
	shared bool
}

// jobsOf returns the running jobs of a database's project. Jobs with a limit come first.
func jobsOf(c state.Cluster, database state.Instance) (all []job) {
	project := c.For(database.Service)
	for i := range c.Instances.Values() {
		if i.Role == state.RoleJob && i.Active() && project.Owns(i.Service) {
			// A run outlives a rollback, so its own definition applies.
			s, _ := c.OwnDefinition(i)
			all = append(all, job{i, s.Update.LockWait, s.SidecarOf() != "" || len(project.Spec.Sidecars(i.Service)) > 0})
		}
	}
	slices.SortStableFunc(all, func(a, b job) int { return cmp.Compare(b.limit, a.limit) })
	return all
}

// scene is one poll of a server.
type scene struct {
	cluster  state.Cluster
	database string
	// jobs is not empty.
	jobs     []job
	sessions []Session
}

// jobOf returns the job that certainly owns a session.
func (v scene) jobOf(s Session) (job, bool) {
	at := slices.IndexFunc(v.jobs, func(j job) bool { return j.ID == s.owner && !j.shared })
	if at < 0 {
		return job{}, false
	}
	return v.jobs[at], true
}

// heads reports whether a session waits for a table while another client waits for that session. A job's
// own sessions do not count as its queue. A session that is still being traced may be one of them, and
// counts only after it has waited for the job's limit.
func (v scene) heads(s Session) bool {
	j, ofJob := v.jobOf(s)
	return s.ForTable && slices.ContainsFunc(v.sessions, func(o Session) bool {
		own := ofJob && (o.owner == s.owner || (o.tracing && o.waited < j.limit))
		return !o.Internal && slices.Contains(o.Blockers, s.PID) && !own
	})
}

var (
	concurrently = regexp.MustCompile(`(?i)\bconcurrently\b`)
	quotedName   = regexp.MustCompile(`"[^"]*"`)
)

// concurrent reports whether a statement may be CREATE INDEX CONCURRENTLY or a relative. These commit in
// stages, so a cancellation would leave an invalid index or a half-detached partition.
func (s Session) concurrent() bool {
	return concurrently.MatchString(quotedName.ReplaceAllString(text.RedactSQL(s.Statement), " ")) || (!s.Complete && s.Maintains)
}

// overdue returns the sessions whose statements must be canceled.
func (v scene) overdue() (all []Session) {
	for _, s := range v.sessions {
		if j, ok := v.jobOf(s); ok && j.limit > 0 && s.waited >= j.limit && v.heads(s) && !s.concurrent() {
			all = append(all, s)
		}
	}
	return all
}

// roots maps each PID to the session that it ultimately waits for. Among several, that is the session with the
// oldest transaction. Sessions that only wait for each other are omitted, because the server ends deadlocks.
func (v scene) roots() map[int]Session {
	byPID := map[int]Session{0: {}}
	roots := map[int]Session{}
	seen := map[int]bool{}
	for _, s := range v.sessions {
		byPID[s.PID] = s
	}
	var visit func(pid int)
	visit = func(pid int) {
		s, listed := byPID[pid]
		if seen[pid] || !listed {
			return
		}
		if seen[pid] = true; s.Wait == "" {
			roots[pid] = s
		}
		for _, blocker := range s.Blockers {
			visit(blocker)
			root, found := roots[blocker]
			best, has := roots[pid]
			outranks := root.PID == 0 || (best.PID != 0 && root.Transaction > best.Transaction)
			if found && (!has || outranks) {
				roots[pid] = root
			}
		}
	}
	for _, s := range v.sessions {
		visit(s.PID)
	}
	return roots
}

// queue is the sessions that wait for one blocker.
type queue struct {
	job             job
	blocker, waiter Session
	// others counts the waiting sessions that are not the job's.
	others int
}

// queues returns the queues that a job has or may have a part in.
func (v scene) queues() (all []queue) {
	roots := v.roots()
	waiting := map[int][]Session{}
	for _, s := range v.sessions {
		if root, found := roots[s.PID]; found && s.Wait != "" && !s.Internal {
			waiting[root.PID] = append(waiting[root.PID], s)
		}
	}
	owned := func(s Session) bool { _, ok := v.jobOf(s); return ok }
	for _, pid := range slices.Sorted(maps.Keys(waiting)) {
		waiters := waiting[pid]
		slices.SortStableFunc(waiters, func(a, b Session) int { return cmp.Compare(b.waited, a.waited) })
		q := queue{job: v.jobs[0], blocker: roots[waiters[0].PID], waiter: waiters[0]}
		if at := slices.IndexFunc(waiters, owned); at >= 0 {
			q.waiter = waiters[at]
			q.job, _ = v.jobOf(q.waiter)
		} else if j, ok := v.jobOf(q.blocker); ok {
			q.job = j
		} else if at := slices.IndexFunc(waiters, v.heads); at >= 0 {
			q.waiter = waiters[at]
		} else {
			continue
		}
		q.others = len(slices.DeleteFunc(waiters, func(s Session) bool { return s.owner == q.job.ID }))
		all = append(all, q)
	}
	return all
}

// client names the client of a session.
func (v scene) client(s Session) string {
	project := v.cluster.ProjectOf(v.database)
	switch i, known := v.cluster.Instances.Get(s.owner); {
	case known && project != "" && v.cluster.ProjectOf(i.Service) != project:
		// A project token reads this text.
		return "an instance of another project"
	case known:
		return i.Name
	case s.PID == 0:
		return "a prepared transaction"
	case s.Internal:
		return "the server"
	case !s.Client.IsValid() || s.Client.Addr().IsLoopback():
		return "a client in the database's container"
	}
	return "a client at " + s.Client.Addr().String()
}

// describe names a session, its state and the age of its transaction.
func (v scene) describe(s Session) string {
	if s.PID == 0 {
		return v.client(s)
	}
	facts := []string{text.Line(s.Application), fmt.Sprint("PID ", s.PID), s.State}
	if s.Transaction > 0 {
		facts = append(facts, "transaction open for "+state.Brief(time.Duration(s.Transaction*float64(time.Second))))
	}
	return v.client(s) + " (" + strings.Join(slices.DeleteFunc(facts, func(f string) bool { return f == "" }), ", ") + ")"
}

// lock names the lock that a session waits for. The table's name is quoted, so that it is removed
// from notifications and for callers without the read role.
func (v scene) lock(s Session) string {
	switch {
	case s.ForTable && s.tableName == "":
		return fmt.Sprintf("a lock on table %d in %s", s.Table.OID, v.database)
	case s.ForTable:
		return "a lock on the table " + text.Quote(s.tableName) + " in " + v.database
	case s.tableName != "":
		return "a row of the table " + text.Quote(s.tableName) + " in " + v.database
	}
	return "a lock in " + v.database
}

func othersWait(n int) string {
	if n == 1 {
		return "1 session is waiting"
	}
	return fmt.Sprintf("%d sessions are waiting", n)
}

// reason completes the sentence "JOB is".
func (v scene) reason(q queue) string {
	if _, waits := v.jobOf(q.waiter); waits {
		text := fmt.Sprintf("waiting for %s, blocked by %s; %s behind it", v.lock(q.waiter), v.describe(q.blocker), othersWait(q.others))
		if q.job.limit > 0 && q.waiter.ForTable && q.others > 0 && q.waiter.concurrent() {
			text += "; lock_wait does not cancel a statement that runs CONCURRENTLY"
		}
		return text
	}
	if _, blocks := v.jobOf(q.blocker); blocks {
		return fmt.Sprintf("blocking other clients: %s for %s, held by %s", othersWait(q.others), v.lock(q.waiter), v.describe(q.blocker))
	}
	text := fmt.Sprintf("running while %s waits for %s, blocked by %s; %s in total",
		v.describe(q.waiter), v.lock(q.waiter), v.describe(q.blocker), othersWait(q.others))
	if q.job.limit > 0 {
		text += "; lock_wait does not apply, because the session cannot be traced to " + q.job.Service
	}
	return text
}

// report returns a queue in the form that the API has.
func (v scene) report(q queue) problems.LockWait {
	return problems.LockWait{
		Job: q.job.Service, Table: q.waiter.tableName, Seconds: q.waiter.waited.Seconds(), Waiting: q.others,
		Blocker: v.client(q.blocker), BlockerPID: q.blocker.PID, BlockerApplication: text.Line(q.blocker.Application),
		BlockerState: q.blocker.State, BlockerSeconds: q.blocker.Transaction, Summary: q.job.Service + " is " + v.reason(q),
	}
}

// cancellation returns the event for a canceled statement.
func (v scene) cancellation(s Session) state.Event {
	j, _ := v.jobOf(s)
	reason := fmt.Sprintf("a statement was canceled after waiting %s (x-deploy.lock_wait) for %s", state.Brief(j.limit), v.lock(s))
	if root, found := v.roots()[s.PID]; found {
		reason += ", blocked by " + v.describe(root)
	}
	return state.Event{
		Kind: state.EventStatementCanceled, Severity: state.SeverityWarning,
		Service: j.Service, Instance: j.Name, Host: j.Host, Object: j.ID, Reason: reason,
	}
}
