package dump

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/backup"
)

// mysql dumps the databases of a MySQL or MariaDB server as SQL, each in one
// transaction. Tables of nontransactional storage engines are not consistent
// with the rest.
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

// myLoad loads a dump into database $1, in the same mode as myAsk.
const myLoad = myEnv + `exec $client` + myLogin + `--batch --binary-mode --default-character-set=utf8mb4 --database="$1"`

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

// dumpOne dumps one database. It counts in a transaction that sees the same
// snapshot as the tool's, by blocking writes to the server until both have
// started.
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
	tool := myTool{mysql: m, database: name, histograms: histograms, to: out.stream(member(name, dumpEnding))}
	if err := tool.plan(ctx, counting, v.names, c); err != nil {
		return err
	}
	still := m.hold(ctx)
	defer still.release()
	if _, err := counting.ask(ctx, "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ; START TRANSACTION WITH CONSISTENT SNAPSHOT;"); err != nil {
		return err
	}
	exact, err := tool.dump(ctx, counting, still)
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
	// exact has the tables whose rows the tool does not dump.
	exact [][]myColumn
	// views, sequences and histories name the objects that are no plain tables.
	views, sequences, histories []string
}

// plan chooses the tables whose rows dumpRows reads, and adds to c what the dump will lack.
func (t *myTool) plan(ctx context.Context, s *session, views []string, c *backup.Content) error {
	t.views = views
	columns, err := myColumns(ctx, s, t.database)
	if err != nil {
		return err
	}
	var rounded []string
	if t.exact, rounded = exactTables(columns); len(rounded) > 0 {
		c.Left = append(c.Left, fmt.Sprintf("digits after the sixth in the system-versioned FLOAT columns of database %s (%s): change them to DOUBLE",
			t.database, strings.Join(rounded, ", ")))
	}
	if len(t.exact) == 0 {
		return nil
	}
	tables, err := myTables(ctx, s, t.database)
	if err != nil {
		return fmt.Errorf("list tables: %w", err)
	}
	for _, table := range tables {
		switch table.Kind {
		case "SEQUENCE":
			t.sequences = append(t.sequences, table.Name)
		case "SYSTEM VERSIONED":
			t.histories = append(t.histories, table.Name)
		}
	}
	return nil
}

// dump writes the dump, and reports whether it has the rows that the session's transaction sees.
func (t myTool) dump(ctx context.Context, s *session, still *hold) (exact bool, err error) {
	if len(t.exact) == 0 {
		if err := t.call(ctx, myDump, still); err != nil {
			return false, err
		}
		return still.release(), t.to.flush()
	}
	withoutRows := []string{"--no-data"}
	if len(t.sequences)+len(t.histories) > 0 {
		// Only MariaDB has these objects, and this option.
		withoutRows = nil
		for _, columns := range t.exact {
			withoutRows = append(withoutRows, "--ignore-table-data="+t.database+"."+columns[0].Table)
		}
	}
	if err := t.call(ctx, myDumpPlain, still, append(withoutRows, "--skip-triggers")...); err != nil {
		return false, err
	}
	exact = still.release() || len(t.histories) == 0
	if err := dumpRows(ctx, s, t.exact, t.to); err != nil {
		return false, err
	}
	// The triggers come last, so that loading the rows does not fire them.
	onlyTriggers := append(t.ignoring(t.sequences), "--no-data", "--no-create-info", "--skip-routines", "--skip-events")
	if err := t.call(ctx, myDumpPlain, still, onlyTriggers...); err != nil {
		return false, err
	}
	return exact, t.to.flush()
}

func (t myTool) call(ctx context.Context, script string, still *hold, options ...string) error {
	whole := newMarked(t.to)
	args := slices.Concat([]string{t.database, whole.mark, t.histograms}, t.ignoring(t.views), options)
	if err := t.run(ctx, script, nil, releasing{whole, still}, args...); err != nil {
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

const (
	// lockWaitTimeout limits how long writers wait for a dump to start, since a long
	// query may delay the lock.
	lockWaitTimeout = 2 * time.Second
	// maxLockTime is the maximum time the lock is held.
	maxLockTime = 5 * time.Second
)

// hold is a lock that blocks writes to a server.
type hold struct {
	mu    sync.Mutex
	s     *session
	exact bool
	end   *time.Timer
}

// hold acquires the lock. If that fails, nothing is held and the counts are not
// exact.
func (m *mysql) hold(ctx context.Context) *hold {
	h := &hold{s: m.open(ctx, myAsk, "")}
	_, err := h.s.ask(ctx, fmt.Sprintf("SET SESSION lock_wait_timeout = %d; FLUSH TABLES WITH READ LOCK;", int(lockWaitTimeout.Seconds())))
	h.exact = err == nil
	h.end = time.AfterFunc(maxLockTime, func() { h.close(false) })
	return h
}

// release releases the lock and reports whether it was held until the first
// call of release.
func (h *hold) release() bool { return h.close(true) }

func (h *hold) close(inTime bool) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.s != nil {
		h.s.close()
		h.s = nil
		h.end.Stop()
		h.exact = h.exact && inTime
	}
	return h.exact
}

// releasing releases the lock on the first bytes of a dump. The tool writes
// them when its buffer is full or it exits, so its transaction has started by
// then.
type releasing struct {
	io.Writer
	held *hold
}

// Write implements io.Writer.
func (r releasing) Write(p []byte) (int, error) {
	r.held.release()
	return r.Writer.Write(p)
}

func quoteMy(text string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, `'`, `''`).Replace(text) + "'"
}

func quoteName(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }

func qualified(database, name string) string { return quoteName(database) + "." + quoteName(name) }

// myRows runs a query that returns one JSON value per line.
func myRows[T any](ctx context.Context, m *mysql, query string) ([]T, error) {
	out, err := m.sql(ctx, "", query)
	if err != nil {
		return nil, err
	}
	return decode[T](slices.Collect(strings.Lines(out)))
}
