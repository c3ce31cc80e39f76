package dump

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/supervisord/supervisord/backup"
)

// postgres dumps the databases of a server, each from one snapshot, in
// pg_dump's custom format. pg_restore only sends statements to the server and
// has no meta-commands that a dump could contain.
type postgres struct {
	tools
	// loaded describes each database of the last Load, by its target name.
	loaded map[string]pgDatabase
	made   creation
}

func (*postgres) Extension() string { return ".tar" }

// pgEnv sets up the login for every script. It reads the variables of the official
// image and of the Bitnami and Red Hat images. In the latter two, the application's user
// is not a superuser, so the postgres user is preferred if it has a password.
const pgEnv = secret + `
set -u
admin=$(first POSTGRESQL_POSTGRES_PASSWORD POSTGRES_POSTGRES_PASSWORD POSTGRESQL_ADMIN_PASSWORD)
if [ -n "$admin" ] && [ -z "${PGUSER:-}${SVD_PASSWORD:-}" ]; then PGUSER=postgres PGPASSWORD=$admin; fi
PGUSER=${PGUSER:-$(first POSTGRES_USER POSTGRESQL_USERNAME POSTGRESQL_USER POSTGRES_USERNAME)}; PGUSER=${PGUSER:-postgres}
PGPASSWORD=${PGPASSWORD:-${SVD_PASSWORD:-$(first POSTGRES_PASSWORD POSTGRESQL_PASSWORD)}}
PGDATABASE=$(first POSTGRES_DB POSTGRESQL_DATABASE POSTGRES_DATABASE); PGDATABASE=${PGDATABASE:-$PGUSER}
port=${SVD_PORT:-${PGPORT:-$(first POSTGRESQL_PORT_NUMBER POSTGRES_PORT_NUMBER)}}
[ -z "$port" ] || export PGPORT="$port"
[ -z "${SVD_LOCAL:-}" ] || case ${PGHOST:-} in /*|localhost|127.0.0.1) ;; *) unset PGHOST PGHOSTADDR;; esac
[ -z "${SVD_TCP:-}" ] || export PGHOST=127.0.0.1
export PGAPPNAME=` + pgApplication + `
PGCONNECT_TIMEOUT=15
# Without array_nulls, a restore would turn NULL in an array into text.
PGOPTIONS="-c array_nulls=on -c default_transaction_read_only=off -c statement_timeout=0 -c lock_timeout=0 -c idle_in_transaction_session_timeout=0 ${SVD_PGOPTIONS:-}"
export PGUSER PGPASSWORD PGDATABASE PGCONNECT_TIMEOUT PGOPTIONS
if [ -d /usr/lib/postgresql ] && ! command -v pg_dump >/dev/null 2>&1; then
	for bin in /usr/lib/postgresql/*/bin; do PATH=$bin:$PATH; done
	export PATH
fi
`

// pgApplication identifies the sessions of backups and restores in pg_stat_activity.
const pgApplication = "supervisord-backup"

// pgWALRole is the role of the WAL receiver. A continuous backup sets its password.
const pgWALRole = "supervisord_wal"

// pgAsk runs SQL from standard input in the database with connection string $1,
// or else in the database named in the environment.
const pgAsk = pgEnv + `exec psql -X -q -A -t -v ON_ERROR_STOP=1 ${1:+-d "$1"}`

// pgDump dumps the database with connection string $1 from snapshot $2 and then
// prints the marker $3. Further arguments select a part of the database.
const pgDump = pgEnv + guard + compressScript + `
db=$1 snapshot=$2 mark=$3; shift 3
dump() { guard ${stdbuf:+stdbuf -o64K} pg_dump --format=custom --compress=0 --no-password --quote-all-identifiers --snapshot="$snapshot" -d "$db" "$@"; }
squeezed "$@" || exit
printf %s "$mark"
`

// conn returns a connection string that is safe for any database name. libpq
// would parse a bare name containing "=" as a connection string.
func conn(database string) string {
	if database == "" {
		return ""
	}
	return "dbname='" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(database) + "'"
}

// sql runs statements in a database. If the socket accepts only peer authentication,
// this call and all later ones connect to the loopback address instead.
func (p *postgres) sql(ctx context.Context, database, text string) (string, error) {
	out, err := p.ask(ctx, pgAsk, text, conn(database))
	if connectFailed(err) && strings.Contains(err.Error(), "Peer authentication failed") && !p.overTCP.Swap(true) {
		return p.ask(ctx, pgAsk, text, conn(database))
	}
	return out, err
}

// connectFailed reports whether psql exited before it ran any statement.
func connectFailed(err error) bool {
	tool, ok := errors.AsType[*ToolError](err)
	return ok && tool.Code == 2 && strings.Contains(tool.Words, "psql: ") && !strings.Contains(tool.Words, "connection to server was lost")
}

// sqlInFirst runs statements in the first of the databases that accepts a connection.
func (p *postgres) sqlInFirst(ctx context.Context, text string, databases ...string) (string, error) {
	var first error
	for _, database := range databases {
		out, err := p.sql(ctx, database, text)
		if !connectFailed(err) {
			return out, err
		}
		if first == nil {
			first = err
		}
		// Another database helps only if the server objected to this one.
		if !strings.Contains(err.Error(), `database "`) {
			break
		}
	}
	return "", first
}

// global runs statements that work in any database. The configured database may be
// missing, which is a common reason for a restore.
func (p *postgres) global(ctx context.Context, text string) (string, error) {
	return p.sqlInFirst(ctx, text, p.Database, "postgres", "template1")
}

// maintain runs statements that create, rename or drop a database, from another one.
func (p *postgres) maintain(ctx context.Context, database, text string) (string, error) {
	return p.sqlInFirst(ctx, text, maintenance(database), "template1")
}

func (p *postgres) Ready(ctx context.Context) error {
	_, err := p.global(ctx, "SELECT 1")
	return err
}

// pgServer lists the databases, starting with the one named in the environment.
const pgServer = `SELECT json_build_object('version', split_part(current_setting('server_version'), ' ', 1), 'main', current_database(),
	'secrets', has_table_privilege('pg_catalog.pg_authid', 'SELECT'),
	'databases', (SELECT json_agg(json_build_object('name', datname, 'open', datallowconn AND has_database_privilege(datname, 'CONNECT')) ORDER BY datname <> current_database(), datname)
		FROM pg_database WHERE datname NOT IN ('template0', 'template1')));`

type pgServerFacts struct {
	Version   string `json:"version"`
	Main      string `json:"main"`
	Secrets   bool   `json:"secrets"`
	Databases []struct {
		Name string `json:"name"`
		Open bool   `json:"open"`
	} `json:"databases"`
}

func (p *postgres) server(ctx context.Context) (pgServerFacts, error) {
	return readServer(p.global(ctx, pgServer))
}

func readServer(answer string, err error) (f pgServerFacts, _ error) {
	if err == nil {
		err = json.Unmarshal([]byte(answer), &f)
	}
	if err != nil {
		return f, fmt.Errorf("list databases: %w", err)
	}
	return f, nil
}

// choose returns the databases to dump, and the skipped ones with the reason.
func (p *postgres) choose(f pgServerFacts) (names, left []string) {
	for _, d := range f.Databases {
		switch {
		case leftover(d.Name):
		case p.Database != "" && d.Name != p.Database:
			if d.Name != "postgres" {
				left = append(left, fmt.Sprintf("database %s: only %s is selected for backup", d.Name, p.Database))
			}
		case !d.Open:
			left = append(left, fmt.Sprintf("database %s: the backup account cannot connect to it", d.Name))
		default:
			names = append(names, d.Name)
		}
	}
	return names, left
}

func (p *postgres) Dump(ctx context.Context, to io.Writer) (backup.Content, error) {
	c := backup.Content{Engine: "postgres"}
	// Sessions cannot retry a login, so find one that works first.
	if err := p.Ready(ctx); err != nil {
		return c, fmt.Errorf("connect to the server: %w", err)
	}
	s := p.open(ctx, pgAsk, conn(p.Database))
	next := s
	defer func() { s.abort(); next.abort() }()
	f, err := readServer(s.one(ctx, pgServer))
	if err != nil {
		return c, err
	}
	c.Version = f.Version
	names, left := p.choose(f)
	c.Left = left
	out := newBundler(to)
	roles, err := pgRolesOf(ctx, s, f)
	if err != nil {
		return c, err
	}
	if !f.Secrets {
		c.Left = append(c.Left, "role passwords: the backup account may not read them")
	}
	if err := out.put(serverMember, roles); err != nil {
		return c, err
	}
	for i, name := range names {
		if i == 0 && name != f.Main {
			next = p.open(ctx, pgAsk, conn(name))
		}
		if next != s {
			s.close()
			s = next
		}
		if i+1 < len(names) {
			// A client takes a tenth of a second to start.
			next = p.open(ctx, pgAsk, conn(names[i+1]))
		}
		if err := p.dumpOne(ctx, s, out, name, name == f.Main, &c); err != nil {
			return c, fmt.Errorf("dump database %s: %w", name, err)
		}
	}
	if len(c.Databases) == 0 {
		return c, errors.New("the server has no database to back up")
	}
	s.close()
	return c, out.end()
}

// dumpOne holds open a transaction whose snapshot pg_dump uses, and counts the
// dump's contents in that transaction.
func (p *postgres) dumpOne(ctx context.Context, s *session, out *bundler, name string, main bool, c *backup.Content) error {
	snapshot, err := s.one(ctx, pgBegin)
	if err != nil {
		return err
	}
	if name == "postgres" && !main {
		// Every server has this default database, so skip it if it is empty.
		if got, err := pgCount(ctx, s, c.Version, false); err != nil || got.empty() {
			return err
		}
	}
	facts, err := s.one(ctx, pgFacts)
	if err != nil {
		return err
	}
	var d pgDatabase
	if err := json.Unmarshal([]byte(facts), &d); err != nil {
		return fmt.Errorf("read database properties: %w", err)
	}
	for _, space := range d.Tablespaces {
		c.Left = append(c.Left, fmt.Sprintf("tablespace %s of database %s: create it before a restore, or the default tablespace is used", space, name))
	}
	if err := out.put(member(name, factsEnding), []byte(facts)); err != nil {
		return err
	}
	got, err := p.dumpAndCount(ctx, s, out, name, snapshot, c.Version)
	if err != nil {
		return err
	}
	if !strings.HasPrefix(c.Version, "9.") {
		subscriptions, err := s.ask(ctx, pgSubscriptions)
		if err != nil {
			return err
		}
		for _, sub := range subscriptions {
			c.Left = append(c.Left, fmt.Sprintf("subscription %s of database %s: create it again after a restore", sub, name))
		}
	}
	c.Databases = append(c.Databases, backup.Database{Name: name, Objects: got.objects})
	for _, t := range got.tables {
		t.Database = name
		c.Tables = append(c.Tables, t)
	}
	return nil
}

// dumpAndCount dumps and counts concurrently, since both read all rows. At low
// priority it does so sequentially.
func (p *postgres) dumpAndCount(ctx context.Context, s *session, out *bundler, name, snapshot, version string) (got found, err error) {
	size, err := pgSizeOf(ctx, s)
	if err != nil {
		return got, err
	}
	if p.LowPriority {
		if err := p.dumpSections(ctx, size, out, name, snapshot, version); err != nil {
			return got, err
		}
		return pgCount(ctx, s, version, true)
	}
	dumping, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var counting sync.WaitGroup
	counting.Go(func() {
		var err error
		if got, err = pgCount(ctx, s, version, true); err != nil {
			fail(err)
		}
	})
	if err = p.dumpSections(dumping, size, out, name, snapshot, version); err != nil {
		s.stop()
	}
	counting.Wait()
	if err == nil {
		err = context.Cause(dumping)
	}
	return got, err
}

func quoteIdent(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// quoteText quotes a string literal so that its meaning does not depend on
// standard_conforming_strings.
func quoteText(text string) string {
	quoted := "'" + strings.NewReplacer(`'`, `''`, `\`, `\\`).Replace(text) + "'"
	if strings.Contains(text, `\`) {
		return " E" + quoted
	}
	return quoted
}
