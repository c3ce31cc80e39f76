package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The tasks that one Raft log entry starts in a project form a set. Their IDs and those of their backups
// end in that entry's index, so a set needs no record of its own.

const setPrefix = "set-"

// SetID returns the ID of a project's tasks and backups that have started at a Raft log index.
func SetID(project string, index uint64) string {
	return Qualify(project, fmt.Sprint(setPrefix, index))
}

// IsSet reports whether an ID names a set.
func IsSet(id string) bool {
	number, ok := strings.CutPrefix(id[strings.LastIndexByte(id, '.')+1:], setPrefix)
	_, err := strconv.ParseUint(number, 10, 64)
	return ok && err == nil
}

// Index returns the Raft log index at which a task has started, or 0 if it has no ID yet.
func (t Task) Index() uint64 {
	// A failure returns 0.
	index, _ := strconv.ParseUint(t.ID[strings.LastIndexByte(t.ID, '.')+1:], 10, 64)
	return index
}

// SetOf returns the ID of a task's set.
func (c Cluster) SetOf(t Task) string { return SetID(c.ProjectOf(t.Service), t.Index()) }

// TasksOf returns the unfinished tasks of a set.
func (c Cluster) TasksOf(set string) []Task {
	return slices.DeleteFunc(slices.Collect(c.Tasks.Values()), func(t Task) bool { return c.SetOf(t) != set })
}

// AwaitsDatabases reports whether a backup of files must wait for the dumps of its set. In that order, the file
// of every dumped row is in the set, unless it was deleted in between.
func (c Cluster) AwaitsDatabases(t Task) bool {
	spec := c.For(t.Service).Spec
	isDump := func(other Task) bool { return other.Kind == TaskBackup && spec.BackupOf(other.Service).OfDatabase() }
	return t.Kind == TaskBackup && spec.BackupOf(t.Service).OfFiles() && slices.ContainsFunc(c.TasksOf(c.SetOf(t)), isDump)
}

// BackupSet is the data of a whole project at one moment.
type BackupSet struct {
	ID string `json:"id"`
	// Began is the start of its first backup, and Spread is the time until the start of its last one.
	Began  time.Time     `json:"began"`
	Spread time.Duration `json:"spread"`
	// Backups has one backup for each store, which may be a point of a continuous backup.
	Backups []Restore `json:"backups"`
	Size    int64     `json:"size"`
	// Verified is set if all of them have passed a restore test, and Damaged if one is known to be damaged.
	Verified bool `json:"verified"`
	Damaged  bool `json:"damaged,omitempty"`
}

func (s *BackupSet) add(b BackupRecord) {
	s.Backups = append(s.Backups, Restore{Service: b.Service, Backup: b.ID})
	s.Size += b.Size
	s.Spread = max(s.Spread, b.Began.Sub(s.Began))
	s.Verified = s.Verified && b.Restorable()
	s.Damaged = s.Damaged || b.Damaged != ""
}

// Stores returns the sorted services and external databases whose backups can be restored in place.
func (s Spec) Stores() []string {
	return slices.DeleteFunc(s.BackedUp(), func(name string) bool {
		db, external := s.ExternalDatabase(name)
		return external && db.Engine == "redis"
	})
}

// BackupSets returns the complete sets of the view's project, newest first. A project with one store has none.
func (c Cluster) BackupSets() (sets []BackupSet) {
	stores := c.Spec.Stores()
	if len(stores) < 2 {
		return nil
	}
	// The time tells apart the indexes of a rebuilt cluster and of its predecessor.
	type start struct {
		index uint64
		at    time.Time
	}
	groups, oldest := map[start][]BackupRecord{}, map[string]uint64{}
	for _, name := range stores {
		for b := range c.BackupsOf(name) {
			key := start{BackupIndex(b.ID), BackupTime(b.ID)}
			if oldest[name] = cmp.Or(oldest[name], key.index); !b.Unavailable() {
				groups[key] = append(groups[key], b)
			}
		}
	}
	newestFirst := func(a, b start) int { return cmp.Or(cmp.Compare(b.index, a.index), b.at.Compare(a.at)) }
	for _, key := range slices.SortedFunc(maps.Keys(groups), newestFirst) {
		if set, isComplete := c.setOfBackups(groups[key], stores, oldest); isComplete {
			sets = append(sets, set)
		}
	}
	return sets
}

// setOfBackups returns the set of the backups that have started together. oldest has the index of each store's first backup.
func (c Cluster) setOfBackups(group []BackupRecord, stores []string, oldest map[string]uint64) (set BackupSet, isComplete bool) {
	first := slices.MinFunc(group, func(a, b BackupRecord) int { return a.Began.Compare(b.Began) })
	set = BackupSet{ID: SetID(c.Scope(), BackupIndex(first.ID)), Began: first.Began, Verified: true}
	for _, name := range stores {
		if at := slices.IndexFunc(group, func(b BackupRecord) bool { return b.Service == name }); at >= 0 {
			set.add(group[at])
		} else if point, ok := c.pointRecord(Point{Service: name, At: first.Began.Truncate(time.Microsecond)}); ok {
			a, _ := c.Archives.Get(name)
			point.Verified = a.Tested
			set.add(point)
		} else if c.belongsWith(first, name, oldest[name]) {
			return set, false
		}
	}
	return set, true
}

// belongsWith reports whether a backup's set is incomplete without a store. It is not if the store was
// added later, or if the set is scheduled and the store is not.
func (c Cluster) belongsWith(b BackupRecord, store string, oldest uint64) bool {
	if b.By == "schedule" && c.BackupScheduleOf(store) == "" && c.Spec.ContinuousOf(store) == nil {
		return false
	}
	if b.Data != nil {
		if r, retained := c.Releases.Get(ReleaseKey(b.Data.Revision)); retained {
			return r.Spec.BackupOf(store) != nil
		}
	}
	return oldest <= BackupIndex(b.ID)
}

// inNewestSet returns a test of whether a service's backup is part of the newest intact set, which outlasts the retention of its stores.
func (c Cluster) inNewestSet(service string) func(id string) bool {
	sets := c.For(service).BackupSets()
	at := slices.IndexFunc(sets, func(s BackupSet) bool { return !s.Damaged })
	return func(id string) bool {
		return at >= 0 && slices.Contains(sets[at].Backups, Restore{Service: service, Backup: id})
	}
}
