package dump

import (
	"context"
	"errors"
)

// StaleCollation is a PostgreSQL collation whose library has changed since the database recorded its
// version. Indexes on text may then be in the wrong order.
type StaleCollation struct {
	Database string
	// Collation is the qualified name, or empty for the default collation of the database.
	Collation string
	// Recorded or Actual is empty if that library has no versions, like musl.
	Recorded, Actual string
}

// pgOwnDatabases selects the databases that are checked: all that the account can open, or only the
// current one if the Monitor is for one database.
const pgOwnDatabases = ` FROM pg_database WHERE datallowconn AND datconnlimit <> -2 AND has_database_privilege(oid, 'CONNECT')
	AND (:'only' = '' OR datname = current_database())`

// pgStaleDefaults requires PostgreSQL 15. It also finds the databases without a recorded version, which
// PostgreSQL does not warn about. They were created with musl.
const pgStaleDefaults = `SELECT json_build_object('database', datname, 'recorded', datcollversion, 'actual', actual)
FROM (SELECT datname, datcollversion, pg_database_collation_actual_version(oid) AS actual` + pgOwnDatabases + ` OFFSET 0) d
WHERE datcollversion IS DISTINCT FROM actual ORDER BY datname;`

// pgConnections prints one connection string per line. The limit caps the cost of a check.
const pgConnections = `SELECT 'dbname=''' || replace(replace(datname, chr(92), chr(92) || chr(92)), '''', chr(92) || '''') || ''''` +
	pgOwnDatabases + ` AND NOT datistemplate AND strpos(datname, chr(10)) = 0 ORDER BY oid LIMIT 100;`

// pgStaleNamed requires PostgreSQL 10. OFFSET keeps the server from loading the hundreds of unused
// collations. Built-in collations have no entries in pg_depend.
const pgStaleNamed = `SELECT json_build_object('database', current_database(), 'collation', name, 'recorded', collversion, 'actual', actual)
FROM (SELECT collnamespace::regnamespace || '.' || quote_ident(collname) AS name, collversion, pg_collation_actual_version(oid) AS actual
	FROM pg_collation WHERE collversion IS NOT NULL AND oid IN (SELECT attcollation FROM pg_attribute WHERE NOT attisdropped
		UNION SELECT refobjid FROM pg_depend WHERE refclassid = 'pg_collation'::regclass) OFFSET 0) c
WHERE collversion IS DISTINCT FROM actual ORDER BY name;`

// pgCollationScript defines the shell function collations. It checks the remaining databases after one has failed.
// It connects to no further database after 10 seconds, because the Monitor cannot poll meanwhile.
const pgCollationScript = `
defaults=$4 connections=$5 named=$6
query() { printf '%s\n' "$2" | psql -X -q -A -t -v ON_ERROR_STOP=1 -v only="$db" ${1:+-d "$1"}; }
collations() {
	version=$(ask 'SHOW server_version_num') || return
	[ "$version" -ge 100000 ] || return 0
	code=0
	[ "$version" -lt 150000 ] || query "$db" "$defaults" || code=$?
	in_each_database "$named"
}
in_each_database() {
	end=$(($(date +%s) + 10))
	list=$(query "$db" "$connections") || return
	printf '%s\n' "$list" | {
		while read -r other; do
			if [ "$(date +%s)" -gt "$end" ]; then echo "no time is left for the remaining databases" >&2; exit 1; fi
			[ -z "$other" ] || query "$other" "$1" || code=$?
		done
		exit $code
	}
}
`

// StaleCollations returns the stale collations that a PostgreSQL server's databases use, and nothing for other
// engines. It connects to each database, so it costs more than Look. If some databases cannot be
// checked, it returns the findings in the others together with an error.
func (m *Monitor) StaleCollations(ctx context.Context) ([]StaleCollation, error) {
	return m.pgFindings[StaleCollation](ctx, "collations")
}

// pgFindings runs one of the checks that connect to each database.
func (m *Monitor) pgFindings[T StaleCollation | SwitchLoss](ctx context.Context, check string) ([]T, error) {
	if _, ok := m.activity.(pgActivity); !ok {
		return nil, nil
	}
	m.start()
	lines, err := m.session.say(ctx, check+" "+m.session.mark+"\n")
	if err != nil {
		m.Close()
		return nil, err
	}
	failure := failed(lines, m.session.mark)
	if failure != nil {
		// The error is the last line.
		lines = lines[:len(lines)-1]
	}
	found, err := decode[T](lines)
	return found, errors.Join(failure, err)
}
