// Package rehearsal decides how the migrations of a new revision are tried on a copy of a PostgreSQL
// backup, and what the measurements mean. Package sandbox carries out the orders.
//
// The jobs are untrusted code with access to real rows. A report therefore names only the tables and
// columns that existed before any of them ran. The one exception, Removal.RenamedTo, is omitted for
// a private order.
package rehearsal

import "time"

// Result is the verdict on a job or a rehearsal.
type Result string

// The results of a rehearsal.
const (
	Passed Result = "passed"
	// Failed means that a job failed or exceeded a limit, or that a new image did not restore the backup.
	Failed Result = "failed"
	// Inconclusive means that a job failed, but so did the active revision's.
	Inconclusive Result = "inconclusive"
)

// Report is the outcome of a rehearsal. It contains no row values.
type Report struct {
	// Result is "passed", "failed" or "inconclusive".
	Result    Result     `json:"result"`
	Databases []Database `json:"databases"`
	// Skipped lists the jobs that were not run, because they use none of the databases.
	Skipped  []string `json:"skipped,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// Database is the part of a report that concerns one database service.
type Database struct {
	Service string `json:"service"`
	Result  Result `json:"result"`
	// Host ran the copy.
	Host     string    `json:"host"`
	Backup   string    `json:"backup"`
	BackupAt time.Time `json:"backup_at"`
	Image    string    `json:"image"`
	// BackupVersion is the version of the server that was backed up, and Version is the version of the copy.
	BackupVersion string `json:"backup_version,omitempty"`
	Version       string `json:"version,omitempty"`
	// Restored reports whether the image started and restored the backup.
	Restored       bool    `json:"restored"`
	RestoreSeconds float64 `json:"restore_seconds,omitempty"`
	// Size is the size in bytes before the new jobs.
	Size int64 `json:"size,omitempty"`
	// ActiveFailed lists the jobs of the active revision that failed on the copy.
	ActiveFailed []string `json:"active_failed,omitempty"`
	// Jobs is in the order of the runs, and ends with the first job that did not complete.
	Jobs []Job `json:"jobs"`
}

// Job is the outcome of one job of the new revision.
type Job struct {
	Service  string `json:"service"`
	Result   Result `json:"result"`
	ExitCode int    `json:"exit_code"`
	// Stopped is "timeout" or "idle" if the job was stopped. ExitCode is then -1.
	Stopped string  `json:"stopped,omitempty"`
	Seconds float64 `json:"seconds"`
	// Growth is the change of the database's size in bytes.
	Growth int64 `json:"growth"`
	// Tables lists the tables that were locked or rewritten, starting with the longest lock.
	Tables []Table `json:"tables,omitempty"`
	// Removed lists the names that no longer work for the active revision.
	Removed []Removal `json:"removed,omitempty"`
	// Required lists the columns that the active revision's inserts can no longer omit.
	Required []Requirement `json:"required,omitempty"`
	// Omitted is the number of entries that did not fit into Tables, Removed and Required.
	Omitted  int      `json:"omitted,omitempty"`
	Exceeded []Excess `json:"exceeded,omitempty"`
	// Withheld lists the targets of the mounts that the job did not get.
	Withheld []string `json:"withheld,omitempty"`
}

// The reasons for stopping a job.
const (
	StoppedTimeout = "timeout"
	// StoppedIdle means that the job did not connect to the database for a long time.
	StoppedIdle = "idle"
)

// Table describes what a job did to a table. Each time is the longest of any one transaction.
type Table struct {
	Database string `json:"database"`
	// Name includes the schema, unless the schema is public.
	Name string `json:"name"`
	// ReadSeconds and WriteSeconds are how long all reads and all writes were blocked.
	ReadSeconds  float64 `json:"read_seconds"`
	WriteSeconds float64 `json:"write_seconds"`
	// RowSeconds is how long writes were blocked for the rows that the job changed.
	RowSeconds float64 `json:"row_seconds"`
	Rewritten  bool    `json:"rewritten,omitempty"`
}

// Removal is a table or a column that was dropped or renamed.
type Removal struct {
	Database string `json:"database"`
	Table    string `json:"table"`
	// Column is omitted if the entire table is gone.
	Column  string `json:"column,omitempty"`
	Renamed bool   `json:"renamed,omitempty"`
	// RenamedTo is omitted for a token with the rehearse role.
	RenamedTo string `json:"renamed_to,omitempty"`
	// Allowed reports whether may_drop lists the name.
	Allowed bool `json:"allowed,omitempty"`
}

// Name returns the name that may_drop uses.
func (r Removal) Name() string {
	if r.Column == "" {
		return r.Table
	}
	return r.Table + "." + r.Column
}

// Requirement is a column that has become NOT NULL without a default.
type Requirement struct {
	Database string `json:"database"`
	Table    string `json:"table"`
	// Column is omitted for a token with the rehearse role if the column is new.
	Column string `json:"column,omitempty"`
	// Added reports whether the column is new, so that the active revision cannot be setting it.
	Added bool `json:"added,omitempty"`
	// Allowed reports whether may_drop lists the column.
	Allowed bool `json:"allowed,omitempty"`
}

// Excess is a limit that a job has exceeded.
type Excess struct {
	// Key is a key of x-deploy.rehearsal.
	Key string `json:"key"`
	// Limit is in seconds or bytes. It is omitted for may_drop.
	Limit float64 `json:"limit,omitempty"`
}

// Update is one message of a running rehearsal. The last message has Report or Error.
type Update struct {
	// Phase is "queued", "start", "verify", "restore", "check", "swap", "vacuum", "control" or "migrate".
	Phase string `json:"phase,omitempty"`
	// Service is the database or the job that the phase concerns.
	Service string `json:"service,omitempty"`
	Host    string `json:"host,omitempty"`
	// Fraction is the part of the backup that has been read.
	Fraction float64 `json:"fraction,omitempty"`
	// Output is a line of the service's output, which may contain row values. A token with
	// the rehearse role gets none.
	Output string  `json:"output,omitempty"`
	Report *Report `json:"report,omitempty"`
	Error  string  `json:"error,omitempty"`
}

// The phases that are not part of a restore.
const (
	PhaseQueued = "queued"
	PhaseVacuum = "vacuum"
	// PhaseControl runs a job of the active revision, and PhaseMigrate a job of the new revision.
	PhaseControl = "control"
	PhaseMigrate = "migrate"
)

// Worse returns the more serious of two results.
func Worse(a, b Result) Result {
	if a == Failed || b == Passed {
		return a
	}
	return b
}

// NotRestoredError reports that the copy's server exited or rejected the dump.
type NotRestoredError struct{ Err error }

func (e NotRestoredError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e NotRestoredError) Unwrap() error { return e.Err }
