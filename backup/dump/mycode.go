package dump

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// This file handles MySQL objects that do not move with their tables.

// myShow is like myAsk but escapes special characters in the output, so that
// SHOW prints each statement on one line, whatever names it contains.
var myShow = strings.Replace(myAsk, " --raw", "", 1)

// unescapeField unescapes a field printed by myShow.
func unescapeField(field string) string {
	return strings.NewReplacer(`\\`, `\`, `\n`, "\n", `\t`, "\t", `\0`, "\x00").Replace(field)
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
				failed = append(failed, d)
				err = withoutStatement(why)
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
	_, output, found := strings.CutLast(tool.Words, begin)
	if !found {
		return &ToolError{Code: tool.Code}
	}
	output, _, _ = strings.Cut(output, " near '")
	return &ToolError{tool.Code, begin + output}
}

// myCode describes a database, with the objects that cannot move with its tables.
type myCode struct {
	// Options holds the options of CREATE DATABASE.
	Options string `json:"options"`
	// Objects holds the kind and name of each object. Tables names the objects that can move.
	Objects [][2]string `json:"objects"`
	Tables  []string    `json:"tables"`
	// Triggers and Routines are confined dumps, which may mix character sets. Routines includes the events.
	Triggers []byte `json:"triggers"`
	Routines []byte `json:"routines"`
	// Views and BrokenViews are as in myViews.
	Views       []string `json:"views"`
	BrokenViews []string `json:"broken_views"`
	// Grants restores the privileges that are lost when a routine is dropped.
	Grants []myRoutineGrant `json:"grants"`
}

type myRoutineGrant struct {
	Routine [2]string `json:"routine"`
	SQL     string    `json:"sql"`
}

func routineKinds() []string { return []string{"PROCEDURE", "FUNCTION", "PACKAGE", "PACKAGE BODY"} }

// names returns the names of the objects of the given kinds.
func (c myCode) names(kinds ...string) (names []string) {
	for _, o := range c.Objects {
		if slices.Contains(kinds, o[0]) {
			names = append(names, o[1])
		}
	}
	return names
}

// drop returns statements that drop the objects of the given kinds from a database.
func (c myCode) drop(database string, kinds ...string) string {
	var sql strings.Builder
	for _, kind := range kinds {
		for _, name := range c.names(kind) {
			fmt.Fprintf(&sql, "%sDROP %s IF EXISTS %s;\n", mysqlModeFor(kind), kind, qualified(database, name))
		}
	}
	return sql.String()
}

func (c myCode) dropRoutines(database string) string {
	return c.drop(database, append(routineKinds(), "EVENT")...)
}

func (c myCode) createTriggers(database string) string {
	return c.drop(database, "TRIGGER") + "USE " + quoteName(database) + ";\n" + string(c.Triggers)
}

func (c myCode) createRoutines(database string) string {
	return c.dropRoutines(database) + "USE " + quoteName(database) + ";\n" + string(c.Routines)
}

// objects returns a myCode with only Objects and Tables.
func (m *mysql) objects(ctx context.Context, database string) (c myCode, err error) {
	db := quoteMy(database)
	c.Objects, err = m.myRows[[2]string](ctx, `SELECT JSON_ARRAY(TABLE_TYPE, TABLE_NAME) FROM information_schema.TABLES WHERE TABLE_SCHEMA = `+db+`
UNION ALL SELECT JSON_ARRAY('TRIGGER', TRIGGER_NAME) FROM information_schema.TRIGGERS WHERE TRIGGER_SCHEMA = `+db+`
UNION ALL SELECT JSON_ARRAY(ROUTINE_TYPE, ROUTINE_NAME) FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = `+db+`
UNION ALL SELECT JSON_ARRAY('EVENT', EVENT_NAME) FROM information_schema.EVENTS WHERE EVENT_SCHEMA = `+db+`;`)
	if err != nil {
		return c, fmt.Errorf("inspect database %s: %w", database, err)
	}
	c.Tables = c.names("BASE TABLE", "SYSTEM VERSIONED", "SEQUENCE")
	return c, nil
}

func (m *mysql) code(ctx context.Context, database string) (c myCode, err error) {
	if c, err = m.objects(ctx, database); err != nil {
		return c, err
	}
	if c.Options, err = m.optionsOf(ctx, database); err != nil {
		return c, err
	}
	if len(c.names("TRIGGER")) > 0 {
		if c.Triggers, err = m.dumpCode(ctx, database, c, "--triggers", "--skip-routines", "--skip-events"); err != nil {
			return c, fmt.Errorf("read the triggers of %s: %w", database, err)
		}
	}
	hasRoutines := len(c.names(routineKinds()...)) > 0
	if hasRoutines || len(c.names("EVENT")) > 0 {
		if c.Routines, err = m.dumpCode(ctx, database, c, "--skip-triggers", "--routines", "--events"); err != nil {
			return c, fmt.Errorf("read the routines and events of %s: %w", database, err)
		}
	}
	if hasRoutines {
		if c.Grants, err = routineGrants(ctx, m, database); err != nil {
			return c, fmt.Errorf("read the grants on the routines of %s: %w", database, err)
		}
	}
	if len(c.names("VIEW")) > 0 {
		v, err := withShowSession(ctx, m.tools, database, views)
		if err != nil {
			return c, fmt.Errorf("read the views of %s: %w", database, err)
		}
		c.Views = v.make
		c.BrokenViews = v.broken
	}
	return c, nil
}

// myCodeDump dumps database $1 without its tables. The other arguments select the objects.
const myCodeDump = myEnv + guard + myMore + `
db=$1; shift
guard $dump` + myLogin + `--single-transaction --no-data --no-create-info --no-tablespaces --default-character-set=utf8mb4 $more "$@" -- "$db"`

func (m *mysql) dumpCode(ctx context.Context, database string, c myCode, options ...string) ([]byte, error) {
	// The tool would fail on a broken view, and would print the values of sequences.
	for _, name := range c.names("VIEW", "SEQUENCE") {
		options = append(options, "--ignore-table="+database+"."+name)
	}
	text, err := m.read(ctx, myCodeDump, append([]string{database}, options...)...)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(confine(strings.NewReader(text + "\n")))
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
			Routine: [2]string{r[2], r[3]},
			SQL:     fmt.Sprintf("%sGRANT %s ON %s TO %s", mysqlModeFor(r[2]), strings.Join(what, ", "), routineIn(database, [2]string{r[2], r[3]}), whose),
		})
	}
	return all, nil
}

// routineIn formats the kind and name of a routine for GRANT.
func routineIn(database string, routine [2]string) string {
	return routine[0] + " " + quoteName(database) + "." + quoteName(routine[1])
}

// routineGrants returns the statements that preserve the privileges on recreated routines.
// Routines that did not exist before get their privileges from the dumped grants.
func (v myMove) routineGrants(dumped []string) (grants []string) {
	for _, g := range v.Replaced.Grants {
		if slices.Contains(v.Restored.Objects, g.Routine) {
			grants = append(grants, g.SQL)
		}
	}
	for _, r := range v.Restored.Objects {
		if !slices.Contains(routineKinds(), r[0]) || slices.Contains(v.Replaced.Objects, r) {
			continue
		}
		for _, g := range dumped {
			if _, what, _ := strings.Cut(g, " ON "); strings.HasPrefix(what, routineIn(v.Live, r)+" TO ") {
				grants = append(grants, mysqlModeFor(r[0])+g)
			}
		}
	}
	return grants
}
