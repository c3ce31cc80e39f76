package dump

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// pgSizes queries the size of a database, its largest tables, and whether its
// columns have versions.
var pgSizes = `SELECT jsonb_build_object('size', pg_database_size(current_database()),
	'serial', EXISTS (SELECT 1 FROM pg_extension WHERE extname = '` + timescale + `'),
	'versions', EXISTS (SELECT 1 FROM pg_attribute WHERE attoptions::text LIKE '%pg_attver=%'), 'tables', (SELECT jsonb_agg(t ORDER BY size DESC) FROM (
	SELECT nspname AS schema, relname AS name, pg_table_size(c.oid) AS size FROM pg_class c JOIN pg_namespace s ON s.oid = relnamespace
	WHERE relkind = 'r' AND relpersistence <> 't' AND ` + pgUserObjects("pg_class", "c.oid", "relnamespace") + ` ORDER BY size DESC LIMIT 100) t));`

type pgSize struct {
	Size     int64     `json:"size"`
	Versions bool      `json:"versions"`
	Tables   []pgTable `json:"tables"`
	// Serial is set if the rows must be restored in a single stream.
	Serial bool `json:"serial"`
}

type pgTable struct {
	Schema string `json:"schema"`
	Name   string `json:"name"`
	Size   int64  `json:"size"`
}

const (
	mostDumped = 4
	mostLoaded = 8
)

// dumpJobs returns the number of tables to read in parallel, leaving capacity
// for the database's clients.
func (o Options) dumpJobs() int {
	if o.LowPriority {
		return 1
	}
	return max(1, min(o.Cores/2, mostDumped))
}

func (o Options) loadJobs() int { return max(1, min(o.Cores, mostLoaded)) }

// section is a part of a database's dump, with its pg_dump arguments.
type section struct {
	ending string
	args   []string
	// versions is set if column versions must be stripped from the section.
	versions bool
}

// rows distributes the tables of a database over at most n streams of similar
// size. The first stream holds everything that is not in another.
func (s pgSize) rows(n int) []section {
	if s.Serial {
		n = 1
	}
	sizes := make([]int64, n)
	all := make([]section, n)
	for i := range all {
		all[i] = section{ending: dataEnding + strconv.Itoa(i+1), args: []string{"--section=data"}}
	}
	sizes[0] = s.Size
	for _, t := range s.Tables {
		sizes[0] -= t.Size
	}
	for _, t := range slices.SortedStableFunc(slices.Values(s.Tables), func(a, b pgTable) int { return cmp.Compare(b.Size, a.Size) }) {
		i := slices.Index(sizes, slices.Min(sizes))
		sizes[i] += t.Size
		if i > 0 {
			pattern := quoteIdent(t.Schema) + "." + quoteIdent(t.Name)
			all[0].args = append(all[0].args, "--exclude-table-data="+pattern)
			all[i].args = append(all[i].args, "--table="+pattern)
		}
	}
	return slices.DeleteFunc(all, func(s section) bool { return s.ending != all[0].ending && len(s.args) == 1 })
}

func pgSizeOf(ctx context.Context, s *session) (size pgSize, err error) {
	answer, err := s.one(ctx, pgSizes)
	if err == nil {
		err = json.Unmarshal([]byte(answer), &size)
	}
	if err != nil {
		return size, fmt.Errorf("query the database size: %w", err)
	}
	return size, nil
}

// dumpSections dumps a database from a snapshot. A large database is dumped in
// sections, so that its tables can be read and its indexes rebuilt in parallel.
func (p *postgres) dumpSections(ctx context.Context, size pgSize, out *bundler, name, snapshot, version string) error {
	versions, err := writesVersions(ctx, p.tools, size, version)
	if err != nil {
		return err
	}
	steps := [][]section{{{ending: dumpEnding}}}
	if size.Size >= p.Large || versions {
		steps = [][]section{
			{{ending: dumpEnding, args: []string{"--section=pre-data"}, versions: versions}}, size.rows(p.dumpJobs()),
			{{ending: postEnding, args: []string{"--section=post-data"}}},
		}
	}
	for _, step := range steps {
		if err := p.dumpConcurrently(ctx, out, name, snapshot, step); err != nil {
			return err
		}
	}
	return nil
}

// dumpConcurrently dumps sections concurrently. If one fails, the others are
// canceled.
func (p *postgres) dumpConcurrently(ctx context.Context, out *bundler, name, snapshot string, sections []section) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var all sync.WaitGroup
	for _, s := range sections {
		all.Go(func() {
			dump := out.stream(member(name, s.ending))
			script := pgDump
			plain := &versionless{to: dump}
			whole := newMarked(dump)
			if s.versions {
				script = pgDumpPlain
				whole = newMarked(plain)
			}
			err := p.run(ctx, script, nil, whole, append([]string{conn(name), snapshot, whole.mark}, s.args...)...)
			if err != nil {
				err = fmt.Errorf("pg_dump: %w", err)
			} else {
				err = errors.Join(whole.end(), plain.end(), dump.flush())
			}
			if err != nil {
				cancel(err)
			}
		})
	}
	all.Wait()
	return context.Cause(ctx)
}

// pgDumpPlain is pgDump without compression.
var pgDumpPlain = strings.Replace(pgDump, `squeezed "$@"`, `dump "$@"`, 1)

// writesVersions reports whether pg_dump writes column versions into the dump.
// Servers released since November 2026 store them as a column option that other
// servers reject. The pg_dump of the same release omits them, but any other
// release treats them as user-set options.
func writesVersions(ctx context.Context, t tools, size pgSize, server string) (bool, error) {
	if !size.Versions {
		return false, nil
	}
	client, err := t.ask(ctx, pgEnv+"pg_dump --version", "")
	if err != nil {
		return false, fmt.Errorf("query the pg_dump version: %w", err)
	}
	return !slices.Contains(strings.Fields(client), server), nil
}

var (
	columnOptions = regexp.MustCompile(`(?m)^ALTER (?:FOREIGN )?TABLE ONLY .* ALTER COLUMN .* SET \(.*pg_attver=\d+.*\);$`)
	onlyVersion   = regexp.MustCompile(`SET \(pg_attver=\d+\);$`)
	columnVersion = regexp.MustCompile(`, pg_attver=\d+|pg_attver=\d+, `)
)

// versionless forwards the definitions of a dump with column versions replaced
// by spaces. The length must not change, because the format prefixes each
// statement with its length.
type versionless struct {
	to   io.Writer
	line []byte
}

// Write implements io.Writer.
func (v *versionless) Write(p []byte) (int, error) {
	v.line = append(v.line, p...)
	whole := bytes.LastIndexByte(v.line, '\n') + 1
	spaces := func(text []byte) []byte { return bytes.Repeat([]byte(" "), len(text)) }
	_, err := v.to.Write(columnOptions.ReplaceAllFunc(v.line[:whole], func(statement []byte) []byte {
		if onlyVersion.Match(statement) {
			return spaces(statement)
		}
		return columnVersion.ReplaceAllFunc(statement, spaces)
	}))
	v.line = append(v.line[:0], v.line[whole:]...)
	return len(p), err
}

func (v *versionless) end() error {
	_, err := v.to.Write(v.line)
	return err
}
