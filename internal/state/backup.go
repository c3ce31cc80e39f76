package state

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Backup is the x-backup key of a service, or the backup key of an external
// database.
type Backup struct {
	// Engine is "postgres", "mysql", "mariadb", "redis", EngineFiles, EngineRestic or
	// EngineCommand. Database is the only database to back up; the default is all
	// databases on the server.
	Engine   string `json:"engine"`
	Database string `json:"database,omitempty"`
	// Storage configures the engines for which SwapsStorage is true.
	Storage StorageBackup `json:"storage,omitzero"`
	// Schedule and Verify use the syntax of backup.ParseSchedule. An empty Verify means never; for an
	// empty Schedule, see Cluster.BackupScheduleOf. Timezone applies to both, and to the days in Keep.
	Schedule string           `json:"schedule,omitempty"`
	Verify   string           `json:"verify,omitempty"`
	Timezone string           `json:"timezone,omitempty"`
	Keep     backup.Retention `json:"keep,omitzero"`
	// To lists the targets: directories on the host that takes the backups, and
	// s3:// URLs.
	To []string `json:"to"`
	// EncryptTo lists age public keys.
	EncryptTo []string `json:"encrypt_to,omitempty"`
	// BeforeDeploy takes a backup before a new revision is applied.
	BeforeDeploy bool `json:"before_deploy,omitempty"`
	// Unscheduled turns off the daily backup, and NotBeforeDeploy the backup before migrations. They
	// require stateformat.SafeDefaults.
	Unscheduled     bool `json:"unscheduled,omitempty" since:"23"`
	NotBeforeDeploy bool `json:"not_before_deploy,omitempty" since:"23"`
	// LowPriority runs the backup at a lower priority than everything else on
	// the host.
	LowPriority bool `json:"low_priority,omitempty"`
	// MaxDrop is the fraction of rows or size that a backup may lose compared with
	// the previous one before pruning is paused. Zero means DefaultMaxDrop.
	MaxDrop float64 `json:"max_drop,omitempty"`
	// Continuous enables point-in-time recovery.
	Continuous *Continuous `json:"continuous,omitempty"`
}

// BackupSettings is the x-supervisor.backup key. It refers to files on the
// hosts, which Spec.Inputs has if they are in the project directory.
type BackupSettings struct {
	// S3Endpoint is the URL of an S3-compatible server other than AWS.
	S3Endpoint string `json:"s3_endpoint,omitempty"`
	S3Region   string `json:"s3_region,omitempty"`
	// S3Credentials is the path of a credentials file. If it is empty, the
	// daemon's environment is used.
	S3Credentials string `json:"s3_credentials,omitempty"`
	// Identity is the path of a file with age private keys, for restoring and
	// testing encrypted backups.
	Identity string `json:"identity,omitempty"`
	// S3VirtualHosted puts the bucket in S3Endpoint's host name instead of the path.
	S3VirtualHosted bool `json:"s3_virtual_hosted,omitempty"`
	// S3RoleEndpoint is the URL of the instance metadata service that provides
	// credentials. If it is empty, no metadata service is contacted.
	S3RoleEndpoint string `json:"s3_role_endpoint,omitempty"`
	// StallTimeout is how long a target may make no progress. Zero means 5 minutes.
	StallTimeout time.Duration `json:"stall_timeout,omitempty"`
	// NoEnvironment disables the credentials in the daemon's environment; see BackupSettingsOf.
	NoEnvironment bool `json:"-"`
}

// BackupRecord describes an existing backup.
type BackupRecord struct {
	ID      string `json:"id"`
	Service string `json:"service"`
	Engine  string `json:"engine"`
	Version string `json:"version,omitempty"`
	// Host is the host that took the backup and holds its directory copies.
	Host  string    `json:"host"`
	Began time.Time `json:"began"`
	Ended time.Time `json:"ended"`
	// Size is the size of the archive in bytes, and DumpSize is the size of the
	// dump in it.
	Size     int64 `json:"size"`
	DumpSize int64 `json:"dump_size"`
	Tables   int   `json:"tables"`
	Rows     int64 `json:"rows"`
	// Copies lists the targets that have the backup. For a partial backup,
	// Missing maps the targets that lack it to the reason.
	Copies    []string          `json:"copies"`
	Missing   map[string]string `json:"missing,omitempty"`
	Encrypted bool              `json:"encrypted,omitempty"`
	// Store is the store whose buckets the backup was written to. Absent maps each target that had the
	// backup, but does not now, to the former store that has that copy, or to "" if the copy is missing.
	Store  string            `json:"store,omitempty"`
	Absent map[string]string `json:"absent,omitempty"`
	// Proof distinguishes this backup from anything else that a target may hold under its name.
	Proof backup.Proof `json:"proof,omitzero"`
	// Signer is the public key that verifies the manifest's signature.
	Signer string `json:"signer,omitempty"`
	// Databases lists the databases in the backup. Left lists what the server
	// has but the backup omits, each with the reason.
	Databases []string `json:"databases,omitempty"`
	Left      []string `json:"left,omitempty"`
	// By is "schedule" or the name of whoever requested the backup. Before is
	// the revision that the backup was taken ahead of, if any.
	By     string `json:"by"`
	Before uint64 `json:"before,omitempty"`
	// ByDefault is set if neither an operator nor a key has requested the backup, so it expires even
	// without x-backup.keep. It requires stateformat.SafeDefaults.
	ByDefault bool `json:"by_default,omitempty"`
	// Data is nil if the backup's revision and migrations are unknown.
	Data *BackupData `json:"data,omitempty"`
	// Verified is when the backup last passed a restore test, or zero, and
	// RestoreTestSeconds is how long that took. Damaged is the damage that a later
	// restore test found.
	Verified           time.Time `json:"verified,omitzero"`
	RestoreTestSeconds float64   `json:"drill_seconds,omitempty"`
	Damaged            string    `json:"damaged,omitempty"`
	// Unrestorable is the reason why the server, as configured when the backup was taken, could not
	// restore it in place.
	Unrestorable string `json:"unrestorable,omitempty"`
	// Drop is set if the backup is much smaller than the previous one.
	Drop *BackupDrop `json:"drop,omitempty"`
}

// Restorable reports whether the backup has passed a restore test, has no
// known damage, and is available.
func (r BackupRecord) Restorable() bool {
	return !r.Verified.IsZero() && r.Damaged == "" && !r.Unavailable()
}

// without returns the record updated for a target that no longer has the
// backup.
func (r BackupRecord) without(target, why string) BackupRecord {
	r.Copies = slices.DeleteFunc(slices.Clone(r.Copies), func(c string) bool { return c == target })
	r.Missing = maps.Clone(r.Missing)
	if r.Missing == nil {
		r.Missing = map[string]string{}
	}
	r.Missing[target] = why
	return r
}

// BackupLine is the backup status of one service.
type BackupLine struct {
	Service string `json:"service"`
	// Schedule, Verify and Timezone are the settings from which the times below
	// were computed.
	Schedule string `json:"schedule,omitempty"`
	Verify   string `json:"verify,omitempty"`
	Timezone string `json:"timezone,omitempty"`
	// Next and VerifyNext are the earliest due times for which no run has
	// started, or zero for never.
	Next       time.Time `json:"next,omitzero"`
	VerifyNext time.Time `json:"verify_next,omitzero"`
	// Wanted is the reason why a backup is due outside the schedule.
	Wanted string `json:"wanted,omitempty"`
	// Owed is the result of Cluster.OwedBackup. It requires stateformat.SafeDefaults.
	Owed uint64 `json:"owed,omitempty"`
	// Backup, RestoreTest and Prune are the failure streaks of backups, restore tests
	// and prunes.
	Backup      Streak `json:"backup,omitzero"`
	RestoreTest Streak `json:"drill,omitzero"`
	Prune       Streak `json:"prune,omitzero"`
	// LastSuccess is the completion time of the last backup that reached at
	// least one target.
	LastSuccess time.Time `json:"last_success,omitzero"`
	// Runs counts the finished backups, and Failed counts those that failed.
	Runs   uint64 `json:"runs"`
	Failed uint64 `json:"failed"`
}

// Streak counts consecutive failures.
type Streak struct {
	Count  int       `json:"count"`
	Last   time.Time `json:"last,omitzero"`
	Retry  time.Time `json:"retry,omitzero"`
	Reason string    `json:"reason,omitempty"`
	// Needs is FinishTask.Needs of the last failure.
	Needs int64 `json:"needs,omitempty"`
}

// The backoff after the nth consecutive task failure is taskBackoffBase ×
// 2^(n-1), up to taskBackoffMax.
const (
	taskBackoffBase = time.Minute
	taskBackoffMax  = time.Hour
)

func (s Streak) failed(now time.Time, reason string) Streak {
	delay := ctxtime.Backoff(s.Count+1, taskBackoffBase, taskBackoffMax)
	return Streak{Count: s.Count + 1, Last: now, Retry: now.Add(delay), Reason: reason}
}

// maxBackups is the maximum number of backup records per service, so that the
// state stays bounded without a retention policy. Dropping a record does not
// delete the backup.
const maxBackups = 1000

// BackupKey returns the key of a backup's record.
func BackupKey(service, id string) string { return service + "/" + id }

// BackupsOf iterates over a service's backups in the order in which they were taken.
func (c Cluster) BackupsOf(service string) iter.Seq[BackupRecord] {
	byKey := func(yield func(BackupRecord) bool) {
		for _, r := range c.Backups.Prefix(service + "/") {
			if !yield(r) {
				return
			}
		}
	}
	if c.reorders(service) {
		return slices.Values(slices.SortedStableFunc(byKey, CompareBackups))
	}
	return byKey
}

// FindBackup looks up a backup by its ID alone. The ID may name a Point.
func (c Cluster) FindBackup(id string) (BackupRecord, bool) {
	if p, ok := ParsePoint(id); ok {
		return c.pointRecord(p)
	}
	for r := range c.Backups.Values() {
		if r.ID == id {
			return r, true
		}
	}
	return BackupRecord{}, false
}

// LeftWithHost reports whether only the directories of a removed host have a backup.
func (c Cluster) LeftWithHost(r BackupRecord) bool {
	_, hasHost := c.Hosts.Get(r.Host)
	return !hasHost && !slices.ContainsFunc(r.Copies, isBucket)
}

// KnownToRestore returns a service's newest backup that has passed a restore
// test, and has not left the cluster with its host.
func (c Cluster) KnownToRestore(service string) (BackupRecord, bool) {
	var newest BackupRecord
	for r := range c.BackupsOf(service) {
		if r.Restorable() && !c.LeftWithHost(r) {
			newest = r
		}
	}
	return newest, newest.ID != ""
}

// ArmBackup sets a service's next due times, together with the schedules that
// they were computed from.
type ArmBackup struct {
	Service    string    `json:"service"`
	Schedule   string    `json:"schedule,omitempty"`
	Verify     string    `json:"verify,omitempty"`
	Timezone   string    `json:"timezone,omitempty"`
	Next       time.Time `json:"next,omitzero"`
	VerifyNext time.Time `json:"verify_next,omitzero"`
}

func (cmd ArmBackup) apply(ch *change) error {
	b := ch.Spec.BackupOf(cmd.Service)
	if b == nil {
		return refuse("%s has no x-backup", cmd.Service)
	}
	if ch.BackupScheduleOf(cmd.Service) != cmd.Schedule || b.Verify != cmd.Verify || b.Timezone != cmd.Timezone {
		return refuse("%s has another schedule", cmd.Service)
	}
	line, _ := ch.BackupLines.Get(cmd.Service)
	line.Service = cmd.Service
	line.Schedule = cmd.Schedule
	line.Verify = cmd.Verify
	line.Timezone = cmd.Timezone
	line.Next = cmd.Next
	line.VerifyNext = cmd.VerifyNext
	ch.BackupLines = ch.BackupLines.Put(line.Service, line)
	return nil
}

// IsScheduledRestoreTest reports whether t is a restore test that no operator requested.
func (t Task) IsScheduledRestoreTest() bool { return t.Kind == TaskRestoreTest && t.By == "schedule" }

// PostponeRestoreTest cancels a service's scheduled restore test, if one is running,
// and makes it due again. It frees the service for an operator's task.
type PostponeRestoreTest struct {
	Service string `json:"service"`
}

func (cmd PostponeRestoreTest) apply(ch *change) error {
	t, _ := ch.Tasks.Get(cmd.Service)
	if !t.IsScheduledRestoreTest() {
		return nil
	}
	ch.Tasks = ch.Tasks.Delete(cmd.Service)
	// The test of a continuous backup stays due until it ends.
	if line, _ := ch.BackupLines.Get(cmd.Service); !line.VerifyNext.IsZero() && !isPoint(t.Backup) {
		line.VerifyNext = ch.now
		ch.BackupLines = ch.BackupLines.Put(cmd.Service, line)
	}
	return nil
}

// recordBackup adds a backup, and forgets the oldest where there are too many: never
// one that is known to restore, one that a rollback needs, or one on either side of an
// unacknowledged drop.
func (ch *change) recordBackup(r BackupRecord) {
	ch.Backups = ch.Backups.Put(BackupKey(r.Service, r.ID), r)
	n := 0
	held := map[string]bool{}
	for b := range ch.BackupsOf(r.Service) {
		n++
		if b.HoldsPruning() {
			held[b.ID], held[b.Drop.Previous] = true, true
		}
	}
	if n > maxBackups && ch.Supports(stateformat.Stages) {
		for _, id := range ch.rollbackBackups(r.Service) {
			held[id] = true
		}
	}
	good := ch.lastTested(r.Service)
	for old := range ch.BackupsOf(r.Service) {
		if n <= maxBackups {
			return
		}
		if old.ID != good && old.ID != r.ID && !held[old.ID] {
			ch.Backups = ch.Backups.Delete(BackupKey(old.Service, old.ID))
			n--
		}
	}
}

// BackupID returns the ID of the backup that a task creates at a Raft log index.
func BackupID(service string, at time.Time, index uint64) string {
	return fmt.Sprintf("%s-%s-%d", service, at.UTC().Format("20060102-150405"), index)
}

// Login specifies how hosts connect to an external database. Its secrets are in
// a file on the hosts and never enter the state.
type Login struct {
	// User is the account name. It is empty for an engine whose default account
	// has no name.
	User string `json:"user,omitempty"`
	// Credentials is the path of a file in the format of the engine's own
	// tools.
	Credentials string `json:"credentials,omitempty"`
	// Host is the host that takes the backups. If it is empty, the first
	// available host by name is used.
	Host string `json:"host,omitempty"`
	// Image is the container image for restore tests, if any.
	Image string `json:"image,omitempty"`
}

// BackupOf returns the backup settings of a service or an external database,
// which share one namespace, or nil if it has no backups.
func (s Spec) BackupOf(name string) *Backup {
	if b := s.Services[name].Backup; b != nil {
		return b
	}
	db, _ := s.ExternalDatabase(name)
	return db.Backup
}

// ExternalDatabase returns the named external database if it has backups.
func (s Spec) ExternalDatabase(name string) (Database, bool) {
	if s.Services[name].Backup != nil {
		return Database{}, false
	}
	for _, db := range s.Databases {
		if db.Name == name && db.Backup != nil {
			return db, true
		}
	}
	return Database{}, false
}

// BackedUp returns the sorted names of the services and external databases that
// have backups.
func (s Spec) BackedUp() (names []string) {
	for name, service := range s.Services {
		if service.Backup != nil {
			names = append(names, name)
		}
	}
	for _, db := range s.Databases {
		if db.Backup != nil {
			names = append(names, db.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
