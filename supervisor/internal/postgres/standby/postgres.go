package standby

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/supervisor/internal/postgres/failover"
	"github.com/supervisord/supervisord/supervisor/state"
)

const (
	// queryTimeout limits a query, and startTimeout the first, which waits for Docker to start
	// psql. actionTimeout limits a checkpoint or a promotion, which continue in the server and
	// are requested again.
	queryTimeout  = 15 * time.Second
	startTimeout  = time.Minute
	actionTimeout = 30 * time.Second
	// nudgeEvery is the interval between empty lines to a psql that has not responded yet.
	nudgeEvery = 250 * time.Millisecond
)

// client runs psql as the superuser of the official image. It connects as the lease keeper
// and the standby do, so it fails if they would.
const client = `port=$1 user=${POSTGRES_USER:-}
[ -n "$user" ] || [ -z "${POSTGRES_USER_FILE:-}" ] || user=$(cat "$POSTGRES_USER_FILE")
unset PGPASSWORD PGHOSTADDR PGSERVICE PGTARGETSESSIONATTRS
export PGPASSFILE=/nonexistent PGSSLMODE=disable PGAPPNAME=supervisord PGCONNECT_TIMEOUT=10
export PGOPTIONS="-c statement_timeout=0 -c default_transaction_read_only=off -c log_statement=none -c client_min_messages=error"
exec psql -X -q -A -t -w -v ON_ERROR_STOP=1 -h 127.0.0.1 -p "$port" -U "${user:-postgres}" -d postgres`

// status returns a failover.Server as JSON.
const status = `WITH wal AS (SELECT CASE WHEN pg_is_in_recovery() THEN coalesce(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) ELSE pg_current_wal_flush_lsn() END AS lsn)
SELECT json_build_object(
	'Version', current_setting('server_version_num')::int,
	'System', (SELECT system_identifier::text FROM pg_control_system()),
	'User', current_user,
	'Directory', current_setting('data_directory'),
	'Tablespaces', (SELECT count(*) > 2 FROM pg_tablespace),
	'Recovery', pg_is_in_recovery(),
	'Position', wal.lsn - '0/0',
	'WaitsFor', current_setting('synchronous_standby_names'),
	'Pinned', (SELECT source = 'command line' FROM pg_settings WHERE name = 'synchronous_standby_names'),
	'Commit', current_setting('synchronous_commit'),
	'MaxWAL', pg_size_bytes(current_setting('max_wal_size')),
	'Leases', (SELECT json_agg(application_name) FROM pg_stat_activity WHERE starts_with(application_name, '` + failover.LeasePrefix + `')),
	'Slots', (SELECT json_agg(json_build_object('Name', slot_name, 'Active', active, 'Lost', restart_lsn IS NULL OR to_json(s) ->> 'wal_status' = 'lost',
		'Retained', greatest(wal.lsn - restart_lsn, 0))) FROM pg_replication_slots s WHERE starts_with(slot_name, '` + failover.Prefix + `')),
	'Senders', (SELECT json_agg(json_build_object('Name', application_name, 'Streaming', state = 'streaming', 'Sync', sync_state = 'sync',
		'Flushed', flush_lsn - '0/0', 'Replayed', replay_lsn - '0/0', 'LagSeconds', extract(epoch FROM replay_lag)) ORDER BY backend_start DESC) FROM pg_stat_replication),
	'Attached', coalesce(current_setting('primary_conninfo', true), '') <> '',
	'Receiving', EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'walreceiver'),
	'Replayed', pg_last_wal_replay_lsn() - '0/0',
	'Checkpoint', c.checkpoint_lsn - '0/0',
	'Redo', c.redo_lsn - '0/0')
FROM wal, pg_control_checkpoint() c;`

// statements returns the SQL of an action. Names consist of failover.Prefix and digits, or
// come from pg_replication_slots, and so need no escaping.
func statements(a failover.Action) string {
	const reload = "SELECT pg_reload_conf();"
	createSlot := fmt.Sprintf("SELECT pg_create_physical_replication_slot('%[1]s', true) WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '%[1]s');", a.Name)
	switch a.Kind {
	case failover.Require:
		return fmt.Sprintf("ALTER SYSTEM SET synchronous_standby_names = '%s';", a.Name) + reload
	case failover.Release:
		return "ALTER SYSTEM RESET synchronous_standby_names;" + reload
	case failover.CreateSlot:
		return createSlot
	case failover.DropSlot:
		return fmt.Sprintf(`SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = '%[1]s' AND active;
			SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '%[1]s' AND NOT active;`, a.Name)
	case failover.Detach:
		return "ALTER SYSTEM SET primary_conninfo = '';" + reload
	case failover.Promote:
		if a.Name == "" {
			createSlot = ""
		}
		return createSlot + "ALTER SYSTEM RESET primary_conninfo; ALTER SYSTEM RESET primary_slot_name; ALTER SYSTEM RESET wal_retrieve_retry_interval;" +
			reload + "SELECT pg_promote(true, 10) WHERE pg_is_in_recovery();"
	}
	return "CHECKPOINT;"
}

// observe queries the server that this host has for a pair.
func (w *worker) observe(ctx context.Context, c state.Cluster, p state.Pair) (s failover.Server) {
	i, runs := failover.Instance(c, p, w.Host)
	if w.session != nil && (!runs || w.session.container != i.Container) {
		w.session.close()
		w.session = nil
	}
	if !runs {
		return s
	}
	timeout := queryTimeout
	if w.session == nil {
		w.session, timeout = openSession(ctx, w.Engine, i.Container, portOf(c, i)), startTimeout
	}
	text, err := w.query(ctx, status, timeout)
	if err == nil {
		err = json.Unmarshal([]byte(text), &s)
	}
	if err != nil {
		return failover.Server{Error: summary(err)}
	}
	s.Instance = i.ID
	return s
}

// execute carries out an action on the server that was just observed.
func (w *worker) execute(ctx context.Context, a failover.Action) error {
	_, err := w.query(ctx, statements(a), actionTimeout)
	return err
}

// query runs statements in the open session, and closes it if they fail.
func (w *worker) query(ctx context.Context, sql string, timeout time.Duration) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	text, err := w.session.query(ctx, sql)
	if err != nil {
		w.session.close()
		w.session = nil
	}
	return text, err
}

// summary formats an error for the state.
func summary(err error) string {
	const most = 300
	text := []rune(strings.Join(strings.Fields(strings.ToValidUTF8(err.Error(), "?")), " "))
	return string(text[:min(len(text), most)])
}

// session is a psql process in a database's container. It stays connected, so that it can
// release a primary whose other connections are all waiting for the standby.
type session struct {
	container string
	input     *io.PipeWriter
	output    *bufio.Reader
	// stop closes the process's input and fails the query in progress.
	stop    func()
	running sync.WaitGroup
}

func openSession(ctx context.Context, e Engine, container string, port int) *session {
	ctx, cancel := context.WithCancel(ctx)
	stdin, input := io.Pipe()
	output, stdout := io.Pipe()
	s := &session{container: container, input: input, output: bufio.NewReader(output)}
	s.stop = func() {
		_ = errors.Join(input.Close(), stdout.CloseWithError(errNoResponse))
		cancel()
	}
	s.running.Go(func() {
		err := run(ctx, e, container, dump.Command{Argv: []string{"sh", "-c", client, "sh", strconv.Itoa(port)}, Stdin: stdin, Stdout: stdout})
		if err == nil {
			err = errors.New("psql has exited")
		}
		_ = errors.Join(stdin.CloseWithError(err), stdout.CloseWithError(err))
	})
	return s
}

var errNoResponse = errors.New("the database did not respond in time")

// endMarker follows the output of each query.
const endMarker = "supervisord:end\n"

// query runs statements and returns their output.
func (s *session) query(ctx context.Context, sql string) (string, error) {
	defer context.AfterFunc(ctx, s.stop)()
	answered := make(chan struct{})
	defer close(answered)
	s.running.Go(func() {
		// Engine.Run reports that psql has exited only when it fails to pass on more input.
		// The read below then has the reason.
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

// close ends a session, which may be nil.
func (s *session) close() {
	if s != nil {
		s.stop()
		s.running.Wait()
	}
}

// lastBytes retains the end of what is written to it.
type lastBytes struct {
	mu   sync.Mutex
	text []byte
}

func (l *lastBytes) Write(p []byte) (int, error) {
	const most = 1000
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text = append(l.text, p...)
	l.text = l.text[max(0, len(l.text)-most):]
	return len(p), nil
}

func (l *lastBytes) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return string(l.text)
}

// run runs a command in a container. If it fails, the error has its error output.
func run(ctx context.Context, e Engine, container string, c dump.Command) error {
	var stderr lastBytes
	c.Stderr = &stderr
	code, err := e.Run(ctx, container, c)
	if err == nil && code != 0 {
		err = fmt.Errorf("exit code %d: %s", code, &stderr)
	}
	return err
}
