package pitr

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/supervisor/state"
)

// Containers runs commands in this host's containers.
type Containers interface {
	Run(ctx context.Context, id string, c dump.Command) (exitCode int, err error)
}

// roleName is the receiver's role and its application name. The names of its replication
// slots start with it.
const roleName = "supervisord_wal"

func slotName(chain string) string { return roleName + "_" + chain }

// server is a PostgreSQL server in a container on this host.
type server struct {
	containers Containers
	container  string
	tools      dump.PostgresServer
}

func newServer(containers Containers, container string, s state.Service) (*server, error) {
	p := &server{containers: containers, container: container}
	o := dump.Options{Port: portOf(s), LowPriority: s.Backup != nil && s.Backup.LowPriority}
	var err error
	p.tools, err = dump.NewPostgresServer(o, p)
	return p, err
}

// Exec implements dump.Execer.
func (p *server) Exec(ctx context.Context, c dump.Command) (int, error) {
	return p.containers.Run(ctx, p.container, c)
}

const (
	// queryTimeout is the timeout for a query, and checkpointTimeout for one with a checkpoint.
	queryTimeout      = time.Minute
	checkpointTimeout = 15 * time.Minute
	// session keeps statements from waiting for a standby, and passwords out of the logs.
	session = `SET synchronous_commit = local; SET log_statement = none; SET log_min_duration_statement = -1; SET log_min_error_statement = panic;
SET log_min_duration_sample = -1; SET log_transaction_sample_rate = 0; SET pg_stat_statements.track_utility = off;
`
)

func (p *server) run(ctx context.Context, timeout time.Duration, sql string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	out, err := p.tools.Query(ctx, session+sql)
	if err != nil && strings.Contains(err.Error(), `"log_min_duration_sample"`) {
		return "", errors.New("continuous backup requires PostgreSQL 13 or later")
	}
	return out, err
}

// ask runs statements that print one JSON value.
func ask[T any](ctx context.Context, p *server, sql string) (answer T, err error) {
	out, err := p.run(ctx, queryTimeout, sql)
	if err == nil {
		err = json.Unmarshal([]byte(out), &answer)
	}
	if err != nil {
		return answer, fmt.Errorf("query the database: %w", err)
	}
	return answer, nil
}

// facts describes a server at one moment.
type facts struct {
	state.ChainSource
	Version string `json:"version"`
	// Position is the end of the flushed WAL, and Now is the server's time.
	Position    state.LSN `json:"position"`
	Now         time.Time `json:"now"`
	Replica     bool      `json:"replica"`
	Tablespaces bool      `json:"tablespaces"`
	// Synchronous is the value of synchronous_standby_names.
	Synchronous string `json:"synchronous"`
	// Unlimited means that max_slot_wal_keep_size was never set.
	Unlimited bool   `json:"unlimited"`
	Slots     []slot `json:"slots"`
	// free is the free space of the WAL's file system, in bytes.
	free int64
}

// slot is a replication slot.
type slot struct {
	Name   string `json:"name"`
	Active bool   `json:"active"`
	// Lost means that the server has removed WAL that the slot needs. Retained is the
	// amount of WAL that the slot keeps on the disk, in bytes.
	Lost     bool  `json:"lost"`
	Retained int64 `json:"retained"`
}

func (s slot) ours() bool { return strings.HasPrefix(s.Name, roleName+"_") }

func (f facts) slot(name string) (slot, bool) {
	k := slices.IndexFunc(f.Slots, func(s slot) bool { return s.Name == name })
	if k < 0 {
		return slot{}, false
	}
	return f.Slots[k], true
}

// unsupported returns the reason why the server cannot be archived, or "".
func (f facts) unsupported() string {
	names := strings.FieldsFunc(strings.ToLower(f.Synchronous), func(r rune) bool { return strings.ContainsRune(` ,()"`, r) })
	switch {
	case f.Replica:
		return "the server is a replica; back up its primary"
	case f.Tablespaces:
		return "the server has tablespaces, which continuous backup does not support"
	case slices.Contains(names, "*") || slices.Contains(names, roleName):
		return "synchronous_standby_names would count the WAL receiver as a standby; list the standbys by name"
	}
	return ""
}

// factsQuery also commits a transaction, whose time follows the one that it reports.
const factsQuery = `SELECT json_build_object('system', (SELECT system_identifier::text FROM pg_control_system()),
	'version', split_part(current_setting('server_version'), ' ', 1), 'now', clock_timestamp(), 'replica', replica, 'position', at - '0/0',
	'timeline', CASE WHEN NOT replica THEN ('x' || left(pg_walfile_name(at), 8))::bit(32)::int END,
	'heartbeat', CASE WHEN NOT replica THEN txid_current() END,
	'segment_size', pg_size_bytes(current_setting('wal_segment_size')), 'data_dir', current_setting('data_directory'),
	'tablespaces', EXISTS (SELECT FROM pg_tablespace WHERE spcname NOT IN ('pg_default', 'pg_global')),
	'synchronous', current_setting('synchronous_standby_names'),
	'unlimited', (SELECT source = 'default' FROM pg_settings WHERE name = 'max_slot_wal_keep_size'),
	'slots', (SELECT json_agg(json_build_object('name', slot_name, 'active', active, 'lost', wal_status = 'lost', 'retained', at - restart_lsn))
		FROM pg_replication_slots WHERE NOT temporary))
FROM (SELECT pg_is_in_recovery() AS replica, CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END AS at) s;`

// diskScript prints the free blocks and the block size for the WAL in the data directory
// $1, and then the container's mount points.
const diskScript = `stat -f -c '%a %S' "$1/pg_wal/" || exit
while read -r _ _ _ _ point _; do printf '%s\n' "$point"; done </proc/self/mountinfo`

// disk returns the free space for the WAL and the mount point that has the data directory.
func (p *server) disk(ctx context.Context, dataDir string) (free int64, mount string, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var out, said bytes.Buffer
	code, err := p.Exec(ctx, dump.Command{Argv: []string{"sh", "-c", diskScript, "sh", dataDir}, Stdout: &out, Stderr: &said})
	if err == nil && code != 0 {
		err = errors.New(strings.TrimSpace(said.String()))
	}
	var blocks, size int64
	if err == nil {
		_, err = fmt.Fscanln(&out, &blocks, &size)
	}
	if err != nil {
		return 0, "", fmt.Errorf("measure the database's disk: %w", err)
	}
	for point := range strings.FieldsSeq(out.String()) {
		if within(dataDir, point) && len(point) > len(mount) {
			mount = point
		}
	}
	return blocks * size, mount, nil
}

// within reports whether name is dir or is below it.
func within(name, dir string) bool {
	return strings.HasPrefix(path.Clean(name)+"/", strings.TrimSuffix(path.Clean(dir), "/")+"/")
}

// createSlot prepares the server for the receiver of a chain. The checkpoint makes the slot
// start on the current timeline, and with little WAL. The password is hexadecimal.
func (p *server) createSlot(ctx context.Context, chain, password string) error {
	_, err := p.run(ctx, checkpointTimeout, `
SELECT 'CREATE ROLE `+roleName+`' WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = '`+roleName+`') \gexec
ALTER ROLE `+roleName+` LOGIN REPLICATION PASSWORD '`+password+`';
CHECKPOINT;
SELECT pg_create_physical_replication_slot('`+slotName(chain)+`', true);`)
	if err != nil {
		return fmt.Errorf("create a replication slot: %w", err)
	}
	return nil
}

// dropSlot disconnects the receiver of a slot and drops the slot. PostgreSQL restricts the
// names of slots to letters, digits and underscores.
func (p *server) dropSlot(ctx context.Context, name string) error {
	_, err := p.run(ctx, queryTimeout, `DO $$ BEGIN
	FOR attempt IN 1..200 LOOP
		PERFORM pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = '`+name+`';
		BEGIN
			PERFORM pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '`+name+`';
			RETURN;
		EXCEPTION WHEN object_in_use THEN PERFORM pg_sleep(0.1);
		END;
	END LOOP;
	RAISE 'it is still in use';
END $$;`)
	if err != nil {
		return fmt.Errorf("drop replication slot %s: %w", name, err)
	}
	return nil
}

// limitSlots makes the server itself limit the WAL that slots retain, which also works while
// the daemon is down. A limit of 0 removes the setting.
func (p *server) limitSlots(ctx context.Context, limit int64) error {
	sql := "ALTER SYSTEM RESET max_slot_wal_keep_size;"
	if limit > 0 {
		sql = "ALTER SYSTEM SET max_slot_wal_keep_size = '" + strconv.FormatInt(limit>>20, 10) + "MB';"
	}
	if _, err := p.run(ctx, queryTimeout, sql+" SELECT pg_reload_conf();"); err != nil {
		return fmt.Errorf("set max_slot_wal_keep_size: %w", err)
	}
	return nil
}

func (p *server) dropRole(ctx context.Context) error {
	if _, err := p.run(ctx, queryTimeout, "DROP ROLE IF EXISTS "+roleName+";"); err != nil {
		return fmt.Errorf("drop role %s: %w", roleName, err)
	}
	return nil
}

// baseBackup writes a base backup and returns the server's facts from before and after it.
func (p *server) baseBackup(ctx context.Context, to io.Writer) (before, after facts, err error) {
	if before, err = ask[facts](ctx, p, factsQuery); err != nil {
		return before, after, err
	}
	if err := p.tools.BaseBackup(ctx, to); err != nil {
		return before, after, err
	}
	after, err = ask[facts](ctx, p, factsQuery)
	return before, after, err
}
