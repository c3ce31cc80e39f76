package postgres

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/state"
)

// Status describes a server at one moment. WAL positions and sizes are in bytes.
type Status struct {
	// Version is server_version_num, and VersionName is the same for people, such as "15.4".
	Version     int
	VersionName string
	// System is the system identifier, User is the connection's role, and Directory is the
	// data directory.
	System, User, Directory string
	Tablespaces, Recovery   bool
	// Now is the server's time.
	Now time.Time
	// Position is the end of the WAL that is on the server's disk. Timeline is 0 in recovery.
	Position    uint64
	Timeline    uint32
	SegmentSize int64
	// Reserve reports whether the connection uses a WAL sender, because no other was free.
	Reserve bool

	// WaitsFor is synchronous_standby_names, and Pinned reports whether the command line sets
	// it. Commit is the default of synchronous_commit, and MaxWAL is max_wal_size.
	WaitsFor string
	Pinned   bool
	Commit   string
	MaxWAL   uint64
	Limits   state.ServerLimits
	// Unlimited reports whether max_slot_wal_keep_size was never set, and SlotLimit is its value.
	Unlimited bool
	SlotLimit int64
	// Sessions lists the application names that start with Prefix.
	Sessions []string
	Slots    Slots
	// Senders has the newest connection first.
	Senders []Sender

	// Attached reports whether a standby has a primary_conninfo, and Receiving whether it has
	// a WAL receiver.
	Attached, Receiving bool
	Replayed            uint64
	// Paused reports whether a standby's replay is paused.
	Paused bool
	// Checkpoint is the position of the last checkpoint record. Redo equals it only for a
	// shutdown checkpoint.
	Checkpoint, Redo uint64
}

// Sender is a replication connection to the server.
type Sender struct {
	Name              string
	Streaming, Sync   bool
	Flushed, Replayed uint64
	LagSeconds        float64
}

// Prefix starts the names of all slots and replication clients of supervisord.
const Prefix = "supervisord_"

// statusQuery returns a Status as JSON. It also works on servers that are too old for a
// standby or an archive, so that the caller can report their version.
const statusQuery = `WITH wal AS (SELECT pg_is_in_recovery() AS recovery, CASE WHEN pg_is_in_recovery()
	THEN coalesce(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) ELSE pg_current_wal_flush_lsn() END AS lsn),
settings AS (SELECT name, source, reset_val FROM pg_settings
	WHERE name IN ('synchronous_standby_names', 'synchronous_commit', 'max_slot_wal_keep_size'))
SELECT json_build_object(
	'Version', current_setting('server_version_num')::int,
	'VersionName', split_part(current_setting('server_version'), ' ', 1),
	'System', (SELECT system_identifier::text FROM pg_control_system()),
	'User', current_user,
	'Directory', current_setting('data_directory'),
	'Tablespaces', (SELECT count(*) > 2 FROM pg_tablespace),
	'Recovery', recovery,
	'Now', clock_timestamp(),
	'Position', wal.lsn - '0/0',
	'Timeline', CASE WHEN NOT recovery THEN ('x' || left(pg_walfile_name(wal.lsn), 8))::bit(32)::int END,
	'SegmentSize', pg_size_bytes(current_setting('wal_segment_size')),
	'Reserve', EXISTS (SELECT FROM pg_stat_replication WHERE pid = pg_backend_pid()),
	'WaitsFor', current_setting('synchronous_standby_names'),
	'Pinned', (SELECT source = 'command line' FROM settings WHERE name = 'synchronous_standby_names'),
	'Commit', (SELECT reset_val FROM settings WHERE name = 'synchronous_commit'),
	'MaxWAL', pg_size_bytes(current_setting('max_wal_size')),
	'Limits', (SELECT json_object_agg(name, current_setting(name)::int) FROM unnest(ARRAY['max_connections',
		'max_worker_processes', 'max_locks_per_transaction', 'max_prepared_transactions', 'max_wal_senders']) name),
	'Unlimited', (SELECT source = 'default' FROM settings WHERE name = 'max_slot_wal_keep_size'),
	'SlotLimit', (SELECT reset_val::bigint << 20 FROM settings WHERE name = 'max_slot_wal_keep_size'),
	'Sessions', (SELECT json_agg(application_name) FROM pg_stat_activity WHERE starts_with(application_name, '` + Prefix + `')),
	'Slots', (SELECT json_agg(json_build_object('Name', slot_name, 'Active', active,
		'Lost', restart_lsn IS NULL OR to_json(s) ->> 'wal_status' = 'lost', 'Retained', greatest(wal.lsn - restart_lsn, 0)))
		FROM pg_replication_slots s WHERE NOT temporary),
	'Senders', (SELECT json_agg(json_build_object('Name', application_name, 'Streaming', state = 'streaming',
		'Sync', sync_state = 'sync', 'Flushed', flush_lsn - '0/0', 'Replayed', replay_lsn - '0/0',
		'LagSeconds', extract(epoch FROM replay_lag)) ORDER BY backend_start DESC) FROM pg_stat_replication),
	'Attached', coalesce(current_setting('primary_conninfo', true), '') <> '',
	'Receiving', EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'walreceiver'),
	'Replayed', pg_last_wal_replay_lsn() - '0/0',
	'Paused', CASE WHEN recovery THEN pg_is_wal_replay_paused() END,
	'Checkpoint', c.checkpoint_lsn - '0/0',
	'Redo', c.redo_lsn - '0/0')
FROM wal, pg_control_checkpoint() c;`

// Status queries the server.
func (s *Server) Status(ctx context.Context) (Status, error) { return s.status(ctx, statusQuery) }

// Heartbeat queries the server, and then commits a transaction unless it is in recovery. The
// time of that commit follows Status.Now.
func (b Backups) Heartbeat(ctx context.Context) (Status, error) {
	return b.status(ctx, statusQuery+"\nSELECT txid_current() WHERE NOT pg_is_in_recovery() \\g /dev/null\n")
}

func (s *Server) status(ctx context.Context, sql string) (status Status, err error) {
	out, err := s.Query(ctx, queryTimeout, sql)
	if err == nil {
		err = json.Unmarshal([]byte(out), &status)
	}
	return status, err
}

// diskScript prints the free blocks and the block size for the WAL in the data directory
// $1, and then the container's mount points.
const diskScript = `stat -f -c '%a %S' "$1/pg_wal/" || exit
while read -r _ _ _ _ point _; do printf '%s\n' "$point"; done </proc/self/mountinfo`

// Disk returns the free space for the WAL, and the mount point that has the data directory.
func (s *Server) Disk(ctx context.Context, dataDir string) (free int64, mount string, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var out bytes.Buffer
	err = run(ctx, s.containers, s.container, dump.Command{Argv: []string{"sh", "-c", diskScript, "sh", dataDir}, Stdout: &out})
	var blocks, size int64
	if err == nil {
		_, err = fmt.Fscanln(&out, &blocks, &size)
	}
	if err != nil {
		return 0, "", fmt.Errorf("measure the database's disk: %w", err)
	}
	for point := range strings.FieldsSeq(out.String()) {
		if Within(dataDir, point) && len(point) > len(mount) {
			mount = point
		}
	}
	return blocks * size, mount, nil
}

// Within reports whether name is dir or is below it.
func Within(name, dir string) bool {
	return strings.HasPrefix(path.Clean(name)+"/", strings.TrimSuffix(path.Clean(dir), "/")+"/")
}
