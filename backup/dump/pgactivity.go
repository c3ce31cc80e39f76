package dump

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/supervisord/supervisord/internal/base/text"
)

// pgActivity reads pg_stat_activity and pg_stat_replication. An account without
// the pg_monitor role sees only part of them.
type pgActivity struct{ database string }

// pgBusy uses JSON to read columns that older servers lack or hide from this
// account.
const pgBusy = `SELECT json_build_object('version', split_part(current_setting('server_version'), ' ', 1),
	'max', current_setting('max_connections')::int,
	'reserved', current_setting('superuser_reserved_connections')::int + coalesce((SELECT setting::int FROM pg_settings WHERE name = 'reserved_connections'), 0),
	'clients', (SELECT json_agg(c) FROM (SELECT coalesce(host(client_addr), '') AS address, coalesce(state, 'unknown') AS state, count(*) AS connections,
			count(*) FILTER (WHERE state = 'active' AND now() - query_start > interval '%[1]d s') AS slow
		FROM pg_stat_activity a WHERE coalesce(to_json(a) ->> 'backend_type', 'client backend') = 'client backend' AND datid IS NOT NULL AND pid <> pg_backend_pid()
		GROUP BY 1, 2 ORDER BY 3 DESC LIMIT 1000) c),
	'statements', (SELECT json_agg(s) FROM (SELECT pid, host(client_addr) AS client, application_name AS application, query AS text,
			extract(epoch FROM now() - query_start) AS seconds, to_json(a) ->> 'wait_event_type' = 'Lock' AS blocked
		FROM pg_stat_activity a WHERE coalesce(to_json(a) ->> 'backend_type', 'client backend') = 'client backend' AND datid IS NOT NULL
			AND state = 'active' AND now() - query_start > interval '%[1]d s' ORDER BY query_start LIMIT 10) s),
	'lag', CASE WHEN pg_is_in_recovery() THEN extract(epoch FROM now() - pg_last_xact_replay_timestamp()) END,
	'replicas', (SELECT json_agg(json_build_object('address', coalesce(host(client_addr), ''), 'state', state,
		'lag', coalesce(extract(epoch FROM (to_json(r) ->> 'replay_lag')::interval), 0))) FROM pg_stat_replication r
		WHERE application_name NOT IN ('` + pgWALRole + `', '` + pgApplication + `')));`

// maxStatement is the maximum length of a slow statement's text in bytes.
const maxStatement = 1000

const pgWholeSize = `SELECT json_build_object('size', sum(pg_database_size(oid))) ` +
	`FROM pg_database WHERE has_database_privilege(oid, 'CONNECT');`

func (a pgActivity) look() (string, []string) {
	return pgEnv + pgCollationScript + pgLossScript + `
busy=$1 sizes=$2 db=$3
PGCONNECT_TIMEOUT=5 PGAPPNAME=supervisord PGOPTIONS="-c default_transaction_read_only=on -c statement_timeout=5000"
export PGAPPNAME
ask() { psql -X -q -A -t -v ON_ERROR_STOP=1 ${db:+-d "$db"} -c "$1" </dev/null; }
look() {
	case $what in
	collations) collations;;
	losses) losses;;
	all) ask "$busy" && ask "$sizes";;
	*) ask "$busy";;
	esac
}
`, []string{
		fmt.Sprintf(pgBusy, int(SlowAfter.Seconds())), pgWholeSize, conn(a.database),
		pgStaleDefaults, pgConnections, pgStaleNamed, pgServerLosses, pgUnlogged,
	}
}

func (pgActivity) read(lines []string) (Activity, error) {
	var f struct {
		Version  string
		Max      int
		Reserved int
		Size     int64
		Lag      *float64
		Clients  []struct {
			Client
			Slow int
		}
		Statements []SlowStatement
		Replicas   []struct {
			Address, State string
			Lag            float64
		}
	}
	// The server splits JSON arrays across lines.
	answers := json.NewDecoder(strings.NewReader(strings.Join(lines, "\n")))
	for answers.More() {
		if err := answers.Decode(&f); err != nil {
			return Activity{}, fmt.Errorf("parse the response from the database: %w", err)
		}
	}
	if f.Version == "" {
		return Activity{}, errNoAnswer
	}
	a := Activity{Version: f.Version, Max: f.Max, Reserved: f.Reserved, Size: f.Size, SlowTotal: -1}
	for _, c := range f.Clients {
		a.Connections += c.Connections
		a.Slow += c.Slow
		a.Clients = append(a.Clients, c.Client)
	}
	for _, s := range f.Statements {
		s.Application, s.Text = text.Line(s.Application), text.Head(text.Line(text.RedactSQL(s.Text)), maxStatement)
		a.SlowStatements = append(a.SlowStatements, s)
	}
	if f.Lag != nil {
		a.Lag = seconds(*f.Lag)
	}
	for _, r := range f.Replicas {
		a.Replicas = append(a.Replicas, Replica{r.Address, r.State, *seconds(r.Lag)})
	}
	return a, nil
}
