package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/sink"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/data/pitr"
	"github.com/supervisord/supervisord/internal/state"
)

// listTimeout is the timeout for listing a location.
const listTimeout = 5 * time.Minute

// store is a backup target whose directories can be listed.
type store interface {
	backup.Target
	// Dirs returns the base names of the directories directly in dir.
	Dirs(ctx context.Context, dir string) ([]string, error)
}

// ListLocation returns the backups in a location, whichever cluster wrote them. A location is a
// target, TARGET/CLUSTER or TARGET/CLUSTER/SERVICE.
func ListLocation(ctx context.Context, settings state.BackupSettings, getenv func(string) string, location string) (exchange.StoredBackups, error) {
	if err := sink.CheckLocation(location); err != nil {
		return exchange.StoredBackups{}, &exchange.Error{Status: http.StatusBadRequest, Message: err.Error()}
	}
	found, err := catalog{stores: stores{getenv: getenv}, settings: settings, now: time.Now()}.list(ctx, location)
	if err != nil {
		return exchange.StoredBackups{}, &exchange.Error{Status: http.StatusBadGateway, Message: errorSummary(err)}
	}
	return exchange.StoredBackups{Services: append([]exchange.StoredService{}, found...)}, nil
}

// ListLocation is the function ListLocation with the backup settings of the active revision.
func (b Orders) ListLocation(ctx context.Context, location string) (exchange.StoredBackups, error) {
	c, _ := b.Runner.Cluster.Current()
	return ListLocation(ctx, c.Spec.Backup, b.Runner.Getenv, location)
}

// catalog reads what targets hold without the records of the cluster that wrote it.
type catalog struct {
	stores   stores
	settings state.BackupSettings
	// signedBy is the key that backups must be signed with, or empty.
	signedBy string
	now      time.Time
}

// list returns the services in a location, sorted by cluster and name. A target's own path may
// look like a cluster or a service, so the longest target that has backups wins.
func (c catalog) list(ctx context.Context, location string) ([]exchange.StoredService, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	target := strings.TrimRight(location, "/")
	only := backup.Place{}
	for {
		found, err := c.listTarget(ctx, target, only)
		if err != nil {
			return nil, fmt.Errorf("list %s: %w", location, err)
		}
		cut := strings.LastIndexByte(target, '/')
		if len(found) > 0 || only.Service != "" || cut <= 0 || strings.HasSuffix(target[:cut], "/") {
			return found, nil
		}
		target, only = target[:cut], backup.Place{Cluster: target[cut+1:], Service: only.Cluster}
	}
}

// listTarget returns the services in a target. The fields of only that are set select among them.
func (c catalog) listTarget(ctx context.Context, target string, only backup.Place) (found []exchange.StoredService, err error) {
	t := c.stores.open(c.settings, target, 0)
	clusters := []string{only.Cluster}
	if only.Cluster == "" {
		if clusters, err = dirsOf(ctx, t, "."); err != nil {
			return nil, err
		}
	}
	for _, cluster := range clusters {
		dirs, err := dirsOf(ctx, t, cluster)
		if err != nil {
			return nil, err
		}
		for _, service := range servicesIn(dirs) {
			if service != cmp.Or(only.Service, service) {
				continue
			}
			s := exchange.StoredService{Cluster: cluster, Service: service, Location: target + "/" + cluster + "/" + service}
			if err := c.addBackups(ctx, t, &s); err != nil {
				return nil, err
			}
			if slices.Contains(dirs, service+archiveSuffix) {
				c.addArchive(ctx, t, &s)
			}
			if s.Found() || len(s.Problems) > 0 || s.ArchiveProblem != "" {
				found = append(found, s)
			}
		}
	}
	return found, ctx.Err()
}

// archiveSuffix ends the name of the directory of a continuous backup.
const archiveSuffix = ".wal"

// servicesIn returns the sorted names of the services that a cluster's directories may belong to.
func servicesIn(dirs []string) (names []string) {
	for _, dir := range dirs {
		names = append(names, strings.TrimSuffix(dir, archiveSuffix))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func dirsOf(ctx context.Context, t store, dir string) ([]string, error) {
	dirs, err := t.Dirs(ctx, dir)
	if errors.Is(err, fs.ErrNotExist) || (errors.Is(err, fs.ErrPermission) && dir != ".") {
		// The root of a file system has a lost+found directory that only root can read.
		return nil, nil
	}
	slices.Sort(dirs)
	return dirs, err
}

// addBackups adds the IDs of a service's backups, from the newest one with a usable manifest on.
func (c catalog) addBackups(ctx context.Context, t store, s *exchange.StoredService) error {
	place := backup.Place{Cluster: s.Cluster, Service: s.Service}
	names, err := t.Names(ctx, s.Cluster+"/"+s.Service, s.Service+"-")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var ids []string
	for _, name := range names {
		if id, isManifest := strings.CutSuffix(name, ".json"); isManifest {
			ids = append(ids, id)
		}
	}
	if ids, s.Problems, err = c.order(ctx, t, place, ids); err != nil {
		return err
	}
	for _, id := range ids {
		if len(s.Backups) == 0 {
			m, err := backup.ReadManifest(ctx, t, place, id)
			if err != nil && !gone(err) {
				return err
			}
			if err == nil && c.signedBy != "" {
				err = m.SignedBy(c.signedBy)
			}
			if err != nil {
				s.Problems = append(s.Problems, fmt.Sprintf("skipped %s: %s", id, errorSummary(err)))
				continue
			}
			s.Engine = m.Content.Engine
			s.Newest = m.Began
			s.Size = m.Size
		}
		s.Backups = append(s.Backups, id)
	}
	return nil
}

// addArchive adds the end of a service's continuous backup.
func (c catalog) addArchive(ctx context.Context, t store, s *exchange.StoredService) {
	until, err := pitr.StoredUntil(ctx, t, s.Location, c.signedBy)
	if s.ContinuousUntil = until; err != nil {
		s.ArchiveProblem = errorSummary(err)
	}
	if c.inFuture(until) {
		s.Problems = append(s.Problems, fmt.Sprintf("the continuous backup ends in the future, at %s, so a clock was wrong and other backups may be newer",
			until.UTC().Format(time.RFC3339)))
	}
	if !until.IsZero() {
		s.Engine = cmp.Or(s.Engine, "postgres")
	}
}
