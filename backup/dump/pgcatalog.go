package dump

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/backup"
)

// pgStableSettings sets up the session so that values are always formatted the same
// way.
const pgStableSettings = `SET search_path = pg_catalog; SET TIME ZONE 0; SET datestyle = 'ISO, YMD'; SET intervalstyle = 'postgres';
SET bytea_output = 'hex'; SET extra_float_digits = 1; SET lc_monetary = 'C'; SET row_security = off;
`

// pgBegin starts a transaction and prints the name of its snapshot.
const pgBegin = pgStableSettings + `BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;
SELECT pg_export_snapshot();`

// pgUserObjects returns a condition that excludes objects of the server or of an
// extension. CREATE EXTENSION recreates those, and their rows may differ
// between versions.
func pgUserObjects(class, oid, namespace string) string {
	return fmt.Sprintf(`%[3]s IN (SELECT oid FROM pg_namespace WHERE nspname <> 'information_schema' AND nspname !~ '^pg_')
	AND NOT EXISTS (SELECT 1 FROM pg_depend e WHERE e.classid = '%[1]s'::regclass AND e.objid = %[2]s AND e.deptype = 'e')`, class, oid, namespace)
}

// pgPublications is the part of pgObjects that requires PostgreSQL 10 or later.
const pgPublications = `
	UNION ALL SELECT 'publications' FROM pg_publication`

// pgObjects counts a database's objects other than tables.
var pgObjects = `SELECT coalesce(json_object_agg(kind, n), '{}') FROM (SELECT kind, count(*) AS n FROM (
	SELECT CASE relkind WHEN 'v' THEN 'views' WHEN 'S' THEN 'sequences' WHEN 'f' THEN 'foreign tables' WHEN 'p' THEN 'partitioned tables' WHEN 'c' THEN 'composite types'
		WHEN 'm' THEN CASE WHEN relispopulated THEN 'materialized views' ELSE 'materialized views without data' END END AS kind
		FROM pg_class c WHERE relkind IN ('v', 'S', 'f', 'p', 'c', 'm') AND relpersistence <> 't' AND ` + pgUserObjects("pg_class", "c.oid", "relnamespace") + `
	UNION ALL SELECT 'indexes' FROM pg_index i JOIN pg_class c ON c.oid = indexrelid WHERE indisvalid AND relpersistence <> 't' AND ` + pgUserObjects("pg_class", "indrelid", "relnamespace") + `
	UNION ALL SELECT 'functions' FROM pg_proc p WHERE ` + pgUserObjects("pg_proc", "p.oid", "pronamespace") + `
	UNION ALL SELECT 'types' FROM pg_type t WHERE typtype IN ('e', 'd', 'r') AND ` + pgUserObjects("pg_type", "t.oid", "typnamespace") + `
	UNION ALL SELECT 'constraints' FROM pg_constraint k WHERE contype IN ('c', 'f', 'p', 'u', 'x') AND conrelid <> 0 AND ` + pgUserObjects("pg_class", "conrelid", "connamespace") + `
	UNION ALL SELECT 'triggers' FROM pg_trigger JOIN pg_class c ON c.oid = tgrelid WHERE NOT tgisinternal AND ` + pgUserObjects("pg_class", "tgrelid", "relnamespace") + `
	UNION ALL SELECT 'policies' FROM pg_policy
	UNION ALL SELECT 'extensions' FROM pg_extension
	UNION ALL SELECT 'event triggers' FROM pg_event_trigger` + pgPublications + `
	UNION ALL SELECT 'schemas' FROM pg_namespace n WHERE ` + pgUserObjects("pg_namespace", "n.oid", "n.oid") + `
	UNION ALL SELECT 'large objects' FROM pg_largeobject_metadata
) all_kinds GROUP BY kind) counted;`

const (
	// Tables of up to sampleAll rows are compared in full. In larger tables
	// with a numeric key, sampleEnd rows at each end are compared.
	sampleAll = 10_000
	sampleEnd = 500
)

// pgTables generates one statement per table that counts its rows and computes
// the checksum of a sample.
var pgTables = fmt.Sprintf(`SELECT format('SELECT json_build_object(''name'', %%L, ''rows'', n, ''sum'', coalesce(CASE WHEN n <= %[1]d THEN (SELECT sum(%[3]s) FROM ONLY %%s "svd-row")%%s END::text, '''')) FROM (SELECT count(*) AS n FROM ONLY %%s) c;',
	name, whole, CASE WHEN key IS NOT NULL THEN format(' ELSE (SELECT sum(%[3]s) FROM ((SELECT * FROM ONLY %%1$s ORDER BY %%2$I LIMIT %[2]d) UNION ALL (SELECT * FROM ONLY %%1$s ORDER BY %%2$I DESC LIMIT %[2]d)) "svd-row")', whole, key) ELSE '' END, whole)
FROM (SELECT nspname || '.' || relname AS name, format('%%I.%%I', nspname, relname) AS whole,
	(SELECT attname FROM pg_index i JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = i.indkey[0]
		WHERE i.indrelid = c.oid AND indisprimary AND indnatts = 1 AND atttypid IN ('int2'::regtype, 'int4'::regtype, 'int8'::regtype, 'uuid'::regtype)) AS key
	FROM pg_class c JOIN pg_namespace s ON s.oid = relnamespace
	WHERE relkind = 'r' AND relpersistence <> 't' AND %[4]s) t ORDER BY name;`,
	sampleAll, sampleEnd, `(''x'' || left(md5("svd-row"::text), 15))::bit(60)::bigint`, pgUserObjects("pg_class", "c.oid", "relnamespace"))

// empty reports whether the database has only what a new database has.
func (f found) empty() bool {
	n := int64(len(f.tables))
	for kind, count := range f.objects {
		if kind != "extensions" && kind != "schemas" {
			n += count
		}
	}
	return n == 0 && f.objects["schemas"] <= 1 && f.objects["extensions"] <= 1
}

// pgCount counts the objects of the session's database. It counts rows only if
// rows is set, because that reads all of them.
func pgCount(ctx context.Context, s *session, version string, rows bool) (f found, err error) {
	query := pgObjects
	if strings.HasPrefix(version, "9.") {
		query = strings.Replace(query, pgPublications, "", 1)
	}
	objects, err := s.one(ctx, query)
	if err == nil {
		err = json.Unmarshal([]byte(objects), &f.objects)
	}
	if err != nil {
		return f, fmt.Errorf("count objects: %w", err)
	}
	counts, err := s.ask(ctx, pgTables)
	if err != nil {
		return f, fmt.Errorf("list tables: %w", err)
	}
	if !rows {
		f.tables = make([]backup.Table, len(counts))
		return f, nil
	}
	// Names may contain newlines, so a statement may span several lines.
	lines, err := s.ask(ctx, strings.Join(counts, "\n"))
	if err != nil {
		return f, fmt.Errorf("count rows: %w", err)
	}
	if f.tables, err = decode[backup.Table](lines); err != nil {
		return f, fmt.Errorf("count rows: %w", err)
	}
	return f, nil
}

// pgFacts queries the properties of a database that pg_dump does not include.
const pgFacts = `SELECT json_build_object('row', row_to_json(d), 'encoding', pg_encoding_to_char(encoding), 'owner', pg_get_userbyid(datdba),
	'comment', shobj_description(d.oid, 'pg_database'), 'tablespace', (SELECT spcname FROM pg_tablespace t WHERE t.oid = dattablespace),
	'tablespaces', (SELECT json_agg(DISTINCT spcname) FROM pg_class c JOIN pg_tablespace t ON t.oid IN (c.reltablespace, dattablespace) WHERE spcname !~ '^pg_'),
	'extensions', (SELECT json_agg(json_build_object('name', extname, 'version', extversion, 'schema', nspname)) FROM pg_extension JOIN pg_namespace n ON n.oid = extnamespace),
	'replica', pg_is_in_recovery(),
	'grants', (SELECT json_agg(json_build_object('to', CASE WHEN grantee = 0 THEN '' ELSE pg_get_userbyid(grantee) END, 'by', pg_get_userbyid(grantor),
		'what', privilege_type, 'option', is_grantable) ORDER BY grantor <> datdba) FROM aclexplode(datacl)),
	'settings', (SELECT json_agg(json_build_object('role', CASE WHEN setrole = 0 THEN '' ELSE pg_get_userbyid(setrole) END, 'config', setconfig)) FROM pg_db_role_setting WHERE setdatabase = d.oid))
FROM pg_database d WHERE datname = current_database();`

// pgDatabase is the result of pgFacts.
type pgDatabase struct {
	// Row holds the columns of pg_database, which differ between versions.
	Row struct {
		Collate  string  `json:"datcollate"`
		Ctype    string  `json:"datctype"`
		Provider string  `json:"datlocprovider"`
		ICU      *string `json:"daticulocale"`
		Locale   *string `json:"datlocale"`
		Rules    *string `json:"daticurules"`
		Limit    int     `json:"datconnlimit"`
		Template bool    `json:"datistemplate"`
		ACL      any     `json:"datacl"`
	} `json:"row"`
	Encoding string `json:"encoding"`
	Owner    string `json:"owner"`
	Comment  string `json:"comment"`
	// Tablespace is the database's default tablespace. Tablespaces lists all
	// tablespaces it uses other than the built-in ones.
	Tablespace  string    `json:"tablespace"`
	Tablespaces []string  `json:"tablespaces"`
	Grants      []pgGrant `json:"grants"`
	Settings    []struct {
		Role   string   `json:"role"`
		Config []string `json:"config"`
	} `json:"settings"`
	// Extensions is empty in backups that did not record them.
	Extensions []pgExtension `json:"extensions"`
	// Replica is set if the server was a replica. It is false in backups that did not record it.
	Replica bool `json:"replica"`
}

type pgGrant struct {
	To string `json:"to"`
	// By is the granting role. It defaults to the owner.
	By     string `json:"by"`
	What   string `json:"what"`
	Option bool   `json:"option"`
}

// create returns the statement that creates a database like d.
func (d pgDatabase) create(name string) string {
	s := "CREATE DATABASE " + quoteIdent(name) + " TEMPLATE template0 ENCODING " + quoteText(d.Encoding) +
		" LC_COLLATE " + quoteText(d.Row.Collate) + " LC_CTYPE " + quoteText(d.Row.Ctype)
	locale := d.Row.Locale
	if locale == nil {
		locale = d.Row.ICU
	}
	switch d.Row.Provider {
	case "i":
		s += " LOCALE_PROVIDER icu"
		if locale != nil {
			s += " ICU_LOCALE " + quoteText(*locale)
		}
		if d.Row.Rules != nil {
			s += " ICU_RULES " + quoteText(*d.Row.Rules)
		}
	case "b":
		s += " LOCALE_PROVIDER builtin"
		if locale != nil {
			s += " BUILTIN_LOCALE " + quoteText(*locale)
		}
	}
	if slices.Contains(d.Tablespaces, d.Tablespace) {
		s += " TABLESPACE " + quoteIdent(d.Tablespace)
	}
	return s + ";"
}

// properties returns the statements that set a database's owner, grants,
// limits, comment and settings.
func (d pgDatabase) properties(name string) string {
	var b strings.Builder
	name = quoteIdent(name)
	fmt.Fprintf(&b, "ALTER DATABASE %s OWNER TO %s;\n", name, quoteIdent(d.Owner))
	if d.Row.Limit != -1 {
		fmt.Fprintf(&b, "ALTER DATABASE %s CONNECTION LIMIT %d;\n", name, d.Row.Limit)
	}
	if d.Comment != "" {
		fmt.Fprintf(&b, "COMMENT ON DATABASE %s IS %s;\n", name, quoteText(d.Comment))
	}
	if d.Row.ACL != nil {
		// Revoke the default privileges first.
		fmt.Fprintf(&b, "REVOKE ALL ON DATABASE %s FROM PUBLIC, %s;\n", name, quoteIdent(d.Owner))
		for _, g := range d.Grants {
			to := "PUBLIC"
			if g.To != "" {
				to = quoteIdent(g.To)
			}
			if !pgPrivilege(g.What) {
				continue
			}
			grant := fmt.Sprintf("GRANT %s ON DATABASE %s TO %s", g.What, name, to)
			if g.Option {
				grant += " WITH GRANT OPTION"
			}
			if g.By != "" && g.By != d.Owner {
				grant = "SET ROLE " + quoteIdent(g.By) + ";\n" + grant + ";\nRESET ROLE"
			}
			b.WriteString(grant + ";\n")
		}
	}
	if d.Row.Template {
		fmt.Fprintf(&b, "ALTER DATABASE %s IS_TEMPLATE true;\n", name)
	}
	for _, s := range d.Settings {
		whose := "ALTER DATABASE " + name
		if s.Role != "" {
			whose = "ALTER ROLE " + quoteIdent(s.Role) + " IN DATABASE " + name
		}
		for _, c := range s.Config {
			if set := pgSetting(c); set != "" {
				b.WriteString(whose + set)
			}
		}
	}
	return b.String()
}

func pgPrivilege(name string) bool {
	return name == "CREATE" || name == "CONNECT" || name == "TEMPORARY"
}

// pgLists holds the settings whose value is a list of individually quoted
// names. See GUC_LIST_QUOTE in PostgreSQL's src/bin/pg_dump/dumputils.c.
var pgLists = map[string]bool{
	"local_preload_libraries": true, "search_path": true, "session_preload_libraries": true,
	"shared_preload_libraries": true, "temp_tablespaces": true, "unix_socket_directories": true,
}

// pgSetting returns the SET clause for a "name=value" entry, or "" if the entry
// is malformed. The value is untrusted and is quoted to prevent SQL injection.
func pgSetting(config string) string {
	name, value, ok := strings.Cut(config, "=")
	if !ok {
		return ""
	}
	quoted := quoteText(value)
	if pgLists[strings.ToLower(name)] {
		var parts []string
		for _, p := range splitNames(value) {
			parts = append(parts, quoteText(p))
		}
		if quoted = strings.Join(parts, ", "); quoted == "" {
			quoted = "''"
		}
	}
	return " SET " + quoteIdent(name) + " TO " + quoted + ";\n"
}

// splitNames splits a comma-separated list of optionally double-quoted names,
// like PostgreSQL's SplitGUCList.
func splitNames(list string) []string {
	var names []string
	for list = strings.TrimSpace(list); list != ""; {
		var name strings.Builder
		if list[0] == '"' {
			list = list[1:]
			for {
				text, rest, closed := strings.Cut(list, `"`)
				name.WriteString(text)
				if list = rest; !closed || !strings.HasPrefix(rest, `"`) {
					break
				}
				name.WriteByte('"')
				list = rest[1:]
			}
			// Skip anything between the closing quote and the comma.
			_, list, _ = strings.Cut(list, ",")
		} else {
			var text string
			text, list, _ = strings.Cut(list, ",")
			name.WriteString(strings.TrimSpace(text))
		}
		names = append(names, name.String())
		list = strings.TrimSpace(list)
	}
	return names
}

// pgSubscriptions lists the subscriptions of the current database. A
// subscription holds a replication slot on another server, so a restored copy
// would consume the original's changes.
const pgSubscriptions = `SELECT subname FROM pg_subscription WHERE subdbid = (SELECT oid FROM pg_database WHERE datname = current_database());`

// pgParameters queries the grants on settings, which require PostgreSQL 15 or
// later.
const pgParameters = `
	'parameters', (SELECT json_agg(json_build_object('name', parname, 'to', CASE WHEN grantee = 0 THEN '' ELSE pg_get_userbyid(grantee) END, 'what', privilege_type, 'option', is_grantable))
		FROM pg_parameter_acl, aclexplode(paracl)),`

// pgRolesOf returns the server's roles as JSON, including their stored
// passwords if the account may read them.
func pgRolesOf(ctx context.Context, s *session, f pgServerFacts) ([]byte, error) {
	from := "pg_roles"
	parameters := ""
	if f.Secrets {
		from = "pg_authid"
	}
	if n, err := strconv.Atoi(major(f.Version)); err == nil && n >= 15 {
		parameters = pgParameters
	}
	out, err := s.one(ctx, `SELECT json_build_object('version', current_setting('server_version_num')::int,
	'roles', (SELECT json_agg(json_build_object('row', row_to_json(r), 'config', (SELECT setconfig FROM pg_db_role_setting WHERE setdatabase = 0 AND setrole = r.oid),
		'comment', shobj_description(r.oid, 'pg_authid')) ORDER BY rolname) FROM `+from+` r WHERE rolname !~ '^pg_'),
	'settings', (SELECT setconfig FROM pg_db_role_setting WHERE setdatabase = 0 AND setrole = 0),`+parameters+`
	'members', (SELECT json_agg(json_build_object('role', pg_get_userbyid(roleid), 'member', pg_get_userbyid(member), 'by', pg_get_userbyid(grantor), 'admin', admin_option,
		'inherit', to_json(m) -> 'inherit_option', 'set', to_json(m) -> 'set_option') ORDER BY admin_option DESC) FROM pg_auth_members m));`)
	if err != nil {
		return nil, fmt.Errorf("list roles: %w", err)
	}
	return []byte(out), nil
}

// pgRoles is the result of pgRolesOf.
type pgRoles struct {
	Roles []struct {
		Row struct {
			Name        string  `json:"rolname"`
			Super       bool    `json:"rolsuper"`
			Inherit     bool    `json:"rolinherit"`
			CreateRole  bool    `json:"rolcreaterole"`
			CreateDB    bool    `json:"rolcreatedb"`
			Login       bool    `json:"rolcanlogin"`
			Replication bool    `json:"rolreplication"`
			Limit       int     `json:"rolconnlimit"`
			Password    *string `json:"rolpassword"`
			Until       *string `json:"rolvaliduntil"`
			BypassRLS   bool    `json:"rolbypassrls"`
		} `json:"row"`
		Config  []string `json:"config"`
		Comment string   `json:"comment"`
	} `json:"roles"`
	Members []pgMember `json:"members"`
	// Settings apply to all roles in all databases.
	Settings []string `json:"settings"`
	// Parameters are settings that roles may change.
	Parameters []struct {
		pgGrant
		Name string `json:"name"`
	} `json:"parameters"`
}

type pgMember struct {
	Role   string `json:"role"`
	Member string `json:"member"`
	By     string `json:"by"`
	Admin  bool   `json:"admin"`
	// Inherit and Set are nil before PostgreSQL 16.
	Inherit *bool `json:"inherit"`
	Set     *bool `json:"set"`
}

// grants returns alternative statements that create the membership, the most
// exact first. The second omits options that older servers lack or the account
// may not use.
func (m pgMember) grants() []string {
	plain := "GRANT " + quoteIdent(m.Role) + " TO " + quoteIdent(m.Member)
	exact := plain
	if m.Inherit != nil && m.Set != nil {
		exact += fmt.Sprintf(" WITH ADMIN %t, INHERIT %t, SET %t", m.Admin, *m.Inherit, *m.Set)
	} else if m.Admin {
		exact += " WITH ADMIN OPTION"
	}
	if m.Admin {
		plain += " WITH ADMIN OPTION"
	}
	if m.By != "" {
		exact += " GRANTED BY " + quoteIdent(m.By)
	}
	return []string{exact, plain}
}

// attributes returns the attributes of role i in CREATE ROLE syntax.
func (r pgRoles) attributes(i int) string {
	row := r.Roles[i].Row
	var b strings.Builder
	for _, a := range []struct {
		name string
		has  bool
	}{
		{"SUPERUSER", row.Super}, {"INHERIT", row.Inherit}, {"CREATEROLE", row.CreateRole}, {"CREATEDB", row.CreateDB},
		{"LOGIN", row.Login}, {"REPLICATION", row.Replication}, {"BYPASSRLS", row.BypassRLS},
	} {
		b.WriteString(" ")
		if !a.has {
			b.WriteString("NO")
		}
		b.WriteString(a.name)
	}
	b.WriteString(" CONNECTION LIMIT " + strconv.Itoa(row.Limit))
	if row.Until != nil {
		b.WriteString(" VALID UNTIL " + quoteText(*row.Until))
	}
	return b.String()
}
