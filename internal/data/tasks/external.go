package tasks

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"runtime"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func notBacked(name string) error {
	return fmt.Errorf("%s has no backup configuration; add x-backup to it", name)
}

// liveDatabase returns the tools for a live database. They run in the service's
// container or, for an external database, on this host.
// o specifies whether the database is a copy.
func (h *hostTools) liveDatabase(c state.Cluster, name string, o dump.Options) (dump.Engine, error) {
	if db, ok := c.Spec.ExternalDatabase(name); ok {
		return dump.NewOutside(dump.Options{
			Engine: db.Backup.Engine, Database: db.Backup.Database, LowPriority: db.Backup.LowPriority,
			Cores: runtime.NumCPU(), Copy: o.Copy, NoPasswords: o.NoPasswords,
		}, dump.Outside{Address: db.Address, User: db.Login.User, File: db.Login.Credentials})
	}
	// The state in which the task was seen may be stale.
	latest := h.current(name)
	container, err := serving(latest, h.Host, name)
	if err != nil {
		return nil, err
	}
	return h.instanceDatabase(c, name, container, o)
}

// restoredDatabase is liveDatabase, but also accepts an instance that is starting. After an interrupted swap,
// a database may fail its health check until the swap is repeated or dropped.
func (h *hostTools) restoredDatabase(c state.Cluster, name string, o dump.Options) (dump.Engine, error) {
	if container := h.startingContainer(h.current(name), name); container != "" {
		return h.instanceDatabase(c, name, container, o)
	}
	return h.liveDatabase(c, name, o)
}

// startingContainer returns the container of a database that is starting on this host and is ready nowhere, or "".
func (h *hostTools) startingContainer(c state.Cluster, name string) string {
	for i := range c.Replicas(name) {
		if i.Phase == state.Starting && i.Host == h.Host && plan.ServingHost(c, name) == "" {
			return i.Container
		}
	}
	return ""
}

func (h *hostTools) instanceDatabase(c state.Cluster, name, container string, o dump.Options) (dump.Engine, error) {
	s := h.current(name).Spec.Services[name]
	// The backup key may be from plan.RestoreView.
	s.Backup = cmp.Or(s.Backup, c.Spec.BackupOf(name))
	return h.database(s, container, o)
}

// scratchOf returns the definition of the containers for restore tests. That is
// the service's own definition or, for an external database, a fresh database
// from the configured image, without a network.
func scratchOf(spec state.Spec, name string) (state.Service, error) {
	if err := plan.CanTestRestore(spec, name); err != nil {
		return state.Service{}, err
	}
	db, external := spec.ExternalDatabase(name)
	if !external {
		return spec.Services[name], nil
	}
	s := state.Service{Name: name, Backup: &state.Backup{Engine: db.Backup.Engine, LowPriority: db.Backup.LowPriority}}
	s.Container.Image = db.Login.Image
	switch db.Backup.Engine {
	case "postgres":
		s.Container.Environment = []string{"POSTGRES_PASSWORD=" + rand.Text()}
	case "mysql":
		s.Container.Environment = []string{"MYSQL_ROOT_PASSWORD=" + rand.Text()}
	}
	return s, nil
}
