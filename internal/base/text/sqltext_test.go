package text_test

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/base/text"
)

// statements maps a statement to its redacted form. Every value contains a Z or a 7.
var statements = map[string]string{
	"SELECT a1,\n\t\"b 2\" FROM t$1 WHERE x = $1":       `SELECT a1, "b 2" FROM t$1 WHERE x = $1`,
	`SELECT 'Z', 'Z''Z', '', '--Z', 'Z\Z' FROM t`:       `SELECT ?, ?, ?, ?, ? FROM t`,
	`SELECT E'Z\'Z', e'Z\\', E'Z''Z', date'Z' FROM t`:   `SELECT ?, ?, ?, date? FROM t`,
	`SELECT U&'Z', B'7', x'7', N'Z'`:                    `SELECT U&?, B?, x?, N?`,
	`SELECT $$Z'Z$$, $a$Z$$Z$b$Z$a$, $é$Z$é$ FROM é`:    `SELECT ?, ?, ? FROM é`,
	`SELECT 7, -7.7, .7, 7e-7, 0x7F, 7_777, 7+7, true`:  `SELECT ?, -?, ?, ?, ?, ?, ?+?, ?`,
	"SELECT a -- Z'Z\rFROM/* Z /* Z */ 'Z */t -- Z":     `SELECT a FROM t`,
	`SELECT "it's", 'Z"Z' FROM t`:                       `SELECT "it's", ? FROM t`,
	`SELECT 'Z\'Z Z', 'Z' FROM t`:                       `SELECT ?`,
	`SELECT 'Z\', 'Z Z' FROM t`:                         `SELECT ?`,
	"SELECT E'Z'\n'Z\\' Z', a":                          `SELECT ? ?`,
	"SELECT '\xffZ', $\xff$Z$\xff$, E'\\\xffZ' FROM t;": `SELECT ?, ?, ? FROM t;`,
	`ALTER ROLE app PASSWORD 'Z'; DO $f$ BEGIN Z; $f$;`: `ALTER ROLE app PASSWORD ?; DO ?;`,
}

func TestRedact(t *testing.T) {
	for sql, want := range statements {
		if got := text.RedactSQL(sql); got != want {
			t.Errorf("Redact(%q) = %q, want %q", sql, got, want)
		}
	}
}

func TestTruncatedStatementsShowNoValue(t *testing.T) {
	for sql := range statements {
		for n := range len(sql) {
			if got := text.RedactSQL(sql[:n]); strings.ContainsAny(got, "Z7") {
				t.Errorf("invariant: Redact(%q) = %q", sql[:n], got)
			}
		}
	}
}
