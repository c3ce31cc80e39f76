package rehearsal

import (
	"cmp"
	"slices"
	"time"
)

// Sample lists the locks that the sessions of a server hold at one time.
type Sample struct {
	// Sessions is the number of connections other than the observer's.
	Sessions int
	Locks    []Lock
}

// Lock is a granted lock on a table or an index, as in pg_locks.
type Lock struct {
	Database, Relation int64
	Transaction, Mode  string
}

// blocked is what a lock prevents.
type blocked int

const (
	blockedReads blocked = iota
	blockedWrites
	blockedRows
)

type relationID struct{ database, oid int64 }

// hold is one transaction's effect on a table.
type hold struct {
	table       relationID
	transaction string
	blocks      blocked
}

// Locks adds up samples into the time for which each table was blocked. Waiting sessions get
// their turn between transactions, so only the longest transaction counts.
type Locks struct {
	// tables maps each table and index to its table. It lacks the tables that the jobs create,
	// which the active revision does not use.
	tables  map[relationID]relationID
	open    map[hold]time.Duration
	longest map[relationID][3]time.Duration
}

// NewLocks returns a Locks for the tables in base.
func NewLocks(base Catalog) *Locks {
	l := &Locks{tables: map[relationID]relationID{}, longest: map[relationID][3]time.Duration{}}
	for _, db := range base {
		for _, r := range db.Relations {
			for _, oid := range append([]int64{r.OID}, r.Indexes...) {
				l.tables[relationID{db.OID, oid}] = relationID{db.OID, r.OID}
			}
		}
	}
	return l
}

// Add records a sample that was taken elapsed after the previous one.
func (l *Locks) Add(s Sample, elapsed time.Duration) {
	open := map[hold]time.Duration{}
	for _, lock := range s.Locks {
		id := relationID{lock.Database, lock.Relation}
		table, known := l.tables[id]
		if !known {
			continue
		}
		for _, b := range effects(lock.Mode, table == id) {
			h := hold{table, lock.Transaction, b}
			open[h] = l.open[h] + elapsed
			times := l.longest[table]
			times[b] = max(times[b], open[h])
			l.longest[table] = times
		}
	}
	l.open = open
}

// effects returns what a lock mode blocks. The planner opens all indexes of a table, so an
// exclusive lock on an index blocks the table too.
func effects(mode string, onTable bool) []blocked {
	switch mode {
	case "AccessExclusiveLock":
		return []blocked{blockedReads, blockedWrites}
	case "ShareLock", "ShareRowExclusiveLock", "ExclusiveLock":
		return []blocked{blockedWrites}
	case "RowExclusiveLock":
		if onTable {
			return []blocked{blockedRows}
		}
	}
	return nil
}

// report returns the tables of base that were locked, or rewritten between two catalogs.
func (l *Locks) report(base, before, after Catalog) (all []Table) {
	for _, db := range base {
		_, was := before.index(db.Name)
		_, now := after.index(db.Name)
		for _, r := range db.Relations {
			times, locked := l.longest[relationID{db.OID, r.OID}]
			t := Table{
				Database: db.Name, Name: r.Name, Rewritten: now[r.OID].File != 0 && now[r.OID].File != was[r.OID].File,
				ReadSeconds: Seconds(times[blockedReads]), WriteSeconds: Seconds(times[blockedWrites]), RowSeconds: Seconds(times[blockedRows]),
			}
			if locked || t.Rewritten {
				all = append(all, t)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b Table) int {
		return cmp.Or(cmp.Compare(b.WriteSeconds, a.WriteSeconds), cmp.Compare(b.RowSeconds, a.RowSeconds))
	})
	return all
}

// Seconds returns a duration with the precision of a report.
func Seconds(d time.Duration) float64 {
	return float64(d.Round(10*time.Millisecond).Milliseconds()) / 1000
}
