package problems

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// DatabaseLocked means that sessions wait for a lock in a PostgreSQL database while a job runs.
const DatabaseLocked Key = "database_locked"

// LockWait describes the sessions that wait for one blocker while a job runs.
type LockWait struct {
	// Job is the service of the job.
	Job string `json:"job"`
	// Table is omitted if the lock is on no table, or if the name could not be read.
	Table string `json:"table,omitempty"`
	// Seconds is the duration of the wait. Waiting counts the waiting sessions that are not the job's.
	Seconds float64 `json:"seconds"`
	Waiting int     `json:"waiting"`
	// Blocker is the name of the instance that holds the lock, or a description of another client.
	// BlockerPID is 0 for a prepared transaction, and BlockerSeconds is the age of the transaction.
	Blocker            string  `json:"blocker"`
	BlockerPID         int     `json:"blocker_pid"`
	BlockerApplication string  `json:"blocker_application,omitempty"`
	BlockerState       string  `json:"blocker_state,omitempty"`
	BlockerSeconds     float64 `json:"blocker_transaction_seconds"`
	// Summary has all of this in a sentence.
	Summary string `json:"summary"`
}

// locked returns the problem of the longest queue. d must have a wait.
func (d Database) locked() Problem {
	w := slices.MaxFunc(d.LockWaits, func(a, b LockWait) int { return cmp.Compare(a.Waiting, b.Waiting) })
	p := Problem{
		Key: DatabaseLocked, Severity: state.SeverityError, Subject: AboutDatabase.Subject(d.Name), Service: d.Name, Summary: w.Summary,
		Hint: fmt.Sprintf("end the blocking transaction with SELECT pg_terminate_backend(%d), which rolls it back, "+
			"or abort the job with supervisord stop %s", w.BlockerPID, w.Job),
	}
	if w.BlockerPID == 0 {
		p.Hint = "commit or roll back the transaction that pg_prepared_xacts lists, or abort the job with supervisord stop " + w.Job
	}
	if w.Waiting == 0 {
		// Only the job is delayed, which is normal for a concurrent index build.
		p.Severity = state.SeverityWarning
		p.minDuration = 5 * time.Minute
	}
	return p
}
