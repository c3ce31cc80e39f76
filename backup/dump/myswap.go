package dump

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/backup"
)

// myLockTimeout limits how long a swap waits for the transactions that closeBlockers leaves open.
// All other queries on the same tables queue behind the swap while it waits.
const myLockTimeout = "SET SESSION lock_wait_timeout = CAST(LEAST(60, @@lock_wait_timeout) AS UNSIGNED);\n"

// Swap moves the tables of all databases in one atomic statement. Objects that cannot move (views, triggers,
// routines, events) are recreated from the journal.
func (m *mysql) Swap(ctx context.Context, into string, c backup.Content) (string, error) {
	if m.direct != nil {
		return keptAs(nil), m.enableEvents(ctx, m.direct)
	}
	if !m.swaps(into) {
		return swapNamed(ctx, m, c, into)
	}
	return m.swap(ctx, into)
}

func (m *mysql) swap(ctx context.Context, into string) (string, error) {
	m, err := m.claim(ctx, into)
	if err != nil {
		return "", unfinished(err)
	}
	defer m.allowFunctions(ctx)()
	j, done, err := m.resume(ctx, into)
	if err != nil {
		return "", err
	}
	if done {
		return m.result(j)
	}
	stop := m.closeBlockers(ctx, into, slices.Clone(j.Moves))
	failure := m.exchange(ctx, into, &j)
	notes := stop()
	if failure == nil {
		if err := m.finish(ctx, into, &j); err != nil {
			return "", unfinished(err)
		}
		j.Report = strings.Join(append([]string{j.Report}, notes...), "; ")
		return m.result(j)
	}
	if len(notes) > 0 {
		failure = fmt.Errorf("%w; %s", failure, strings.Join(notes, "; "))
	}
	// Only the journal shows whether the tables have moved.
	ctx, cancel := m.cleanup(ctx)
	defer cancel()
	if m, err = m.claim(ctx, into); err != nil {
		return "", unfinished(errors.Join(failure, err))
	}
	if j, done, err = m.resume(ctx, into); done {
		return m.result(j)
	}
	return "", errors.Join(failure, err)
}

// result returns the outcome of a finished swap.
func (m *mysql) result(j myJournal) (string, error) {
	if m.Strict && len(j.Missing) > 0 {
		return j.Report, fmt.Errorf("%w: %s", ErrIncomplete, strings.Join(j.Missing, "; "))
	}
	return j.Report, nil
}

// resume finishes an interrupted swap if the tables have moved, and undoes it otherwise.
func (m *mysql) resume(ctx context.Context, into string) (j myJournal, done bool, err error) {
	j, stage, err := m.readJournal(ctx, into)
	switch {
	case errors.Is(err, errNoCopy):
		return j, false, err
	case err != nil, stage == myLoaded:
		return j, false, unfinished(err)
	case stage == myPlanned:
		return j, false, unfinished(m.undo(ctx, into, j))
	case stage == myInstalled:
		err = m.finish(ctx, into, &j)
	case stage == myMoved:
		if _, err = m.sql(ctx, "", myLockTimeout+j.setReadOnly("ON")+j.installCode(into)); err == nil {
			err = m.finish(ctx, into, &j)
		}
	}
	return j, err == nil, unfinished(err)
}

// plan records the live databases in the journal.
func (m *mysql) plan(ctx context.Context, into string, j *myJournal) error {
	s, err := m.server(ctx)
	if err != nil {
		return err
	}
	for i := range j.Moves {
		move := &j.Moves[i]
		move.Old = ""
		move.Replaced = myCode{}
		if !s.there[move.Loaded] {
			return errNoCopy
		}
		if !s.there[move.Live] {
			continue
		}
		if move.Old = keptName(move.Live, into); s.there[move.Old] {
			return nameTaken(move.Old)
		}
		if move.Replaced, err = m.code(ctx, move.Live); err != nil {
			return err
		}
	}
	if j.Keys, err = m.keysToRepoint(ctx, into, *j); err != nil {
		return err
	}
	if slices.ContainsFunc(j.Moves, func(move myMove) bool { return len(move.Restored.Triggers) > 0 }) {
		// Managed servers deny this setting.
		writable, err := m.sql(ctx, "", "SET GLOBAL read_only = @@GLOBAL.read_only; SELECT CONCAT(@@GLOBAL.read_only) IN ('0', 'OFF');")
		if err != nil && myErrorCode(err) != myPrivilegeDenied {
			return fmt.Errorf("query read_only: %w", err)
		}
		j.ReadOnly = writable == "1"
	}
	if j.Boot, err = m.sql(ctx, "", myBoot); err != nil {
		return fmt.Errorf("query the server's start time: %w", err)
	}
	if j.Supersedes, err = m.supersede(ctx, s, j); err != nil {
		return err
	}
	return m.writeJournal(ctx, into, *j, myLoaded, myPlanned)
}

// setReadOnly returns the statement that sets read_only to ON or OFF, if the swap uses it.
func (j myJournal) setReadOnly(value string) string {
	if !j.ReadOnly {
		return ""
	}
	return "SET GLOBAL read_only = " + value + ";\n"
}

// exchange moves the tables and creates their code. It uses one client, so that tables lack their triggers
// as briefly as possible.
func (m *mysql) exchange(ctx context.Context, into string, j *myJournal) error {
	if err := m.plan(ctx, into, j); err != nil {
		return err
	}
	var prepare, triggers, obstacles strings.Builder
	var locks, renames []string
	for _, move := range j.Moves {
		defaults, err := m.repointDefaults(ctx, move)
		if err != nil {
			return err
		}
		prepare.WriteString(move.prepare() + defaults)
		// A table with triggers cannot move to another database.
		triggers.WriteString(move.Replaced.drop(move.Live, "TRIGGER"))
		for _, view := range move.viewsInTheWay() {
			obstacles.WriteString("DROP VIEW " + qualified(move.Live, view) + ";\n")
		}
		for _, table := range move.Replaced.Tables {
			locks = append(locks, qualified(move.Live, table)+" WRITE")
		}
		for _, table := range slices.Concat(move.Replaced.Tables, move.missingSequences()) {
			if move.Old != "" {
				renames = append(renames, qualified(move.Live, table)+" TO "+qualified(move.Old, table))
			} else {
				obstacles.WriteString("DROP SEQUENCE " + qualified(move.Live, table) + ";\n")
			}
		}
		for _, table := range move.Restored.Tables {
			renames = append(renames, qualified(move.Loaded, table)+" TO "+qualified(move.Live, table))
		}
	}
	sql := myLockTimeout + prepare.String()
	if triggers.Len() > 0 {
		// If a transaction blocks the swap, the lock times out before any trigger is gone.
		sql += "LOCK TABLES " + strings.Join(locks, ", ") + ";\n" + triggers.String() + "UNLOCK TABLES;\n"
	}
	renames = append(renames, j.Supersedes...)
	renames = append(renames, myPlanned.table(into)+" TO "+myMoved.table(into))
	// If the daemon dies, the client runs whatever input it has. The comment makes a truncated list invalid.
	sql += j.setReadOnly("ON") + obstacles.String() + "/*!50000 RENAME TABLE " + strings.Join(renames, ", ") + " */;\n"
	if _, err := m.sql(ctx, "", sql+j.installCode(into)); err != nil {
		return fmt.Errorf("replace the tables: %w", withoutStatement(err))
	}
	return nil
}

// prepare returns the statements that create what the move needs, and that drop the triggers of the copy.
func (v myMove) prepare() string {
	sql := "CREATE DATABASE " + quoteName(v.Old) + v.Replaced.Options + ";\n"
	if v.Old == "" {
		sql = "CREATE DATABASE " + quoteName(v.Live) + v.Restored.Options + ";\n"
	}
	for _, name := range v.missingSequences() {
		sql += "CREATE SEQUENCE " + qualified(v.Live, name) + ";\n"
	}
	return sql + v.Restored.drop(v.Loaded, "TRIGGER")
}

// missingSequences returns the restored sequences that the live database lacks. They need placeholders,
// because a column default can name only a sequence that exists.
func (v myMove) missingSequences() []string {
	return slices.DeleteFunc(v.Restored.names("SEQUENCE"), func(name string) bool { return slices.Contains(v.Replaced.Tables, name) })
}

// viewsInTheWay returns the live views that have the name of a restored table.
func (v myMove) viewsInTheWay() []string {
	return slices.DeleteFunc(v.Replaced.names("VIEW"), func(name string) bool { return !slices.Contains(v.Restored.Tables, name) })
}

// installCode returns repeatable statements that give the live databases the restored triggers, routines and
// events. The events are disabled.
func (j myJournal) installCode(into string) string {
	var triggers, routines strings.Builder
	for _, v := range j.Moves {
		options := "ALTER DATABASE " + quoteName(v.Live) + v.Restored.Options + ";\n"
		triggers.WriteString(options + v.Restored.createTriggers(v.Live))
		routines.WriteString(v.Replaced.dropRoutines(v.Live) + v.Restored.createRoutines(v.Live))
	}
	return triggers.String() + routines.String() + j.setReadOnly("OFF") + myMoved.advance(into, myInstalled)
}

// undo reverts an exchange that did not move the tables.
func (m *mysql) undo(ctx context.Context, into string, j myJournal) error {
	for _, move := range j.Moves {
		if err := m.undoMove(ctx, move); err != nil {
			return fmt.Errorf("undo the changes to database %s: %w", move.Live, err)
		}
	}
	_, err := m.sql(ctx, "", j.setReadOnly("OFF")+myPlanned.advance(into, myLoaded))
	return err
}

func (m *mysql) undoMove(ctx context.Context, move myMove) error {
	now, err := m.objects(ctx, move.Live)
	if err != nil {
		return err
	}
	var sql strings.Builder
	sql.WriteString(myLockTimeout)
	for _, name := range move.missingSequences() {
		sql.WriteString("DROP SEQUENCE IF EXISTS " + qualified(move.Live, name) + ";\n")
	}
	if len(now.names("TRIGGER")) < len(move.Replaced.names("TRIGGER")) {
		sql.WriteString(move.Replaced.createTriggers(move.Live))
	}
	if move.Old != "" {
		sql.WriteString(dropDatabase(move.Old))
	} else if len(now.Objects) == len(now.names("SEQUENCE")) {
		sql.WriteString(dropDatabase(move.Live))
	}
	if _, err := m.sql(ctx, "", sql.String()); err != nil || len(move.viewsInTheWay()) == 0 {
		return err
	}
	_, err = runAll(ctx, m, statementsIn(move.Live, move.Replaced.Views))
	return err
}

// finish completes a swap whose tables and code are in place. It is repeatable.
func (m *mysql) finish(ctx context.Context, into string, j *myJournal) error {
	notes := j.Accounts.create(ctx, m)
	j.Missing = nil
	var views []statement
	var stale strings.Builder
	grants := slices.Clone(j.Accounts.Grants)
	for _, move := range j.Moves {
		for _, name := range move.Replaced.names("VIEW") {
			if !slices.Contains(move.Restored.Tables, name) && !slices.Contains(move.Restored.viewNames(), name) {
				stale.WriteString("DROP VIEW IF EXISTS " + qualified(move.Live, name) + ";\n")
			}
		}
		views = append(views, statementsIn(move.Live, move.Restored.Views)...)
		grants = append(grants, move.routineGrants(j.Accounts.Former)...)
	}
	// A view may need the grants of its definer, and a grant may name a view. Failures are reported below.
	pending, _ := runAll(ctx, m, slices.Concat(statementsIn("", grants), views))
	grants = nil
	for _, s := range pending {
		if s.database == "" {
			grants = append(grants, s.sql)
		} else if _, err := m.sql(ctx, s.database, s.sql+";\n"); invalidView(err) {
			j.Missing = append(j.Missing, fmt.Sprintf("a view of %s was not restored: %v", s.database, withoutStatement(err)))
		} else if err != nil {
			return fmt.Errorf("create the views of %s: %w", s.database, withoutStatement(err))
		}
	}
	notes = slices.Concat(notes, j.Missing, giveGrants(ctx, m, grants))
	if _, err := m.sql(ctx, "", stale.String()); err != nil {
		return fmt.Errorf("drop the views that the backup lacks: %w", err)
	}
	if err := errors.Join(m.repointKeys(ctx, j.Keys), m.enableEvents(ctx, j.Moves)); err != nil {
		return err
	}
	j.Report = strings.Join(append(m.keepReplaced(ctx, j.Moves), notes...), "; ")
	return m.writeJournal(ctx, into, *j, myInstalled, myDone)
}

// keepReplaced gives the replaced tables their code, or drops them on a fresh server, and describes the result.
// The application does not depend on this step, so its errors are notes.
func (m *mysql) keepReplaced(ctx context.Context, moves []myMove) []string {
	var olds, notes []string
	for _, move := range moves {
		if move.Old == "" {
			continue
		}
		if m.Fresh {
			if _, err := m.sql(ctx, "", dropDatabase(move.Old)); err != nil {
				notes = append(notes, fmt.Sprintf("cannot drop the empty database %s: %v", move.Old, err))
			}
			continue
		}
		was := move.Replaced
		olds = append(olds, strconv.Quote(move.Old)+brokenViewsNote(was.BrokenViews))
		_, err := m.sql(ctx, "", was.createTriggers(move.Old)+was.createRoutines(move.Old))
		if err == nil {
			_, err = runAll(ctx, m, statementsIn(move.Old, was.Views))
		}
		if err != nil {
			notes = append(notes, fmt.Sprintf("%s lacks some triggers, routines, events or views: %v", move.Old, withoutStatement(err)))
		}
	}
	return append([]string{keptAs(olds)}, notes...)
}

// brokenViewsNote returns a note listing the views that the old database lost. They
// referred to missing objects, which may be the reason for the restore.
func brokenViewsNote(broken []string) string {
	if len(broken) == 0 {
		return ""
	}
	return " (without its broken views: " + strings.Join(broken, ", ") + ")"
}
