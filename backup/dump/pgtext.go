package dump

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/supervisord/supervisord/backup"
)

// pgLoadText loads plain SQL into the database of connection string $1.
const pgLoadText = pgEnv + `exec psql -X -q -o /dev/null -v ON_ERROR_STOP=1 -d "$1"`

// restricted returns a dump that starts with a \restrict command, after which psql runs
// no meta-commands. It omits the dump's own \restrict and \unrestrict lines, which use
// another key. No data row looks like those lines, because COPY doubles backslashes.
func restricted(dump io.Reader) io.Reader {
	return &restrictFilter{
		from:    bufio.NewReaderSize(dump, 64<<10),
		pending: []byte(`\restrict ` + rand.Text() + "\n"),
	}
}

var restrictLine = regexp.MustCompile(`^\\(un)?restrict [A-Za-z0-9]*\n?$`)

type restrictFilter struct {
	from    *bufio.Reader
	pending []byte
	// midLine is set while a line that is longer than the buffer is being passed on.
	midLine bool
	err     error
}

// Read implements io.Reader.
func (f *restrictFilter) Read(p []byte) (n int, err error) {
	for n < len(p) && (len(f.pending) > 0 || f.err == nil) {
		if len(f.pending) == 0 {
			f.next()
		}
		copied := copy(p[n:], f.pending)
		f.pending = f.pending[copied:]
		n = n + copied
	}
	if len(f.pending) > 0 {
		return n, nil
	}
	return n, f.err
}

func (f *restrictFilter) next() {
	line, err := f.from.ReadSlice('\n')
	partial := errors.Is(err, bufio.ErrBufferFull)
	if !partial {
		f.err = err
	}
	if f.midLine || partial || len(line) == 0 || line[0] != '\\' || !restrictLine.Match(line) {
		f.pending = line
	}
	f.midLine = partial
}

// pgCommands lists the meta-commands of psql. Releases before August 2025 have
// no \restrict.
const pgCommands = pgEnv + `exec psql --help=commands`

// loadText restores a legacy plain SQL dump.
func (p *postgres) loadText(ctx context.Context, dump io.Reader, c backup.Content, into string) error {
	commands, err := p.ask(ctx, pgCommands, "")
	if err != nil {
		return fmt.Errorf("%w: list the commands of psql: %w", ErrNotMade, err)
	}
	if !strings.Contains(commands, `\restrict`) {
		return fmt.Errorf("%w: this backup is plain SQL, and this psql would run any shell command in it; "+
			"update PostgreSQL to 13.22, 14.19, 15.14, 16.10, 17.6 or later", ErrNotMade)
	}
	facts := pgDatabase{Encoding: c.Settings["encoding"], Owner: c.Settings["owner"]}
	facts.Row.Collate = c.Settings["collate"]
	facts.Row.Ctype = c.Settings["ctype"]
	facts.Row.Limit = -1
	if _, err := p.maintain(ctx, into, facts.create(into)); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrNotMade, into, err)
	}
	p.made.Store(true)
	limited, _, err := p.limitLoad(ctx)
	if err != nil {
		return err
	}
	if err := limited.run(ctx, pgLoadText, restricted(dump), nil, conn(into)); err != nil {
		return fmt.Errorf("load database %s: %w", into, err)
	}
	if p.Scratch {
		return nil
	}
	// A legacy dump has no database properties, so copy them from the database
	// that it will replace.
	s, err := p.sql(ctx, p.Database, pgFacts)
	if connectFailed(err) {
		// The database in use is gone, so there are no properties to copy.
		err = nil
	} else if err == nil {
		err = json.Unmarshal([]byte(s), &facts)
	}
	if err != nil {
		return fmt.Errorf("read the properties of the live database: %w", err)
	}
	if owner := c.Settings["owner"]; owner != "" {
		facts.Owner = owner
	}
	if facts.Owner == "" {
		return nil
	}
	if _, err := p.maintain(ctx, into, facts.properties(into)); err != nil {
		return fmt.Errorf("set the owner, grants and settings of database %s: %w", into, err)
	}
	return nil
}
