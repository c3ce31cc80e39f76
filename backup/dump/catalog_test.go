package dump_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
)

// The helpers in this file read all of a server's catalogs, using queries that
// are independent of the code under test.

// pgCatalogs generates one statement per PostgreSQL catalog, which prints its
// rows with names in place of OIDs. The server supplies which columns refer to
// which catalog. Values that pg_upgrade would not preserve either are omitted:
// sizes, ages and file numbers.
const pgCatalogs = `
SELECT format('SELECT %L || '' '' || (to_jsonb(t) - %L::text[] || jsonb_build_object(%s)) FROM pg_catalog.%I t%s ORDER BY 1',
	relname, coalesce(left_out, '{}'), coalesce(names, ''), relname,
	-- What a server is made with nobody changes, but for these.
	CASE WHEN relisshared OR relname IN ('pg_namespace', 'pg_language', 'pg_extension') THEN '' ELSE format(' WHERE t.%I::oid >= 16384', first) END)
FROM (
	SELECT relname, relisshared, (SELECT attname FROM pg_attribute WHERE attrelid = c.oid AND attnum = 1) AS first,
		(SELECT array_agg(attname) FROM pg_attribute WHERE attrelid = c.oid AND (atttypid = 'pg_node_tree'::regtype
			OR attname ~ '^(oid|relfilenode|relpages|reltuples|relallvisible|relallfrozen|enumsortorder|.*frozenxid|.*minmxid|relhas.*)$')) AS left_out,
		(SELECT string_agg(format(CASE WHEN is_array
				THEN '%1$L, (SELECT jsonb_agg((pg_identify_object(%2$L::regclass, x, 0)).identity ORDER BY n) FROM unnest(t.%1$I::oid[]) WITH ORDINALITY u (x, n) WHERE x <> 0)'
				ELSE '%1$L, CASE WHEN t.%1$I::oid <> 0 THEN (pg_identify_object(%2$L::regclass, t.%1$I::oid, 0)).identity END' END, fkcols[1], pktable), ', ')
			FROM (SELECT DISTINCT ON (fkcols) * FROM pg_get_catalog_foreign_keys() WHERE fktable = c.oid AND pkcols = '{oid}' AND fkcols[1] <> 'oid') k) AS names
	FROM pg_class c
	WHERE relnamespace = 'pg_catalog'::regnamespace AND relkind = 'r' AND relisshared = (current_database() = 'postgres')
		-- These have what is compared below.
		AND relname NOT IN ('pg_statistic', 'pg_statistic_ext_data', 'pg_largeobject', 'pg_depend', 'pg_shdepend', 'pg_description', 'pg_shdescription', 'pg_init_privs')
) all_catalogs ORDER BY relname
\gexec
`

// pgDefinitions prints the expression trees in the catalogs as formatted by the
// server, and the properties common to all kinds of objects.
const pgDefinitions = `
SELECT 'view ' || oid::regclass || pg_get_viewdef(oid) FROM pg_class WHERE relkind IN ('v', 'm') AND oid >= 16384
UNION ALL SELECT 'partition ' || oid::regclass || ' ' || pg_get_expr(relpartbound, oid) FROM pg_class WHERE relispartition
UNION ALL SELECT 'partitioned ' || partrelid::regclass || ' ' || pg_get_partkeydef(partrelid) FROM pg_partitioned_table
UNION ALL SELECT 'constraint ' || conrelid::regclass || ' ' || conname || ' ' || pg_get_constraintdef(oid) FROM pg_constraint WHERE oid >= 16384
UNION ALL SELECT 'index ' || pg_get_indexdef(indexrelid) FROM pg_index WHERE indexrelid >= 16384 AND indrelid::regclass::text !~ '^pg_toast'
UNION ALL SELECT 'trigger ' || pg_get_triggerdef(oid) FROM pg_trigger WHERE NOT tgisinternal
UNION ALL SELECT 'rule ' || pg_get_ruledef(oid) FROM pg_rewrite WHERE oid >= 16384
UNION ALL SELECT 'default ' || adrelid::regclass || ' ' || adnum || ' ' || pg_get_expr(adbin, adrelid) FROM pg_attrdef
UNION ALL SELECT pg_get_functiondef(oid) FROM pg_proc WHERE prokind <> 'a' AND oid >= 16384
UNION ALL SELECT pg_get_statisticsobjdef(oid) FROM pg_statistic_ext
UNION ALL SELECT 'enum ' || enumtypid::regtype || ' ' || string_agg(enumlabel, ', ' ORDER BY enumsortorder) FROM pg_enum GROUP BY enumtypid
UNION ALL SELECT 'policy ' || polname || ' ' || coalesce(pg_get_expr(polqual, polrelid), '') || ' ' || coalesce(pg_get_expr(polwithcheck, polrelid), '') FROM pg_policy
UNION ALL SELECT 'published ' || p::text FROM pg_publication_tables p
UNION ALL SELECT 'sequence ' || s::text FROM pg_sequences s
UNION ALL SELECT 'large object ' || oid || ' ' || md5(lo_get(oid)) FROM pg_largeobject_metadata
UNION ALL SELECT 'depends ' || deptype::text || ' ' || pg_describe_object(classid, objid, objsubid) || ' on ' || pg_describe_object(refclassid, refobjid, refobjsubid) FROM pg_depend WHERE deptype IN ('a', 'e', 'x') AND objid >= 16384
UNION ALL SELECT 'comment on ' || pg_describe_object(classoid, objoid, objsubid) || ': ' || description FROM pg_description WHERE objoid >= 16384 OR classoid = 'pg_namespace'::regclass
UNION ALL SELECT 'comment on ' || pg_describe_object(classoid, objoid, 0) || ': ' || description FROM pg_shdescription
UNION ALL SELECT 'analyzed ' || schemaname || '.' || tablename || '.' || attname FROM pg_stats WHERE schemaname NOT IN ('pg_catalog', 'information_schema')
UNION ALL SELECT 'analyzed ' || statistics_name FROM pg_stats_ext
ORDER BY 1;
SELECT format('SELECT %L || count(*) || '' '' || coalesce(md5(string_agg(t::text, chr(10) ORDER BY t::text COLLATE "C")), '''') FROM ONLY %s t', 'rows of ' || oid::regclass || ': ', oid::regclass)
FROM pg_class WHERE (relkind = 'r' OR relkind = 'm' AND relispopulated) AND oid >= 16384 ORDER BY relname
\gexec
`

// numbered matches generated names that contain an OID, and column versions.
var numbered = regexp.MustCompile(`((?:pg_toast|RI_ConstraintTrigger_[ac]|pg_temp|pg_toast_temp)_|pg_attver=)\d+`)

// administrator matches the administrator's password, which differs on each
// server.
var administrator = regexp.MustCompile(`("rolname": "boss".*"rolpassword": )"[^"]*"`)

// replaced matches the databases that restores have set aside.
var replaced = regexp.MustCompile(`_before_\d|svd_restore_`)

// pgAll returns everything in a server's catalogs about the server and the
// named databases.
func pgAll(db *dbtest.DB, databases ...string) string {
	var all []string
	for _, name := range append([]string{"postgres"}, databases...) {
		script := "SET search_path = pg_catalog;" + pgCatalogs
		if name != "postgres" {
			script += pgDefinitions
		}
		text := db.Must(script, "psql", "-X", "-q", "-At", "-v", "ON_ERROR_STOP=1", "-d", "dbname='"+name+"'")
		text = administrator.ReplaceAllString(numbered.ReplaceAllString(text, "${1}N"), "$1 its own")
		for line := range strings.Lines(text) {
			if !replaced.MatchString(line) {
				all = append(all, name+": "+strings.TrimSpace(line))
			}
		}
	}
	slices.Sort(all)
	return strings.Join(all, "\n")
}

// same checks that want and got contain the same lines.
func same(t testing.TB, what, want, got string) {
	t.Helper()
	there := map[string]int{}
	for line := range strings.SplitSeq(want, "\n") {
		there[line]++
	}
	for line := range strings.SplitSeq(got, "\n") {
		if there[line]--; there[line] < 0 {
			t.Errorf("%s: there is now\n+ %s", what, line)
		}
	}
	for line, n := range there {
		if n > 0 {
			t.Errorf("%s: there is no longer\n- %s", what, line)
		}
	}
}

// myCatalogs lists the catalog tables of MariaDB and MySQL, each with the
// column that holds the database name.
const myCatalogs = `SCHEMATA SCHEMA_NAME,TABLES TABLE_SCHEMA,COLUMNS TABLE_SCHEMA,STATISTICS TABLE_SCHEMA,KEY_COLUMN_USAGE TABLE_SCHEMA,
REFERENTIAL_CONSTRAINTS CONSTRAINT_SCHEMA,CHECK_CONSTRAINTS CONSTRAINT_SCHEMA,TABLE_CONSTRAINTS TABLE_SCHEMA,PARTITIONS TABLE_SCHEMA,VIEWS TABLE_SCHEMA,
TRIGGERS TRIGGER_SCHEMA,ROUTINES ROUTINE_SCHEMA,PARAMETERS SPECIFIC_SCHEMA,EVENTS EVENT_SCHEMA`

// mysqlCatalogs lists the catalog tables that only MySQL has.
const mysqlCatalogs = `,SCHEMATA_EXTENSIONS SCHEMA_NAME,TABLES_EXTENSIONS TABLE_SCHEMA,COLUMNS_EXTENSIONS TABLE_SCHEMA,TABLE_CONSTRAINTS_EXTENSIONS CONSTRAINT_SCHEMA,
ST_GEOMETRY_COLUMNS TABLE_SCHEMA,VIEW_TABLE_USAGE TABLE_SCHEMA`

// myAll returns everything in a MariaDB server's catalogs about the server and
// the named databases, plus checksums of all rows.
func myAll(db *dbtest.DB, databases ...string) string {
	return mySaid(db, databases, myCatalogs, map[string]string{
		"global_priv": "Host, User, JSON_REMOVE(Priv, '$.password_last_changed')", "db": "*", "columns_priv": "Host, Db, User, Table_name, Column_name, Column_priv",
		"tables_priv": "Host, Db, User, Table_name, Table_priv, Column_priv", "procs_priv": "Host, Db, User, Routine_name, Routine_type, Proc_priv", "proxies_priv": "Host, User, Proxied_host, Proxied_user", "roles_mapping": "*",
	})
}

// mysqlAll is myAll for MySQL. Administrators differ between servers, because
// the same password is never stored the same way twice.
func mysqlAll(db *dbtest.DB, databases ...string) string {
	grants := map[string]string{
		"db": "*", "columns_priv": "Host, Db, User, Table_name, Column_name, Column_priv", "tables_priv": "Host, Db, User, Table_name, Table_priv, Column_priv",
		"procs_priv": "Host, Db, User, Routine_name, Routine_type, Proc_priv", "proxies_priv": "Host, User, Proxied_host, Proxied_user, With_grant", "role_edges": "*", "default_roles": "*", "global_grants": "*",
	}
	columns := db.Must("SET group_concat_max_len = 1000000; SELECT GROUP_CONCAT(COLUMN_NAME ORDER BY ORDINAL_POSITION) FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = 'mysql' AND TABLE_NAME = 'user' AND COLUMN_NAME NOT IN ('password_last_changed', 'authentication_string')",
		db.Client, "-uroot", "-BN")
	grants["user"] = columns + ", IF(User IN ('root', 'boss'), 'its own', HEX(authentication_string))"
	histograms := db.Must("SELECT SCHEMA_NAME, TABLE_NAME, COLUMN_NAME, JSON_REMOVE(HISTOGRAM, '$.\"last-updated\"') FROM information_schema.COLUMN_STATISTICS WHERE SCHEMA_NAME IN ('"+strings.Join(databases, "', '")+"') ORDER BY 1, 2, 3", db.Client, "-uroot", "-BN", "--raw")
	return mySaid(db, databases, myCatalogs+mysqlCatalogs, grants) + "\n" + histograms
}

// mySaid queries the catalogs and the account and grant tables, and computes
// table checksums.
func mySaid(db *dbtest.DB, databases []string, catalogs string, grants map[string]string) string {
	run := func(sql string) string {
		// Without this, MySQL may report an auto-increment value that is a day
		// old.
		return db.Must("/*!80000 SET SESSION information_schema_stats_expiry = 0 */;\n"+sql, db.Client, "-uroot", "-BN", "--raw", "--default-character-set=utf8mb4")
	}
	names := "('" + strings.Join(databases, "', '") + "')"
	var sql strings.Builder
	for c := range strings.SplitSeq(strings.ReplaceAll(catalogs, "\n", ""), ",") {
		table, of, _ := strings.Cut(c, " ")
		// Ignore sizes and timestamps.
		columns := run("SET group_concat_max_len = 1000000; SELECT GROUP_CONCAT(COLUMN_NAME ORDER BY ORDINAL_POSITION) FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = 'information_schema' AND TABLE_NAME = '" + table +
			"' AND COLUMN_NAME NOT REGEXP '^(VERSION|TABLE_ROWS|.*LENGTH|DATA_FREE|CARDINALITY|.*_TIME|CREATED|LAST_.*|CHECKSUM)$'")
		sql.WriteString("SELECT '" + table + "', " + columns + " FROM information_schema." + table + " WHERE " + of + " IN " + names + " ORDER BY " + columns + ";\n")
	}
	for table, left := range grants {
		sql.WriteString("SELECT '" + table + "', t.* FROM (SELECT " + left + " FROM mysql." + table + ") t ORDER BY 1, 2, 3;\n")
	}
	for line := range strings.Lines(run("SELECT TABLE_TYPE, CONCAT('`', TABLE_SCHEMA, '`.`', REPLACE(TABLE_NAME, '`', '``'), '`') FROM information_schema.TABLES WHERE TABLE_TYPE <> 'VIEW' AND TABLE_SCHEMA IN " + names)) {
		kind, table, _ := strings.Cut(strings.TrimSpace(line), "\t")
		switch kind {
		case "SEQUENCE":
			sql.WriteString("SELECT '" + kind + "', t.* FROM " + table + " t;\n")
		case "SYSTEM VERSIONED":
			sql.WriteString("SELECT '" + kind + "', t.*, ROW_START, ROW_END FROM " + table + " FOR SYSTEM_TIME ALL t ORDER BY ROW_START;\n")
		default:
			if strings.HasSuffix(table, ".`lists`") {
				// The checksum of a table with a multi-valued index is not
				// reproducible.
				sql.WriteString("SELECT 'rows of " + table + "', t.* FROM " + table + " t;\n")
				continue
			}
			sql.WriteString("CHECKSUM TABLE " + table + " EXTENDED;\n")
		}
	}
	lines := strings.Split(run(sql.String()), "\n")
	slices.Sort(lines)
	return strings.Join(slices.DeleteFunc(lines, replaced.MatchString), "\n")
}
