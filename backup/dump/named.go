package dump

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/supervisord/supervisord/backup"
)

// journaled is a driver whose swaps follow a journal.
type journaled interface {
	ensureJournal(ctx context.Context, c backup.Content, into string) error
	swap(ctx context.Context, into string) (string, error)
	dropJournal(ctx context.Context, into string) error
}

// swapNamed swaps in a copy that was loaded as an ordinary database, without a journal. The journal lasts only
// until the outcome is known, because the caller may reuse the name.
func swapNamed(ctx context.Context, d journaled, c backup.Content, into string) (string, error) {
	if err := d.ensureJournal(ctx, c, into); err != nil {
		return "", err
	}
	report, err := d.swap(ctx, into)
	if errors.Is(err, ErrSwapUnfinished) {
		return report, err
	}
	if failure := d.dropJournal(ctx, into); failure != nil {
		return report, errors.Join(err, unfinished(fmt.Errorf("drop the journal of the restore: %w", failure)))
	}
	return report, err
}

func (p *postgres) ensureJournal(ctx context.Context, c backup.Content, into string) error {
	if _, err := p.readJournal(ctx, into); !errors.Is(err, errNoCopy) {
		return err
	}
	return p.createJournal(ctx, c, into)
}

func (p *postgres) dropJournal(ctx context.Context, into string) error {
	_, err := p.maintain(ctx, into, "DROP DATABASE IF EXISTS "+quoteIdent(journalName(into)))
	return err
}

func (m *mysql) ensureJournal(ctx context.Context, c backup.Content, into string) error {
	if _, _, err := m.readJournal(ctx, into); !errors.Is(err, errNoCopy) {
		return unfinished(err)
	}
	s, err := m.server(ctx)
	if err != nil {
		return err
	}
	var j myJournal
	for i, live := range swapTargets(c, s.there, s.main) {
		loaded := loadedName(c, i, into)
		if live == "" {
			return errUnnamed
		}
		if !s.there[loaded] {
			return errNoCopy
		}
		code, err := m.code(ctx, loaded)
		if err != nil {
			return err
		}
		j.Moves = append(j.Moves, myMove{Loaded: loaded, Live: live, Restored: code, Events: m.events[loaded]})
	}
	return m.writeJournal(ctx, into, j, myWriting, myLoaded)
}

// dropJournal also drops the databases that a finished swap has emptied.
func (m *mysql) dropJournal(ctx context.Context, into string) error {
	j, stage, err := m.readJournal(ctx, into)
	if err != nil {
		return err
	}
	var sql strings.Builder
	if stage == myDone {
		for _, move := range j.Moves {
			sql.WriteString(dropDatabase(move.Loaded))
		}
	}
	_, err = m.sql(ctx, "", sql.String()+dropDatabase(journalName(into)))
	return err
}
