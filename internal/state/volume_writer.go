package state

import (
	"path"
	"slices"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// StorageWriter identifies the server that last wrote to storage, and with it the format of the files.
type StorageWriter struct {
	// Image, Named and Digest are as in Container. They are empty if the storage was replaced by
	// files of unknown origin, or by none.
	Image  string `json:"image,omitempty"`
	Named  string `json:"named,omitempty"`
	Digest string `json:"digest,omitempty"`
	// Directory is the result of Service.DataDirectory.
	Directory string `json:"directory,omitempty"`
	// Volatile is set if the server was configured to save nothing.
	Volatile bool `json:"volatile,omitempty"`
	// Definition is the hash of the instance's definition.
	Definition string `json:"definition,omitempty"`
	// Instance is the server's instance, or empty after a restore. Index is the Raft log index of the record.
	Instance string `json:"instance,omitempty"`
	Index    uint64 `json:"index"`
}

// Writer describes the server that a definition runs.
func (s Service) Writer() StorageWriter {
	k := s.Container
	return StorageWriter{Image: k.Image, Named: k.Named, Digest: k.Digest, Directory: s.DataDirectory(), Volatile: savesNothing(k.Command)}
}

// savesNothing reports whether the command of a Redis or Valkey server disables persistence.
func savesNothing(args []string) bool {
	option := func(name string) (value string, set bool) {
		if at := slices.Index(args, name); at >= 0 && at+1 < len(args) {
			return args[at+1], true
		}
		return "", false
	}
	configured := slices.ContainsFunc(args, func(arg string) bool { return path.Ext(arg) == ".conf" })
	save, set := option("--save")
	appendOnly, _ := option("--appendonly")
	noSnapshots := set && save == ""
	noAppendLog := appendOnly == "no" || (appendOnly == "" && !configured)
	return noSnapshots && noAppendLog
}

// hasOpenedFiles reports whether an instance is ready or has outlasted its start timeout. A server
// that rejects the files also starts, but it exits.
func (i Instance) hasOpenedFiles() bool {
	return i.Phase == Ready || (i.Phase == Starting && i.SlowStart != "")
}

// newlyWritten returns the records that do not name an instance as their writer yet, with that writer.
func (c Cluster) newlyWritten(i Instance) (all []Storage) {
	if !i.hasOpenedFiles() || i.Role != RoleServing || !c.Supports(stateformat.DataFacts) {
		return nil
	}
	for _, s := range c.currentStorage(i.Service) {
		if s.Host != i.Host || s.Writer.Instance == i.ID {
			continue
		}
		own, known := c.OwnDefinition(i)
		writesData := known && (own.Stateful || own.isDatabase())
		if writesData && (s.Anonymous || s.mountedIn(own.Container)) {
			// Instances that share storage would take turns as its writer.
			if other, exists := c.Instances.Get(s.Writer.Instance); exists && other.hasOpenedFiles() && other.Host == i.Host {
				continue
			}
			s.Writer = own.Writer()
			s.Writer.Instance = i.ID
			s.Writer.Index = c.Index
			if c.Supports(stateformat.Avoidance) {
				s.Writer.Definition = own.Hash
			}
			all = append(all, s)
		}
	}
	return all
}

// recordWriter records an instance as the writer of its storage.
func (ch *change) recordWriter(id string) {
	i, _ := ch.Instances.Get(id)
	for _, s := range ch.newlyWritten(i) {
		ch.putStorage(s)
	}
}

// recordRestore records the writer of the storage that a task has replaced. A database is restored by
// the server of the active definition, whichever version took the backup.
func (ch *change) recordRestore(t Task) {
	ch.endRewindsBy(t)
	if !ch.Supports(stateformat.DataFacts) {
		return
	}
	for s := range ch.Storage.Values() {
		replaced := (t.Kind == TaskRecover && s.Service == t.Service) || slices.ContainsFunc(t.Storage, s.Mount().containedIn)
		if !replaced || s.Host != t.Host || !s.Current() {
			continue
		}
		s.Writer = StorageWriter{}
		if def, _ := ch.Service(s.Service); !t.Empty && !ch.Spec.BackupOf(t.Service).OfFiles() {
			s.Writer = def.Writer()
		}
		s.Writer.Index = ch.index
		ch.putStorage(s)
	}
}
