package postgres

import (
	"bufio"
	"context"
	"errors"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
)

// sessionScript runs psql as the superuser of the official image. It connects as the lease
// keeper and the standby do, so it fails if they would.
//
// Commits that wait for a dead standby can use up max_connections, and applications often
// connect as the superuser. A replication connection counts against max_wal_senders instead.
const sessionScript = `port=$1 user=${POSTGRES_USER:-}
[ -n "$user" ] || [ -z "${POSTGRES_USER_FILE:-}" ] || user=$(cat "$POSTGRES_USER_FILE")
unset PGPASSWORD PGHOSTADDR PGSERVICE PGTARGETSESSIONATTRS
export PGHOST=127.0.0.1 PGPORT="$port" PGUSER="${user:-postgres}" PGDATABASE=postgres
export PGPASSFILE=/nonexistent PGSSLMODE=disable PGAPPNAME=supervisord PGCONNECT_TIMEOUT=10
export PGOPTIONS='-c statement_timeout=0 -c default_transaction_read_only=off -c default_transaction_isolation=read\ committed -c log_statement=none -c client_min_messages=error'
connects() { psql -X -w -c '' </dev/null >/dev/null 2>&1; }
target=dbname=postgres
if ! connects && pg_isready -q 2>/dev/null && ! connects; then target="$target replication=database"; fi
exec psql -X -q -A -t -w -v ON_ERROR_STOP=1 -d "$target"`

// Connect returns a server with one lasting connection, which saves starting a process for
// each query. After an error, all queries fail. The caller must call Close.
func Connect(ctx context.Context, containers Containers, container string, port int) *Server {
	ctx, cancel := context.WithCancel(ctx)
	stdin, input := io.Pipe()
	output, stdout := io.Pipe()
	s := &session{input: input, output: bufio.NewReader(output)}
	s.stop = func() {
		_ = errors.Join(input.Close(), stdout.CloseWithError(errNoResponse))
		cancel()
	}
	s.running.Go(func() {
		argv := []string{"sh", "-c", sessionScript, "sh", strconv.Itoa(port)}
		err := run(ctx, containers, container, dump.Command{Argv: argv, Stdin: stdin, Stdout: stdout})
		if err == nil {
			err = errors.New("psql has exited")
		}
		_ = errors.Join(stdin.CloseWithError(err), stdout.CloseWithError(err))
	})
	return &Server{containers, container, s}
}

// session is a psql process in a database's container.
type session struct {
	input  *io.PipeWriter
	output *bufio.Reader
	// stop closes the process's input and fails the query in progress.
	stop    func()
	running sync.WaitGroup
}

var errNoResponse = errors.New("the database did not respond in time")

const (
	// endMarker follows the output of each query.
	endMarker = "supervisord:end\n"
	// nudgeEvery is the interval between empty lines to a psql that has not responded yet.
	nudgeEvery = 250 * time.Millisecond
)

func (s *session) query(ctx context.Context, sql string) (string, error) {
	defer context.AfterFunc(ctx, s.stop)()
	answered := make(chan struct{})
	defer close(answered)
	s.running.Go(func() {
		// Containers.Run reports that psql has exited only when it fails to pass on more
		// input. The read below then has the reason.
		for text := sql + "\n\\echo " + endMarker; ; text = "\n" {
			if _, err := io.WriteString(s.input, text); err != nil {
				return
			}
			select {
			case <-answered:
				return
			case <-time.After(nudgeEvery):
			}
		}
	})
	var text strings.Builder
	for {
		line, err := s.output.ReadString('\n')
		if err != nil || line == endMarker {
			return text.String(), err
		}
		text.WriteString(line)
	}
}

func (s *session) close() {
	s.stop()
	s.running.Wait()
}
