package dump

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/backup"
)

// mysql dumps the databases of a MySQL or MariaDB server as SQL, each as of one moment.
type mysql struct {
	tools
	// preamble starts every session of a restore. See claim.
	preamble string
	// direct is set if Load has loaded a fresh server's databases under their own names, without a journal.
	direct []myMove
	// events maps each database of the last Load without a journal to the events that Load has disabled.
	events map[string][]string
	made   creation
}

func (*mysql) Extension() string { return ".tar" }

// myEnv is the preamble of every script. The client reads the password from
// MYSQL_PWD, which is set only for this process.
const myEnv = secret + `
set -u
client=mysql; command -v mariadb >/dev/null 2>&1 && client=mariadb
dump=mysqldump; command -v mariadb-dump >/dev/null 2>&1 && dump=mariadb-dump
[ -z "${SVD_LOCAL:-}" ] || unset MYSQL_HOST MARIADB_HOST
user=$(first MARIADB_ROOT_USER MYSQL_ROOT_USER); user=${user:-root}
export MYSQL_PWD="${SVD_PASSWORD:-$(first MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD)}"
# Fall back to the application's account unless root is known to work.
can_use_root() {
	[ -n "$MYSQL_PWD$(first MARIADB_ALLOW_EMPTY_ROOT_PASSWORD MYSQL_ALLOW_EMPTY_PASSWORD ALLOW_EMPTY_PASSWORD)" ] || return 1
	[ -n "$MYSQL_PWD" ] && [ -z "$(first MARIADB_RANDOM_ROOT_PASSWORD MYSQL_RANDOM_ROOT_PASSWORD)" ] && return 0
	$client --user="$user" -e 'SELECT 1' </dev/null >/dev/null 2>&1
}
if [ -n "$(first MARIADB_PASSWORD MYSQL_PASSWORD)" ] && [ -n "$(first MARIADB_USER MYSQL_USER)" ] && ! can_use_root; then
	user=$(first MARIADB_USER MYSQL_USER) MYSQL_PWD=$(first MARIADB_PASSWORD MYSQL_PASSWORD)
fi
user=${SVD_USER:-$user}
[ -n "$MYSQL_PWD" ] || unset MYSQL_PWD
main=$(first MARIADB_DATABASE MYSQL_DATABASE)
`

// myLogin holds the first arguments of every client. The option file must come
// first.
const myLogin = ` ${SVD_LOGIN:+"--defaults-extra-file=$SVD_LOGIN"} ${SVD_HOST:+--protocol=tcp --host="$SVD_HOST" --port="$SVD_PORT"} --user="$user" --max-allowed-packet=1G `

// myAsk runs SQL from standard input in database $1, if set. In binary mode the
// client runs none of its own commands except DELIMITER.
const myAsk = myEnv + `exec $client` + myLogin + `--batch --quick --raw --unbuffered --skip-column-names --binary-mode --default-character-set=utf8mb4 ${1:+--database="$1"}`

// myMain prints the database name from the environment.
const myMain = myEnv + `printf %s "$main"`

// myMore selects options that only some tools support. Without
// --set-gtid-purged=OFF, MySQL's tool writes GTIDs that the server already has.
// --column-statistics recreates histograms, and fails on servers that do not
// support them.
const myMore = `
more=
help=$($dump --help 2>/dev/null)
for option in --set-gtid-purged=OFF --dump-history --column-statistics="${histograms:-0}"; do
	case $help in *"${option%%=*}"*) more="$more $option";; esac
done
`

// myHistograms returns 1 if the server supports histograms, as MySQL does.
const myHistograms = "SELECT COUNT(*) FROM information_schema.TABLES WHERE TABLE_SCHEMA = 'information_schema' AND TABLE_NAME = 'COLUMN_STATISTICS';"

// myDump dumps database $1 and then prints the marker $2. $3 is the result of
// myHistograms. Further arguments exclude objects.
const myDump = myDumpFunction + `squeezed "$@" && printf %s "$mark"`

// myDumpPlain is myDump without compression.
const myDumpPlain = myDumpFunction + `dump "$@" && printf %s "$mark"`

const myDumpFunction = myEnv + guard + compressScript + `
db=$1 mark=$2 histograms=$3; shift 3
` + myMore + `
dump() {
	guard $dump` + myLogin + `--single-transaction --quick --skip-add-locks --routines --triggers --events --hex-blob --no-tablespaces \
		--default-character-set=utf8mb4 $more "$@" -- "$db"
}
`

func (m *mysql) sql(ctx context.Context, database, text string) (string, error) {
	return m.ask(ctx, myAsk, m.preamble+text, database)
}

func (m *mysql) Ready(ctx context.Context) error {
	_, err := m.sql(ctx, "", "SELECT 1;")
	return err
}

type myServer struct {
	version, main string
	names         []string
	there         map[string]bool
}

// server lists the databases, starting with the one named in the environment.
func (m *mysql) server(ctx context.Context) (s myServer, err error) {
	s.there = map[string]bool{}
	if s.main = m.Database; s.main == "" {
		if s.main, err = m.ask(ctx, myMain, ""); err != nil {
			return s, fmt.Errorf("list databases: %w", err)
		}
	}
	out, err := m.sql(ctx, "", `SELECT SUBSTRING_INDEX(VERSION(), '-', 1);
SELECT JSON_QUOTE(SCHEMA_NAME) FROM information_schema.SCHEMATA
WHERE SCHEMA_NAME NOT IN ('mysql', 'information_schema', 'performance_schema', 'sys') ORDER BY SCHEMA_NAME <> `+quoteMy(s.main)+`, SCHEMA_NAME;`)
	if err != nil {
		return s, fmt.Errorf("list databases: %w", err)
	}
	lines := strings.Split(out, "\n")
	s.version = lines[0]
	if s.names, err = decode[string](lines[1:]); err != nil {
		return s, fmt.Errorf("list databases: %w", err)
	}
	for _, name := range s.names {
		s.there[name] = true
	}
	return s, nil
}

func (m *mysql) Dump(ctx context.Context, to io.Writer) (backup.Content, error) {
	c := backup.Content{Engine: m.Engine}
	s, err := m.server(ctx)
	if err != nil {
		return c, err
	}
	c.Version = s.version
	if m.Database != "" && !s.there[m.Database] {
		return c, fmt.Errorf("database %q does not exist", m.Database)
	}
	out := newBundler(to)
	all, left := m.dumpAccounts(ctx)
	c.Left = left
	if err := out.putJSON(serverMember, all); err != nil {
		return c, err
	}
	for _, name := range s.names {
		switch {
		case leftover(name):
			continue
		case m.Database != "" && name != m.Database:
			c.Left = append(c.Left, fmt.Sprintf("database %s: only %s is selected for backup", name, m.Database))
			continue
		}
		if err := m.dumpOne(ctx, out, name, &c); err != nil {
			return c, fmt.Errorf("dump database %s: %w", name, err)
		}
	}
	if len(c.Databases) == 0 {
		return c, errors.New("the server has no database to back up")
	}
	return c, out.end()
}

// dumpOne dumps one database, and counts its rows in a transaction with the same snapshot.
func (m *mysql) dumpOne(ctx context.Context, out *bundler, name string, c *backup.Content) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	facts, err := m.sql(ctx, "", myFacts(name))
	if err != nil {
		return err
	}
	if err := out.put(member(name, factsEnding), []byte(facts)); err != nil {
		return err
	}
	v, err := withShowSession(ctx, m.tools, name, views)
	if err != nil {
		return fmt.Errorf("list views: %w", err)
	}
	for _, broken := range v.broken {
		c.Left = append(c.Left, fmt.Sprintf("view %s of database %s: it references a missing table, column or function", broken, name))
	}
	if err := out.putJSON(member(name, viewsEnding), v.make); err != nil {
		return err
	}
	counting := m.open(ctx, myAsk, name)
	defer counting.close()
	histograms, err := counting.one(ctx, myStableSettings+" "+myHistograms)
	if err != nil {
		return err
	}
	tool := myTool{mysql: m, database: name, histograms: histograms, views: v.names, to: out.stream(member(name, dumpEnding))}
	exact, err := tool.dump(ctx, counting)
	if err != nil {
		return err
	}
	got, err := myCount(ctx, counting, name)
	if err != nil {
		return err
	}
	got.objects["views"] -= int64(len(v.broken))
	c.Databases = append(c.Databases, backup.Database{Name: name, Objects: got.objects})
	for _, t := range got.tables {
		t.Database = name
		if !exact || t.Uncounted {
			t.Uncounted = true
			t.Sum = ""
		}
		c.Tables = append(c.Tables, t)
	}
	return nil
}

// myTool runs the dump tool for one database.
type myTool struct {
	*mysql
	database, histograms string
	to                   *parts
	views                []string
}

const myBeginSnapshot = "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ; START TRANSACTION WITH CONSISTENT SNAPSHOT;"

// dump starts a transaction in the session and writes the dump. It reports whether the dump has the rows
// that the transaction sees.
func (t myTool) dump(ctx context.Context, s *session) (exact bool, err error) {
	columns, err := myColumns(ctx, s, t.database)
	if err != nil {
		return false, err
	}
	if locked, transactional := exactTables(columns); len(locked)+len(transactional) > 0 {
		return true, t.dumpExactly(ctx, s, locked, transactional)
	}
	// Writes are blocked until both transactions have started.
	still := t.hold(ctx)
	defer still.release()
	if _, err := s.ask(ctx, myBeginSnapshot); err != nil {
		return false, err
	}
	if err := t.call(ctx, myDump, releasing{t.to, still}); err != nil {
		return false, err
	}
	return still.release(), t.to.flush()
}

// dumpExactly leaves only the definitions and the sequences to the dump tool.
func (t myTool) dumpExactly(ctx context.Context, s *session, locked, transactional [][]myColumn) error {
	tables, err := myTables(ctx, s, t.database)
	if err != nil {
		return fmt.Errorf("list tables: %w", err)
	}
	var sequences []string
	for _, table := range tables {
		if table.Kind == "SEQUENCE" {
			sequences = append(sequences, table.Name)
		}
	}
	withoutRows := []string{"--no-data"}
	if len(sequences) > 0 {
		// Only MariaDB has sequences, and this option.
		withoutRows = nil
		for _, columns := range slices.Concat(locked, transactional) {
			withoutRows = append(withoutRows, "--ignore-table-data="+t.database+"."+columns[0].Table)
		}
	}
	err = t.dumpLocked(ctx, locked, func(ctx context.Context, to io.Writer) error {
		if _, err := s.ask(ctx, myBeginSnapshot); err != nil {
			return err
		}
		return t.call(ctx, myDumpPlain, to, append(withoutRows, "--skip-triggers")...)
	})
	if err != nil {
		return err
	}
	if err := dumpRows(ctx, s, transactional, t.to); err != nil {
		return err
	}
	// The triggers come last, so that loading the rows does not fire them.
	onlyTriggers := append(t.ignoring(sequences), "--no-data", "--no-create-info", "--skip-routines", "--skip-events")
	if err := t.call(ctx, myDumpPlain, t.to, onlyTriggers...); err != nil {
		return err
	}
	return t.to.flush()
}

func (t myTool) call(ctx context.Context, script string, to io.Writer, options ...string) error {
	whole := newMarked(to)
	args := slices.Concat([]string{t.database, whole.mark, t.histograms}, t.ignoring(t.views), options)
	if err := t.run(ctx, script, nil, whole, args...); err != nil {
		return err
	}
	return whole.end()
}

func (t myTool) ignoring(tables []string) (options []string) {
	for _, name := range tables {
		options = append(options, "--ignore-table="+t.database+"."+name)
	}
	return options
}

func quoteMy(text string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, `'`, `''`).Replace(text) + "'"
}

func quoteName(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }

func qualified(database, name string) string { return quoteName(database) + "." + quoteName(name) }

// myRows runs a query that returns one JSON value per line.
func (m *mysql) myRows[T any](ctx context.Context, query string) ([]T, error) {
	out, err := m.sql(ctx, "", query)
	if err != nil {
		return nil, err
	}
	return decode[T](slices.Collect(strings.Lines(out)))
}
