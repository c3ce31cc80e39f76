package state

import (
	"path"
	"slices"
	"time"
)

// The backup engines that are not database engines.
const (
	// EngineFiles archives the files of a service's volumes and directories.
	EngineFiles = "files"
	// EngineRestic stores those files in restic repositories.
	EngineRestic = "restic"
	// EngineCommand runs the dump and restore commands of the compose file.
	EngineCommand = "command"
)

// Consistency selects what happens to the writers of files during a backup.
type Consistency string

// The kinds of consistency. The zero value selects ConsistencyPause if the files
// include a database, and ConsistencyLive otherwise.
const (
	// ConsistencyLive reads the files while they are in use.
	ConsistencyLive Consistency = "live"
	// ConsistencyPause captures all files at one moment, while their writers are paused.
	ConsistencyPause Consistency = "pause"
)

// DefaultMaxPause is the default of StorageBackup.MaxPause.
const DefaultMaxPause = 30 * time.Second

// StorageBackup holds the x-backup keys of the files, restic and command engines.
type StorageBackup struct {
	// Paths selects the service's mounts by target. The default is all of its data.
	Paths       []string      `json:"paths,omitempty"`
	Consistency Consistency   `json:"consistency,omitempty"`
	MaxPause    time.Duration `json:"max_pause,omitempty"`
	// Dump writes a dump to its standard output, and Restore reads one from its
	// standard input. Ready succeeds once a new server can run Restore.
	Dump    []string `json:"dump,omitempty"`
	Restore []string `json:"restore,omitempty"`
	Ready   []string `json:"ready,omitempty"`
	// Check must succeed on the restored data for a restore test to pass.
	Check []string `json:"check,omitempty"`
	// ResticImage is the image that provides restic. Empty selects the default.
	ResticImage string `json:"restic_image,omitempty"`
}

// IsFilesEngine reports whether the backups of an engine consist of files.
func IsFilesEngine(engine string) bool { return engine == EngineFiles || engine == EngineRestic }

// IsStorageEngine reports whether the backups of an engine are restored by swapping storage.
func IsStorageEngine(engine string) bool { return IsFilesEngine(engine) || engine == EngineCommand }

// OfFiles reports whether the backups consist of files. It is false for a nil Backup.
func (b *Backup) OfFiles() bool { return b != nil && IsFilesEngine(b.Engine) }

// OfDatabase reports whether the backups are dumps of a database. It is false for a
// nil Backup.
func (b *Backup) OfDatabase() bool { return b != nil && !b.OfFiles() }

// SwapsStorage reports whether a restore replaces the service's storage, as opposed to
// databases in its running server. It is false for a nil Backup.
func (b *Backup) SwapsStorage() bool { return b != nil && IsStorageEngine(b.Engine) }

// Contains reports whether m is the same volume or directory as inner, or a parent
// directory of it.
func (m Mount) Contains(inner Mount) bool {
	bothBinds := m.Type == "bind" && inner.Type == "bind"
	return sameSource(m, inner) || (bothBinds && within(inner.Source, m.Source))
}

// BackedUpStorage returns the mounts that a service's backups restore, in the order of
// the compose file. It omits directories inside other selected directories, and returns
// nil unless the service's backups swap storage.
func (s Spec) BackedUpStorage(service string) []Mount {
	def := s.Services[service]
	if !def.Backup.SwapsStorage() {
		return nil
	}
	var selected []Mount
	if paths := def.Backup.Storage.Paths; len(paths) > 0 {
		selected = slices.DeleteFunc(slices.Clone(def.Container.Mounts), func(m Mount) bool {
			return m.ReadOnly || m.Source == "" || !slices.Contains(paths, path.Clean(m.Target))
		})
	} else {
		selected = slices.DeleteFunc(s.lastingData(service), func(m Mount) bool { return def.Backup.OfDatabase() && isSettings(m) })
	}
	return outermost(selected)
}

func (m Mount) containedIn(outer Mount) bool { return outer.Contains(m) }

// lastingData returns a service's data without temporary files and sockets.
func (s Spec) lastingData(service string) []Mount {
	return slices.DeleteFunc(s.DataOf(service), func(m Mount) bool { return IsScratchPath(m.Target) || path.Ext(m.Source) == ".sock" })
}

// isSettings reports whether a host path is mounted where servers look for their
// configuration and init scripts.
func isSettings(m Mount) bool {
	dirs := []string{"/etc", "/usr/local/etc", "/docker-entrypoint-initdb.d"}
	return m.Type == "bind" && slices.ContainsFunc(dirs, func(dir string) bool { return within(m.Target, dir) })
}

// Unit returns the singular of what r.Rows counts.
func (r BackupRecord) Unit() string {
	if IsFilesEngine(r.Engine) {
		return "file"
	}
	return "row"
}
