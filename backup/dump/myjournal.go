package dump

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// myStage is the progress of a swap. It is the name of the journal's only table, so the statement that moves
// the tables also changes the stage.
type myStage string

const (
	// myWriting means that Load has not finished.
	myWriting myStage = "writing"
	// myLoaded means that the live databases are untouched.
	myLoaded myStage = "loaded"
	// myPlanned means that the old tables are in use, but may have lost their triggers.
	myPlanned myStage = "planned"
	// myMoved means that the restored tables are in use, but other objects may be missing.
	myMoved myStage = "moved"
	// myInstalled means that the restored tables have their code, and that the swap has reset read_only.
	myInstalled myStage = "installed"
	myDone      myStage = "done"
	// mySuperseded means that a later swap has replaced the databases, so nothing may be resumed.
	mySuperseded myStage = "superseded"
)

type myJournal struct {
	Moves    []myMove   `json:"moves"`
	Accounts myAccounts `json:"accounts"`
	// Parents lists the databases that foreign keys reference and that are not restored. See detachedName.
	Parents []string `json:"parents"`
	// Keys holds the foreign keys to recreate once the tables have moved.
	Keys []myKey `json:"keys"`
	// ReadOnly is set if the swap makes the server read-only until the restored tables have their triggers.
	ReadOnly bool `json:"read_only"`
	// Boot identifies the server process that ReadOnly applies to. See myBoot.
	Boot string `json:"boot"`
	// Supersedes holds the result of supersede.
	Supersedes []string `json:"supersedes"`
	// Missing describes the views that could not be created.
	Missing []string `json:"missing"`
	// Report is the result of Swap.
	Report string `json:"report"`
}

// myMove describes the swap of one database.
type myMove struct {
	Loaded string `json:"loaded"`
	Live   string `json:"live"`
	// Old is the database for the replaced tables. It is empty if Live did not exist.
	Old string `json:"old"`
	// Restored is recorded by Load, and Replaced by Swap.
	Restored myCode `json:"restored"`
	Replaced myCode `json:"replaced"`
	// Events names the events to enable.
	Events []string `json:"events"`
	// LateViews counts the views that can be created only in Live.
	LateViews int64 `json:"late_views"`
}

func (s myStage) table(into string) string { return qualified(journalName(into), string(s)) }

// advance returns the statement that changes the stage. As DDL, it also flushes earlier commits to disk.
func (s myStage) advance(into string, to myStage) string {
	return "RENAME TABLE " + s.table(into) + " TO " + to.table(into) + ";\n"
}

// writeJournal stores the journal and then changes its stage.
func (m *mysql) writeJournal(ctx context.Context, into string, j myJournal, from, to myStage) error {
	// A row must fit max_allowed_packet.
	const rowSize = 512 << 10
	text, err := encodeJournal(j)
	if err != nil {
		return err
	}
	var sql strings.Builder
	table := from.table(into)
	if from == myWriting {
		fmt.Fprintf(&sql, "CREATE DATABASE %s;\nCREATE TABLE %s (n int PRIMARY KEY, part mediumtext) ENGINE=InnoDB;\n", quoteName(journalName(into)), table)
	}
	fmt.Fprintf(&sql, "START TRANSACTION;\nDELETE FROM %s WHERE n >= 0;\n", table)
	for n := 0; n < len(text); n += rowSize {
		fmt.Fprintf(&sql, "INSERT INTO %s VALUES (%d, '%s');\n", table, n, text[n:min(n+rowSize, len(text))])
	}
	if _, err := m.sql(ctx, "", sql.String()+"COMMIT;\n"+from.advance(into, to)); err != nil {
		return fmt.Errorf("write the journal of the restore: %w", withoutStatement(err))
	}
	return nil
}

// readJournal returns errNoCopy unless a Load has finished.
func (m *mysql) readJournal(ctx context.Context, into string) (j myJournal, stage myStage, err error) {
	name, err := m.sql(ctx, "", "SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA = "+quoteMy(journalName(into))+";")
	if err != nil {
		return j, "", fmt.Errorf("find the journal of the restore: %w", err)
	}
	stage = myStage(name)
	if !slices.Contains([]myStage{myLoaded, myPlanned, myMoved, myInstalled, myDone}, stage) {
		return j, "", errNoCopy
	}
	text, err := m.sql(ctx, "", "SELECT part FROM "+stage.table(into)+" ORDER BY n;")
	if err != nil {
		return j, "", fmt.Errorf("read the journal of the restore: %w", err)
	}
	if j, err = decodeJournal[myJournal](text); err != nil || !j.ReadOnly {
		return j, stage, err
	}
	// Once the swap or a restart has reset read_only, the setting belongs to the operator.
	boot, err := m.sql(ctx, "", myBoot)
	if err != nil {
		return j, "", fmt.Errorf("query the server's start time: %w", err)
	}
	j.ReadOnly = boot == j.Boot && (stage == myPlanned || stage == myMoved)
	return j, stage, nil
}

// myBoot prints a number that contains the server's start time. Unlike the uptime, it ignores changes of the clock.
const myBoot = "SELECT UUID_SHORT() >> 24;"

// supersede returns the renames that close the journals of abandoned swaps, if j replaces all their databases.
// Drop would otherwise give the newer data their triggers and routines. j takes over their read_only.
func (m *mysql) supersede(ctx context.Context, s myServer, j *myJournal) (renames []string, err error) {
	untouched := func(old myMove) bool {
		return !slices.ContainsFunc(j.Moves, func(move myMove) bool { return move.Live == old.Live })
	}
	for _, name := range s.names {
		into := strings.TrimSuffix(name, "_0")
		if name != journalName(into) {
			continue
		}
		other, stage, err := m.readJournal(ctx, into)
		if err != nil && !errors.Is(err, errNoCopy) {
			return nil, err
		}
		abandoned := stage == myPlanned || stage == myMoved || stage == myInstalled
		if abandoned && !slices.ContainsFunc(other.Moves, untouched) {
			renames = append(renames, stage.table(into)+" TO "+mySuperseded.table(into))
			j.ReadOnly = j.ReadOnly || other.ReadOnly
		}
	}
	return renames, nil
}

// claim disconnects any client that still works on a restore, because clients outlive a killed daemon. It returns
// a driver whose sessions hold a named lock, by which the next claim finds them.
func (m *mysql) claim(ctx context.Context, into string) (*mysql, error) {
	claimed := &mysql{tools: m.tools}
	name := myClaimName(into)
	holder, err := claimed.sql(ctx, "", "DO GET_LOCK("+name+", 0); SELECT IFNULL(NULLIF(IS_USED_LOCK("+name+"), CONNECTION_ID()), '');")
	if myErrorCode(err) == myUnsupported {
		// Some versions of Galera have no named locks.
		return claimed, nil
	}
	if err == nil && holder != "" {
		_, err = claimed.sql(ctx, "", "KILL "+holder+";")
	}
	if err != nil && myErrorCode(err) != myUnknownSession {
		return nil, fmt.Errorf("disconnect earlier clients of the restore: %w", err)
	}
	// The stall limit is the timeout for the lock.
	claimed.preamble = "DO GET_LOCK(" + name + ", 86400);\n"
	return claimed, nil
}

// myClaimName returns the quoted name of a claim's lock.
func myClaimName(into string) string { return quoteMy(fit("svd."+into, "")) }

func (m *mysql) Drop(ctx context.Context, into string) error {
	m, err := m.claim(ctx, into)
	if err != nil {
		return err
	}
	s, err := m.server(ctx)
	if err != nil {
		return err
	}
	if s.there[journalName(into)] {
		defer m.allowFunctions(ctx)()
		// After an interrupted swap, the journal may hold the only copy of the live triggers.
		if _, _, err := m.resume(ctx, into); err != nil && !errors.Is(err, errNoCopy) {
			return err
		}
	}
	for _, name := range s.names {
		if !loadedBy(into, name) {
			continue
		}
		if _, err := m.sql(ctx, "", dropDatabase(name)); err != nil {
			return fmt.Errorf("drop database %s: %w", name, err)
		}
	}
	return nil
}

// dropDatabase returns statements that drop a database, even if another database references it.
func dropDatabase(name string) string {
	return "SET foreign_key_checks = 0;\nDROP DATABASE IF EXISTS " + quoteName(name) + ";\n"
}
