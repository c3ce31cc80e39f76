package pitr

import (
	"context"
	"encoding/hex"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/host/helpers"
	"github.com/supervisord/supervisord/internal/state"
)

// Cluster provides this host's view of the cluster.
type Cluster interface {
	follow.Writable
	follow.Lagging
	follow.Timed
	// Settled reports whether the state is at least as recent as the daemon's start.
	Settled() bool
}

// Options configures an Archiver.
type Options struct {
	Host string
	// Machine is the result of witness.Fingerprint.
	Machine    string
	Cluster    Cluster
	Containers postgres.Containers
	// Engine runs the receivers, and Root is the directory for their spools.
	Engine helpers.Engine
	Root   string
	// SocketDir returns the directory of a tunnel's socket.
	SocketDir func(tunnel string) string
	// FetchImage ensures that this host has an image. It may be nil.
	FetchImage func(ctx context.Context, image string) error
	// Target opens a backup target with a stall limit. expectedSize is the size of the
	// next archive, or 0 if it is unknown.
	Target func(s state.BackupSettings, name string, expectedSize int64) backup.Target
	Signer func(context.Context) (backup.Signer, error)
	// Derive returns a secret that is the same on all hosts.
	Derive func(ctx context.Context, purpose string) ([]byte, error)
	Log    *slog.Logger
}

// Archiver does one host's part of the continuous backups.
type Archiver struct {
	Options
	// startError is the reason why the receivers could not be started.
	startError atomic.Pointer[error]
	// catchUpTimeout is the constant of that name, except in tests.
	catchUpTimeout time.Duration
}

// New returns an Archiver. Call Run to start it.
func New(o Options) *Archiver { return &Archiver{Options: o, catchUpTimeout: catchUpTimeout} }

// worker is a goroutine that runs while the state calls for it.
type worker struct {
	cancel context.CancelFunc
	done   chan struct{}
}

// Run archives until ctx is canceled. The receivers keep running afterward.
// The host must have caught up since the daemon started.
func (v *Archiver) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	running := map[string]worker{}
	return follow.Watch(ctx, v.Cluster, func(ctx context.Context, c state.Cluster) follow.Next {
		wanted := v.wanted(c)
		for key, w := range running {
			select {
			case <-w.done:
				delete(running, key)
			default:
				if wanted[key] == nil {
					w.cancel()
				}
			}
		}
		for key, work := range wanted {
			if _, busy := running[key]; busy {
				continue
			}
			ctx, cancel := context.WithCancel(ctx)
			w := worker{cancel, make(chan struct{})}
			running[key] = w
			wg.Go(func() {
				defer close(w.done)
				defer cancel()
				work(ctx)
				// Work that is still wanted starts again, but not in a tight loop.
				v.pause(ctx, retryEvery, nil)
			})
		}
		if len(running) > 0 || c.Archives.Len() > 0 {
			return follow.Within(ctxtime.UntilTick(time.Now(), 2*time.Second))
		}
		return follow.Next{}
	})
}

// wanted returns the work that the state assigns to this host. Work with the same key
// never runs concurrently.
func (v *Archiver) wanted(c state.Cluster) map[string]func(context.Context) {
	all, now := map[string]func(context.Context){}, v.Cluster.Now()
	if _, err := os.Stat(v.Root); err == nil {
		all["receivers"] = v.runReceivers
	}
	for name, s := range c.Services() {
		v.addServerWork(all, c, name, s)
	}
	for a := range c.Archives.Values() {
		v.addArchiveWork(all, c, a, now)
	}
	return all
}

// addServerWork adds the work for a service's primary or standby, if it runs on this host.
func (v *Archiver) addServerWork(all map[string]func(context.Context), c state.Cluster, name string, s state.Service) {
	a, archived := c.Archives.Get(name)
	if !archived && s.Backup == nil {
		return
	}
	settings := c.For(name).Spec.ContinuousOf(name)
	standby, _ := c.StandbyOf(name)
	if standby.Host == v.Host && standby.Phase == state.Ready && len(a.Chains) > 0 {
		all["standby "+standby.Container] = (&slotKeeper{Archiver: v, service: name, container: standby.Container}).runStandby
	}
	if settings == nil && !a.Server.Installed {
		return
	}
	i, ok := primary(c, name)
	if !ok || i.Host != v.Host {
		return
	}
	all["server "+i.Container] = (&slotKeeper{Archiver: v, service: name, container: i.Container}).run
	for _, h := range slices.Backward(a.Chains) {
		if h.Open() && settings != nil {
			// A backup that started before the chain was continued would be rejected at its end.
			key := fmt.Sprint("base ", h.ID, " ", i.Container, " ", h.LastTimeline().ID)
			all[key] = func(ctx context.Context) { v.takeBases(ctx, name, i.Container, h.ID) }
			break
		}
	}
}

// addArchiveWork adds the pruning, receiving and uploading that this host does for an archive.
func (v *Archiver) addArchiveWork(all map[string]func(context.Context), c state.Cluster, a state.Archive, now time.Time) {
	if expire, chains := Prunable(c, a, v.Host, now); len(expire)+len(chains) > 0 {
		all["prune "+a.Service] = func(ctx context.Context) { v.prune(ctx, a.Service) }
	}
	for _, h := range a.Chains {
		if every := auditInterval(c, a.Service, h, v.Host); every > 0 {
			key := fmt.Sprint("audit ", h.ID, c.BackupSettingsOf(a.Service), every)
			all[key] = func(ctx context.Context) { v.watchFiles(ctx, a.Service, h.ID, every) }
		}
		if !v.spools(c, a.Service, h) {
			continue
		}
		all["receivers"] = v.runReceivers
		for _, to := range slices.DeleteFunc(slices.Clone(h.Copies), func(c state.ChainCopy) bool { return c.Complete }) {
			u := &uploader{Archiver: v, service: a.Service, chain: h.ID, copy: to, timeline: h.LastTimeline().ID}
			all["upload "+h.ID+" "+to.Target] = u.run
		}
	}
}

// pause waits for a duration, or until wake returns true for a new state. wake may be nil.
// It returns false if ctx is canceled.
func (v *Archiver) pause(ctx context.Context, d time.Duration, wake func(state.Cluster) bool) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	for {
		c, changed := v.Cluster.Current()
		if wake == nil {
			changed = nil
		} else if wake(c) {
			return ctx.Err() == nil
		}
		select {
		case <-ctx.Done():
			return false
		case <-timer.C:
			return true
		case <-changed:
		}
	}
}

// proposeTimeout is the timeout for committing a command.
const proposeTimeout = 10 * time.Second

func (v *Archiver) propose(ctx context.Context, cmds ...state.Command) error {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	return v.Cluster.Propose(ctx, cmds...)
}

// password returns the password of the receiver's role. It differs between projects, because a
// receiver runs its project's image.
func (v *Archiver) password(ctx context.Context, service string) (string, error) {
	c, _ := v.Cluster.Current()
	if _, defined := c.Service(service); !defined {
		return "", fmt.Errorf("%s is no longer in the compose file", service)
	}
	secret, err := v.Derive(ctx, state.Qualify(c.ProjectOf(service), "password of the WAL receiver"))
	if err != nil {
		return "", fmt.Errorf("derive the password of the WAL receiver: %w", err)
	}
	return hex.EncodeToString(secret), nil
}

// summary formats an error for the state: on one line and limited in length.
func summary(err error) string { return text.Error(err, 500) }
