package dump

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// Every table of a database is in exactly one stream.
func TestRowsAreDistributed(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var size pgSize
		for _, n := range rapid.SliceOfN(rapid.Int64Range(0, 1000), 0, 20).Draw(t, "sizes") {
			size.Tables = append(size.Tables, pgTable{Schema: "s", Name: strings.Repeat("t", len(size.Tables)+1), Size: n})
			size.Size += n
		}
		size.Size += rapid.Int64Range(0, 1000).Draw(t, "others")
		jobs := rapid.IntRange(1, 4).Draw(t, "jobs")
		streams := size.rows(jobs)
		if len(streams) > jobs || streams[0].ending != "data1" {
			t.Fatalf("streams %v", streams)
		}
		var excluded, included []string
		for i, s := range streams {
			if s.args[0] != "--section=data" || (i > 0 && len(s.args) == 1) {
				t.Fatalf("stream %d has %q", i, s.args)
			}
			for _, a := range s.args[1:] {
				if table, ok := strings.CutPrefix(a, "--exclude-table-data="); ok && i == 0 {
					excluded = append(excluded, table)
				} else if table, ok := strings.CutPrefix(a, "--table="); ok && i > 0 {
					included = append(included, table)
				} else {
					t.Fatalf("stream %d has %q", i, s.args)
				}
			}
		}
		slices.Sort(excluded)
		slices.Sort(included)
		if !slices.Equal(excluded, included) || len(slices.Compact(slices.Clone(included))) != len(included) {
			t.Fatalf("the first leaves out %q, the others have %q", excluded, included)
		}
	})
}

// Any server can load what pg_dump 18.6 writes for PostgreSQL 17.12.
func TestColumnVersionsAreStrippedFromDump(t *testing.T) {
	const dump = "CREATE TABLE \"public\".\"t\" (\n    \"id\" integer NOT NULL\n);\n" +
		"ALTER TABLE ONLY \"public\".\"t\" ALTER COLUMN \"id\" SET (pg_attver=26552584);\n" +
		"ALTER TABLE ONLY \"public\".\"t\" ALTER COLUMN \"v\" SET (n_distinct=5, pg_attver=265);\n" +
		"ALTER TABLE ONLY \"public\".\"t\" ALTER COLUMN \"w\" SET (pg_attver=265, n_distinct=5);\n" +
		"COMMENT ON TABLE \"public\".\"t\" IS 'SET (pg_attver=26552584);\n';\x00\x01rest"
	want := dump
	for _, version := range []string{"ALTER TABLE ONLY \"public\".\"t\" ALTER COLUMN \"id\" SET (pg_attver=26552584);", ", pg_attver=265", "pg_attver=265, "} {
		want = strings.Replace(want, version, strings.Repeat(" ", len(version)), 1)
	}
	for size := 1; size <= len(dump); size++ {
		var out bytes.Buffer
		v := versionless{to: &out}
		for part := range slices.Chunk([]byte(dump), size) {
			if n, err := v.Write(part); n != len(part) || err != nil {
				t.Fatal(n, err)
			}
		}
		if err := v.end(); err != nil || out.String() != want {
			t.Fatalf("in parts of %d bytes: %v\n%s", size, err, out.String())
		}
	}
}
