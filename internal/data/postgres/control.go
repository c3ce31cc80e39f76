package postgres

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/state"
)

// ControlLimits returns the limits in the control file of a data directory. On a standby, they
// are the primary's limits as of the last replayed WAL. The server need not be running.
func ControlLimits(ctx context.Context, containers Containers, container, dataDir string) (l state.ServerLimits, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var out bytes.Buffer
	c := dump.Command{Argv: []string{"sh", "-c", `LC_ALL=C exec pg_controldata "$1"`, "sh", dataDir}, Stdout: &out}
	if err := run(ctx, containers, container, c); err != nil {
		return l, fmt.Errorf("read the control file: %w", err)
	}
	// pg_controldata succeeds even if the checksum is wrong, as it is during a concurrent write.
	if strings.Contains(out.String(), "untrustworthy") {
		return l, fmt.Errorf("the control file in %s is damaged", dataDir)
	}
	for name, limit := range map[string]*int{
		"max_connections": &l.Connections, "max_worker_processes": &l.Workers, "max_locks_per_xact": &l.Locks,
		"max_prepared_xacts": &l.Prepared, "max_wal_senders": &l.Senders,
	} {
		_, rest, _ := strings.Cut(out.String(), name+" setting:")
		value, _, _ := strings.Cut(rest, "\n")
		if *limit, err = strconv.Atoi(strings.TrimSpace(value)); err != nil {
			return state.ServerLimits{}, fmt.Errorf("read %s from the control file: %w", name, err)
		}
	}
	return l, nil
}
