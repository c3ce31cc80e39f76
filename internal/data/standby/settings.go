package standby

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/data/failover"
	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// settingsEvery is the interval between reads of the primary's settings, and settingsRetry the pause after a failure.
	settingsEvery = 2 * time.Second
	settingsRetry = 15 * time.Second
)

// settingsCopier repeats the primary's ALTER SYSTEM commands on a standby, because they write no WAL. It works
// in the background, so that an unreachable primary cannot delay a failover.
type settingsCopier struct {
	containers postgres.Containers
	// container is the standby's container, from which both ports are reached.
	container, dataDir       string
	primaryPort, standbyPort int
	log                      *slog.Logger

	// primary is nil while there is no connection. copied is nil until the standby is known to have these settings.
	primary *postgres.Server
	copied  postgres.Settings

	// hurry requests an immediate comparison, and hurriedFor is the ID of the last switch that has done so.
	hurry      chan struct{}
	hurriedFor uint64
	cancel     context.CancelFunc
	running    sync.WaitGroup
}

// followSettings runs a settingsCopier while this host runs the standby of a pair.
func (w *worker) followSettings(ctx context.Context, c state.Cluster, p state.Pair) {
	i, runs := failover.Instance(c, p, w.Host)
	isStandby := runs && i.Role == state.RoleStandby && i.Phase == state.Ready
	if w.settings != nil && (!isStandby || w.settings.container != i.Container) {
		w.settings.stop()
		w.settings = nil
	}
	if w.settings == nil && isStandby && p.Standby.Streaming {
		w.settings = &settingsCopier{
			containers: w.Engine, container: i.Container, dataDir: p.Origin.Directory,
			primaryPort: tunnelPort, standbyPort: portOf(c, i), log: w.log,
		}
		w.settings.start(ctx)
	}
	if w.settings != nil && p.Switch.Phase == state.SwitchPreparing && w.settings.hurriedFor != p.Switch.ID {
		w.settings.hurriedFor = p.Switch.ID
		select {
		case w.settings.hurry <- struct{}{}:
		default:
		}
	}
}

func (s *settingsCopier) start(ctx context.Context) {
	ctx, s.cancel = context.WithCancel(ctx)
	s.hurry = make(chan struct{}, 1)
	s.running.Go(func() { s.run(ctx) })
}

// stop cancels the work and waits for it. s may be nil.
func (s *settingsCopier) stop() {
	if s != nil {
		s.cancel()
		s.running.Wait()
	}
}

func (s *settingsCopier) run(ctx context.Context) {
	defer s.disconnect()
	for failures := 0; ctx.Err() == nil; {
		pause := settingsEvery
		if err := s.follow(ctx); err == nil {
			failures = 0
		} else if failures++; failures > quietFailures {
			// The first failures are usual while the primary restarts.
			pause = settingsRetry
			if failures == quietFailures+1 && ctx.Err() == nil {
				s.log.WarnContext(ctx, "cannot copy the primary's settings to the standby, retrying", "err", err)
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		case <-s.hurry:
			s.copied = nil
		}
	}
}

func (s *settingsCopier) disconnect() {
	s.primary.Close()
	s.primary = nil
}

// follow copies the primary's settings if they have changed.
func (s *settingsCopier) follow(ctx context.Context) error {
	if s.primary == nil {
		s.primary = postgres.Connect(ctx, s.containers, s.container, s.primaryPort)
	}
	wanted, err := s.primary.Settings(ctx)
	if err != nil {
		s.disconnect()
		return fmt.Errorf("read the primary's settings: %w", err)
	}
	if s.copied != nil && len(differences(s.copied, wanted)) == 0 {
		return nil
	}
	s.copied = nil
	if err := s.apply(ctx, wanted); err != nil {
		return err
	}
	s.copied = wanted
	return nil
}

// apply changes the standby's settings. A rejected setting does not hold up the others.
func (s *settingsCopier) apply(ctx context.Context, wanted postgres.Settings) error {
	standby := postgres.Connect(ctx, s.containers, s.container, s.standbyPort)
	defer func() { standby.Close() }()
	own, err := standby.Settings(ctx)
	if err != nil {
		return fmt.Errorf("read the standby's settings: %w", err)
	}
	names := differences(own, wanted)
	if len(names) == 0 {
		return nil
	}
	// A standby that was the primary under an earlier version may have the only record of a setting.
	if err := standby.SaveSettings(ctx, s.dataDir); err != nil {
		return fmt.Errorf("save the standby's settings: %w", err)
	}
	var failures []error
	for _, name := range names {
		if err := standby.CopySetting(ctx, name, wanted); err != nil {
			failures = append(failures, fmt.Errorf("set %s: %w", name, err))
			standby.Close()
			standby = postgres.Connect(ctx, s.containers, s.container, s.standbyPort)
			continue
		}
		s.log.InfoContext(ctx, "copied a setting from the primary", "name", name)
	}
	return errors.Join(failures...)
}

// differences returns the sorted names of the parameters that should be equal on two servers, but are not.
func differences(a, b postgres.Settings) []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		first, inA := a[name]
		second, inB := b[name]
		return definesRole(name) || (inA == inB && first == second)
	})
}

// definesRole reports whether a parameter controls a server's part in the replication.
func definesRole(name string) bool {
	return strings.HasPrefix(name, "recovery_target") || slices.Contains([]string{
		"hot_standby", "primary_conninfo", "primary_slot_name", "promote_trigger_file", "recovery_min_apply_delay",
		"restore_command", "synchronous_standby_names", "wal_retrieve_retry_interval",
	}, name)
}
