package postgres

import (
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/backup/dump"
)

// Settings maps the lowercase names of the parameters in postgresql.auto.conf to their values, which may be secret.
type Settings map[string]string

// After a syntax error, pg_file_settings has a row without a name, and may lack entire files. The reset of a
// parameter that needs a restart also adds such a row. PostgreSQL does not translate these errors.
const settingsQuery = `WITH entries AS (SELECT * FROM pg_file_settings) SELECT json_build_object(
	'Incomplete', EXISTS (SELECT FROM entries WHERE name IS NULL AND error NOT LIKE 'parameter %'),
	'Reserve', EXISTS (SELECT FROM pg_stat_replication WHERE pid = pg_backend_pid()),
	'Settings', (SELECT coalesce(json_object_agg(lower(name), setting ORDER BY seqno), '{}') FROM entries
		WHERE name IS NOT NULL AND sourcefile LIKE '%/postgresql.auto.conf'));`

// Settings returns what ALTER SYSTEM has set, whether or not the server has loaded it. It fails on a connection
// that occupies a WAL sender, which a failover may need.
func (s *Server) Settings(ctx context.Context) (Settings, error) {
	var found struct {
		Incomplete, Reserve bool
		Settings            Settings
	}
	out, err := s.Query(ctx, queryTimeout, settingsQuery)
	if err == nil {
		err = json.Unmarshal([]byte(out), &found)
	}
	switch {
	case err != nil:
		return nil, err
	case found.Incomplete:
		return nil, errors.New("a configuration file cannot be parsed; see pg_file_settings")
	case found.Reserve:
		return nil, errors.New("the server has no free connection")
	}
	return found.Settings, nil
}

// SaveSettings copies postgresql.auto.conf to postgresql.auto.conf.before-supervisord, unless that file exists.
func (s *Server) SaveSettings(ctx context.Context, dataDir string) error {
	// A base backup fails on a file that the server cannot read, so the copy retains the owner.
	const script = `copy=$1.before-supervisord
[ -e "$copy" ] || [ ! -e "$1" ] || { cp -p "$1" "$copy.tmp" && mv "$copy.tmp" "$copy"; }`
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return run(ctx, s.containers, s.container, dump.Command{Argv: []string{"sh", "-c", script, "sh", dataDir + "/postgresql.auto.conf"}})
}

// CopySetting gives a parameter the value that it has in from, or resets it if it has none. It fails if the
// server would then lack a file or the memory that it needs to start.
func (s *Server) CopySetting(ctx context.Context, name string, from Settings) error {
	value, err := from.expression(name)
	if err != nil {
		return err
	}
	if check := from.fileCheck(name); check != "" {
		if _, err := s.Query(ctx, queryTimeout, check); err != nil {
			return fmt.Errorf("check the files that the setting needs: %w", err)
		}
	}
	if check := from.memoryCheck(name); check != "" {
		fits, err := s.Query(ctx, queryTimeout, check)
		if err != nil {
			return fmt.Errorf("check the host's memory: %w", err)
		}
		if strings.TrimSpace(fits) != "t" {
			return errors.New("the host lacks the memory")
		}
	}
	// Before PostgreSQL 17, ALTER SYSTEM rejects a parameter of a library that is not loaded, unless the session has it.
	_, err = s.Query(ctx, queryTimeout, fmt.Sprintf(`SELECT set_config(%[1]s, '', false) WHERE current_setting(%[1]s, true) IS NULL;
ALTER SYSTEM SET "%[2]s" = %[3]s; SELECT pg_reload_conf();`, literal(name), strings.ReplaceAll(name, `"`, `""`), value))
	if secret := from[name]; err != nil && secret != "" {
		// PostgreSQL quotes a value that it rejects.
		return errors.New(strings.ReplaceAll(err.Error(), `"`+secret+`"`, "(hidden)"))
	}
	return err
}

// memoryCheck returns a query for whether the host has the memory for a parameter, or "" if it needs none.
func (all Settings) memoryCheck(name string) string {
	memory := func(field string) string {
		return "substring(pg_read_file('/proc/meminfo', 0, 65536) FROM '" + field + ": *([0-9]+)')::bigint"
	}
	value, set := all[name]
	switch {
	case set && name == "shared_buffers":
		size := "pg_size_bytes(" + literal(strings.ToLower(value)) + ")"
		if !strings.Contains(value, "B") {
			size += " * current_setting('block_size')::int"
		}
		return "SELECT " + size + " < 1024 * " + memory("MemTotal") + ";"
	case set && name == "huge_pages" && !strings.EqualFold(value, "try"):
		return "SELECT NOT " + literal(value) + "::boolean OR " + memory("HugePages_Total") + " > 0;"
	}
	return ""
}

// fileCheck returns a query that fails if a file is missing that a parameter needs, or "" if it needs none.
func (all Settings) fileCheck(name string) string {
	if path := all[name]; path != "" && (name == "hba_file" || name == "ident_file") {
		return "SELECT pg_stat_file(" + literal(path) + ");"
	}
	// These files must match each other, so one missing file holds up all of them.
	tlsFiles := []string{"ssl_ca_file", "ssl_cert_file", "ssl_crl_file", "ssl_dh_params_file", "ssl_key_file"}
	if name != "ssl" && !slices.Contains(tlsFiles, name) {
		return ""
	}
	var paths []string
	for _, file := range tlsFiles {
		paths = append(paths, all.effective(file))
	}
	return fmt.Sprintf("SELECT pg_stat_file(path) FROM unnest(ARRAY[%s]) path WHERE path <> '' AND %s::boolean;",
		strings.Join(paths, ", "), all.effective("ssl"))
}

// effective returns an SQL expression for the value of a parameter once a server has these settings.
func (all Settings) effective(name string) string {
	if value, set := all[name]; set {
		return literal(value)
	}
	return fmt.Sprintf(`(SELECT CASE WHEN source = 'command line' THEN setting ELSE coalesce((SELECT f.setting FROM pg_file_settings f
	WHERE lower(f.name) = s.name AND f.sourcefile NOT LIKE '%%/postgresql.auto.conf' ORDER BY seqno DESC LIMIT 1), boot_val) END
	FROM pg_settings s WHERE name = %s)`, literal(name))
}

// expression returns the value of a parameter in the syntax of ALTER SYSTEM.
func (all Settings) expression(name string) (string, error) {
	// ALTER SYSTEM quotes each element of these lists, so one literal would become one element.
	isList := slices.Contains([]string{
		"local_preload_libraries", "oauth_validator_libraries", "search_path", "session_preload_libraries",
		"shared_preload_libraries", "temp_tablespaces", "unix_socket_directories",
	}, name)
	value, set := all[name]
	if !set || (isList && value == "") {
		return "DEFAULT", nil
	}
	if !isList {
		return literal(value), nil
	}
	list := csv.NewReader(strings.NewReader(value))
	list.TrimLeadingSpace = true
	elements, err := list.Read()
	if err != nil {
		return "", fmt.Errorf("split the list: %w", err)
	}
	for n, element := range elements {
		elements[n] = literal(strings.TrimSpace(element))
	}
	return strings.Join(elements, ", "), nil
}

// literal quotes a string regardless of standard_conforming_strings.
func literal(text string) string {
	return "E'" + strings.NewReplacer(`\`, `\\`, `'`, `''`).Replace(text) + "'"
}
