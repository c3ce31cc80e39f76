package compose

import (
	"maps"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// enginePort returns the default port of a database engine.
func enginePort(engine string) int {
	return map[string]int{"postgres": 5432, "mysql": 3306, "redis": 6379}[engine]
}

// readDatabase reads x-database, which is false or {engine: postgres, port:
// 5432}. If v is nil, the engine is inferred from the image.
func readDatabase(r *report, p place, v *value, service, image string) *state.Database {
	if v == nil {
		if engine := ImageEngine(image); engine != "" {
			return &state.Database{Name: service, Engine: engine, Port: enginePort(engine)}
		}
		return nil
	}
	if v.kind == scalarKind {
		if v.text != "false" {
			r.at(p, v, v.written(), "false, or a mapping with engine and port")
		}
		return nil
	}
	db := state.Database{Name: service}
	rules{closed: true, known: table{
		"engine": {
			read: into(&db.Engine, readEngine), previews: true,
			doc: "health check protocol (default: detected from the image; " +
				"set `x-database: false` if the service is not a database)",
		},
		"port": {read: into(&db.Port, readPort), previews: true, doc: "database port (default: the engine's standard port)"},
		"standby": {
			read: into(&db.Standby, readBool), previews: true,
			doc:        "run a PostgreSQL [standby](../data/failover.md) on another host (default: false)",
			kubernetes: "the database has no standby; use a database operator",
		},
	}}.check(r, p, v)
	if v.kind != mapKind {
		return nil
	}
	if v.get("engine") == nil {
		if db.Engine = ImageEngine(image); db.Engine == "" {
			r.path(p.child("engine"), "missing", wantEngine)
		}
	}
	if db.Port == 0 {
		db.Port = enginePort(db.Engine)
	}
	return &db
}

const wantEngine = "postgres, mysql or redis"

func readEngine(r *report, p place, v *value) string {
	oneOf("postgres", "mysql", "redis")(r, p, v)
	return v.text
}

// readSupervisor reads the top-level x-supervisor:
//
//	nginx: {container: edge, listen: ["80", "127.0.0.1:8080"], …}
//	databases: [{name: billing, engine: postgres, address: "10.0.0.5:5432", backup: {…}}]
//	backup: {age_identity_file: /etc/supervisord/age.key}
func readSupervisor(r *report, p place, v *value) (state.Nginx, []state.Database, state.BackupSettings) {
	var nginx state.Nginx
	var databases []state.Database
	var settings state.BackupSettings
	if v == nil {
		return nginx, nil, settings
	}
	rules{closed: true, known: table{
		"nginx": {read: readNginx(&nginx), kubernetes: byController},
		"tls": {
			read:       anything, // checked by readTLS
			kubernetes: "configure the CA, account and DNS provider in the cert-manager ClusterIssuer",
		},
		"databases": {read: readDatabases(&databases), kubernetes: "external databases are no longer monitored or backed up"},
		"backup":    {read: readBackupSettings(&settings), kubernetes: "configure it in your backup tool"},
		"alerts": {
			read:       anything, // checked by readAlerts
			doc:        "when alerts are raised, by kind of problem; see below",
			kubernetes: "write Prometheus alerting rules",
		},
		"notify":    {read: anything, kubernetes: "configure receivers in Alertmanager"}, // checked by readNotify
		"host_pool": {read: anything, kubernetes: "use Cluster Autoscaler or Karpenter"}, // checked by readHostPool
		// checked by readStatusPage
		"status_page": {read: anything},
		// checked by readPublicAddress
		"public_address": {read: anything, kubernetes: "use a LoadBalancer service or ExternalDNS"},
		// checked by readMaintenance
		"maintenance": {read: anything, kubernetes: "use kured or the provider's node upgrades"},
		"previews": {
			read: anything, previews: true, // checked by readPreviews
			kubernetes: "use a namespace for each preview",
		},
	}}.check(r, p, v)
	return nginx, databases, settings
}

var containerPattern = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,127}$`)

func readContainerName(r *report, p place, v *value) string {
	str(r, p, v)
	if !r.isBad(p) && !containerPattern.MatchString(v.text) {
		r.at(p, v, v.written(), "the name of a container")
	}
	return v.text
}

func readListen(at *[]string) shape {
	return func(r *report, p place, v *value) {
		each(func(r *report, p place, v *value) {
			if v.kind != scalarKind || !isListen(v.text) {
				r.wrongKind(p, v, `a port such as "80" or an address such as "127.0.0.1:8080"`)
				return
			}
			*at = append(*at, v.text)
		})(r, p, v)
		if v.kind == listKind && len(v.items) == 0 {
			r.at(p, v, "found an empty list", "at least one address, or no listen key")
		}
	}
}

func isListen(s string) bool {
	if n, err := strconv.ParseUint(strings.TrimPrefix(s, "*:"), 10, 16); err == nil {
		return n > 0
	}
	a, err := netip.ParseAddrPort(s)
	return err == nil && a.Port() > 0 && a.Addr().Zone() == ""
}

func readDatabases(at *[]state.Database) shape {
	return each(func(r *report, p place, v *value) {
		var db state.Database
		rules{closed: true, known: table{
			"name": {
				read: into(&db.Name, readDatabaseName),
				doc:  "name of the external database; must differ from all service names",
			},
			"engine":  {read: into(&db.Engine, readEngine), doc: "database protocol"},
			"address": {read: into(&db.Address, readAddress), doc: "database address"},
			"backup":  {read: anything}, // checked by readExternalBackup
		}}.check(r, p, v)
		for _, name := range []string{"name", "engine", "address"} {
			if v.kind == mapKind && v.get(name) == nil {
				r.path(p.child(name), "missing", "name, engine and address")
			}
		}
		if x := v.get("backup"); x != nil {
			readExternalBackup(r, p.child("backup"), x, &db)
		}
		*at = append(*at, db)
	})
}

func readDatabaseName(r *report, p place, v *value) string {
	if v.kind != scalarKind || !servicePattern.MatchString(v.text) {
		r.wrongKind(p, v, "at most 50 lowercase letters, digits and inner hyphens")
	}
	return v.text
}

var hostPattern = regexp.MustCompile(`^[a-zA-Z0-9]([a-zA-Z0-9.:-]*[a-zA-Z0-9])?$`)

func readAddress(r *report, p place, v *value) string {
	host, port, err := net.SplitHostPort(v.text)
	if v.kind != scalarKind || err != nil || !hostPattern.MatchString(host) || !validRange(port) || strings.Contains(port, "-") {
		r.wrongKind(p, v, "host:port")
	}
	return v.text
}

var (
	userPattern = regexp.MustCompile(`^[a-zA-Z0-9_][a-zA-Z0-9_.@-]{0,62}$`)
	// clusterHostPattern matches the names of cluster hosts.
	clusterHostPattern = regexp.MustCompile(`^[a-zA-Z0-9]([a-zA-Z0-9.-]{0,61}[a-zA-Z0-9])?$`)
)

// readExternalBackup reads the backup key of an external database. It accepts the keys
// of x-backup except engine, plus connection settings:
//
//	user: backup
//	database: billing
//	credentials_file: /etc/supervisord/billing.pgpass
//	host: a                     # by default, the first capable host
//	verify_image: postgres:16   # image for restore tests
func readExternalBackup(r *report, p place, v *value, db *state.Database) {
	before := len(r.errs)
	b := &state.Backup{Engine: db.Engine}
	login := state.Login{}
	keys := backupKeys(b)
	maps.Copy(keys, table{
		"database": {read: into(&b.Database, readText), doc: "name of the database"},
		"user":     {read: into(&login.User, like(userPattern, "a database user name")), doc: "database user for backups"},
		"credentials_file": {
			read: into(&login.Credentials, readKeyFile),
			doc:  "file on the hosts (mode 600) with the password, in the format that the engine's client tools use",
		},
		"host": {
			read: into(&login.Host, like(clusterHostPattern, "the name of a cluster host")),
			doc:  "host that takes the backups (default: the first available)",
		},
		"verify_image": {
			read: into(&login.Image, like(imagePattern, "the name of an image such as postgres:16")),
			doc:  "container image for restore tests",
		},
	})
	rules{closed: true, known: keys}.check(r, p, v)
	if v.kind != mapKind {
		return
	}
	needed := map[string]string{"credentials_file": "the path of a password file (mode 600) on the hosts"}
	if db.Engine != "redis" {
		needed["user"] = "the user that reads the database"
		needed["database"] = "the name of the database at " + db.Address
	}
	for name, want := range needed {
		if v.get(name) == nil {
			r.path(p.child(name), "missing", want)
		}
	}
	if named := v.get("database"); named != nil && db.Engine == "redis" {
		r.key(p.child("database"), named, "Redis backups always include all databases", "no database key")
	}
	readBackupSchedules(r, p, v, b)
	if b.Verify != "" && login.Image == "" {
		r.key(p.child("verify"), v.get("verify"), "restore tests need a container image, but none is set", "verify_image, such as postgres:16")
	}
	if len(r.errs) > before {
		return
	}
	db.Backup = b
	db.Login = login
}

// like returns a reader for a string that must match pattern.
func like(pattern interface{ MatchString(string) bool }, want string) func(*report, place, *value) string {
	return func(r *report, p place, v *value) string {
		str(r, p, v)
		if !r.isBad(p) && !pattern.MatchString(v.text) {
			r.at(p, v, v.written(), want)
		}
		return v.text
	}
}
