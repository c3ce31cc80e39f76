package dump

import (
	"context"
	"fmt"

	"github.com/supervisord/supervisord/backup"
)

// pgJournal is stored as the comment of an empty database.
type pgJournal struct {
	Moves []pgMove `json:"moves"`
	// Swapped is set by the transaction that renames the databases.
	Swapped bool     `json:"swapped"`
	Notes   []string `json:"notes"`
}

// pgMove describes the swap of one database.
type pgMove struct {
	Loaded string `json:"loaded"`
	Live   string `json:"live"`
	// Old is the new name of the replaced database. It is empty if Live did not exist.
	Old        string        `json:"old"`
	Extensions []pgExtension `json:"extensions"`
	// Copy is set if the database is restored alongside its original.
	Copy bool `json:"copy"`
}

// pgDurable makes a session's commits, and all earlier commits, survive a crash.
const pgDurable = "SELECT set_config('synchronous_commit', 'local', false) WHERE current_setting('synchronous_commit') = 'off';\n"

// store returns the statements that store the journal.
func (j pgJournal) store(into string) (string, error) {
	text, err := encodeJournal(j)
	return pgDurable + "COMMENT ON DATABASE " + quoteIdent(journalName(into)) + " IS '" + text + "';\n", err
}

func (f pgServerFacts) names() map[string]bool {
	there := map[string]bool{}
	for _, d := range f.Databases {
		there[d.Name] = true
	}
	return there
}

// createJournal completes a Load.
func (p *postgres) createJournal(ctx context.Context, c backup.Content, into string) error {
	f, err := p.server(ctx)
	if err != nil {
		return err
	}
	var j pgJournal
	there := f.names()
	for i, live := range swapTargets(c, there, f.Main) {
		if old := keptName(live, into); there[old] {
			return nameTaken(old)
		}
		loaded := loadedName(c, i, into)
		facts := p.loaded[loaded]
		j.Moves = append(j.Moves, pgMove{Loaded: loaded, Live: live, Extensions: facts.Extensions, Copy: p.copies(facts)})
	}
	store, err := j.store(into)
	if err == nil {
		_, err = p.maintain(ctx, into, "CREATE DATABASE "+quoteIdent(journalName(into))+" TEMPLATE template0 ALLOW_CONNECTIONS false;\n"+store)
	}
	if err != nil {
		return fmt.Errorf("create the journal of the restore: %w", err)
	}
	return nil
}

func (p *postgres) readJournal(ctx context.Context, into string) (pgJournal, error) {
	text, err := p.global(ctx, "SELECT shobj_description(oid, 'pg_database') FROM pg_database WHERE datname = "+quoteText(journalName(into)))
	if err != nil {
		return pgJournal{}, unfinished(fmt.Errorf("read the journal of the restore: %w", err))
	}
	if text == "" {
		return pgJournal{}, errNoCopy
	}
	return decodeJournal[pgJournal](text)
}
