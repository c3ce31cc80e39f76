package dump

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// This file handles the references from a table to another database: foreign keys and sequences.

// myKey is a foreign key that references a table in another database.
type myKey struct {
	Database string `json:"database"`
	Table    string `json:"table"`
	Name     string `json:"name"`
	// Columns is a list of quoted names.
	Columns string `json:"columns"`
	// Parent is the referenced database, and Rest is the part of the definition that follows it.
	Parent string `json:"parent"`
	Rest   string `json:"rest"`
}

// detachedName returns the nonexistent database that a copy references instead of the nth live parent.
// Otherwise the copy's rows would block the application's deletes.
func detachedName(into string, n int) string { return fmt.Sprintf("%s_parent%d", into, n) }

// myKeys returns a query for all myKey values of a server.
func myKeys() string {
	quoted := func(column string) string { return "CONCAT('`', REPLACE(" + column + ", '`', '``'), '`')" }
	list := func(column string) string { return "GROUP_CONCAT(" + quoted(column) + " ORDER BY k.ORDINAL_POSITION)" }
	return `SET SESSION group_concat_max_len = 1048576;
SELECT JSON_OBJECT('database', k.TABLE_SCHEMA, 'table', k.TABLE_NAME, 'name', k.CONSTRAINT_NAME, 'columns', ` + list("k.COLUMN_NAME") + `,
	'parent', k.REFERENCED_TABLE_SCHEMA, 'rest', CONCAT(` + quoted("k.REFERENCED_TABLE_NAME") + `, ' (', ` + list("k.REFERENCED_COLUMN_NAME") + `, ')',
		IF(r.DELETE_RULE = 'RESTRICT', '', CONCAT(' ON DELETE ', r.DELETE_RULE)), IF(r.UPDATE_RULE = 'RESTRICT', '', CONCAT(' ON UPDATE ', r.UPDATE_RULE))))
FROM information_schema.KEY_COLUMN_USAGE k JOIN information_schema.REFERENTIAL_CONSTRAINTS r
	ON r.CONSTRAINT_SCHEMA = k.CONSTRAINT_SCHEMA AND r.TABLE_NAME = k.TABLE_NAME AND r.CONSTRAINT_NAME = k.CONSTRAINT_NAME
WHERE k.REFERENCED_TABLE_SCHEMA <> k.TABLE_SCHEMA
GROUP BY k.TABLE_SCHEMA, k.TABLE_NAME, k.CONSTRAINT_NAME, k.REFERENCED_TABLE_SCHEMA, k.REFERENCED_TABLE_NAME, r.DELETE_RULE, r.UPDATE_RULE;`
}

// keysToRepoint returns the correct definitions of the foreign keys that will be wrong after the tables have moved:
// the detached keys of the copy, and the keys of other databases, which follow the replaced tables.
func (m *mysql) keysToRepoint(ctx context.Context, into string, j myJournal) (keys []myKey, err error) {
	all, err := m.myRows[myKey](ctx, myKeys())
	if err != nil {
		return nil, fmt.Errorf("list foreign keys: %w", err)
	}
	replaced := map[string]bool{}
	liveName := map[string]string{}
	for _, move := range j.Moves {
		replaced[move.Live] = true
		liveName[move.Loaded] = move.Live
	}
	parents := map[string]string{}
	for n, name := range j.Parents {
		parents[detachedName(into, n)] = name
	}
	for _, key := range all {
		if parent, detached := parents[key.Parent]; detached {
			key.Database = liveName[key.Database]
			key.Parent = parent
			keys = append(keys, key)
		} else if replaced[key.Parent] && !replaced[key.Database] && !leftover(key.Database) {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// myAlterInPlace lets ALTER TABLE change keys and defaults without reading rows, even if a table has a history.
const myAlterInPlace = "SET foreign_key_checks = 0 /*M!100304 , system_versioning_alter_history = KEEP */;\n"

func (m *mysql) repointKeys(ctx context.Context, keys []myKey) error {
	for _, k := range keys {
		alter := myLockTimeout + myAlterInPlace + "ALTER TABLE " + qualified(k.Database, k.Table)
		add := fmt.Sprintf("%s ADD CONSTRAINT %s FOREIGN KEY (%s) REFERENCES %s.%s;\n", alter, quoteName(k.Name), k.Columns, quoteName(k.Parent), k.Rest)
		_, err := m.sql(ctx, "", alter+" DROP FOREIGN KEY "+quoteName(k.Name)+";\n"+add)
		if myErrorCode(err) == myUnknownKey {
			// An interrupted swap has dropped the key.
			_, err = m.sql(ctx, "", add)
		}
		if err != nil {
			return fmt.Errorf("recreate foreign key %s of %s.%s: %w", k.Name, k.Database, k.Table, err)
		}
	}
	return nil
}

// repointDefaults returns statements that make the copy's column defaults name their sequences by the live
// database. The server stores that name as text, so it does not follow a move.
func (m *mysql) repointDefaults(ctx context.Context, move myMove) (string, error) {
	if len(move.Restored.names("SEQUENCE")) == 0 {
		return "", nil
	}
	loaded := "val(" + quoteName(move.Loaded) + "."
	columns, err := m.myRows[[3]string](ctx, "SELECT JSON_ARRAY(TABLE_NAME, COLUMN_NAME, COLUMN_DEFAULT) FROM information_schema.COLUMNS "+
		"WHERE TABLE_SCHEMA = "+quoteMy(move.Loaded)+" AND INSTR(COLUMN_DEFAULT, "+quoteMy(loaded)+");")
	if err != nil {
		return "", fmt.Errorf("list the columns of %s that use sequences: %w", move.Loaded, err)
	}
	var sql strings.Builder
	for _, c := range columns {
		if slices.Contains(move.Restored.Tables, c[0]) {
			value := strings.ReplaceAll(c[2], loaded, "val("+quoteName(move.Live)+".")
			fmt.Fprintf(&sql, "ALTER TABLE %s ALTER COLUMN %s SET DEFAULT (%s);\n", qualified(move.Loaded, c[0]), quoteName(c[1]), value)
		}
	}
	return myAlterInPlace + sql.String() + "SET foreign_key_checks = 1;\n", nil
}
