package dump

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/backup"
)

var errUnnamed = errors.New("the backup does not name its database; set x-backup.database or MYSQL_DATABASE")

// Load creates the databases. Their events stay disabled until Swap, because
// they would change the data being compared and duplicate the work of the live
// databases.
func (m *mysql) Load(ctx context.Context, dump io.Reader, c backup.Content, into string) (_ []string, err error) {
	defer m.made.explain(into, &err)
	s, err := m.server(ctx)
	if err != nil {
		return nil, err
	}
	if m.Fresh && len(c.Databases) > 0 && errors.Is(m.mayCreate(ctx, c), ErrCannotRestore) {
		// The account may use only its own databases. They hold no data yet, so it is safe
		// to replace them.
		m.Scratch = true
	}
	l := myLoading{content: c, into: into, made: &m.made}
	if l.m, err = m.claim(ctx, into); err != nil {
		return nil, err
	}
	for i, live := range swapTargets(c, s.there, s.main) {
		switch {
		case !m.swaps(into):
			live = m.target(c, i, into)
		case live == "":
			return nil, errUnnamed
		case s.there[keptName(live, into)]:
			return nil, nameTaken(keptName(live, into))
		}
		l.Moves = append(l.Moves, myMove{Loaded: m.target(c, i, into), Live: live})
	}
	defer m.allowLargeRows(ctx)()
	defer m.allowFunctions(ctx)()
	if err := l.read(ctx, dump); err != nil {
		return l.notes, err
	}
	if m.swaps(into) {
		return l.notes, l.prepareSwap(ctx)
	}
	if err := l.complete(ctx); err != nil {
		return l.notes, err
	}
	m.events = map[string][]string{}
	for _, move := range l.Moves {
		m.events[move.Loaded] = move.Events
	}
	if m.Fresh && m.Scratch {
		m.direct = l.Moves
	}
	return l.notes, nil
}

// myLoading is the state of a Load in progress. Moves has the same order as content.Databases.
type myLoading struct {
	myJournal
	m       *mysql
	made    *creation
	content backup.Content
	into    string
	notes   []string
}

// read loads everything except views and accounts.
func (l *myLoading) read(ctx context.Context, dump io.Reader) error {
	c := l.content
	head := bufio.NewReader(dump)
	if !isBundle(head) {
		// Legacy dumps hold a single database as SQL.
		return l.loadOne(ctx, head, myDatabase{Charset: c.Settings["charset"], Collate: c.Settings["collate"]}, c.Database, &l.Moves[0])
	}
	loaded := map[string]bool{}
	var facts myDatabase
	err := unbundle(head, func(name string, r io.Reader) (err error) {
		if name == serverMember {
			l.notes, err = l.Accounts.plan(ctx, l.m, r)
			return err
		}
		database, ending := memberOf(strings.TrimSuffix(name, zstEnding))
		i := slices.IndexFunc(c.Databases, func(d backup.Database) bool { return url.PathEscape(d.Name) == database })
		switch {
		case i < 0:
			return nil
		case ending == factsEnding:
			facts = myDatabase{}
			return readJSON(name, r, &facts)
		case ending == viewsEnding:
			return readJSON(name, r, &l.Moves[i].Restored.Views)
		case strings.HasSuffix(name, zstEnding):
			text, end, err := backup.Decompress(r)
			if err != nil {
				return err
			}
			defer end()
			r = text
		}
		loaded[database] = true
		return l.loadOne(ctx, r, facts, c.Databases[i].Name, &l.Moves[i])
	})
	if err == nil && len(loaded) < len(c.Databases) {
		return errTruncated
	}
	return err
}

func (l *myLoading) loadOne(ctx context.Context, dump io.Reader, facts myDatabase, source string, move *myMove) error {
	create := "CREATE DATABASE " + quoteName(move.Loaded) + facts.options() + ";"
	if l.m.Scratch {
		create = dropDatabase(move.Loaded) + create
	}
	if _, err := l.m.sql(ctx, "", create); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrNotMade, move.Loaded, err)
	}
	l.made.Store(true)
	text := confine(dump)
	text.source = source
	if l.m.swaps(l.into) {
		text.parent = l.parent
	}
	if err := l.m.loadParallel(ctx, text, move.Loaded); err != nil {
		return fmt.Errorf("load database %s: %w", move.Loaded, err)
	}
	move.Events = text.events
	return nil
}

// parent returns the database that the copy's foreign keys reference instead of a live database.
func (l *myLoading) parent(live string) string {
	if i := slices.IndexFunc(l.Moves, func(move myMove) bool { return move.Live == live }); i >= 0 {
		return l.Moves[i].Loaded
	}
	if !slices.Contains(l.Parents, live) {
		l.Parents = append(l.Parents, live)
	}
	return detachedName(l.into, slices.Index(l.Parents, live))
}

// prepareSwap completes a Load that a Swap follows.
func (l *myLoading) prepareSwap(ctx context.Context) error {
	for i, move := range l.Moves {
		code, err := l.m.code(ctx, move.Loaded)
		if err != nil {
			return err
		}
		// Only a legacy dump has created its views by now.
		code.Views = append(code.Views, move.Restored.Views...)
		l.Moves[i].Restored = code
	}
	if err := l.tryViews(ctx); err != nil {
		return err
	}
	return l.m.writeJournal(ctx, l.into, l.myJournal, myWriting, myLoaded)
}

// complete completes a Load whose databases keep their names.
func (l *myLoading) complete(ctx context.Context) error {
	l.notes = append(l.notes, l.Accounts.create(ctx, l.m)...)
	var views []statement
	for _, move := range l.Moves {
		views = append(views, statementsIn(move.Loaded, move.Restored.Views)...)
	}
	if _, err := runAll(ctx, l.m, views); err != nil {
		return fmt.Errorf("create views: %w", err)
	}
	l.notes = append(l.notes, giveGrants(ctx, l.m, l.Accounts.Grants)...)
	return nil
}

// enableEvents enables the events that Load has disabled.
func (m *mysql) enableEvents(ctx context.Context, moves []myMove) error {
	for _, move := range moves {
		if err := m.enableEventsOf(ctx, move.Live, move.Events); err != nil {
			return err
		}
	}
	return nil
}

// enableEventsOf enables the named events. ALTER EVENT takes the definer and
// settings from its session, so the session is set up to match the event. The
// statement runs in a procedure, so that the name is parsed before the
// character set changes; not all MySQL versions can prepare event statements.
func (m *mysql) enableEventsOf(ctx context.Context, database string, names []string) error {
	if len(names) == 0 {
		return nil
	}
	out, err := m.sql(ctx, "", `SELECT JSON_ARRAY(EVENT_NAME, CHARACTER_SET_CLIENT, COLLATION_CONNECTION, SQL_MODE, TIME_ZONE,
	SUBSTRING_INDEX(DEFINER, '@', CHAR_LENGTH(DEFINER) - CHAR_LENGTH(REPLACE(DEFINER, '@', ''))), SUBSTRING_INDEX(DEFINER, '@', -1))
FROM information_schema.EVENTS WHERE EVENT_SCHEMA = `+quoteMy(database)+";")
	if err != nil {
		return fmt.Errorf("list the events of %s: %w", database, err)
	}
	events, err := decode[[7]string](slices.Collect(strings.Lines(out)))
	if err != nil {
		return fmt.Errorf("list the events of %s: %w", database, err)
	}
	var b strings.Builder
	for _, e := range events {
		if !slices.Contains(names, e[0]) {
			continue
		}
		fmt.Fprintf(&b, "CREATE PROCEDURE svd_event() BEGIN SET sql_mode = %s, time_zone = %s, character_set_client = %s, collation_connection = %s; ALTER DEFINER = %s@%s EVENT %s.%s ENABLE; END;;\nCALL svd_event();;\nDROP PROCEDURE svd_event;;\n",
			quoteMy(e[3]), quoteMy(e[4]), quoteMy(e[1]), quoteMy(e[2]), quoteName(e[5]), quoteName(e[6]), quoteName(database), quoteName(e[0]))
	}
	if _, err := m.sql(ctx, database, "DELIMITER ;;\nDROP PROCEDURE IF EXISTS svd_event;;\n"+b.String()); err != nil {
		return fmt.Errorf("enable the events of %s: %w", database, err)
	}
	return nil
}

func (m *mysql) Check(ctx context.Context, c backup.Content, into string) error {
	var j myJournal
	if m.swaps(into) {
		var err error
		if j, _, err = m.readJournal(ctx, into); err != nil {
			return err
		}
	}
	return m.checkEach(c, into, func(loaded string) (found, string, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		s := m.open(ctx, myAsk, loaded)
		defer s.close()
		version, err := s.one(ctx, myStableSettings+" SELECT SUBSTRING_INDEX(VERSION(), '-', 1);")
		if err != nil {
			return found{}, "", err
		}
		got, err := myCount(ctx, s, loaded)
		for _, move := range j.Moves {
			if err == nil && move.Loaded == loaded {
				got.objects["views"] += move.LateViews
			}
		}
		return got, version, err
	})
}

// optionsOf returns the character set and collation of a database as options
// for CREATE DATABASE.
func (m *mysql) optionsOf(ctx context.Context, database string) (string, error) {
	out, err := m.sql(ctx, "", myFacts(database))
	var facts myDatabase
	if err == nil {
		err = json.Unmarshal([]byte(out), &facts)
	}
	if err != nil {
		return "", fmt.Errorf("inspect database %s: %w", database, err)
	}
	return facts.options(), nil
}
