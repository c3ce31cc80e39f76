package state

import (
	"fmt"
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
	// Began is the start of its first backup, and Spread is the longest time between that and another one.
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
	s.Spread = max(s.Spread, b.Began.Sub(s.Began).Abs())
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

// BackupSets returns the sets of the view's project that have every store, newest first. A project with one store has none.
func (c Cluster) BackupSets() []BackupSet { return slices.Collect(c.backupSets) }

func (c Cluster) backupSets(yield func(BackupSet) bool) {
	stores := c.Spec.Stores()
	if len(stores) < 2 {
		return
	}
	// Every set has a backup of this store, because no point can stand in for it.
	lead := stores[max(0, slices.IndexFunc(stores, func(name string) bool { return c.Spec.ContinuousOf(name) == nil }))]
	for _, b := range slices.Backward(slices.Collect(c.BackupsOf(lead))) {
		if set, isComplete := c.setWith(b, stores); isComplete && !yield(set) {
			return
		}
	}
}

// setWith returns the set of the backups that have started together with one.
func (c Cluster) setWith(lead BackupRecord, stores []string) (set BackupSet, isComplete bool) {
	start := strings.TrimPrefix(lead.ID, lead.Service)
	set = BackupSet{ID: SetID(c.Scope(), BackupIndex(lead.ID)), Began: lead.Began, Verified: true}
	parts := map[string]BackupRecord{}
	for _, name := range stores {
		if b, exists := c.Backups.Get(BackupKey(name, name+start)); exists && !b.Unavailable() {
			if parts[name] = b; b.Began.Before(set.Began) {
				set.Began = b.Began
			}
		}
	}
	for _, name := range stores {
		b, exists := parts[name]
		if !exists {
			b, exists = c.pointOfSet(name, set.Began)
		}
		if !exists {
			return set, false
		}
		set.add(b)
	}
	return set, true
}

// pointOfSet returns the part that a continuous backup has in a set.
func (c Cluster) pointOfSet(service string, began time.Time) (BackupRecord, bool) {
	point, exists := c.pointRecord(Point{Service: service, At: began.Truncate(time.Microsecond)})
	// A server that has been down since before the set will never archive that time.
	if end, _ := c.pointRecord(Point{Service: service}); exists && !end.Began.After(began) && c.Working(service) == 0 {
		point = end
	}
	a, _ := c.Archives.Get(service)
	point.Verified = a.Tested
	return point, exists
}

// newestSet returns the newest intact set of the view's project, which outlasts the retention of its stores.
func (c Cluster) newestSet() BackupSet {
	for set := range c.backupSets {
		if !set.Damaged {
			return set
		}
	}
	return BackupSet{}
}
