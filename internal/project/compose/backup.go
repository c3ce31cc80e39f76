package compose

import (
	"errors"
	"net/netip"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/sink"
	"github.com/supervisord/supervisord/internal/state"
)

const wantBackupEngine = "postgres, mysql, mariadb, redis, files, restic or command"

// defaultTarget is writable under the systemd unit.
const defaultTarget = "/var/backups/supervisord"

// readBackup reads x-backup of a service:
//
//	engine: postgres            # guessed from the image
//	database: shop              # only this one; all of the server by default
//	schedule: "0 3 * * *"       # the default; or never
//	timezone: Europe/Berlin     # UTC by default
//	keep: {last: 3, daily: 7, weekly: 4, monthly: 6}
//	to: [/var/backups/supervisord, "s3://bucket/prefix"]
//	encrypt_to: [age1…]
//	verify: weekly              # the default; or daily, monthly, never, or a cron line
//	max_drop: 50%
//	before_deploy: true         # by default, only before migrations
//	low_priority: true
func readBackup(r *report, p place, v *value, image string) *state.Backup {
	before := len(r.errs)
	b := &state.Backup{}
	keys := backupKeys(b)
	keys["engine"] = row{
		read: into(&b.Engine, readBackupEngine),
		doc:  "`postgres`, `mysql`, `mariadb`, `redis`, `files`, `restic` or `command` (default: detected from the image)",
	}
	addStorageKeys(keys, &b.Storage)
	keys["continuous"] = row{
		read: into(&b.Continuous, readContinuous),
		doc: "`true` or the keys below: archive PostgreSQL's write-ahead log, " +
			"for [point-in-time recovery](../data/point-in-time-recovery.md)",
	}
	rules{closed: true, known: keys}.check(r, p, v)
	if v.kind != mapKind {
		return nil
	}
	if v.get("engine") == nil {
		if b.Engine = backupEngine(image); b.Engine == "" {
			r.path(p.child("engine"), "missing", wantBackupEngine)
		}
	}
	checkEngineKeys(r, p, v, b)
	checkContinuous(r, p, v, b)
	readBackupSchedules(r, p, v, b)
	if len(r.errs) > before {
		return nil
	}
	return b
}

// backupKeys returns the keys common to all backups.
func backupKeys(b *state.Backup) table {
	return table{
		"database": {read: into(&b.Database, readText), doc: "the only database to back up (default: all)"},
		"schedule": {
			read: str,
			doc:  "when to take backups: a cron expression, `@daily`, `\"@every 6h\"` or `never` (default daily at 03:00, or `never` with `continuous`)",
		},
		"timezone": {read: into(&b.Timezone, readTimezone), doc: "time zone of the schedule (default UTC)"},
		"keep":     {read: readKeep(&b.Keep)},
		"to": {
			read: readTargets(&b.To),
			doc:  "directories and `s3://bucket/prefix` URLs; each gets a copy (default `/var/backups/supervisord`)",
		},
		"encrypt_to": {read: readRecipients(&b.EncryptTo), doc: "age public keys"},
		"verify": {
			read: str,
			doc: "when to run restore tests: `daily`, `weekly`, `monthly`, `never` or a cron expression (default `weekly`); " +
				"the first backup is tested immediately",
		},
		"before_deploy": {
			read: into(&b.BeforeDeploy, readBool),
			doc: "`true` takes a backup before each release, and `false` before none; by default, a release that runs " +
				"a migration is backed up first, unless `continuous` covers it",
		},
		"low_priority": {read: into(&b.LowPriority, readBool), doc: "dump with low CPU priority, and compress on one core"},
		"max_drop": {
			read: into(&b.MaxDrop, readMaxDrop),
			doc: "pause pruning and report a problem if a backup loses more than this fraction of its rows or size " +
				"(default 50%; 100% disables the check)",
		},
	}
}

func readMaxDrop(r *report, p place, v *value) float64 {
	fraction := readPercent(r, p, v)
	if !r.isBad(p) && fraction > 1 {
		r.at(p, v, v.written(), "a percentage above 0% and at most 100%")
	}
	return fraction
}

// readBackupSchedules reads the backup and restore test schedules, which depend on the
// other keys, and applies the defaults.
func readBackupSchedules(r *report, p place, v *value, b *state.Backup) {
	if v.get("to") == nil {
		b.To = []string{defaultTarget}
	}
	b.NotBeforeDeploy = v.get("before_deploy") != nil && !b.BeforeDeploy
	if s := v.get("schedule"); s != nil && s.text == "never" {
		b.Unscheduled = true
	} else if s != nil {
		b.Schedule = readSchedule(r, p.child("schedule"), s, b.Timezone)
	}
	if s := v.get("verify"); s != nil {
		b.Verify = readVerify(r, p.child("verify"), s, b.Timezone)
	}
}

// backupEngine guesses the engine from the image. MariaDB is compatible with
// MySQL, but its tools have different names.
func backupEngine(image string) string {
	engine := ImageEngine(image)
	name, _, _ := strings.Cut(image[strings.LastIndex(image, "/")+1:], ":")
	if engine == "mysql" && strings.HasPrefix(name, "mariadb") {
		return "mariadb"
	}
	return engine
}

func readBackupEngine(r *report, p place, v *value) string {
	oneOf("postgres", "mysql", "mariadb", "redis", state.EngineFiles, state.EngineRestic, state.EngineCommand)(r, p, v)
	return v.text
}

func readTimezone(r *report, p place, v *value) string {
	str(r, p, v)
	if r.isBad(p) {
		return ""
	}
	if _, err := backup.ParseSchedule("@daily", v.text); err != nil {
		r.at(p, v, v.written(), "the name of a time zone, such as Europe/Berlin")
		return ""
	}
	return v.text
}

const wantSchedule = `a cron expression such as "0 3 * * *", @daily or "@every 6h"`

// readSchedule reads a schedule. If the text appears verbatim in the file, an
// error points to the exact column.
func readSchedule(r *report, p place, v *value, zone string) string {
	if r.isBad(p) {
		return ""
	}
	_, err := backup.ParseSchedule(v.text, zone)
	wrong, ok := errors.AsType[*backup.ScheduleError](err)
	switch {
	case err == nil:
		return v.text
	case ok && v.raw == v.text && !strings.Contains(v.text, "\n"):
		col := v.col + wrong.Offset
		if v.style != 0 {
			// Skip the opening quote.
			col++
		}
		r.add(p, spot{v.from, v.line, col}, conceal(p, v, wrong.Problem), wantSchedule)
	default:
		r.at(p, v, v.written()+": "+err.Error(), wantSchedule)
	}
	return ""
}

// readVerify returns the restore test schedule, or "" for never.
func readVerify(r *report, p place, v *value, zone string) string {
	switch v.text {
	case "never":
		return ""
	case "hourly", "daily", "weekly", "monthly":
		return "@" + v.text
	}
	if v.kind == scalarKind && !strings.ContainsAny(v.text, " @") {
		if !r.isBad(p) {
			r.at(p, v, v.written(), "daily, weekly, monthly, never, or a cron expression")
		}
		return ""
	}
	return readSchedule(r, p, v, zone)
}

func readKeep(k *backup.Retention) shape {
	count := func(at *int) shape {
		return func(r *report, p place, v *value) { *at = int(readInt(r, p, v, 0, 1000)) }
	}
	return func(r *report, p place, v *value) {
		rules{closed: true, known: table{
			"last":    {read: count(&k.Last), doc: "number of most recent backups to keep"},
			"daily":   {read: count(&k.Daily), doc: "number of daily backups to keep"},
			"weekly":  {read: count(&k.Weekly), doc: "number of weekly backups to keep"},
			"monthly": {read: count(&k.Monthly), doc: "number of monthly backups to keep"},
		}}.check(r, p, v)
		if v.kind == mapKind && *k == (backup.Retention{}) && !r.isBad(p) {
			r.key(p, v, "this would retain no backups", "last, daily, weekly or monthly; omit keep to retain all backups")
		}
	}
}

const wantTarget = "an absolute directory, or s3://BUCKET/PREFIX"

func readTargets(at *[]string) shape {
	return func(r *report, p place, v *value) {
		seen := map[string]bool{}
		each(func(r *report, p place, v *value) {
			str(r, p, v)
			if r.isBad(p) {
				return
			}
			target := v.text
			switch scheme, _, isURL := strings.Cut(v.text, "://"); {
			case scheme == "s3" && isURL:
				if _, _, err := sink.ParseS3(v.text); err != nil {
					want := wantTarget
					shown := sink.Redact(v.text)
					if shown != v.text {
						want += "; put credentials in the file set by x-supervisor.backup.s3.credentials_file"
					}
					r.at(p, v, quote(shown), want)
				}
				target = strings.TrimRight(v.text, "/")
			case isURL:
				r.at(p, v, quote(scheme)+" is not a supported target scheme", wantTarget)
			case !filepath.IsAbs(v.text):
				r.at(p, v, v.written(), wantTarget)
			default:
				target = filepath.Clean(v.text)
			}
			if seen[target] {
				r.at(p, v, v.written()+" is listed twice", "")
			}
			seen[target] = true
			*at = append(*at, target)
		})(r, p, v)
		if v.kind == listKind && len(v.items) == 0 {
			r.at(p, v, "found an empty list", "at least one target")
		}
	}
}

func readRecipients(at *[]string) shape {
	return func(r *report, p place, v *value) {
		each(func(r *report, p place, v *value) {
			str(r, p, v)
			if r.isBad(p) {
				return
			}
			if strings.HasPrefix(strings.ToUpper(v.text), "AGE-SECRET-KEY-") {
				r.at(p, v, "found a private key, which must not be stored here", "a public key (age1…), as printed by age-keygen -y")
				return
			}
			if _, err := backup.Recipients([]string{v.text}); err != nil {
				r.at(p, v, v.written()+" is not an age public key", "a key (age1…), as printed by age-keygen")
				return
			}
			*at = append(*at, v.text)
		})(r, p, v)
		if v.kind == listKind && len(v.items) == 0 {
			r.at(p, v, "found an empty list", "at least one key, or no encrypt_to")
		}
	}
}

// readBackupSettings reads x-supervisor.backup:
//
//	s3: {endpoint: "https://s3.example.com", region: eu-1, credentials_file: /etc/supervisord/s3}
//	age_identity_file: /etc/supervisord/age.key
func readBackupSettings(b *state.BackupSettings) shape {
	return rules{closed: true, known: table{
		"s3": {read: readS3Settings(b)},
		"age_identity_file": {
			read: into(&b.Identity, readKeyFile),
			doc: "private age key on the hosts; " +
				"required to verify and restore encrypted backups",
		},
		"stall_timeout": {
			doc: "how long a target may make no progress before it is skipped (default 5m); " +
				"a dump may be silent 6 times as long",
			read: func(r *report, p place, v *value) {
				b.StallTimeout = readDuration(r, p, v)
				if !r.isBad(p) && (b.StallTimeout < time.Second || b.StallTimeout > 24*time.Hour) {
					r.at(p, v, v.written(), "a duration from 1s to 24h")
				}
			},
		},
	}}.check
}

func readS3Settings(b *state.BackupSettings) shape {
	return func(r *report, p place, v *value) {
		rules{closed: true, known: table{
			"endpoint": {read: into(&b.S3Endpoint, readEndpoint), doc: "S3 endpoint (default: AWS)"},
			"region": {
				read: into(&b.S3Region, readText),
				doc:  "region of the bucket (default: `AWS_REGION`, `AWS_DEFAULT_REGION` or us-east-1)",
			},
			"credentials_file": {
				read: into(&b.S3Credentials, readKeyFile),
				doc:  "file on the hosts (mode 600) with the access key, in the format of `~/.aws/credentials`",
			},
			"instance_role_endpoint": {
				read: into(&b.S3RoleEndpoint, readRoleEndpoint),
				doc: "URL of the EC2 instance metadata service, " +
					"to use the instance's role instead of an access key (no default)",
			},
			"addressing": {
				doc: "`path` (default) or `virtual`, which puts the bucket in the hostname of `endpoint`",
				read: func(r *report, p place, v *value) {
					oneOf("path", "virtual")(r, p, v)
					b.S3VirtualHosted = v.text == "virtual"
				},
			},
		}}.check(r, p, v)
		if role := v.get("instance_role_endpoint"); role != nil && v.get("credentials_file") != nil {
			r.key(p.child("instance_role_endpoint"), role, "conflicts with credentials_file", "only one of them")
		}
		if addressing := v.get("addressing"); addressing != nil && addressing.text == "path" && v.get("endpoint") == nil {
			r.key(p.child("addressing"), addressing, "path-style addressing requires an endpoint", "endpoint, or no addressing key")
		}
	}
}

// readRoleEndpoint accepts only local addresses, because the response contains credentials.
func readRoleEndpoint(r *report, p place, v *value) string {
	str(r, p, v)
	var ip netip.Addr
	if u, err := url.Parse(v.text); err == nil && u.Scheme == "http" && strings.TrimSuffix(v.text, "/") == "http://"+u.Host {
		ip, _ = netip.ParseAddr(u.Hostname()) // The zero address is rejected below.
	}
	if !r.isBad(p) && !ip.IsLinkLocalUnicast() && !ip.IsPrivate() && !ip.IsLoopback() {
		r.at(p, v, v.written(), "http:// and the link-local or private IP address of the instance metadata service")
	}
	return v.text
}

func readEndpoint(r *report, p place, v *value) string {
	str(r, p, v)
	u, err := url.Parse(v.text)
	invalid := err != nil || (u.Scheme != "https" && u.Scheme != "http") || u.Host == "" || u.User != nil || u.RawQuery != ""
	if !r.isBad(p) && invalid {
		r.at(p, v, v.written(), "a URL such as https://s3.example.com")
	}
	return v.text
}

// serviceBackup reads and checks a service's x-backup key.
func (b *builder) serviceBackup(p place, v *value, image string) *state.Backup {
	s := readBackup(b.report, p, v, image)
	b.defaultVerify(v, s)
	b.checkBackup(p, s)
	return s
}

// defaultVerify schedules weekly restore tests for the backup key v, unless v has
// a verify key or the hosts cannot decrypt the backups.
func (b *builder) defaultVerify(v *value, s *state.Backup) {
	if s != nil && v.get("verify") == nil && (len(s.EncryptTo) == 0 || b.hasAgeIdentity()) {
		s.Verify = "@weekly"
	}
}

func (b *builder) hasAgeIdentity() bool {
	return b.root.get("x-supervisor").get("backup").get("age_identity_file") != nil
}

func (b *builder) hasS3Credentials() bool {
	s3 := b.root.get("x-supervisor").get("backup").get("s3")
	return s3.get("credentials_file") != nil || s3.get("instance_role_endpoint") != nil
}

// checkBackup rejects a configuration whose backups or restore tests are bound to fail, and reports warnings.
func (b *builder) checkBackup(p place, s *state.Backup) {
	if s == nil {
		return
	}
	for _, target := range s.To {
		if strings.HasPrefix(target, "s3://") && len(s.EncryptTo) == 0 {
			b.warn(p, "backups in "+target+" are not encrypted; set encrypt_to to an age public key")
		}
		if strings.HasPrefix(target, "s3://") && b.side.Name != "" && !b.hasS3Credentials() {
			b.path(p.child("to"), "a side project has no credentials for "+target, "its own x-supervisor.backup.s3.credentials_file")
		}
		if filepath.IsAbs(target) && b.files.cannotWrite != nil {
			if err := b.files.cannotWrite(target); err != nil {
				b.path(p.child("to"), "backups cannot be written to "+target+": "+err.Error(), "a directory such as "+defaultTarget)
			}
		}
	}
	if (!s.Unscheduled || s.Continuous != nil) && s.Verify == "" {
		b.warn(p, "restore tests are off, so the backups are not verified; tests need verify other than never, age_identity_file if encrypted, and verify_image if external")
	}
	if s.Verify != "" && len(s.EncryptTo) > 0 && !b.hasAgeIdentity() {
		b.path(p.child("verify"), "restore tests cannot read encrypted backups", "x-supervisor.backup.age_identity_file, or verify: never")
	}
	if sched, err := backup.ParseSchedule(s.Schedule, s.Timezone); err == nil {
		first := sched.Next(time.Unix(0, 0))
		if gap := sched.Next(first).Sub(first); gap < 10*time.Minute {
			b.warn(p.child("schedule"), "every "+gap.String()+" is frequent for a full dump")
		}
	}
}
