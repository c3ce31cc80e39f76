package locks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/state"
)

// Server is a PostgreSQL server. Only TableName may be called concurrently with other methods.
type Server interface {
	// Sessions returns the sessions that wait for a lock, and their blockers.
	Sessions(ctx context.Context) ([]Session, error)
	// Cancel cancels a statement if it is still in the same wait and still has a queue behind it.
	Cancel(ctx context.Context, s Session) (canceled bool, err error)
	TableName(ctx context.Context, t Table) (string, error)
	Close()
}

// queryTimeout is the timeout for a query, including the connection.
const queryTimeout = 15 * time.Second

// sessionsView reads pg_locks only if a session waits, because that briefly locks the server's lock table.
// waitstart requires PostgreSQL 14.
const sessionsView = `SET jit = off;
WITH l AS (SELECT pid, locktype, relation, mode, granted, CASE WHEN NOT granted THEN to_jsonb(l)::text END AS request
	FROM pg_locks l WHERE EXISTS (SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock')
	AND (NOT granted OR locktype = 'tuple' OR mode = 'ShareUpdateExclusiveLock')),
s AS (SELECT a.*, w.locktype = 'relation' AS for_table, w.relation,
	md5(concat_ws(' ', a.pid, a.backend_start, a.query_start) || w.request) AS wait,
	CASE WHEN w.pid IS NOT NULL THEN pg_blocking_pids(a.pid) END AS blockers
	FROM pg_stat_activity a LEFT JOIN l w ON w.pid = a.pid AND NOT w.granted)
`

// sessionsQuery allows for a truncation that ends up to one character before the limit.
const sessionsQuery = sessionsView + `SELECT coalesce(json_agg(json_build_object(
	'ID', concat_ws(' ', pid, backend_start), 'PID', pid, 'Internal', backend_type <> 'client backend',
	'Client', CASE family(client_addr) WHEN 4 THEN host(client_addr) WHEN 6 THEN '[' || split_part(host(client_addr), '%', 1) || ']' END || ':' || client_port,
	'Application', CASE backend_type WHEN 'client backend' THEN application_name ELSE backend_type END,
	'State', state, 'Transaction', extract(epoch FROM now() - xact_start),
	'Wait', wait, 'ForTable', for_table, 'Blockers', blockers,
	'Table', json_build_object('Database', datname,
		'OID', coalesce(relation, (SELECT relation FROM l WHERE l.pid = s.pid AND locktype = 'tuple' LIMIT 1))::bigint),
	'Statement', CASE WHEN for_table THEN query END,
	'Complete', state = 'active' AND octet_length(query) < pg_size_bytes(current_setting('track_activity_query_size')) - 4,
	'Maintains', pid IN (SELECT pid FROM l WHERE mode = 'ShareUpdateExclusiveLock' AND pid IS NOT NULL)) ORDER BY pid), '[]')
FROM s WHERE wait IS NOT NULL OR pid IN (SELECT unnest(blockers) FROM s);`

// cancelQuery checks for blockers again as its last step before the signal. The signal can still
// hit a statement that has just acquired its lock.
const cancelQuery = sessionsView + `SELECT CASE WHEN cardinality(pg_blocking_pids(pid)) > 0 THEN pg_cancel_backend(pid) END
FROM s WHERE pid = %d AND wait = convert_from(decode('%x', 'hex'), 'UTF8') AND for_table
AND EXISTS (SELECT FROM s o WHERE o.backend_type = 'client backend' AND s.pid = ANY (o.blockers));`

// obstructsQuery prints obstructs if a statement is about to copy, rename or drop the connection's database.
// Such a statement waits five seconds for the other sessions to leave, and then fails.
const (
	obstructs      = "obstructs"
	obstructsQuery = `SELECT '` + obstructs + `' FROM pg_locks
WHERE EXISTS (SELECT FROM pg_stat_activity WHERE state = 'active' AND pid <> pg_backend_pid() AND query ~* '\mdatabase\M')
AND locktype = 'object' AND classid = 'pg_database'::regclass AND objid = (SELECT oid FROM pg_database WHERE datname = current_database())
AND granted AND mode IN ('ShareLock', 'AccessExclusiveLock');
`
)

// database is a server in a container.
type database struct {
	// lasting connects before the sessions pile up, after which the server may have no free connection.
	lasting *postgres.Server
	// connect opens another lasting connection.
	connect func(context.Context) *postgres.Server
	// backups is used instead if the image does not trust local connections. It starts psql for each query.
	backups *postgres.Server
}

// Opener returns the Options.Open for containers. If the server requires a password from 127.0.0.1, the polls
// are slower, and need a free connection and PostgreSQL 13 or later.
func Opener(containers postgres.Containers) func(context.Context, state.Instance, state.Service) (Server, error) {
	return func(ctx context.Context, i state.Instance, s state.Service) (Server, error) {
		connect := func(ctx context.Context) *postgres.Server {
			return postgres.Connect(ctx, containers, i.Container, postgres.Port(s))
		}
		lasting := connect(ctx)
		_, refusal := lasting.Query(ctx, queryTimeout, "SELECT;")
		if refusal == nil {
			return database{lasting: lasting, connect: connect}, nil
		}
		lasting.Close()
		s.Backup = nil // The priority of backups does not apply.
		b, err := postgres.ForBackups(containers, i.Container, s)
		if err == nil {
			_, err = b.Query(ctx, queryTimeout, "SELECT;")
		}
		if err != nil {
			return nil, fmt.Errorf("connect: %w", errors.Join(refusal, err))
		}
		return database{backups: b.Server}, nil
	}
}

func (p database) query(ctx context.Context, sql string) (string, error) {
	server := p.lasting
	if server == nil {
		server = p.backups
	}
	out, err := server.Query(ctx, queryTimeout, sql)
	return strings.TrimSpace(out), err
}

// Sessions implements Server.
func (p database) Sessions(ctx context.Context) (all []Session, err error) {
	out, err := p.query(ctx, obstructsQuery+sessionsQuery)
	if strings.HasPrefix(out, obstructs) {
		// The caller disconnects, and the server delays the next connection until the statement has finished.
		return nil, errors.New("a statement needs exclusive access to the database of this connection")
	}
	if err == nil {
		err = json.Unmarshal([]byte(out), &all)
	}
	if err != nil {
		return nil, fmt.Errorf("read the locks: %w", err)
	}
	return all, nil
}

// Cancel implements Server.
func (p database) Cancel(ctx context.Context, s Session) (bool, error) {
	out, err := p.query(ctx, fmt.Sprintf(cancelQuery, s.PID, s.Wait))
	if err != nil {
		return false, fmt.Errorf("cancel the statement of PID %d: %w", s.PID, err)
	}
	return out == "t", nil
}

// TableName implements Server. Only the table's own database has the name. A lasting connection
// to that database would block DROP DATABASE.
func (p database) TableName(ctx context.Context, t Table) (string, error) {
	if p.lasting != nil {
		p.lasting = p.connect(ctx)
		defer p.Close()
	}
	var uri strings.Builder
	uri.WriteString("postgresql:///")
	for _, b := range []byte(t.Database) {
		fmt.Fprintf(&uri, "%%%02X", b)
	}
	out, err := p.query(ctx, fmt.Sprintf("\\connect -reuse-previous=on %s\nSELECT '%d'::pg_catalog.regclass;", uri.String(), t.OID))
	if err != nil {
		return "", fmt.Errorf("read the name of table %d: %w", t.OID, err)
	}
	if out == fmt.Sprint(t.OID) {
		// The transaction that has created the table has not committed.
		return "", nil
	}
	return text.Line(out), nil
}

// Close implements Server.
func (p database) Close() { p.lasting.Close() }
