package standby

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/base/diskspace"
	"github.com/supervisord/supervisord/internal/data/failover"
	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/state"
)

// Engine is this host's Docker.
type Engine interface {
	postgres.Containers
	// Prepare creates the volumes of a spec.
	Prepare(ctx context.Context, spec state.Spec) error
	// CheckUnused fails if a running container can write to one of the mounts.
	CheckUnused(ctx context.Context, mounts []state.Mount) error
	// StartHelper starts a container without a network. RemoveHelpers removes those of an owner.
	StartHelper(ctx context.Context, owner string, spec state.Container) (id string, err error)
	RemoveHelpers(ctx context.Context, owner string) error
}

//go:embed clone.sh
var cloneScript string

// Paths in the helper container.
const (
	socketDir = "/supervisord-primary"
	keptDir   = "/supervisord-kept"
)

// cloning builds the data of one standby, and retries until it succeeds or is stopped.
type cloning struct {
	serial  int
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex
	done    bool
	failure string
}

// quietFailures is the number of failed attempts that are not reported, because the tunnel
// is starting and the old primary may still be stopping.
const quietFailures = 3

func (w *worker) startClone(ctx context.Context, p state.Pair) *cloning {
	ctx, cancel := context.WithCancel(ctx)
	c := &cloning{serial: p.Serial, cancel: cancel}
	c.running.Go(func() {
		var need int64
		for failures := 1; ; failures++ {
			err := w.build(ctx, p, need)
			if ctx.Err() != nil {
				return
			}
			if stopped, ok := errors.AsType[stoppedCopy](err); ok {
				need = stopped.needs
			}
			c.mu.Lock()
			if c.done = err == nil; !c.done && failures > quietFailures {
				c.failure = "cannot build the standby on " + w.Host + ": " + summary(err)
			}
			c.mu.Unlock()
			if err == nil {
				return
			}
			w.log.WarnContext(ctx, "cannot build the standby, retrying", "err", err)
			if ctxtime.Sleep(ctx, state.Backoff(failures+1)) != nil {
				return
			}
		}
	})
	return c
}

// result returns the standby's serial number if its data is complete, and the last failure.
// c may be nil.
func (c *cloning) result() (serial int, failure string) {
	if c == nil {
		return 0, ""
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.done {
		return c.serial, ""
	}
	return 0, c.failure
}

// stop cancels the work and waits for it. c may be nil.
func (c *cloning) stop() {
	if c != nil {
		c.cancel()
		c.running.Wait()
	}
}

// removeTimeout limits the removal of a helper after its work was canceled.
const removeTimeout = 30 * time.Second

// build makes this host's storage a standby of the primary. Data that the primary may lack is
// moved to a new volume first. need is the least disk space for which a copy is attempted.
func (w *worker) build(ctx context.Context, p state.Pair, need int64) error {
	c, _ := w.Cluster.Current()
	c = c.For(w.service)
	s := c.Spec.Services[w.service]
	data := dataMounts(s, p)
	if len(data) == 0 {
		return errors.New("the service has other storage")
	}
	// A daemon that was killed leaves its helper running.
	if err := w.Engine.RemoveHelpers(ctx, tunnelName(w.service)); err != nil {
		return err
	}
	if err := w.Engine.CheckUnused(ctx, data); err != nil {
		return err
	}
	if err := w.Engine.Prepare(ctx, c.Spec); err != nil {
		return err
	}
	found, size, err := w.prepare(ctx, s, p, data)
	if err == nil && found == occupied {
		if err = w.keepEarlierData(ctx, c, p, data, size); err == nil {
			found, size, err = w.prepare(ctx, s, p, data)
		}
	}
	if err != nil || found == "" {
		return err
	}
	disks := diskspace.Visible(w.Directories(ctx, data)...)
	if err := diskspace.Check(disks, max(need, size)); err != nil {
		return err
	}
	err = diskspace.Within(ctx, disks, 0, func(ctx context.Context) error {
		result, err := w.runScript(ctx, s, p, data)
		if err == nil && result == occupied {
			err = errors.New("the storage is still in use")
		}
		return err
	})
	if full, ok := errors.AsType[*diskspace.Error](err); ok {
		// This frees the space of the partial copy.
		_, _, failed := w.prepare(ctx, s, p, data)
		return errors.Join(stoppedCopy{full, full.Needs}, failed)
	}
	return err
}

// stoppedCopy is the error of a copy that has reached the disk's reserve, although it seemed to fit.
type stoppedCopy struct {
	error
	needs int64
}

// occupied is the script's word for data that the primary may lack.
const occupied = "occupied"

// prepare does what takes no disk space. found is "" if the standby is then complete. Otherwise size bytes
// must be copied: this host's own if found is occupied, or else the primary's.
func (w *worker) prepare(ctx context.Context, s state.Service, p state.Pair, data []state.Mount) (found string, size int64, err error) {
	result, err := w.runScript(ctx, s, p, data, "prepare")
	if err != nil || result == "" {
		return "", 0, err
	}
	if _, err := fmt.Sscan(result, &found, &size); err != nil {
		return "", 0, fmt.Errorf("unexpected output %q: %w", result, err)
	}
	return found, size, nil
}

// keepEarlierData moves size bytes of data that the primary may lack to a new volume.
func (w *worker) keepEarlierData(ctx context.Context, c state.Cluster, p state.Pair, data []state.Mount, size int64) error {
	s := c.Spec.Services[w.service]
	disks := diskspace.Visible(w.Directories(ctx, nil)...)
	if err := diskspace.Check(disks, size); err != nil {
		return fmt.Errorf("%s may have commits that the primary lacks, so free space for a copy, or remove it: %w", data[0].Place(), err)
	}
	name := c.Spec.Project + "_" + s.LocalName()
	if data[0].Type == "volume" {
		name = data[0].Source
	}
	name += "_before_" + p.Standby.Since.UTC().Format("20060102-150405")
	if s.Project != "" {
		// Docker would create it without the label by which the project's removal finds it.
		owned := state.Spec{Services: c.Spec.Services, Volumes: map[string]state.Volume{name: {Name: name}}}
		if err := w.Engine.Prepare(ctx, owned); err != nil {
			return err
		}
	}
	both := append(slices.Clone(data), state.Mount{Type: "volume", Source: name, Target: keptDir, NoCopy: true})
	if err := diskspace.Within(ctx, disks, size, func(ctx context.Context) error {
		_, err := w.runScript(ctx, s, p, both, "keep")
		return err
	}); err != nil {
		// A copy that is still running could mark the original as disposable afterward.
		failed := w.Engine.RemoveHelpers(ctx, tunnelName(w.service))
		if failed == nil {
			_, failed = w.runScript(ctx, s, p, both, "unkeep")
		}
		return fmt.Errorf("move the earlier data to volume %s: %w", name, errors.Join(err, failed))
	}
	w.log.InfoContext(ctx, "moved the earlier data to make room for a standby", "volume", name)
	kept := state.Event{Kind: state.EventDataKept, Severity: state.SeverityWarning, Service: w.service, Host: w.Host, Object: name}
	if err := w.Cluster.Propose(ctx, state.Note{Event: kept}); err != nil {
		w.log.WarnContext(ctx, "cannot record where the earlier data is", "volume", name, "err", err)
	}
	return nil
}

// dataMounts returns the mounts of the storage that has the data directory.
func dataMounts(s state.Service, p state.Pair) []state.Mount {
	return slices.DeleteFunc(slices.Clone(s.Container.Mounts), func(m state.Mount) bool { return m.Source != p.Origin.Source })
}

// inHelper calls run with a temporary container of the service's image, and returns its error.
func (w *worker) inHelper(ctx context.Context, s state.Service, mounts []state.Mount, run func(id string) error) (err error) {
	owner := tunnelName(w.service)
	defer func() {
		late, cancel := context.WithTimeout(context.WithoutCancel(ctx), removeTimeout)
		defer cancel()
		err = errors.Join(err, w.Engine.RemoveHelpers(late, owner))
	}()
	id, err := w.Engine.StartHelper(ctx, owner, state.Container{
		Image: s.Container.Image, Named: s.Container.Named, Digest: s.Container.Digest, Settings: state.Settings{Platform: s.Container.Settings.Platform},
		Entrypoint: []string{"sh", "-c"}, Command: []string{"while :; do sleep 3600; done"}, User: "0", SecurityOpt: []string{"label=disable"},
		Mounts: mounts,
	})
	if err != nil {
		return err
	}
	return run(id)
}

// readControl returns the limits in the control file of a standby that may be unable to start.
func (w *worker) readControl(ctx context.Context, s state.Service, p state.Pair) (limits state.ServerLimits, err error) {
	ctx, cancel := context.WithTimeout(ctx, actionTimeout)
	defer cancel()
	mounts := dataMounts(s, p)
	for k := range mounts {
		mounts[k].ReadOnly = true
		mounts[k].MustExist = true
	}
	err = w.inHelper(ctx, s, mounts, func(id string) (err error) {
		limits, err = postgres.ControlLimits(ctx, w.Engine, id, p.Origin.Directory)
		return err
	})
	return limits, err
}

// runScript runs clone.sh, and returns its output.
func (w *worker) runScript(ctx context.Context, s state.Service, p state.Pair, mounts []state.Mount, args ...string) (result string, err error) {
	var checkpoint string
	if at := p.Standby.Checkpoint; at != 0 {
		checkpoint = fmt.Sprintf("%X %X", at>>32, uint32(at))
	}
	name := failover.Name(p.Serial)
	script := dump.Command{Argv: append([]string{"sh", "-c", cloneScript, "sh"}, args...), Env: []string{
		"DIR=" + p.Origin.Directory, "KEPT=" + keptDir, "OWNER=" + cmp.Or(s.Container.User, "postgres"),
		"SYSTEM=" + p.Origin.System, "LINEAGE=" + p.Lineage, "CHECKPOINT=" + checkpoint, "SLOT=" + name,
		fmt.Sprintf("SOURCE=host=%s port=5432 user=%s connect_timeout=15", socketDir, p.Origin.User),
		fmt.Sprintf("CONNINFO=host=127.0.0.1 port=%d user=%s application_name=%s sslmode=disable", tunnelPort, p.Origin.User, name),
	}}
	socket := state.Mount{Type: "bind", Source: w.TunnelDir(tunnelName(w.service)), Target: socketDir, MustExist: true}
	err = w.inHelper(ctx, s, append(slices.Clone(mounts), socket), func(id string) (err error) {
		result, err = postgres.Output(ctx, w.Engine, id, script)
		return err
	})
	return result, err
}
