package plan

import (
	"fmt"
	"maps"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// RestoreView returns the view of the project into whose service a backup is restored. If that is a
// side project's service without x-backup, and the backup is from another project, the view gives
// the service a backup key that has only what the restore needs.
func RestoreView(c state.Cluster, b state.BackupRecord, into string) state.Cluster {
	c = c.For(into)
	s, exists := c.Spec.Services[into]
	if !exists || s.Backup != nil || c.Scope() == "" || c.Owns(b.Service) {
		return c
	}
	source, _ := c.Service(b.Service)
	s.Backup = &state.Backup{Engine: b.Engine}
	switch {
	case b.Engine == state.EngineCommand:
		// The source's restore command may contain its secrets.
		return c
	case state.IsFilesEngine(b.Engine):
		if source.Backup != nil {
			s.Backup.Storage.Paths = source.Backup.Storage.Paths
		}
	case s.Database == nil && s.LocalName() != source.LocalName():
		return c
	case s.Database != nil && (s.Database.Engine != "mysql" || b.Engine != "mariadb"):
		s.Backup.Engine = s.Database.Engine
	}
	c.Spec.Services = maps.Clone(c.Spec.Services)
	c.Spec.Services[into] = s
	return c
}

// orderServices returns the service whose backup an order uses, and the service that it works on.
func orderServices(c state.Cluster, o TaskOrder) (source, into string) {
	source = o.Service
	if p, ok := state.ParsePoint(o.Backup); ok {
		source = p.Service
	} else if b, ok := c.FindBackup(o.Backup); ok && o.From == "" {
		source = b.Service
	}
	if name, ok := strings.CutPrefix(o.To, "service:"); ok && name != "" && o.Kind == state.TaskRestore {
		return source, name
	}
	if o.Kind == state.TaskRestore || o.Kind == state.TaskRestoreTest {
		return source, source
	}
	return source, o.Service
}

// crossProjectHost is TaskHost for an order that uses the backup of another project. The task
// belongs to the destination, so it delays no backup of the source.
func crossProjectHost(c state.Cluster, o TaskOrder, into string) (host string, err error) {
	if _, isPoint := state.ParsePoint(o.Backup); isPoint {
		return "", &Refusal{
			Reason:  RefusalInvalid,
			Message: "a point in time cannot be restored into another project, because it includes the server's passwords",
			Hint:    "take a dump with supervisord backup now SERVICE, and restore that",
		}
	}
	if o.Kind != state.TaskRestore || o.From != "" {
		return "", &Refusal{
			Reason: RefusalInvalid, Message: fmt.Sprintf("%s is from another project than %s", o.Backup, into),
			Hint: "restore a recorded backup: supervisord backup restore ID --to service:" + into,
		}
	}
	b, _, err := readingHost(c, o.Backup)
	if err == nil {
		_, host, err = taskHost(RestoreView(c, b, into), o)
	}
	return host, err
}
