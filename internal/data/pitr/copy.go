package pitr

import (
	"context"
	"fmt"
	"strings"
)

// copySettings keep a copy from acting in place of the original. They apply from the start of the
// replay, and stay in postgresql.auto.conf. Without worker processes, no extension runs jobs. The
// settings after that one cover a command line that overrides it.
const copySettings = `archive_mode = off
archive_command = ''
max_worker_processes = 0
max_logical_replication_workers = 0
cron.max_running_jobs = 0
timescaledb.max_background_workers = 0
`

// detachQuery disables the subscriptions and makes them forget their slots, which DROP SUBSCRIPTION
// would drop at the publisher. The catalog is shared by all databases. The query returns what the
// command line enables in spite of copySettings.
const detachQuery = `UPDATE pg_subscription SET subenabled = false, subslotname = NULL;
ALTER SYSTEM SET synchronous_standby_names = '';
SELECT coalesce(json_agg(name ORDER BY name), '[]') FROM pg_settings WHERE source = 'command line' AND setting NOT IN ('0', '', '(disabled)')
	AND (name IN ('max_worker_processes', 'archive_command') OR name = 'archive_library' AND current_setting('archive_mode') <> 'off');`

// copies reports whether the task restores into another service, alongside the original.
func (r *Replay) copies() bool {
	if service, ok := strings.CutPrefix(r.Task.To, "service:"); ok && service != r.Task.Service {
		return true
	}
	// In a restore by location, the task's service is the destination. If the archive's service is
	// gone, the destination is its successor.
	c, _ := r.Cluster.Current()
	source := strings.TrimSuffix(r.place.Service, ".wal")
	_, exists := c.Service(source)
	return exists && source != r.Task.Service
}

// detach separates a copy from the publishers and standbys of the original.
func (r *Replay) detach(ctx context.Context, p *server) error {
	overridden, err := p.ask[[]string](ctx, detachQuery)
	if err != nil {
		return fmt.Errorf("disable the subscriptions of the copy: %w", err)
	}
	note := "the copy's subscriptions, background jobs and archive command are disabled"
	if len(overridden) > 0 {
		note += ", except as the service's command enables them with " + strings.Join(overridden, " and ")
	}
	r.notes = append(r.notes, note)
	return nil
}
