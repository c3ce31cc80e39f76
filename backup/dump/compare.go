package dump

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/backup"
)

// RestorePrefix is the name prefix of the databases that restores load into.
const RestorePrefix = "svd_restore_"

// kept appears in the names of databases that a restore has replaced. They are
// excluded from backups.
const kept = "_before_"

// loadedName returns the name of the nth database of a dump after Load.
func loadedName(c backup.Content, n int, into string) string {
	if len(c.Databases) <= 1 {
		return into
	}
	return fmt.Sprintf("%s_%d", into, n+1)
}

// target returns the name that Load gives to the nth database of a dump.
func (o Options) target(c backup.Content, n int, into string) string {
	if o.Scratch && len(c.Databases) > 0 {
		return c.Databases[n].Name
	}
	return loadedName(c, n, into)
}

// loadedBy reports whether database was created by a Load into the given name.
func loadedBy(into, database string) bool {
	if database == journalName(into) {
		return true
	}
	rest, ok := strings.CutPrefix(database, into)
	numbered := len(rest) > 1 && rest[0] == '_' && strings.Trim(rest[1:], "0123456789") == ""
	return ok && (rest == "" || (strings.HasPrefix(into, RestorePrefix) && numbered))
}

// leftover reports whether database was replaced by a restore or left by an
// interrupted one.
func leftover(database string) bool {
	if strings.HasPrefix(database, RestorePrefix) {
		return true
	}
	before, number, ok := strings.CutLast(database, kept)
	return ok && before != "" && number != "" && strings.Trim(number, "0123456789") == ""
}

// found holds the objects and tables that the server has for one database.
type found struct {
	objects map[string]int64
	tables  []backup.Table
}

// checkEach compares each database of a dump with the result of Load. look
// returns the contents of a database and the server version.
func (o Options) checkEach(c backup.Content, into string, look func(loaded string) (found, string, error)) error {
	databases := c.Databases
	if len(databases) == 0 {
		databases = []backup.Database{{}}
	}
	for i, d := range databases {
		loaded := o.target(c, i, into)
		got, version, err := look(loaded)
		if err != nil {
			return fmt.Errorf("inspect database %s: %w", loaded, err)
		}
		if err := compare(c, d.Name, got, version); err != nil {
			return err
		}
	}
	return nil
}

// compare returns an error describing how a restored database differs from the
// dumped one, or nil if they match. Objects and checksums are compared only if
// both servers have the same major version, because other versions may count or
// format them differently.
func compare(c backup.Content, database string, got found, version string) error {
	same := major(version) == major(c.Version)
	have := map[string]backup.Table{}
	for _, t := range got.tables {
		have[t.Name] = t
	}
	var wrong []string
	for _, t := range c.Tables {
		if t.Database != database {
			continue
		}
		now, ok := have[t.Name]
		switch {
		case (!ok && t.Rows-t.Expiring > 0) || (!ok && database != ""):
			wrong = append(wrong, t.Name+" is missing")
		case t.Uncounted:
		case now.Rows > t.Rows || now.Rows < t.Rows-t.Expiring:
			wrong = append(wrong, fmt.Sprintf("%s has %d rows, expected %d", t.Name, now.Rows, t.Rows))
		case same && t.Sum != "" && now.Sum != t.Sum:
			wrong = append(wrong, t.Name+" has different rows than the backup")
		}
	}
	for _, d := range c.Databases {
		if d.Name != database || !same {
			continue
		}
		for _, kind := range slices.Sorted(maps.Keys(d.Objects)) {
			if want, now := d.Objects[kind], got.objects[kind]; now != want {
				wrong = append(wrong, fmt.Sprintf("found %d %s, expected %d", now, kind, want))
			}
		}
	}
	const most = 5
	if n := len(wrong); n > most {
		wrong = append(wrong[:most], fmt.Sprintf("and %d more", n-most))
	}
	if len(wrong) == 0 {
		return nil
	}
	where := ""
	if len(c.Databases) > 1 {
		where = "database " + database + ": "
	}
	return fmt.Errorf("%w: %s%s", ErrMismatch, where, strings.Join(wrong, "; "))
}

// major returns version up to its first dot, or up to the second for MySQL and
// MariaDB.
func major(version string) string {
	parts := strings.SplitN(version, ".", 3)
	if len(parts) == 3 {
		return parts[0] + "." + parts[1]
	}
	return parts[0]
}
