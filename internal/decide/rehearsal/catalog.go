package rehearsal

import (
	"maps"
	"slices"
)

// Catalog describes the databases of a server at one time.
type Catalog []Schema

// Schema describes the tables and views of one database.
type Schema struct {
	OID       int64
	Name      string
	Version   string
	Size      int64
	Relations []Relation
}

// Relation is a table or a view.
type Relation struct {
	OID  int64
	Name string
	// File changes if the table is rewritten.
	File      int64
	Partition bool
	Indexes   []int64
	// Columns maps each name to the column's number, which a rename does not change.
	Columns map[string]int
	// Required lists the columns that an insert must set.
	Required []string
}

// Size returns the size of all databases in bytes.
func (c Catalog) Size() (size int64) {
	for _, db := range c {
		size += db.Size
	}
	return size
}

// index returns the relations of a database by name and by OID.
func (c Catalog) index(database string) (byName map[string]Relation, byOID map[int64]Relation) {
	byName = map[string]Relation{}
	byOID = map[int64]Relation{}
	for _, db := range c {
		for _, r := range db.Relations {
			if db.Name == database {
				byName[r.Name] = r
				byOID[r.OID] = r
			}
		}
	}
	return byName, byOID
}

// removed returns the names in base that after lacks. Queries use names, so a view or a new column
// that takes over a name counts as no removal. Queries do not name partitions.
func removed(base, after Catalog) (all []Removal) {
	for _, db := range base {
		byName, byOID := after.index(db.Name)
		for _, was := range db.Relations {
			now, exists := byName[was.Name]
			if was.Partition {
				continue
			}
			if !exists {
				to := byOID[was.OID].Name
				all = append(all, Removal{Database: db.Name, Table: was.Name, Renamed: to != "", RenamedTo: to})
				continue
			}
			for _, column := range slices.Sorted(maps.Keys(was.Columns)) {
				if _, exists := now.Columns[column]; exists {
					continue
				}
				r := Removal{Database: db.Name, Table: was.Name, Column: column}
				for name, number := range now.Columns {
					if now.OID == was.OID && number == was.Columns[column] {
						r.Renamed = true
						r.RenamedTo = name
					}
				}
				all = append(all, r)
			}
		}
	}
	return all
}

// required returns the columns that an insert into a table of base could omit, and must set in after.
func required(base, after Catalog) (all []Requirement) {
	for _, db := range base {
		byName, _ := after.index(db.Name)
		for _, was := range db.Relations {
			now := byName[was.Name]
			for _, column := range now.Required {
				_, existed := was.Columns[column]
				// A rename is reported as a removal.
				renamed := !existed && now.OID == was.OID && slices.Contains(slices.Collect(maps.Values(was.Columns)), now.Columns[column])
				if !was.Partition && !renamed && !slices.Contains(was.Required, column) {
					all = append(all, Requirement{Database: db.Name, Table: was.Name, Column: column, Added: !existed})
				}
			}
		}
	}
	return all
}
