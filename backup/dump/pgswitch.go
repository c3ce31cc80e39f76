package dump

import "context"

// SwitchLoss is something that a PostgreSQL standby would lack after its promotion.
type SwitchLoss struct {
	// Kind is "unlogged_table", "unlogged_sequence", "replication_slot" or "pending_setting".
	Kind string
	Name string
}

// pgServerLosses lists a primary's slots other than supervisord's, and the settings that await a standby's restart.
const pgServerLosses = `SELECT json_build_object('kind', 'replication_slot', 'name', slot_name) FROM pg_replication_slots
WHERE NOT pg_is_in_recovery() AND NOT temporary AND NOT starts_with(slot_name, 'supervisord_') ORDER BY slot_name;
SELECT json_build_object('kind', 'pending_setting', 'name', name) FROM pg_settings
WHERE pg_is_in_recovery() AND pending_restart AND source <> 'command line' ORDER BY name;`

// pgUnlogged omits the sequences that belong to a table.
const pgUnlogged = `SELECT json_build_object('kind', CASE relkind WHEN 'r' THEN 'unlogged_table' ELSE 'unlogged_sequence' END,
	'name', format('%I.%s.%I', current_database(), relnamespace::regnamespace, relname))
FROM pg_class c WHERE relpersistence = 'u' AND (relkind = 'r' OR (relkind = 'S' AND NOT EXISTS (
	SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype IN ('a', 'i'))))
ORDER BY relname LIMIT 100;`

// pgLossScript defines the shell function losses. It requires pgCollationScript.
const pgLossScript = `
server_losses=$7 unlogged=$8
losses() {
	code=0
	query "$db" "$server_losses" || return
	standby=$(ask 'SELECT pg_is_in_recovery()') || return
	[ "$standby" = t ] || in_each_database "$unlogged"
}
`

// SwitchLosses returns what a PostgreSQL primary does not replicate, or the settings that a standby has yet to
// load. It requires PostgreSQL 11. Its cost and its errors are as in StaleCollations.
func (m *Monitor) SwitchLosses(ctx context.Context) ([]SwitchLoss, error) {
	return m.pgFindings[SwitchLoss](ctx, "losses")
}
