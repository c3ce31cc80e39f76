package draft

import (
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
)

// A new file names only the target of its backups. Their default schedule comes with a default retention.
const (
	backupDir  = "/var/backups/supervisord"
	backupNote = "backups are taken daily at 03:00 UTC and stay on the same host, in " + backupDir + ": add a bucket to x-backup.to"
)

// derivedPath matches the directories whose files an application can produce again, or does not need.
var derivedPath = regexp.MustCompile(`(?i)/\.?([\w-]*[_-])?(static|assets|cache|logs?|tmp|temp|vendor|next|venv|run|sockets?)[_-]?(files|root|data|volume)?/?$|\.sock$`)

// backUp gives a daily backup to each database, and to each volume in which another service stores data.
func (c *conversion) backUp() {
	var covered []state.Mount
	var added []service
	// A database or a custom backup covers the storage that other services mount too.
	for _, s := range c.services {
		if s.Backup != nil || c.databaseEngine(s) != "" {
			covered = append(covered, c.src.Project.Spec.DataOf(s.Name)...)
		}
	}
	for _, s := range c.services {
		if s.Backup != nil || s.Once() || s.Global || c.retired[s.Name] {
			continue
		}
		v := mapping()
		switch engine := c.databaseEngine(s); {
		case engine == "":
			mounts := slices.DeleteFunc(c.dataOf(s), func(m state.Mount) bool { return m.Source != "" && m.Within(covered) })
			if covered = append(covered, mounts...); len(mounts) == 0 {
				continue
			}
			v = filesBackup(s, mounts)
		case isCache(s):
			continue
		case compose.ImageEngine(s.Container.Image) == "":
			with(v, "engine", scalar(engine))
		}
		if len(c.heirsOf(s)) > 0 {
			c.actionf("%s has no backups, because another service would inherit them: move the common keys to an anchor, and add x-backup", s.Name)
			continue
		}
		c.set(with(v, "to", quotedList([]string{backupDir})), "services", s.Name, "x-backup")
		added = append(added, s)
	}
	if len(added) > 0 {
		c.notef("%s: %s", names(added), backupNote)
	}
}

// databaseEngine returns the engine of a service as the file has it now, or "".
func (c *conversion) databaseEngine(s service) string {
	if s.Database != nil {
		return s.Database.Engine
	}
	if declared := c.get("services", s.Name, "x-database", "engine"); declared != nil {
		return declared.Value
	}
	return ""
}

// isCache reports whether a database is meant to lose its data.
func isCache(s service) bool {
	isRedis := s.Database != nil && s.Database.Engine == "redis"
	inMemory := false
	for dir := range s.Container.Tmpfs {
		inMemory = inMemory || !state.IsScratchPath(dir)
	}
	return !s.Stateful && (isRedis || inMemory)
}

// dataOf returns the mounts of an application or a store that are worth a backup. Anonymous volumes have no source.
func (c *conversion) dataOf(s service) []state.Mount {
	if s.role == tool || s.role == proxy {
		return nil
	}
	var all []state.Mount
	if s.Stateful || s.OneHost {
		all = c.src.Project.Spec.DataOf(s.Name)
	}
	if s.Autoscale == nil && s.Replicas <= 1 {
		for _, target := range s.anonymous {
			all = append(all, state.Mount{Type: "volume", Target: target})
		}
	}
	return slices.DeleteFunc(all, func(m state.Mount) bool {
		isFile := m.Type == "bind" && (disk{c.src.Options.FS}.isFile(m.Source) || databaseFile.MatchString(m.Source))
		isCode := m.Source == c.src.Options.Dir || (sourcePath.MatchString(m.Target) && strings.HasPrefix(m.Source, c.src.Options.Dir+"/"))
		if isFile && databaseFile.MatchString(m.Source) {
			c.actionf("%s has no backup, because it is mounted as a single file: mount its directory instead, and add x-backup", m.Target)
		}
		isOfHost := strings.HasPrefix(m.Target, "/etc/") || state.IsSystemPath(m) || m.Contains(state.Mount{Type: "bind", Source: backupDir})
		isDerived := state.IsScratchPath(m.Target) || derivedPath.MatchString(m.Target)
		return isFile || isCode || isOfHost || isDerived
	})
}

var (
	databaseFile = regexp.MustCompile(`\.(db|sqlite3?)$`)
	objectStores = product(`minio seaweedfs garage rustfs`)
)

// filesBackup returns the keys of an x-backup that copies mounts.
func filesBackup(s service, mounts []state.Mount) *yaml.Node {
	var targets []string
	for _, m := range mounts {
		targets = append(targets, m.Target)
	}
	v := with(with(mapping(), "engine", scalar("files")), "volumes", quotedList(targets))
	if s.role == store && !objectStores.MatchString(imageName(s.Container.Image)) {
		with(v, "consistency", scalar("pause"))
	}
	return v
}
