package dump

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/supervisord/supervisord/backup"
)

// myStableSettings sets up the session so that values are always formatted the same
// way.
const myStableSettings = "SET SESSION time_zone = '+00:00', sql_mode = '', group_concat_max_len = 1048576;"

// myFacts returns a query for the properties of a database that its dump does
// not include. Older versions of supervisord need nextval and sequences to restore it.
func myFacts(name string) string {
	db := quoteMy(name)
	return `SET SESSION group_concat_max_len = 16777216;
SELECT JSON_OBJECT('charset', DEFAULT_CHARACTER_SET_NAME, 'collate', DEFAULT_COLLATION_NAME,
	'comment', (SELECT SCHEMA_COMMENT FROM information_schema.SCHEMATA WHERE SCHEMA_NAME = ` + db + `),
	'nextval', (SELECT COUNT(*) FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = ` + db + ` AND COLUMN_DEFAULT LIKE 'nextval(%'),
	'sequences', (SELECT CONCAT('[', GROUP_CONCAT(JSON_QUOTE(TABLE_NAME)), ']') FROM information_schema.TABLES WHERE TABLE_SCHEMA = ` + db + ` AND TABLE_TYPE = 'SEQUENCE'))
FROM information_schema.SCHEMATA, (SELECT NULL AS SCHEMA_COMMENT) where_there_are_none WHERE SCHEMA_NAME = ` + db + `;`
}

type myDatabase struct {
	Charset string `json:"charset"`
	Collate string `json:"collate"`
	// Comment is nil if the server does not support database comments, as with
	// MySQL.
	Comment *string `json:"comment"`
}

func (d myDatabase) options() string {
	s := ""
	if d.Charset != "" {
		s += " CHARACTER SET " + quoteMy(d.Charset)
	}
	if d.Collate != "" {
		s += " COLLATE " + quoteMy(d.Collate)
	}
	if d.Comment != nil {
		// Servers other than MariaDB read this as a comment, which the text
		// must not terminate.
		s += " /*M!100500 COMMENT " + strings.ReplaceAll(quoteMy(*d.Comment), "*/", `*\/`) + " */"
	}
	return s
}

// myObjects returns a query that counts a database's objects other than tables.
func myObjects(name string) string {
	db := quoteMy(name)
	return `SELECT JSON_OBJECT(
	'views', (SELECT COUNT(*) FROM information_schema.VIEWS WHERE TABLE_SCHEMA = ` + db + `),
	'sequences', (SELECT COUNT(*) FROM information_schema.TABLES WHERE TABLE_SCHEMA = ` + db + ` AND TABLE_TYPE = 'SEQUENCE'),
	'tables with a history', (SELECT COUNT(*) FROM information_schema.TABLES WHERE TABLE_SCHEMA = ` + db + ` AND TABLE_TYPE = 'SYSTEM VERSIONED'),
	'indexes', (SELECT COUNT(DISTINCT TABLE_NAME, INDEX_NAME) FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = ` + db + `),
	'constraints', (SELECT COUNT(*) FROM information_schema.TABLE_CONSTRAINTS WHERE TABLE_SCHEMA = ` + db + `),
	'triggers', (SELECT COUNT(*) FROM information_schema.TRIGGERS WHERE TRIGGER_SCHEMA = ` + db + `),
	'routines', (SELECT COUNT(*) FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = ` + db + `),
	'events', (SELECT COUNT(*) FROM information_schema.EVENTS WHERE EVENT_SCHEMA = ` + db + `));`
}

// myTable is a base table, or an object that the server stores as one.
type myTable struct {
	Name    string   `json:"name"`
	Kind    string   `json:"kind"`
	Engine  string   `json:"engine"`
	Columns []string `json:"-"`
	// Key is the primary key column, if the key is a single integer column.
	Key string `json:"-"`
}

// myTables lists the tables of a database with their columns.
func myTables(ctx context.Context, s *session, name string) ([]myTable, error) {
	db := quoteMy(name)
	lines, err := s.ask(ctx, `SELECT JSON_OBJECT('name', TABLE_NAME, 'kind', TABLE_TYPE, 'engine', ENGINE) FROM information_schema.TABLES
WHERE TABLE_SCHEMA = `+db+` AND TABLE_TYPE NOT IN ('VIEW', 'SYSTEM VIEW') ORDER BY TABLE_NAME;`)
	if err != nil {
		return nil, err
	}
	tables, err := decode[myTable](lines)
	if err != nil {
		return nil, err
	}
	index := map[string]*myTable{}
	for i := range tables {
		index[tables[i].Name] = &tables[i]
	}
	lines, err = s.ask(ctx, `SELECT JSON_ARRAY(TABLE_NAME, COLUMN_NAME, IF(COLUMN_KEY = 'PRI', DATA_TYPE, '')) FROM information_schema.COLUMNS
WHERE TABLE_SCHEMA = `+db+` ORDER BY TABLE_NAME, ORDINAL_POSITION;`)
	if err != nil {
		return nil, err
	}
	columns, err := decode[[3]string](lines)
	if err != nil {
		return nil, err
	}
	keys := map[string]int{}
	for _, c := range columns {
		t := index[c[0]]
		if t == nil {
			continue
		}
		t.Columns = append(t.Columns, c[1])
		if c[2] == "" {
			continue
		}
		keys[t.Name]++
		if t.Key = ""; keys[t.Name] == 1 && strings.HasSuffix(c[2], "int") {
			t.Key = c[1]
		}
	}
	return tables, nil
}

// count returns a statement that counts the table's rows and computes the
// checksum of a sample.
func (t myTable) count() string {
	from := quoteName(t.Name)
	if t.Kind == "SYSTEM VERSIONED" {
		// Only some tools preserve the timestamps of its history.
		return fmt.Sprintf("SELECT JSON_OBJECT('name', %s, 'rows', COUNT(*), 'sum', '') FROM %s;\n", quoteMy(t.Name), from)
	}
	names := make([]string, len(t.Columns))
	columns := make([]string, len(t.Columns))
	for i, c := range t.Columns {
		names[i] = quoteName(c)
		columns[i] = "IFNULL(CAST(" + names[i] + " AS BINARY), 'NULL')"
	}
	sum := "SUM(CRC32(CONCAT_WS('|', " + strings.Join(columns, ", ") + ")))"
	larger := "''"
	if t.Key != "" {
		// SELECT * would omit invisible columns.
		all := strings.Join(names, ", ")
		larger = fmt.Sprintf("(SELECT %[1]s FROM ((SELECT %[5]s FROM %[2]s ORDER BY %[3]s LIMIT %[4]d) UNION ALL (SELECT %[5]s FROM %[2]s ORDER BY %[3]s DESC LIMIT %[4]d)) svd_sample)",
			sum, from, quoteName(t.Key), sampleEnd, all)
	}
	return fmt.Sprintf("SELECT JSON_OBJECT('name', %[1]s, 'rows', n, 'sum', CONCAT('', IFNULL(IF(n <= %[2]d, (SELECT %[3]s FROM %[4]s), %[5]s), ''))) FROM (SELECT COUNT(*) AS n FROM %[4]s) svd_count;\n",
		quoteMy(t.Name), sampleAll, sum, from, larger)
}

// myCount counts the objects and rows of a database in the session's
// transaction.
func myCount(ctx context.Context, s *session, name string) (f found, err error) {
	objects, err := s.one(ctx, strings.ReplaceAll(strings.ReplaceAll(myObjects(name), "\n", " "), "\t", ""))
	if err == nil {
		err = json.Unmarshal([]byte(objects), &f.objects)
	}
	if err != nil {
		return f, fmt.Errorf("count objects: %w", err)
	}
	tables, err := myTables(ctx, s, name)
	if err != nil {
		return f, fmt.Errorf("list tables: %w", err)
	}
	var sql strings.Builder
	uncounted := map[string]bool{}
	for _, t := range tables {
		if t.Kind == "SEQUENCE" {
			continue
		}
		sql.WriteString(t.count())
		uncounted[t.Name] = !strings.EqualFold(t.Engine, "InnoDB")
	}
	lines, err := s.ask(ctx, sql.String())
	if err != nil {
		return f, fmt.Errorf("count rows: %w", err)
	}
	if f.tables, err = decode[backup.Table](lines); err != nil {
		return f, fmt.Errorf("count rows: %w", err)
	}
	for i, t := range f.tables {
		f.tables[i].Uncounted = uncounted[t.Name]
	}
	return f, nil
}
