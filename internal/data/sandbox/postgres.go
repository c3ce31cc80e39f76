package sandbox

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/decide/rehearsal"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	databasesSQL = `SELECT json_agg(datname ORDER BY datname) FROM pg_database WHERE datallowconn AND NOT datistemplate;`

	// settleSQL does what autovacuum and the checkpointer would otherwise do during the first job.
	// A parallel vacuum allocates maintenance_work_mem in /dev/shm, which Docker limits to 64 MB.
	settleSQL = `SELECT set_config(name, '0', false) FROM pg_settings WHERE name = 'max_parallel_maintenance_workers';
VACUUM;
SELECT 'CHECKPOINT' WHERE current_setting('is_superuser') = 'on' \gexec
`

	catalogSQL = `SET search_path = pg_catalog;
SELECT json_build_object('oid', oid::int8, 'name', datname, 'size', pg_database_size(oid),
	'version', split_part(current_setting('server_version'), ' ', 1),
	'relations', (SELECT json_agg(json_build_object('oid', c.oid::int8, 'file', relfilenode::int8, 'partition', relispartition,
		'name', CASE nspname WHEN 'public' THEN relname::text ELSE nspname || '.' || relname END,
		'indexes', (SELECT json_agg(indexrelid::int8) FROM pg_index WHERE indrelid = c.oid),
		'required', (SELECT json_agg(attname ORDER BY attnum) FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
			WHERE attrelid = c.oid AND relkind IN ('r', 'p') AND attnum > 0 AND (attnotnull OR typnotnull)
			AND NOT atthasdef AND attidentity = '' AND typdefault IS NULL),
		'columns', (SELECT json_object_agg(attname, attnum) FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped)
		) ORDER BY nspname, relname)
		FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
		WHERE relkind IN ('r', 'p', 'v', 'm', 'f') AND nspname !~ '^pg_' AND nspname <> 'information_schema'))
FROM pg_database WHERE datname = current_database();`

	sampleSQL = `WITH clients AS (SELECT pid FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid())
SELECT json_build_object('sessions', (SELECT count(*) FROM clients), 'locks', (SELECT json_agg(json_build_object(
	'database', database::int8, 'relation', relation::int8, 'transaction', virtualtransaction, 'mode', mode))
	FROM pg_locks JOIN clients USING (pid) WHERE locktype = 'relation' AND granted AND mode <> 'AccessShareLock'));`
)

const (
	// queryTimeout allows for a copy that gets little CPU.
	queryTimeout  = 5 * time.Minute
	settleTimeout = 6 * time.Hour
)

// database is a Server in a container on this host.
type database struct {
	containers postgres.Containers
	container  string
	port       int
	// open returns a lasting connection, which is fast enough for samples. session is nil between connections.
	open    func() *postgres.Server
	session *postgres.Server
	// passwordOnly is set if the image rejects that connection's login. Each sample then starts psql.
	passwordOnly bool
}

// Postgres returns Options.Connect for real containers.
func Postgres(containers postgres.Containers) func(context.Context, string, state.Service) Server {
	return func(ctx context.Context, container string, s state.Service) Server {
		p := &database{containers: containers, container: container, port: postgres.Port(s)}
		p.open = func() *postgres.Server { return postgres.Connect(ctx, containers, container, p.port) }
		return p
	}
}

// Exec implements dump.Execer.
func (p *database) Exec(ctx context.Context, c dump.Command) (int, error) {
	return p.containers.Run(ctx, p.container, c)
}

// query runs statements in a database, with the login of backups.
func (p *database) query(ctx context.Context, timeout time.Duration, database, sql string) (string, error) {
	server, err := dump.NewPostgresServer(dump.Options{Database: database, Port: p.port}, p)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return server.Query(ctx, sql)
}

// decode parses the JSON that a query has returned.
func decode[T any](out string, err error) (value T, _ error) {
	if err == nil {
		err = json.Unmarshal([]byte(out), &value)
	}
	return value, err
}

func (p *database) databases(ctx context.Context) ([]string, error) {
	names, err := decode[[]string](p.query(ctx, queryTimeout, "", databasesSQL))
	if err != nil {
		return nil, fmt.Errorf("list the copy's databases: %w", err)
	}
	return names, nil
}

// Settle implements Server.
func (p *database) Settle(ctx context.Context) error {
	names, err := p.databases(ctx)
	for _, name := range names {
		if _, err := p.query(ctx, settleTimeout, name, settleSQL); err != nil {
			return fmt.Errorf("vacuum database %s of the copy: %w", name, err)
		}
	}
	return err
}

// Catalog implements Server.
func (p *database) Catalog(ctx context.Context, known rehearsal.Catalog) (c rehearsal.Catalog, err error) {
	names, err := p.databases(ctx)
	for _, name := range names {
		if known != nil && !slices.ContainsFunc(known, func(s rehearsal.Schema) bool { return s.Name == name }) {
			continue
		}
		s, err := decode[rehearsal.Schema](p.query(ctx, queryTimeout, name, catalogSQL))
		if err != nil {
			return nil, fmt.Errorf("read the catalog of database %s: %w", name, err)
		}
		// The query falls back to another database if the account may not connect to this one.
		if s.Name == name {
			c = append(c, s)
		}
	}
	return c, err
}

// Sample implements Server.
func (p *database) Sample(ctx context.Context) (rehearsal.Sample, error) {
	if !p.passwordOnly {
		fresh := p.session == nil
		if fresh {
			p.session = p.open()
		}
		s, err := decode[rehearsal.Sample](p.session.Query(ctx, queryTimeout, sampleSQL))
		if err == nil {
			return s, nil
		}
		// A job may have terminated the session, so only a new one shows that the login fails.
		p.Close()
		p.passwordOnly = fresh
	}
	s, err := decode[rehearsal.Sample](p.query(ctx, queryTimeout, "", sampleSQL))
	if err != nil {
		return s, fmt.Errorf("read the copy's locks: %w", err)
	}
	return s, nil
}

// Close implements Server.
func (p *database) Close() {
	p.session.Close()
	p.session = nil
}
