package compose

import (
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// maxPause is the upper limit of x-backup.max_pause.
const maxPause = 10 * time.Minute

// addStorageKeys adds the keys of the files, restic and command engines:
//
//	volumes: [uploads, /data]   # all of the service's data by default
//	consistency: pause          # or live; pause by default if there is a database
//	max_pause: 30s
//	dump: [mongodump, --archive]
//	restore: [mongorestore, --archive]
//	ready: [mongosh, --eval, "1"]
//	check: sqlite3 /data/app.db "pragma quick_check" | grep -x ok
//	restic_image: restic/restic:0.18.0
func addStorageKeys(keys table, s *state.StorageBackup) {
	maps.Copy(keys, table{
		"volumes": {
			doc: "for `files`, `restic` and `command`: the volumes, by name or mount target " +
				"(default: all of the service's data)",
			read: func(r *report, p place, v *value) {
				each(str)(r, p, v)
				if v.kind == listKind && len(v.items) == 0 {
					r.at(p, v, "found an empty list", "at least one volume, or no volumes key")
				}
			},
		},
		"consistency": {
			doc: "for `files`: `live` reads files while they are in use, and `pause` captures them at one moment " +
				"(default: `pause` if they include a database)",
			read: func(r *report, p place, v *value) {
				oneOf(string(state.ConsistencyLive), string(state.ConsistencyPause))(r, p, v)
				s.Consistency = state.Consistency(v.text)
			},
		},
		"max_pause": {
			doc: "for `files` and `restic`: the longest that writers are paused before the backup fails (default 30s)",
			read: func(r *report, p place, v *value) {
				if s.MaxPause = readDuration(r, p, v); !r.isBad(p) && (s.MaxPause < time.Second || s.MaxPause > maxPause) {
					r.at(p, v, v.written(), "a duration from 1s to 10m")
				}
			},
		},
		"dump": {
			read: into(&s.Dump, readShell),
			doc:  "for `command`: writes a dump to its standard output; runs in the service's container",
		},
		"restore": {
			read: into(&s.Restore, readShell),
			doc:  "for `command`: restores a dump from its standard input; runs in a temporary container with empty volumes",
		},
		"ready": {
			read: into(&s.Ready, readShell),
			doc:  "for `command`: succeeds once a new server can run `restore` (default: wait until it listens on a TCP port)",
		},
		"check": {
			read: into(&s.Check, readShell),
			doc:  "for `files`, `restic` and `command`: must succeed on the restored data for a restore test to pass",
		},
		"restic_image": {
			doc: "for `restic`: an image with restic 0.14 or later and a shell (default `restic/restic:0.18.0`)",
			read: func(r *report, p place, v *value) {
				if s.ResticImage = readText(r, p, v); !r.isBad(p) && !imagePattern.MatchString(s.ResticImage) {
					r.at(p, v, v.written(), "the name of an image such as restic/restic:0.18.0")
				}
			},
		},
	})
}

// checkEngineKeys rejects the keys that the backup's engine would ignore.
func checkEngineKeys(r *report, p place, v *value, b *state.Backup) {
	if r.isBad(p.child("engine")) || b.Engine == "" {
		return
	}
	const files, restic, command = state.EngineFiles, state.EngineRestic, state.EngineCommand
	engines := map[string][]string{
		"volumes": {files, restic, command}, "check": {files, restic, command},
		"consistency": {files}, "max_pause": {files, restic}, "restic_image": {restic},
		"dump": {command}, "restore": {command}, "ready": {command},
	}
	for _, key := range v.names {
		if only, ok := engines[key]; ok && !slices.Contains(only, b.Engine) {
			r.key(p.child(key), v.get(key), "does not apply to engine "+b.Engine, "no "+key+" key, or engine "+strings.Join(only, " or "))
		}
	}
	if database := v.get("database"); database != nil && b.SwapsStorage() {
		r.key(p.child("database"), database, "does not apply to engine "+b.Engine, "no database key")
	}
	if limit := v.get("max_pause"); limit != nil && b.Storage.Consistency == state.ConsistencyLive {
		r.key(p.child("max_pause"), limit, "consistency live never pauses", "consistency pause, or no max_pause key")
	}
	if b.Engine != command {
		return
	}
	if len(b.Storage.Dump) == 0 && !r.isBad(p.child("dump")) {
		r.path(p.child("dump"), "missing", "a command that writes a dump to its standard output")
	}
	if len(b.Storage.Restore) == 0 && !r.isBad(p.child("restore")) {
		r.path(p.child("restore"), "missing", "a command that restores a dump from its standard input")
	}
}

// storageBackups resolves x-backup.volumes to mount targets, and checks the selected mounts.
func (b *builder) storageBackups(spec state.Spec) {
	for _, name := range b.serviceNames() {
		s := spec.Services[name]
		if !s.Backup.SwapsStorage() {
			continue
		}
		p := place{"services", name, "x-backup"}
		before := len(b.errs)
		listed := b.value(p.child("volumes")).list()
		for n, item := range listed {
			if target := b.backupPath(p.child("volumes", index(n)), item, s); !slices.Contains(s.Backup.Storage.Paths, target) {
				s.Backup.Storage.Paths = append(s.Backup.Storage.Paths, target)
			}
		}
		if len(b.errs) > before {
			continue
		}
		storage := spec.BackedUpStorage(name)
		if len(listed) == 0 && len(storage) == 0 {
			b.warn(p, "the service has no writable volume or directory, so its backups work only if the image declares a volume")
		}
		if len(listed) == 0 && len(storage) > 1 && s.Backup.Engine == state.EngineCommand {
			b.path(p.child("volumes"), "missing, so it is unclear which of the service's volumes the dump contains",
				"a list of those volumes, such as volumes: ["+storage[0].Target+"]")
		}
		b.checkBackedUp(p, s, storage, spec.DatabaseStorage(name))
	}
}

// backupPath returns the target of the mount that an item of x-backup.volumes names.
func (b *builder) backupPath(p place, item *value, s state.Service) string {
	const want = "the name of a writable volume of the service, or the target of a writable mount"
	at := slices.IndexFunc(s.Container.Mounts, func(m state.Mount) bool {
		named, declared := b.project.Volumes[item.text]
		mountsVolume := declared && m.Type == "volume" && m.Source == named.Name && !m.ReadOnly
		return path.Clean(m.Target) == path.Clean(item.text) || mountsVolume
	})
	switch {
	case at < 0 && path.IsAbs(item.text):
		b.warn(p, "nothing is mounted at "+item.text+", so backups fail unless the image declares a volume there")
		return path.Clean(item.text)
	case at < 0, s.Container.Mounts[at].ReadOnly, s.Container.Mounts[at].Type == "tmpfs":
		b.at(p, item, item.written(), want)
		return ""
	}
	return path.Clean(s.Container.Mounts[at].Target)
}

// checkBackedUp reports storage that cannot be backed up safely as configured. database has the
// mounts with the service's data directory.
func (b *builder) checkBackedUp(p place, s state.Service, storage, database []state.Mount) {
	for _, m := range storage {
		if m.Type == "bind" && b.files.isRegular(m.Source) {
			b.path(p, m.Source+" is a single file, and only directories can be backed up and restored",
				"a mount of its directory, :ro on the mount, or a volumes key without it")
		}
		divided := slices.ContainsFunc(s.Container.Mounts, func(o state.Mount) bool { return m.Contains(o) && (o.Subpath != "" || !o.Contains(m)) })
		if divided && s.Backup.OfDatabase() {
			b.path(p, "the service mounts a part of "+m.Place()+", but a restore replaces all of it", "a dedicated volume or directory for each mount")
		}
	}
	live := s.Backup.Engine == state.EngineRestic || s.Backup.Storage.Consistency == state.ConsistencyLive
	hasDatabase := func(m state.Mount) bool { return slices.ContainsFunc(database, m.Contains) }
	if s.Database != nil && live && slices.ContainsFunc(storage, hasDatabase) {
		b.path(p, "the files of a running database cannot be copied consistently", "the database's own engine, or engine files with consistency pause")
	}
}

// isRegular reports whether a host path is known to be a regular file.
func (f *files) isRegular(name string) bool {
	if f.fs == nil {
		return false
	}
	info, err := fs.Stat(f.fs, inRoot(name))
	return err == nil && info.Mode().IsRegular()
}
