package dump

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/supervisord/supervisord/backup"
)

// postgres dumps the databases of a server, each from one snapshot, in the custom
// format of pg_dump: pg_restore sends its statements to the server and knows no
// commands of its own that a dump could hold.
type postgres struct{ tools }

func (*postgres) Extension() string { return ".tar" }

// pgEnv is the surroundings of every call. The administrator's account is that
// of the image.
const pgEnv = secret + `
set -u
PGUSER=${PGUSER:-$(first POSTGRES_USER)}; PGUSER=${PGUSER:-postgres}
PGPASSWORD=${PGPASSWORD:-${SVD_PASSWORD:-$(first POSTGRES_PASSWORD)}}
PGDATABASE=$(first POSTGRES_DB); PGDATABASE=${PGDATABASE:-$PGUSER}
PGCONNECT_TIMEOUT=15
PGOPTIONS="-c default_transaction_read_only=off -c statement_timeout=0 -c lock_timeout=0 -c idle_in_transaction_session_timeout=0"
export PGUSER PGPASSWORD PGDATABASE PGCONNECT_TIMEOUT PGOPTIONS
if [ -d /usr/lib/postgresql ] && ! command -v pg_dump >/dev/null 2>&1; then
	for bin in /usr/lib/postgresql/*/bin; do PATH=$bin:$PATH; done
	export PATH
fi
`

// pgAsk reads SQL from standard input and runs it in the database of the
// connection string $1, or in the one that the environment names.
const pgAsk = pgEnv + `exec psql -X -q -A -t -v ON_ERROR_STOP=1 ${1:+-d "$1"}`

// pgDump dumps the database of connection string $1 from snapshot $2, and ends
// with the mark $3. Further arguments say which part of it.
const pgDump = pgEnv + guard + squeezed + `
db=$1 snapshot=$2 mark=$3; shift 3
dump() { guard ${stdbuf:+stdbuf -o64K} pg_dump --format=custom --compress=0 --no-password --quote-all-identifiers --snapshot="$snapshot" -d "$db" "$@"; }
squeezed "$@" || exit
printf %s "$mark"
`

// conn is the connection string of a database, whatever its name is: libpq takes
// a name with an = for such a string.
func conn(database string) string {
	if database == "" {
		return ""
	}
	return "dbname='" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(database) + "'"
}

func (p *postgres) sql(ctx context.Context, database, text string) (string, error) {
	return p.ask(ctx, pgAsk, text, conn(database))
}

func (p *postgres) Ready(ctx context.Context) error {
	_, err := p.sql(ctx, p.Database, "SELECT 1")
	return err
}

// pgServer lists the databases, those first that the environment names.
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
	return readServer(p.sql(ctx, p.Database, pgServer))
}

func readServer(answer string, err error) (f pgServerFacts, _ error) {
	if err == nil {
		err = json.Unmarshal([]byte(answer), &f)
	}
	if err != nil {
		return f, fmt.Errorf("look at the server: %w", err)
	}
	return f, nil
}

// choose says which databases are dumped, and which are left out and why.
func (p *postgres) choose(f pgServerFacts) (names, left []string) {
	for _, d := range f.Databases {
		switch {
		case leftover(d.Name):
		case p.Database != "" && d.Name != p.Database:
			if d.Name != "postgres" {
				left = append(left, fmt.Sprintf("database %s: the backup is of %s only", d.Name, p.Database))
			}
		case !d.Open:
			left = append(left, fmt.Sprintf("database %s: it takes no connections of this account", d.Name))
		default:
			names = append(names, d.Name)
		}
	}
	return names, left
}

func (p *postgres) Dump(ctx context.Context, to io.Writer) (backup.Content, error) {
	c := backup.Content{Engine: "postgres"}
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
		c.Left = append(c.Left, "the passwords of roles: this account may not read them")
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
		return c, errors.New("there is no database to dump")
	}
	s.close()
	return c, out.end()
}

// dumpOne holds a transaction of the session open whose snapshot pg_dump uses, and
// counts in it what the dump has.
func (p *postgres) dumpOne(ctx context.Context, s *session, out *bundler, name string, main bool, c *backup.Content) error {
	snapshot, err := s.one(ctx, pgBegin)
	if err != nil {
		return err
	}
	if name == "postgres" && !main {
		// It is there on every server, for those who name no database.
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
		return fmt.Errorf("look at its properties: %w", err)
	}
	for _, space := range d.Tablespaces {
		c.Left = append(c.Left, fmt.Sprintf("tablespace %s, which database %s uses: another server needs one, or has all in its own", space, name))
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

// dumpAndCount does both at once, because both read all rows; one after the other
// where the database must not notice.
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

// quoteText quotes a text so that it means the same whatever
// standard_conforming_strings is.
func quoteText(text string) string {
	quoted := "'" + strings.NewReplacer(`'`, `''`, `\`, `\\`).Replace(text) + "'"
	if strings.Contains(text, `\`) {
		return " E" + quoted
	}
	return quoted
}

// maintenance is the database that one is connected to while another is made or
// renamed.
func maintenance(database string) string {
	if database == "postgres" {
		return "template1"
	}
	return "postgres"
}

// pgCloses is a setting of a loaded database: the name of the one in use that is
// closed for it. Where a swap is cut off, Drop opens that again.
const pgCloses = `"svd.closes"`

// pgSwap exchanges two databases in one transaction. Until then nobody may
// connect to the one in use, and what does is ended.
func pgSwap(loaded, inUse, old string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "ALTER DATABASE %s SET %s TO %s;\n", quoteIdent(loaded), pgCloses, quoteText(inUse))
	fmt.Fprintf(&b, "ALTER DATABASE %s ALLOW_CONNECTIONS false;\n", quoteIdent(inUse))
	fmt.Fprintf(&b, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname IN (%s, %s) AND pid <> pg_backend_pid();\n", quoteText(inUse), quoteText(loaded))
	// The ended ones take a moment to be gone.
	fmt.Fprintf(&b, `DO $svd$ BEGIN
	FOR i IN 1..100 LOOP
		EXIT WHEN NOT EXISTS (SELECT 1 FROM pg_stat_activity WHERE datname IN (%s, %s));
		PERFORM pg_sleep(0.1);
		PERFORM pg_stat_clear_snapshot();
	END LOOP;
END $svd$;
`, quoteText(inUse), quoteText(loaded))
	fmt.Fprintf(&b, "BEGIN;\nALTER DATABASE %[2]s RESET %[4]s;\nALTER DATABASE %[1]s RENAME TO %[3]s;\nALTER DATABASE %[2]s RENAME TO %[1]s;\nCOMMIT;\n",
		quoteIdent(inUse), quoteIdent(loaded), quoteIdent(old), pgCloses)
	// Nobody could drop a template.
	fmt.Fprintf(&b, "ALTER DATABASE %s ALLOW_CONNECTIONS true IS_TEMPLATE false;\n", quoteIdent(old))
	return b.String()
}

// Swap exchanges each database that is there, one after the other. One that is
// not there only gets its name.
func (p *postgres) Swap(ctx context.Context, into string, c backup.Content) (string, error) {
	f, err := p.server(ctx)
	if err != nil {
		return "", err
	}
	there := map[string]bool{}
	for _, d := range f.Databases {
		there[d.Name] = true
	}
	var olds []string
	for i, inUse := range places(c, there, f.Main) {
		loaded := loadedName(c, i, into)
		if !there[inUse] {
			if _, err := p.sql(ctx, maintenance(inUse), "ALTER DATABASE "+quoteIdent(loaded)+" RENAME TO "+quoteIdent(inUse)); err != nil {
				return "", fmt.Errorf("name the restored database %s: %w", inUse, err)
			}
			continue
		}
		old := fit(inUse, kept+strings.TrimPrefix(into, RestorePrefix))
		if _, err = p.sql(ctx, maintenance(inUse), pgSwap(loaded, inUse, old)); err != nil {
			// Whatever it was, the one in use must be open again.
			open := "ALTER DATABASE " + quoteIdent(inUse) + " ALLOW_CONNECTIONS true"
			_, undo := p.sql(context.WithoutCancel(ctx), maintenance(inUse), open)
			return "", errors.Join(fmt.Errorf("put the restored database in the place of %s: %w", inUse, err), undo)
		}
		if p.Fresh {
			if _, err := p.sql(ctx, maintenance(old), "DROP DATABASE "+quoteIdent(old)); err != nil {
				return "", fmt.Errorf("drop the empty database %s: %w", old, err)
			}
			continue
		}
		olds = append(olds, strconv.Quote(old))
	}
	return keptAs(olds), nil
}

// places are the databases that those of a dump take the place of: each that of
// its name. A single one that the server does not have takes that of the
// server's main one, which may have another name in another service.
func places(c backup.Content, there map[string]bool, main string) []string {
	if len(c.Databases) == 0 {
		return []string{main}
	}
	names := make([]string, len(c.Databases))
	for i, d := range c.Databases {
		names[i] = d.Name
	}
	if len(names) == 1 && !there[names[0]] && main != "" && main != "postgres" {
		names[0] = main
	}
	return names
}

func keptAs(olds []string) string {
	switch len(olds) {
	case 0:
		return "there was none before"
	case 1:
		return "the database that was there is " + olds[0] + " now; drop it when it is no longer needed"
	}
	return "the databases that were there are " + strings.Join(olds, ", ") + " now; drop them when they are no longer needed"
}

// fit shortens a name so that it has room for an ending.
func fit(name, ending string) string {
	const most = 63
	return strings.ToValidUTF8(name[:min(len(name), most-len(ending))], "") + ending
}

func (p *postgres) Drop(ctx context.Context, into string) error {
	const list = `SELECT json_build_object('name', datname, 'closes', (SELECT substr(s, strpos(s, '=') + 1)
	FROM pg_db_role_setting, unnest(setconfig) s WHERE setdatabase = d.oid AND setrole = 0 AND s LIKE 'svd.closes=%')) FROM pg_database d`
	out, err := p.sql(ctx, "postgres", list)
	if err != nil {
		return fmt.Errorf("look for databases to drop: %w", err)
	}
	databases, err := decode[struct{ Name, Closes string }](slices.Collect(strings.Lines(out)))
	if err != nil {
		return fmt.Errorf("look for databases to drop: %w", err)
	}
	for _, d := range databases {
		if !loadedBy(into, d.Name) {
			continue
		}
		end := fmt.Sprintf("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = %s;\nALTER DATABASE %[2]s IS_TEMPLATE false;\nDROP DATABASE %[2]s;", quoteText(d.Name), quoteIdent(d.Name))
		if d.Closes != "" {
			end = "ALTER DATABASE " + quoteIdent(d.Closes) + " ALLOW_CONNECTIONS true;\n" + end
		}
		if _, err := p.sql(ctx, maintenance(d.Name), end); err != nil {
			return fmt.Errorf("drop database %s: %w", d.Name, err)
		}
	}
	return nil
}
