package maintenance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// System is this host's operating system.
type System interface {
	Facts() problems.System
	// Works reports whether Docker and nginx respond.
	Works() bool
	// TryContainer runs a test container for a few seconds. Its success clears Untried in the facts.
	TryContainer(ctx context.Context) error
	Updater
	Rebooter
}

// Updater runs update commands.
type Updater interface {
	// StartUpdate starts the update command of a round. The command outlives the daemon, but not a reboot.
	StartUpdate(ctx context.Context, round uint64, argv []string) error
	// Update returns the status of a round's command, which counts as running while an earlier round's command is.
	Update(ctx context.Context, round uint64) (Update, error)
}

// Rebooter reboots this host.
type Rebooter interface {
	// Reboot starts a reboot, and Rebooting reports whether one has started.
	Reboot(ctx context.Context) error
	Rebooting(ctx context.Context) (bool, error)
}

// Update is the status of an update command.
type Update struct {
	Started, Running bool
	// Failure describes how the command has failed, or is empty.
	Failure string
}

// Host does this host's part of the rounds and of planned reboots.
type Host struct {
	Name    string
	Cluster Cluster
	System  System
	// Look is as in Leader.
	Look func() problems.View
	Log  *slog.Logger
}

// Step needs a current state. An outdated state could repeat an update, or reboot after the round has stopped.
func (h Host) Step(ctx context.Context, c state.Cluster) follow.Next {
	self, _ := c.Hosts.Get(h.Name)
	involved := c.Maintenance.Holds(h.Name) || self.AutoResume || self.Reboot.InProgress()
	step := h.advance
	if m := c.Maintenance; !involved && m.Phase == state.MaintenanceChecking && m.Host() == h.Name {
		involved, step = true, h.prove
	}
	if !involved {
		return follow.Next{}
	}
	next := follow.Tick(time.Second)
	if err := step(ctx, c, self); err != nil && ctx.Err() == nil && !errors.Is(err, state.ErrRefused) {
		h.Log.WarnContext(ctx, "a step of the maintenance failed, retrying", "err", err)
	}
	return next
}

func (h Host) advance(ctx context.Context, c state.Cluster, self state.Host) error {
	m := c.Maintenance
	boot := h.System.Facts().Boot
	end := state.AdvanceMaintenance{ID: m.ID, Host: h.Name, Phase: m.Phase}
	switch held := m.Holds(h.Name); {
	case held && m.Phase == state.MaintenanceRebooting && m.Boot == boot:
		rebooting, err := h.System.Rebooting(ctx)
		if err != nil || rebooting {
			return err
		}
		h.Log.InfoContext(ctx, "rebooting for maintenance")
		if err = h.System.Reboot(ctx); err == nil || ctx.Err() != nil {
			return nil
		}
		// systemctl may lose its connection, because the reboot has started.
		if rebooting, _ := h.System.Rebooting(ctx); rebooting {
			return nil
		}
		end.Error = "cannot reboot: " + text.Error(err, maxError)
	case held && m.Phase == state.MaintenanceRebooting, self.Reboot.InProgress() && self.Reboot.Boot != boot:
		return h.Cluster.Propose(ctx, state.ReportBoot{Host: h.Name, Boot: boot})
	case !held:
		return h.resume(ctx, m.ID, boot)
	case m.Phase != state.MaintenanceUpdating:
		return nil
	case m.Boot != boot:
		end.Error = "the host restarted during its update; the update command must not reboot the host"
	default:
		u, err := h.update(ctx, c)
		if err != nil || u.Running {
			return err
		}
		end.Error = u.Failure
	}
	return h.Cluster.Propose(ctx, end)
}

// prove runs a test container if no instance can show that this host works, and fails the round if the container
// keeps failing. The leader reports a Docker that does not respond.
func (h Host) prove(ctx context.Context, c state.Cluster, _ state.Host) error {
	if !h.System.Facts().Untried || !plan.ProofNeedsContainer(c, h.Cluster.Now()) {
		return nil
	}
	const attempts, pause = 3, 5 * time.Second
	for n := 1; h.System.Works(); n++ {
		err := h.System.TryContainer(ctx)
		if err == nil || ctxtime.Sleep(ctx, pause) != nil {
			break
		}
		if n == attempts {
			why := fmt.Sprintf("the host does not work after its reboot: a test container failed %d times in a row: %s", n, text.Error(err, maxError))
			return h.Cluster.Propose(ctx, state.AdvanceMaintenance{ID: c.Maintenance.ID, Host: h.Name, Phase: c.Maintenance.Phase, Error: why})
		}
	}
	return nil
}

// maxError limits the length of an error in the state.
const maxError = 300

// update starts the update command if necessary, and returns its status.
func (h Host) update(ctx context.Context, c state.Cluster) (Update, error) {
	id := c.Maintenance.ID
	settings := c.Spec.Maintenance
	u, err := h.System.Update(ctx, id)
	if err != nil || u.Started || settings == nil || len(settings.Exec) == 0 {
		return u, err
	}
	h.Log.InfoContext(ctx, "starting the update command", "program", settings.Exec[0])
	if err := h.System.StartUpdate(ctx, id, settings.Exec); err != nil {
		return Update{Failure: "cannot start the update command: " + text.Error(err, maxError)}, ctx.Err()
	}
	return Update{Started: true, Running: true}, nil
}

// resume ends the host's reboot and its drain, once nothing is pending that would disturb its instances again.
func (h Host) resume(ctx context.Context, round uint64, boot string) error {
	if !h.System.Works() {
		return nil
	}
	u, err := h.System.Update(ctx, round)
	if err != nil || u.Running {
		return err
	}
	if rebooting, err := h.System.Rebooting(ctx); err != nil || rebooting {
		return err
	}
	return h.Cluster.Propose(ctx, state.ReportBoot{Host: h.Name, Boot: boot, Works: true})
}

// LeaveLimit is how long Leave may delay a reboot.
const LeaveLimit = time.Minute

// Leave announces a reboot that has started, and waits until the host's primaries and instances have
// moved. It does nothing if the daemon stops for another reason. delay is called before any wait.
func (h Host) Leave(ctx context.Context, delay func()) error {
	c, _ := h.Cluster.Current()
	announce := state.AnnounceReboot{Host: h.Name, Boot: h.System.Facts().Boot}
	if announce.Boot == "" || c.InPool(h.Name) || !h.Cluster.Connected() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, LeaveLimit)
	defer cancel()
	if rebooting, err := h.System.Rebooting(ctx); err != nil || !rebooting {
		return err
	}
	delay()
	if err := h.Cluster.Propose(ctx, announce); err != nil {
		return fmt.Errorf("announce the reboot: %w", err)
	}
	for {
		v := h.Look()
		self, _ := v.Cluster.Hosts.Get(h.Name)
		why := "the announcement has not arrived"
		if self.Reboot.Boot == announce.Boot {
			why = cmp.Or(unmoved(v, self), unsafeDatabase(v.Cluster, self))
		}
		if why == "" || (self.Reboot.Boot == announce.Boot && !self.Draining) {
			return nil
		}
		if err := ctxtime.Sleep(ctx, 100*time.Millisecond); err != nil {
			return fmt.Errorf("%s: %w", why, err)
		}
	}
}
