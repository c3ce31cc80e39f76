package standby

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/supervisord/supervisord/internal/data/failover"
	"github.com/supervisord/supervisord/internal/helper/lease"
	"github.com/supervisord/supervisord/internal/host/helpers"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// listEvery is the interval between checks for keepers that have exited. It is shorter
	// than a lease.
	listEvery = 3 * time.Second
	// engineTimeout limits the calls to Docker in one pass.
	engineTimeout = 2 * time.Minute
	// keeperDir is the directory of the configuration in a keeper's container.
	keeperDir = "/lease"
)

// keepLeases runs a lease keeper for each primary on this host until ctx is canceled.
func (s *Standbys) keepLeases(ctx context.Context) {
	var synced string
	var syncedAt time.Time
	for {
		c, changed := s.Cluster.Current()
		var due <-chan time.Time
		if _, err := os.Stat(s.Root); c.Pairs.Len() > 0 || !errors.Is(err, fs.ErrNotExist) {
			due = time.After(pollEvery)
			specs, known, err := s.configureKeepers(c)
			all := fmt.Sprint(specs)
			needsSync := all != synced || (len(specs) > 0 && time.Since(syncedAt) >= listEvery)
			if known && err == nil && needsSync {
				if err = s.syncKeepers(ctx, specs); err == nil {
					synced = all
					syncedAt = time.Now()
				}
			}
			if err != nil && ctx.Err() == nil {
				s.Log.WarnContext(ctx, "cannot run the lease keepers, retrying", "err", err)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-due:
		}
	}
}

// configureKeepers writes the configuration of the keepers that this host needs. known is
// false until the state and the containers are.
//
// A replaced primary loses its keeper and stays closed. A primary that needs no lease has an
// idle keeper, which removes the packet filter.
func (s *Standbys) configureKeepers(c state.Cluster) (specs []helpers.Spec, known bool, err error) {
	here, listed := s.Containers()
	if !listed || !s.Cluster.Settled() {
		return nil, false, nil
	}
	// The state may have settled since c was read.
	c, _ = s.Cluster.Current()
	for _, l := range here {
		i, _ := c.Instances.Get(l.Instance)
		p, paired := c.Pairs.Get(i.Service)
		dir := filepath.Join(s.Root, l.Container)
		// A keeper stays after its pair has ended, because it may not have opened the primary yet.
		_, missing := os.Stat(dir)
		serves := i.ID != "" && i.Role == state.RoleServing && l.IP != ""
		if !serves || (!paired && missing != nil) {
			continue
		}
		// The instance that starts when the key is removed never has a lease.
		if own, known := c.OwnDefinition(i); known && !own.HasStandby() && p.Sync == state.SyncOff && missing != nil {
			continue
		}
		var config lease.Config
		if name := failover.LeaseName(p); name != "" {
			config = lease.Config{Name: name, User: p.Origin.User, Port: portOf(c, i)}
		}
		err = errors.Join(err, lease.Write(dir, config))
		specs = append(specs, helpers.Spec{
			Name: "supervisord-lease-" + i.Service, Command: []string{"relay", "--lease", "--dir", keeperDir}, Env: []string{"GOMAXPROCS=1"},
			Mounts: []helpers.Mount{{Source: dir, Target: keeperDir, ReadOnly: true}},
			// A restarted container has a new network namespace.
			Inside: l.Container, Generation: strconv.Itoa(l.PID), Firewall: true,
		})
	}
	return specs, true, err
}

// syncKeepers starts the given keepers, and removes the others with their files.
func (s *Standbys) syncKeepers(ctx context.Context, specs []helpers.Spec) error {
	ctx, cancel := context.WithTimeout(ctx, engineTimeout)
	defer cancel()
	if err := helpers.Sync(ctx, s.Keepers, specs); err != nil {
		return err
	}
	if len(specs) == 0 {
		return os.RemoveAll(s.Root)
	}
	entries, err := os.ReadDir(s.Root)
	for _, e := range entries {
		if !slices.ContainsFunc(specs, func(k helpers.Spec) bool { return k.Inside == e.Name() }) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(s.Root, e.Name())))
		}
	}
	return err
}
