package dump

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// This file handles MySQL objects that do not move with their tables, and
// objects that belong to no database.

// myAccount is a server account or role.
type myAccount struct {
	// Name is quoted for use in SQL.
	Name   string   `json:"name"`
	Create string   `json:"create"`
	Grants []string `json:"grants"`
}

// myShow is like myAsk but escapes special characters in the output, so that
// SHOW prints each statement on one line, whatever names it contains.
var myShow = strings.Replace(myAsk, " --raw", "", 1)

// unescapeField unescapes a field printed by myShow.
func unescapeField(field string) string {
	return strings.NewReplacer(`\\`, `\`, `\n`, "\n", `\t`, "\t", `\0`, "\x00").Replace(field)
}

// accountNames lists the account names, quoted for SQL. MariaDB roles have no
// host.
func accountNames(ctx context.Context, s *session) (names []string, mariadb bool, err error) {
	role, err := s.one(ctx, "SELECT COUNT(*) FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = 'mysql' AND TABLE_NAME = 'user' AND COLUMN_NAME = 'is_role';")
	if err != nil {
		return nil, false, err
	}
	mariadb = role == "1"
	is := "'N'"
	if mariadb {
		is = "is_role"
	}
	lines, err := s.ask(ctx, "SELECT User, Host, "+is+" FROM mysql.user ORDER BY 3 DESC, 1, 2;")
	for _, line := range lines {
		f := strings.Split(line, "\t")
		if len(f) != 3 {
			return nil, false, fmt.Errorf("unexpected response from the database: %q", line)
		}
		name := quoteMy(unescapeField(f[0])) + "@" + quoteMy(unescapeField(f[1]))
		if f[2] == "Y" {
			name = quoteName(unescapeField(f[0]))
		}
		names = append(names, name)
	}
	return names, mariadb, err
}

// withShowSession calls f with a myShow session in the given database and returns its
// result.
func withShowSession[T any](ctx context.Context, t tools, database string, f func(context.Context, *session) (T, error)) (T, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := t.open(ctx, myShow, database)
	defer s.close()
	return f(ctx, s)
}

// accounts returns the server's accounts with their stored passwords and
// grants.
func accounts(ctx context.Context, s *session) ([]myAccount, error) {
	names, mariadb, err := accountNames(ctx, s)
	if err != nil {
		return nil, err
	}
	version, err := s.one(ctx, "SELECT VERSION();")
	if err == nil && !mariadb && !strings.HasPrefix(version, "5.") {
		// Stored passwords may contain arbitrary bytes.
		_, err = s.ask(ctx, "SET SESSION print_identified_with_as_hex = ON;")
	}
	if err != nil {
		return nil, err
	}
	all := make([]myAccount, 0, len(names))
	for _, name := range names {
		a := myAccount{Name: name, Create: "CREATE ROLE IF NOT EXISTS " + name}
		if !strings.HasPrefix(name, "`") {
			create, err := s.one(ctx, "SHOW CREATE USER "+name+";")
			if err != nil {
				return nil, err
			}
			a.Create = strings.Replace(unescapeField(create), "CREATE USER ", "CREATE USER IF NOT EXISTS ", 1)
		}
		grants, err := s.ask(ctx, "SHOW GRANTS FOR "+name+";")
		if err != nil {
			return nil, err
		}
		for _, g := range grants {
			a.Grants = append(a.Grants, unescapeField(g))
		}
		all = append(all, a)
	}
	return all, nil
}

// mySecondaryPasswords lists the accounts that retain a secondary password, which no
// statement shows. MariaDB and older MySQL versions have none and treat this
// query as a comment.
const mySecondaryPasswords = "/*!80014 SELECT CONCAT(User, '@', Host) FROM mysql.user WHERE JSON_CONTAINS_PATH(User_attributes, 'one', '$.additional_password') */;"

// myViews holds the views of a database.
type myViews struct {
	names []string
	// make holds the statements that recreate the views. broken names the views
	// that refer to missing objects and cannot be recreated.
	make, broken []string
}

// views returns the views of the session's database.
func views(ctx context.Context, s *session) (v myViews, err error) {
	names, err := s.ask(ctx, myStableSettings+" SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_TYPE = 'VIEW' AND TABLE_SCHEMA = DATABASE() ORDER BY TABLE_NAME;")
	if err != nil {
		return v, err
	}
	for _, name := range names {
		name = unescapeField(name)
		v.names = append(v.names, name)
		state, err := s.ask(ctx, "CHECK TABLE "+quoteName(name)+";")
		if err != nil {
			return v, err
		}
		if len(state) != 1 || !strings.HasSuffix(state[0], "\tOK") {
			v.broken = append(v.broken, name)
			continue
		}
		line, err := s.one(ctx, "SHOW CREATE VIEW "+quoteName(name)+";")
		if err != nil {
			return v, err
		}
		f := strings.Split(line, "\t")
		if len(f) != 4 {
			return v, fmt.Errorf("unexpected response from the database: %q", line)
		}
		text := strings.ReplaceAll(quoteMy(strings.Replace(unescapeField(f[1]), "CREATE ", "CREATE OR REPLACE ", 1)), "\n", `\n`)
		v.make = append(v.make, "SET NAMES utf8mb4; SET sql_mode = ''; PREPARE svd FROM "+text+
			"; SET character_set_client = "+quoteMy(f[2])+", collation_connection = "+quoteMy(f[3])+"; EXECUTE svd")
	}
	return v, nil
}

// statement is an idempotent statement to run in a database.
type statement struct{ database, sql string }

func statementsIn(database string, statements []string) []statement {
	all := make([]statement, len(statements))
	for i, s := range statements {
		all[i] = statement{database, s}
	}
	return all
}

// runAll runs statements that may depend on each other, finding an order that
// works. It returns the statements that still fail, and the last error.
func runAll(ctx context.Context, m *mysql, all []statement) (failed []statement, err error) {
	if len(all) == 0 {
		return nil, nil
	}
	var whole strings.Builder
	for _, d := range all {
		if d.database != "" {
			whole.WriteString("USE " + quoteName(d.database) + ";\n")
		}
		whole.WriteString(d.sql + ";\n")
	}
	if _, err := m.sql(ctx, "", whole.String()); err == nil {
		return nil, nil
	}
	for {
		failed = nil
		for _, d := range all {
			if _, why := m.sql(ctx, d.database, d.sql+";\n"); why != nil {
				failed, err = append(failed, d), withoutStatement(why)
			}
		}
		if len(failed) == 0 {
			return nil, nil
		}
		if len(failed) == len(all) || ctx.Err() != nil {
			return failed, err
		}
		all = failed
	}
}

// withoutStatement strips from err the statement that the client echoes, which
// may contain a password hash.
func withoutStatement(err error) error {
	tool, ok := errors.AsType[*ToolError](err)
	if !ok {
		return err
	}
	const begin = "ERROR "
	_, output, found := cutLast(tool.Words, begin)
	if !found {
		return &ToolError{Code: tool.Code}
	}
	output, _, _ = strings.Cut(output, " near '")
	return &ToolError{tool.Code, begin + output}
}

// makeAccounts creates the accounts that the server lacks. Their grants are
// applied later, once the objects they name exist.
func makeAccounts(ctx context.Context, m *mysql, r io.Reader) (notes []string, err error) {
	var all []myAccount
	if err := readJSON(serverMember, r, &all); err != nil || len(all) == 0 {
		return nil, err
	}
	there, err := withShowSession(ctx, m.tools, "", func(ctx context.Context, s *session) ([]string, error) {
		names, _, err := accountNames(ctx, s)
		return names, err
	})
	if err != nil {
		return []string{fmt.Sprintf("accounts were not restored: %v", err)}, nil
	}
	var create []statement
	m.grants, m.former = nil, nil
	for _, a := range all {
		if slices.Contains(there, a.Name) {
			m.former = append(m.former, a.Grants...)
			continue
		}
		if m.NoPasswords {
			notes = append(notes, "account "+a.Name+" was not created")
			continue
		}
		create = append(create, statement{"", a.Create})
		m.grants = append(m.grants, statementsIn("", a.Grants)...)
	}
	failed, err := runAll(ctx, m, create)
	if len(failed) > 0 {
		notes = append(notes, fmt.Sprintf("some accounts were not restored (%d): %v", len(failed), err))
	}
	return notes, nil
}

// giveGrants applies the pending grants.
func giveGrants(ctx context.Context, m *mysql) (notes []string) {
	failed, err := runAll(ctx, m, m.grants)
	if len(failed) > 0 {
		notes = append(notes, fmt.Sprintf("some grants were not restored (%d): %v", len(failed), err))
	}
	m.grants = nil
	return notes
}

// myCode holds the objects of a database that cannot move with its tables.
type myCode struct {
	tables []string
	// drop removes the objects. text and views recreate them.
	drop, text string
	views      myViews
	// routines holds the kind and name of each routine. grants restores the
	// privileges on them, which are lost when a routine is dropped.
	routines [][2]string
	grants   []myRoutineGrant
}

type myRoutineGrant struct {
	routine [2]string
	sql     string
}

// myCodeDump prints the triggers, routines and events of database $1. The other
// arguments exclude its views, because mysqldump reads them anyway and fails on
// a broken one.
const myCodeDump = myEnv + guard + myMore + `
db=$1; shift
guard $dump` + myLogin + `--single-transaction --no-data --no-create-info --triggers --routines --events --no-tablespaces --default-character-set=utf8mb4 $more "$@" -- "$db"`

func (m *mysql) code(ctx context.Context, database string) (c myCode, err error) {
	db := quoteMy(database)
	out, err := m.sql(ctx, "", `SELECT JSON_ARRAY(TABLE_TYPE, TABLE_NAME) FROM information_schema.TABLES WHERE TABLE_SCHEMA = `+db+`
UNION ALL SELECT JSON_ARRAY('TRIGGER', TRIGGER_NAME) FROM information_schema.TRIGGERS WHERE TRIGGER_SCHEMA = `+db+`
UNION ALL SELECT JSON_ARRAY(ROUTINE_TYPE, ROUTINE_NAME) FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = `+db+`
UNION ALL SELECT JSON_ARRAY('EVENT', EVENT_NAME) FROM information_schema.EVENTS WHERE EVENT_SCHEMA = `+db+`;`)
	if err != nil {
		return c, fmt.Errorf("inspect database %s: %w", database, err)
	}
	objects, err := decode[[2]string](slices.Collect(strings.Lines(out)))
	if err != nil {
		return c, fmt.Errorf("inspect database %s: %w", database, err)
	}
	var drop strings.Builder
	others, dump := false, []string{database}
	for _, o := range objects {
		switch o[0] {
		case "VIEW":
			dump = append(dump, "--ignore-table="+database+"."+o[1])
		case "TRIGGER", "EVENT":
			others = true
		case "PROCEDURE", "FUNCTION", "PACKAGE", "PACKAGE BODY":
			others = true
			c.routines = append(c.routines, o)
		default:
			c.tables = append(c.tables, o[1])
			continue
		}
		fmt.Fprintf(&drop, "%sDROP %s IF EXISTS %s.%s;\n", mysqlModeFor(o[0]), o[0], quoteName(database), quoteName(o[1]))
	}
	c.drop = drop.String()
	if others {
		if c.text, err = m.read(ctx, myCodeDump, dump...); err != nil {
			return c, fmt.Errorf("read the triggers, routines and events of %s: %w", database, err)
		}
	}
	if len(c.routines) > 0 {
		if c.grants, err = routineGrants(ctx, m, database); err != nil {
			return c, fmt.Errorf("read the grants on the routines of %s: %w", database, err)
		}
	}
	if c.views, err = withShowSession(ctx, m.tools, database, views); err != nil {
		return c, fmt.Errorf("read the views of %s: %w", database, err)
	}
	return c, nil
}

// mysqlModeFor returns a statement that sets the SQL mode needed for a kind of
// object.
func mysqlModeFor(kind string) string {
	if strings.HasPrefix(kind, "PACKAGE") {
		return "SET sql_mode = ORACLE; "
	}
	return "SET sql_mode = DEFAULT; "
}

func routineGrants(ctx context.Context, m *mysql, database string) ([]myRoutineGrant, error) {
	out, err := m.sql(ctx, "", "SELECT JSON_ARRAY(User, Host, Routine_type, Routine_name, Proc_priv) FROM mysql.procs_priv WHERE Db = "+quoteMy(database)+";")
	if err != nil {
		return nil, err
	}
	rows, err := decode[[5]string](slices.Collect(strings.Lines(out)))
	if err != nil {
		return nil, err
	}
	var all []myRoutineGrant
	for _, r := range rows {
		whose := quoteMy(r[0]) + "@" + quoteMy(r[1])
		if r[1] == "" {
			whose = quoteName(r[0])
		}
		if strings.Contains(r[4], "Grant") {
			whose += " WITH GRANT OPTION"
		}
		what := slices.DeleteFunc(strings.Split(r[4], ","), func(s string) bool { return s == "Grant" })
		if len(what) == 0 {
			what = []string{"USAGE"}
		}
		all = append(all, myRoutineGrant{
			routine: [2]string{r[2], r[3]},
			sql:     fmt.Sprintf("%sGRANT %s ON %s TO %s", mysqlModeFor(r[2]), strings.Join(what, ", "), routineIn(database, [2]string{r[2], r[3]}), whose),
		})
	}
	return all, nil
}

// routineIn formats the kind and name of a routine for GRANT.
func routineIn(database string, routine [2]string) string {
	return routine[0] + " " + quoteName(database) + "." + quoteName(routine[1])
}

// regrant preserves the privileges on the routines of a database that are
// recreated. Routines that did not exist before get the grants from the dump.
func regrant(m *mysql, database string, was, now myCode) {
	for _, g := range was.grants {
		if slices.Contains(now.routines, g.routine) {
			m.grants = append(m.grants, statement{"", g.sql})
		}
	}
	for _, r := range now.routines {
		if slices.Contains(was.routines, r) {
			continue
		}
		for _, g := range m.former {
			if _, what, _ := strings.Cut(g, " ON "); strings.HasPrefix(what, routineIn(database, r)+" TO ") {
				m.grants = append(m.grants, statement{"", mysqlModeFor(r[0]) + g})
			}
		}
	}
}

func (m *mysql) makeCode(ctx context.Context, database string, c myCode) error {
	if c.text == "" {
		return nil
	}
	_, err := m.sql(ctx, database, c.text+"\n")
	return err
}

// myReferences returns a query that generates statements to point foreign keys
// in other databases at the restored database. A foreign key follows the table
// it references, which has moved to the old database.
func myReferences(old, inUse string) string {
	const name = "CONCAT('`', REPLACE(%s, '`', '``'), '`')"
	quoted := func(column string) string { return fmt.Sprintf(name, column) }
	list := func(column string) string {
		return "GROUP_CONCAT(" + quoted(column) + " ORDER BY k.ORDINAL_POSITION)"
	}
	table := quoted("k.TABLE_SCHEMA") + ", '.', " + quoted("k.TABLE_NAME")
	return `SET SESSION group_concat_max_len = 1048576;
SELECT JSON_QUOTE(CONCAT('SET foreign_key_checks = 0; ALTER TABLE ', ` + table + `, ' DROP FOREIGN KEY ', ` + quoted("k.CONSTRAINT_NAME") + `, '; ALTER TABLE ', ` + table + `,
	' ADD CONSTRAINT ', ` + quoted("k.CONSTRAINT_NAME") + `, ' FOREIGN KEY (', ` + list("k.COLUMN_NAME") + `, ') REFERENCES ', ` + quoteMy(quoteName(inUse)) + `, '.', ` + quoted("k.REFERENCED_TABLE_NAME") + `,
	' (', ` + list("k.REFERENCED_COLUMN_NAME") + `, ') ON DELETE ', r.DELETE_RULE, ' ON UPDATE ', r.UPDATE_RULE, ';\n'))
FROM information_schema.KEY_COLUMN_USAGE k JOIN information_schema.REFERENTIAL_CONSTRAINTS r
	ON r.CONSTRAINT_SCHEMA = k.CONSTRAINT_SCHEMA AND r.TABLE_NAME = k.TABLE_NAME AND r.CONSTRAINT_NAME = k.CONSTRAINT_NAME
WHERE k.REFERENCED_TABLE_SCHEMA = ` + quoteMy(old) + ` AND k.TABLE_SCHEMA NOT REGEXP '_before_[0-9]+$'
GROUP BY k.TABLE_SCHEMA, k.TABLE_NAME, k.CONSTRAINT_NAME, k.REFERENCED_TABLE_NAME, r.DELETE_RULE, r.UPDATE_RULE;`
}
