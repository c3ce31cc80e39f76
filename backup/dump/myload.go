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
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/backup"
)

// Load creates the databases. Their events stay disabled until Swap, because
// they would change the data being compared and duplicate the work of the live
// databases.
func (m *mysql) Load(ctx context.Context, dump io.Reader, c backup.Content, into string) (_ []string, err error) {
	defer m.made.explain(into, &err)
	s, err := m.server(ctx)
	if err != nil {
		return nil, err
	}
	if m.Fresh && len(c.Databases) > 0 && errors.Is(m.restorable(ctx, c), ErrCannotRestore) {
		// The account may use only its own databases. They hold no data yet, so it is safe
		// to replace them.
		m.Scratch, m.direct = true, true
	}
	defer m.allowLargeRows(ctx)()
	return m.load(ctx, dump, c, into, s)
}

func (m *mysql) load(ctx context.Context, dump io.Reader, c backup.Content, into string, s myServer) (notes []string, err error) {
	head := bufio.NewReader(dump)
	if !isBundle(head) {
		// Legacy dumps hold a single database as SQL.
		return nil, m.loadOne(ctx, "", head, myDatabase{Charset: c.Settings["charset"], Collate: c.Settings["collate"]}, c.Database, into, s)
	}
	index := map[string]int{}
	for i, d := range c.Databases {
		index[url.PathEscape(d.Name)] = i
	}
	loaded := map[string]bool{}
	m.views = nil
	var facts myDatabase
	err = unbundle(head, func(name string, r io.Reader) error {
		if name == serverMember {
			notes, err = makeAccounts(ctx, m, r)
			return err
		}
		database, ending := memberOf(strings.TrimSuffix(name, zstEnding))
		i, wanted := index[database]
		if !wanted {
			return nil
		}
		target := m.target(c, i, into)
		switch ending {
		case factsEnding:
			facts = myDatabase{}
			return readJSON(name, r, &facts)
		case viewsEnding:
			var statements []string
			err := readJSON(name, r, &statements)
			m.views = append(m.views, statementsIn(target, statements)...)
			return err
		}
		loaded[database] = true
		return m.loadOne(ctx, name, r, facts, c.Databases[i].Name, target, s)
	})
	if err == nil && len(loaded) < len(index) {
		err = errTruncated
	}
	if err != nil {
		return notes, err
	}
	if m.late, err = runAll(ctx, m, m.views); err != nil && !m.swaps(into) {
		return notes, fmt.Errorf("create views: %w", err)
	}
	if !m.swaps(into) {
		notes = append(notes, giveGrants(ctx, m)...)
	}
	return notes, nil
}

// swaps reports whether a Swap follows the Load. Only then does everything get
// its original name.
func (o Options) swaps(into string) bool {
	return !o.Scratch && strings.HasPrefix(into, RestorePrefix)
}

func (m *mysql) loadOne(ctx context.Context, member string, dump io.Reader, facts myDatabase, name, into string, s myServer) error {
	create := "CREATE DATABASE " + quoteName(into) + facts.options() + ";"
	if m.Scratch {
		create = "DROP DATABASE IF EXISTS " + quoteName(into) + ";\n" + create
	}
	if _, err := m.sql(ctx, "", create); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrNotMade, into, err)
	}
	m.made.Store(true)
	if facts.Nextval > 0 && into != name && s.there[name] {
		sequences, err := facts.sequences()
		if err != nil {
			return fmt.Errorf("read the names of the sequences of %s: %w", name, err)
		}
		// A table whose default uses a sequence can be created only if that
		// sequence exists in the database it was dumped from.
		var b strings.Builder
		for _, q := range sequences {
			fmt.Fprintf(&b, "CREATE SEQUENCE IF NOT EXISTS %s.%s;\n", quoteName(name), quoteName(q))
		}
		if _, err := m.sql(ctx, "", b.String()); err != nil {
			return fmt.Errorf("create the missing sequences of %s: %w", name, err)
		}
	}
	if err := m.feed(ctx, myLoad, member, dump, into); err != nil {
		return fmt.Errorf("load database %s: %w", into, err)
	}
	return m.disableEvents(ctx, into)
}

// enableEvents enables the events that Load has disabled, in the databases it loaded.
func (m *mysql) enableEvents(ctx context.Context) error {
	for database, names := range m.events {
		if err := m.alterEvents(ctx, database, names, "ENABLE"); err != nil {
			return err
		}
	}
	return nil
}

// myLockTimeout limits how long a swap waits for the application's open transactions.
// All other queries on the same tables queue behind the swap while it waits.
const myLockTimeout = "SET SESSION lock_wait_timeout = 60;\n"

// disableEvents disables the events of a database and records which were
// enabled.
func (m *mysql) disableEvents(ctx context.Context, database string) error {
	names, err := m.names(ctx, "SELECT JSON_QUOTE(EVENT_NAME) FROM information_schema.EVENTS WHERE STATUS = 'ENABLED' AND EVENT_SCHEMA = "+quoteMy(database)+";")
	if err != nil || len(names) == 0 {
		return err
	}
	if m.events == nil {
		m.events = map[string][]string{}
	}
	m.events[database] = names
	return m.alterEvents(ctx, database, names, "DISABLE")
}

// alterEvents enables or disables events. ALTER EVENT takes the definer and
// settings from its session, so the session is set up to match the event. The
// statement runs in a procedure, so that the name is parsed before the
// character set changes; not all MySQL versions can prepare event statements.
func (m *mysql) alterEvents(ctx context.Context, database string, names []string, to string) error {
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
		fmt.Fprintf(&b, "CREATE PROCEDURE svd_event() BEGIN SET sql_mode = %s, time_zone = %s, character_set_client = %s, collation_connection = %s; ALTER DEFINER = %s@%s EVENT %s.%s %s; END;;\nCALL svd_event();;\nDROP PROCEDURE svd_event;;\n",
			quoteMy(e[3]), quoteMy(e[4]), quoteMy(e[1]), quoteMy(e[2]), quoteName(e[5]), quoteName(e[6]), quoteName(database), quoteName(e[0]), to)
	}
	if _, err := m.sql(ctx, database, "DELIMITER ;;\nDROP PROCEDURE IF EXISTS svd_event;;\n"+b.String()); err != nil {
		return fmt.Errorf("%s the events of %s: %w", strings.ToLower(to), database, err)
	}
	return nil
}

// names runs a query that returns one JSON-quoted name per line.
func (m *mysql) names(ctx context.Context, query string) ([]string, error) {
	out, err := m.sql(ctx, "", query)
	if err != nil {
		return nil, err
	}
	return decode[string](slices.Collect(strings.Lines(out)))
}

func (m *mysql) Check(ctx context.Context, c backup.Content, into string) error {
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
		for _, d := range m.late {
			if d.database == loaded {
				got.objects["views"]++
			}
		}
		return got, version, err
	})
}

// Swap exchanges the existing databases one at a time. All tables of a database
// move in one atomic statement. Objects that cannot move (views, triggers,
// routines, events) are recreated in their new place.
func (m *mysql) Swap(ctx context.Context, into string, c backup.Content) (string, error) {
	if m.direct {
		return keptAs(nil), m.enableEvents(ctx)
	}
	s, err := m.server(ctx)
	if err != nil {
		return "", err
	}
	if s.main == "" && len(c.Databases) == 0 {
		return "", errors.New("the backup does not name its database; set x-backup.database or MYSQL_DATABASE")
	}
	var olds []string
	// Views may refer to other databases.
	var views []statement
	for i, inUse := range swapTargets(c, s.there, s.main) {
		loaded := loadedName(c, i, into)
		old := ""
		if s.there[inUse] {
			old = fit(inUse, kept+strings.TrimPrefix(into, RestorePrefix))
		}
		was, err := m.swapOne(ctx, loaded, inUse, old, &views)
		if err != nil {
			undo, cancel := m.cleanup(ctx)
			defer cancel()
			_, undone := runAll(undo, m, views)
			err = errors.Join(fmt.Errorf("replace database %s: %w", inUse, err), undone)
			for _, note := range giveGrants(undo, m) {
				err = errors.Join(err, errors.New(note))
			}
			return "", err
		}
		switch {
		case old == "":
		case m.Fresh:
			if _, err := m.sql(ctx, "", "DROP DATABASE "+quoteName(old)+";"); err != nil {
				return "", fmt.Errorf("drop the empty database %s: %w", old, err)
			}
		default:
			views = append(views, statementsIn(old, was.views.make)...)
			olds = append(olds, strconv.Quote(old)+brokenViewsNote(was.views.broken))
		}
	}
	if _, err := runAll(ctx, m, views); err != nil {
		return "", fmt.Errorf("the tables were restored, but some views were not: %w", err)
	}
	return strings.Join(append([]string{keptAs(olds)}, giveGrants(ctx, m)...), "; "), nil
}

// brokenViewsNote returns a note listing the views that the old database lost. They
// referred to missing objects, which may be the reason for the restore.
func brokenViewsNote(broken []string) string {
	if len(broken) == 0 {
		return ""
	}
	return " (without its broken views: " + strings.Join(broken, ", ") + ")"
}

// swapOne swaps in one restored database and appends the statements for its
// views to views. It returns the code of the replaced database.
func (m *mysql) swapOne(ctx context.Context, loaded, inUse, old string, views *[]statement) (was myCode, err error) {
	fresh, err := m.code(ctx, loaded)
	if err != nil {
		return was, err
	}
	options, err := m.optionsOf(ctx, loaded)
	if err != nil {
		return was, err
	}
	var sql strings.Builder
	sql.WriteString(myLockTimeout + fresh.drop)
	before := ""
	if old == "" {
		sql.WriteString("CREATE DATABASE " + quoteName(inUse) + options + ";\n")
	} else {
		if was, err = m.code(ctx, inUse); err != nil {
			return was, err
		}
		if before, err = m.optionsOf(ctx, inUse); err != nil {
			return was, err
		}
		if _, err := m.sql(ctx, "", "CREATE DATABASE "+quoteName(old)+before+";"); err != nil {
			return was, err
		}
		sql.WriteString(was.drop + "ALTER DATABASE " + quoteName(inUse) + options + ";\n")
	}
	sql.WriteString(renames(was.tables, inUse, old, fresh.tables, loaded))
	if _, err := m.sql(ctx, "", sql.String()); err != nil {
		// The tables did not move, so recreate what was dropped.
		if old == "" {
			return was, err
		}
		undo, cancel := m.cleanup(ctx)
		defer cancel()
		_, dropped := m.sql(undo, "", "DROP DATABASE "+quoteName(old)+";")
		*views = append(*views, statementsIn(inUse, was.views.make)...)
		regrant(m, inUse, was, was)
		return was, errors.Join(err, m.makeCode(undo, inUse, was), dropped)
	}
	*views = append(*views, viewsOf(m, loaded, inUse, fresh)...)
	regrant(m, inUse, was, fresh)
	if err := m.makeCode(ctx, inUse, fresh); err != nil {
		return was, fmt.Errorf("the tables were restored, but their triggers, routines or events were not: %w", err)
	}
	return was, m.settle(ctx, loaded, inUse, old, was, options, before)
}

// viewsOf returns the statements that create a loaded database's views under
// its final name. It prefers the views from the dump, because some may refer to
// objects that are gone from the live databases. Legacy dumps have them in the
// SQL text.
func viewsOf(m *mysql, loaded, inUse string, fresh myCode) []statement {
	var all []statement
	for _, d := range m.views {
		if d.database == loaded {
			all = append(all, statement{inUse, d.sql})
		}
	}
	if len(all) == 0 {
		all = statementsIn(inUse, fresh.views.make)
	}
	return all
}

// settle completes a swap after the tables have moved.
func (m *mysql) settle(ctx context.Context, loaded, inUse, old string, was myCode, options, before string) error {
	if err := m.alterEvents(ctx, inUse, m.events[loaded], "ENABLE"); err != nil {
		return err
	}
	// The dump of a routine that predates its database's collation sets that
	// collation, using the database's original name.
	last := "DROP DATABASE " + quoteName(loaded) + ";\nALTER DATABASE " + quoteName(inUse) + options + ";\n"
	if old != "" {
		if err := m.makeCode(ctx, old, was); err != nil {
			return fmt.Errorf("%s was restored, but its previous copy %s lacks triggers, routines or events: %w", inUse, old, err)
		}
		if err := m.disableEvents(ctx, old); err != nil {
			return err
		}
		again, err := m.names(ctx, myReferences(old, inUse))
		if err != nil {
			return fmt.Errorf("find foreign keys that reference %s: %w", old, err)
		}
		last += "ALTER DATABASE " + quoteName(old) + before + ";\n" + strings.Join(again, "")
	}
	_, err := m.sql(ctx, "", last)
	return err
}

func renames(were []string, inUse, old string, fresh []string, loaded string) string {
	var moves []string
	for _, t := range were {
		moves = append(moves, fmt.Sprintf("%s.%s TO %s.%s", quoteName(inUse), quoteName(t), quoteName(old), quoteName(t)))
	}
	for _, t := range fresh {
		moves = append(moves, fmt.Sprintf("%s.%s TO %s.%s", quoteName(loaded), quoteName(t), quoteName(inUse), quoteName(t)))
	}
	if len(moves) == 0 {
		return ""
	}
	return "RENAME TABLE " + strings.Join(moves, ", ") + ";\n"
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
