package dump

import (
	"context"
	"fmt"
	"io"
)

// PostgresServer runs PostgreSQL's client programs against a whole server, with the login
// that dumps use.
type PostgresServer struct{ p *postgres }

// NewPostgresServer returns the server that at runs commands next to. It ignores o.Engine.
func NewPostgresServer(o Options, at Execer) (PostgresServer, error) {
	o.Engine = "postgres"
	d, err := newDriver(o, at, nil)
	if err != nil {
		return PostgresServer{}, err
	}
	return PostgresServer{d.(*postgres)}, nil
}

// Query runs statements in any database and returns their output, with one line for each row.
func (s PostgresServer) Query(ctx context.Context, sql string) (string, error) {
	return s.p.global(ctx, sql)
}

// pgBaseBackup prints a tar archive of the data directory and then the marker $1.
const pgBaseBackup = pgEnv + guard + `
guard pg_basebackup --no-password --pgdata=- --format=tar --wal-method=none --checkpoint=fast --no-manifest --label=supervisord || exit
printf %s "$1"
`

// BaseBackup writes a tar archive of the data directory, without the WAL that makes it
// consistent. It requires PostgreSQL 13 or later, and fails if there are tablespaces.
func (s PostgresServer) BaseBackup(ctx context.Context, to io.Writer) error {
	out := newMarked(to)
	if err := s.p.run(ctx, pgBaseBackup, nil, out, out.mark); err != nil {
		return fmt.Errorf("pg_basebackup: %w", err)
	}
	return out.end()
}
