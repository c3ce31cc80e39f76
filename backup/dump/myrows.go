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

// The server prints six digits of a FLOAT, and the dump tool cannot ask for more. The rows of a database
// with such a column are therefore read here. That applies to all of its tables, so that they come from
// one snapshot even if the server could not be locked.

// myColumn is a stored column of a table.
type myColumn struct {
	Table string `json:"table"`
	Name  string `json:"name"`
	Type  string `json:"type"`
	// Rounded is 1 for a FLOAT without a scale, and Versioned is 1 if the table has a history.
	Rounded   int `json:"rounded"`
	Versioned int `json:"versioned"`
}

// myColumns lists the stored columns of a database. Like the dump tool, it skips the tables whose
// rows are stored elsewhere.
func myColumns(ctx context.Context, s *session, database string) ([]myColumn, error) {
	db := quoteMy(database)
	lines, err := s.ask(ctx, `SELECT JSON_OBJECT('table', c.TABLE_NAME, 'name', COLUMN_NAME, 'type', DATA_TYPE,
	'rounded', IF(DATA_TYPE = 'float' AND NUMERIC_SCALE IS NULL, 1, 0), 'versioned', IF(TABLE_TYPE = 'BASE TABLE', 0, 1))
FROM information_schema.COLUMNS c JOIN information_schema.TABLES t ON CAST(t.TABLE_NAME AS BINARY) = CAST(c.TABLE_NAME AS BINARY)
WHERE c.TABLE_SCHEMA = `+db+` AND t.TABLE_SCHEMA = `+db+` AND TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED')
	AND UPPER(ENGINE) NOT IN ('MRG_MYISAM', 'FEDERATED', 'CONNECT', 'OQGRAPH', 'SPIDER')
	AND EXTRA NOT LIKE '%VIRTUAL%' AND EXTRA NOT LIKE '%STORED%'
ORDER BY CAST(c.TABLE_NAME AS BINARY), ORDINAL_POSITION;`)
	if err != nil {
		return nil, fmt.Errorf("list columns: %w", err)
	}
	return decode[myColumn](lines)
}

// exactTables groups by table the columns whose rows must be read here. It returns nil if the dump tool
// loses no digit. It also names the columns that stay rounded, because only that tool dumps a table's history.
func exactTables(columns []myColumn) (tables [][]myColumn, rounded []string) {
	needed := false
	for _, c := range columns {
		last := len(tables) - 1
		switch {
		case c.Versioned == 1 && c.Rounded == 1:
			rounded = append(rounded, c.Table+"."+c.Name)
		case c.Versioned == 1:
		case last >= 0 && tables[last][0].Table == c.Table:
			tables[last] = append(tables[last], c)
		default:
			tables = append(tables, []myColumn{c})
		}
		needed = needed || (c.Rounded == 1 && c.Versioned == 0)
	}
	if !needed {
		return nil, rounded
	}
	return tables, rounded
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
		"SET time_zone = '+00:00', foreign_key_checks = 0, unique_checks = 0, sql_mode = 'NO_AUTO_VALUE_ON_ZERO';\n"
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
	}
	table := quoteName(columns[0].Table)
	insert := "INSERT INTO " + table + " (" + strings.Join(names, ", ") + ") VALUES "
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
