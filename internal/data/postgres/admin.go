// Package postgres is the one layer that talks to a PostgreSQL server in a container on this
// host. It runs psql, and reads the server's status, replication slots and disk.
package postgres

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
)

// Containers runs commands in this host's containers.
type Containers interface {
	Run(ctx context.Context, id string, c dump.Command) (exitCode int, err error)
}

// Port returns the port on which a service's server listens.
func Port(s state.Service) int {
	const standard = 5432
	if s.Database != nil && s.Database.Port != 0 && s.Database.Port != standard {
		return s.Database.Port
	}
	port := standard
	for _, v := range s.Container.Environment {
		// Any other variable fails to match and leaves the port unchanged.
		_, _ = fmt.Sscanf(v, "PGPORT=%d", &port)
	}
	return port
}

// Server is a PostgreSQL server. It is not safe for concurrent use.
type Server struct {
	containers Containers
	container  string
	client     client
}

// client runs statements and returns their output, with one line for each row.
type client interface {
	query(ctx context.Context, sql string) (string, error)
	close()
}

// Container returns the ID of the server's container.
func (s *Server) Container() string { return s.container }

// Close disconnects from the server. s may be nil.
func (s *Server) Close() {
	if s != nil {
		s.client.close()
	}
}

// queryTimeout is the timeout for the statements and commands of this package.
const queryTimeout = time.Minute

// Query runs statements and returns their output, with one line for each row.
func (s *Server) Query(ctx context.Context, timeout time.Duration, sql string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return s.client.query(ctx, sql)
}

// Backups is a server that is reached with the login of dumps, which works with passwords and
// with more images than Connect does. Each query has a new connection, and its commits do not
// wait for a standby.
type Backups struct {
	*Server
	tools dump.PostgresServer
}

// ForBackups returns the server of a service. It needs no Close.
func ForBackups(containers Containers, container string, s state.Service) (Backups, error) {
	o := dump.Options{Port: Port(s), LowPriority: s.Backup != nil && s.Backup.LowPriority}
	tools, err := dump.NewPostgresServer(o, execer{containers, container})
	return Backups{&Server{containers, container, dumpClient{tools}}, tools}, err
}

// BaseBackup writes a tar archive of the data directory, without WAL.
func (b Backups) BaseBackup(ctx context.Context, to io.Writer) error {
	return b.tools.BaseBackup(ctx, to)
}

type execer struct {
	containers Containers
	container  string
}

// Exec implements dump.Execer.
func (e execer) Exec(ctx context.Context, c dump.Command) (int, error) {
	return e.containers.Run(ctx, e.container, c)
}

type dumpClient struct{ tools dump.PostgresServer }

// backupSettings keeps statements from waiting for a standby, and passwords out of the logs.
const backupSettings = `SET default_transaction_isolation = 'read committed'; SET synchronous_commit = local;
SET log_statement = none; SET log_min_duration_statement = -1; SET log_min_error_statement = panic;
SET log_min_duration_sample = -1; SET log_transaction_sample_rate = 0; SET pg_stat_statements.track_utility = off;
`

func (d dumpClient) query(ctx context.Context, sql string) (string, error) {
	out, err := d.tools.Query(ctx, backupSettings+sql)
	if err != nil && strings.Contains(err.Error(), `"log_min_duration_sample"`) {
		return "", errors.New("continuous backup requires PostgreSQL 13 or later")
	}
	return out, err
}

func (dumpClient) close() {}

// maxOutput is the number of bytes retained from the end of a command's output.
const maxOutput = 1000

// Output runs a command in a container and returns the end of its output.
func Output(ctx context.Context, containers Containers, container string, c dump.Command) (string, error) {
	var stdout text.TailWriter
	c.Stdout = &stdout
	err := run(ctx, containers, container, c)
	return strings.TrimSpace(text.Tail(stdout.String(), maxOutput)), err
}

// run runs a command in a container. If it fails, the error has its error output.
func run(ctx context.Context, containers Containers, container string, c dump.Command) error {
	var stderr text.TailWriter
	c.Stderr = &stderr
	code, err := containers.Run(ctx, container, c)
	if err == nil && code != 0 {
		err = fmt.Errorf("exit code %d: %s", code, strings.TrimSpace(text.Tail(stderr.String(), maxOutput)))
	}
	return err
}
