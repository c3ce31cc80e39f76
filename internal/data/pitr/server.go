package pitr

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/state"
)

// roleName is the receiver's role and its application name. The names of its replication
// slots start with it.
const roleName = postgres.Prefix + "wal"

// SlotName returns the name of a chain's replication slot.
func SlotName(chain string) string { return roleName + "_" + chain }

// server is a PostgreSQL server in a container on this host.
type server struct{ postgres.Backups }

func newServer(containers postgres.Containers, container string, s state.Service) (*server, error) {
	p, err := postgres.ForBackups(containers, container, s)
	return &server{p}, err
}

// queryTimeout is the timeout for a query, and checkpointTimeout for one with a checkpoint.
const (
	queryTimeout      = time.Minute
	checkpointTimeout = 15 * time.Minute
)

// ask runs statements that print one JSON value.
func (p *server) ask[T any](ctx context.Context, sql string) (answer T, err error) {
	out, err := p.Query(ctx, queryTimeout, sql)
	if err == nil {
		err = json.Unmarshal([]byte(out), &answer)
	}
	if err != nil {
		return answer, fmt.Errorf("query the database: %w", err)
	}
	return answer, nil
}

// facts is a server's status and that of its disk.
type facts struct {
	postgres.Status
	// mount is the mount point that has the data directory, and free is the free space of the WAL's
	// file system, in bytes.
	mount string
	free  int64
}

func (f facts) source() state.ChainSource {
	return state.ChainSource{
		System: f.System, Timeline: f.Timeline, SegmentSize: f.SegmentSize, DataDir: path.Clean(f.Directory), Mount: f.mount,
	}
}

func (f facts) position() state.LSN { return state.LSN(f.Position) }

// facts also commits a transaction, whose time follows the one that it reports.
func (p *server) facts(ctx context.Context) (facts, error) {
	s, err := p.Heartbeat(ctx)
	if err != nil {
		return facts{}, fmt.Errorf("query the database: %w", err)
	}
	return facts{Status: s}, nil
}

// ours reports whether a slot belongs to a chain.
func ours(s postgres.Slot) bool { return strings.HasPrefix(s.Name, roleName+"_") }

// needs reports whether a slot belongs to one of the chains.
func needs(chains []state.Chain, s postgres.Slot) bool {
	return slices.ContainsFunc(chains, func(h state.Chain) bool { return SlotName(h.ID) == s.Name })
}

// unsupported returns the reason why the server cannot be archived, or "".
func (f facts) unsupported() string {
	names := strings.FieldsFunc(strings.ToLower(f.WaitsFor), func(r rune) bool { return strings.ContainsRune(` ,()"`, r) })
	switch {
	case f.Recovery:
		return "the server is a replica; back up its primary"
	case f.Tablespaces:
		return "the server has tablespaces, which continuous backup does not support"
	case slices.Contains(names, "*") || slices.Contains(names, roleName):
		return "synchronous_standby_names would count the WAL receiver as a standby; list the standbys by name"
	}
	return ""
}

// createSlot prepares the server for the receiver of a chain. The checkpoint makes the slot
// start on the current timeline, and with little WAL. The password is hexadecimal.
func (p *server) createSlot(ctx context.Context, chain, password string) error {
	_, err := p.Query(ctx, checkpointTimeout, `
SELECT 'CREATE ROLE `+roleName+`' WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = '`+roleName+`') \gexec
ALTER ROLE `+roleName+` LOGIN REPLICATION PASSWORD '`+password+`';
CHECKPOINT;`)
	if err != nil {
		return fmt.Errorf("prepare for a replication slot: %w", err)
	}
	return p.CreateSlot(ctx, SlotName(chain))
}

func (p *server) dropRole(ctx context.Context) error {
	if _, err := p.Query(ctx, queryTimeout, "DROP ROLE IF EXISTS "+roleName+";"); err != nil {
		return fmt.Errorf("drop role %s: %w", roleName, err)
	}
	return nil
}

// baseBackup writes a base backup and returns the server's facts from before and after it.
func (p *server) baseBackup(ctx context.Context, to io.Writer) (before, after facts, err error) {
	if before, err = p.facts(ctx); err != nil {
		return before, after, err
	}
	if err := p.BaseBackup(ctx, to); err != nil {
		return before, after, err
	}
	after, err = p.facts(ctx)
	return before, after, err
}
