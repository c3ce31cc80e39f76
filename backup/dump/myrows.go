package dump

import (
	"bufio"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// The dump tool rounds a FLOAT to six digits, and its snapshot does not cover tables without transactions. The rows
// of a database with either are therefore read here. That applies to all of its tables, so that they come from
// one moment even if the server cannot be locked.

// myColumn is a stored column of a table. Its flags are 0 or 1.
type myColumn struct {
	Table string `json:"table"`
	Name  string `json:"name"`
	Type  string `json:"type"`
	// Rounded marks a FLOAT without a scale, and Period the start or end of a row's version.
	Rounded int `json:"rounded"`
	Period  int `json:"period"`
	// History marks a table with a history that the server can load, and Locked a table without transactions.
	History int `json:"history"`
	Locked  int `json:"locked"`
}

// myColumns lists the stored columns of a database. Like the dump tool, it skips the tables whose
// rows are stored elsewhere. MariaDB can load a history since version 10.11.
func myColumns(ctx context.Context, s *session, database string) ([]myColumn, error) {
	db := quoteMy(database)
	lines, err := s.ask(ctx, `SELECT JSON_OBJECT('table', c.TABLE_NAME, 'name', COLUMN_NAME, 'type', DATA_TYPE,
	'rounded', IF(DATA_TYPE = 'float' AND NUMERIC_SCALE IS NULL, 1, 0), 'period', IF(EXTRA LIKE '%STORED%', 1, 0),
	'history', IF(TABLE_TYPE = 'BASE TABLE', 0, 0 /*M!101100 + 1 */), 'locked', IF(UPPER(ENGINE) IN ('MYISAM', 'ARIA', 'CSV', 'ARCHIVE'), 1, 0))
FROM information_schema.COLUMNS c JOIN information_schema.TABLES t ON CAST(t.TABLE_NAME AS BINARY) = CAST(c.TABLE_NAME AS BINARY)
WHERE c.TABLE_SCHEMA = `+db+` AND t.TABLE_SCHEMA = `+db+` AND TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED')
	AND UPPER(ENGINE) NOT IN ('MRG_MYISAM', 'FEDERATED', 'CONNECT', 'OQGRAPH', 'SPIDER')
	AND EXTRA NOT LIKE '%VIRTUAL%' AND (EXTRA NOT LIKE '%STORED%' /*M!101100 OR GENERATION_EXPRESSION IN ('ROW START', 'ROW END') */)
ORDER BY CAST(c.TABLE_NAME AS BINARY), ORDINAL_POSITION;`)
	if err != nil {
		return nil, fmt.Errorf("list columns: %w", err)
	}
	return decode[myColumn](lines)
}

// exactTables groups columns by table, with the tables that must be locked apart. It returns
// no table if the dump tool would be exact.
func exactTables(columns []myColumn) (locked, transactional [][]myColumn) {
	if !slices.ContainsFunc(columns, func(c myColumn) bool { return c.Rounded == 1 || c.Locked == 1 }) {
		return nil, nil
	}
	for len(columns) > 0 {
		end := 1
		for end < len(columns) && columns[end].Table == columns[0].Table {
			end++
		}
		if table := withPeriod(slices.Clone(columns[:end])); table[0].Locked == 1 {
			locked = append(locked, table)
		} else {
			transactional = append(transactional, table)
		}
		columns = columns[end:]
	}
	return locked, transactional
}

// withPeriod adds the implicit period of a table with a history.
func withPeriod(table []myColumn) []myColumn {
	if table[0].History == 0 || slices.ContainsFunc(table, func(c myColumn) bool { return c.Period == 1 }) {
		return table
	}
	return append(table, myColumn{Name: "row_start", Type: "timestamp"}, myColumn{Name: "row_end", Type: "timestamp"})
}

// isNumbered reports whether the column's values are dumped as integers, which have no character set.
func (c myColumn) isNumbered() bool { return c.Type == "enum" || c.Type == "set" || c.Type == "bit" }

// isBytes reports whether the column's values are dumped as they are stored, in any character set.
func (c myColumn) isBytes() bool {
	endings := []string{"char", "text", "binary", "blob", "vector", "geometry", "point", "linestring", "polygon", "collection"}
	return slices.ContainsFunc(endings, func(ending string) bool { return strings.HasSuffix(c.Type, ending) })
}

// selection returns two result columns: the length of the value, or -1 for NULL, and the value.
func (c myColumn) selection() string {
	name := quoteName(c.Name)
	value := "CAST(" + name + " AS CHAR)"
	switch {
	case c.Rounded == 1:
		value = "CAST(" + name + " * 1e0 AS CHAR)"
	case c.isNumbered():
		value = "CAST(CAST(" + name + " AS UNSIGNED) AS CHAR)"
	case c.isBytes():
		value = name
	}
	return fmt.Sprintf("IF(%[1]s IS NULL, -1, LENGTH(%[2]s)), %[2]s", name, value)
}

// appendLiteral appends a value as SQL, on one line.
func (c myColumn) appendLiteral(sql, value []byte) []byte {
	switch {
	case c.isNumbered():
		return append(sql, value...)
	case !utf8.Valid(value):
		return append(hex.AppendEncode(append(sql, "_binary X'"...), value), '\'')
	case c.isBytes():
		sql = append(sql, "_binary"...)
	}
	sql = append(sql, '\'')
	for _, b := range value {
		if at := strings.IndexByte("\x00\n\r\\'", b); at >= 0 {
			sql = append(sql, '\\', `0nr\'`[at])
		} else {
			sql = append(sql, b)
		}
	}
	return append(sql, '\'')
}

const (
	// myRowsHeader has the settings that the dump tool also loads its rows with.
	myRowsHeader = "\nSET NAMES utf8mb4;\n" +
		"SET time_zone = '+00:00', foreign_key_checks = 0, unique_checks = 0, sql_mode = 'NO_AUTO_VALUE_ON_ZERO'" +
		" /*M!101100 , system_versioning_insert_history = 1 */;\n"
	// myReadSettings lift the limits that would end or shorten the result for a large table.
	myReadSettings = `SET SESSION character_set_results = binary, net_write_timeout = 86400, sql_select_limit = 18446744073709551615,
	sql_big_selects = 1 /*M!100100 , max_statement_time = 0 */ /*!50708 , max_execution_time = 0 */;`
	// myStatementSize is the size in bytes at which an INSERT statement ends.
	myStatementSize = 1 << 20
	// maxValue is the size of the largest value that a server can send.
	maxValue = 1 << 30
	// rowMark is the first result column of each row.
	rowMark = "row\t"
)

// dumpRows writes statements that insert the rows of tables, as the session's transaction sees them.
func dumpRows(ctx context.Context, s *session, tables [][]myColumn, to io.Writer) error {
	if _, err := s.ask(ctx, myReadSettings); err != nil {
		return err
	}
	if _, err := io.WriteString(to, myRowsHeader); err != nil {
		return err
	}
	for _, columns := range tables {
		if err := dumpTable(ctx, s, columns, to); err != nil {
			s.abort()
			return fmt.Errorf("read table %s: %w", columns[0].Table, err)
		}
	}
	_, err := s.ask(ctx, "SET SESSION character_set_results = utf8mb4;")
	return err
}

func dumpTable(ctx context.Context, s *session, columns []myColumn, to io.Writer) error {
	var names, selected []string
	for _, c := range columns {
		names = append(names, quoteName(c.Name))
		selected = append(selected, c.selection())
		if c.Period == 1 && c.Type != "timestamp" {
			return errors.New("no dump can restore a history that is versioned by transaction IDs; use x-backup.engine: files")
		}
	}
	table := quoteName(columns[0].Table)
	insert := "INSERT INTO " + table + " (" + strings.Join(names, ", ") + ") VALUES "
	if columns[0].History == 1 {
		table += " FOR SYSTEM_TIME ALL"
	}
	query := fmt.Sprintf("SELECT 'row', %s FROM %s;\nSELECT '%s';\n", strings.Join(selected, ", "), table, s.mark)
	if err := s.send(ctx, query); err != nil {
		return err
	}
	var sql []byte
	for {
		head, err := s.out.Peek(len(rowMark))
		if err != nil {
			return err
		}
		more := string(head) == rowMark
		if len(sql) >= myStatementSize || (!more && len(sql) > 0) {
			if _, err := to.Write(append(sql, ";\n"...)); err != nil {
				return err
			}
			sql = sql[:0]
		}
		if !more {
			break
		}
		if len(sql) == 0 {
			sql = append(sql, insert...)
		} else {
			sql = append(sql, ',')
		}
		if sql, err = appendRow(sql, s.out, columns); err != nil {
			return err
		}
	}
	if line, err := s.out.ReadString('\n'); err != nil || line != s.mark+"\n" {
		return errors.Join(errMalformedRow, err)
	}
	return nil
}

// errMalformedRow does not quote the row, which may be confidential.
var errMalformedRow = errors.New("the client has printed a malformed row; a value may exceed max_allowed_packet")

// appendRow reads a row of the client's raw output, and appends it as SQL.
func appendRow(sql []byte, from *bufio.Reader, columns []myColumn) ([]byte, error) {
	if _, err := from.Discard(len(rowMark)); err != nil {
		return nil, err
	}
	opening := byte('(')
	for n, c := range columns {
		ending := byte('\t')
		if n == len(columns)-1 {
			ending = '\n'
		}
		value, null, err := readValue(from, ending)
		if err != nil {
			return nil, err
		}
		if sql = append(sql, opening); null {
			sql = append(sql, "NULL"...)
		} else {
			sql = c.appendLiteral(sql, value)
		}
		opening = ','
	}
	return append(sql, ')'), nil
}

// readValue reads the result columns of myColumn.selection, and the separator that follows them.
func readValue(from *bufio.Reader, ending byte) (value []byte, null bool, err error) {
	text, err := from.ReadString('\t')
	if err != nil {
		return nil, false, err
	}
	size, err := strconv.Atoi(strings.TrimSuffix(text, "\t"))
	if err != nil || size < -1 || size > maxValue {
		return nil, false, errMalformedRow
	}
	if null = size == -1; null {
		size = len("NULL")
	}
	value = make([]byte, size+1)
	if _, err := io.ReadFull(from, value); err != nil {
		return nil, false, err
	}
	if value[size] != ending {
		return nil, false, errMalformedRow
	}
	return value[:size], null, nil
}
