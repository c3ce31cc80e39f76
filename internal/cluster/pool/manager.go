package pool

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore/pki"
)

// Log commits commands.
type Log interface {
	Propose(ctx context.Context, cmds ...state.Command) error
}

// Cluster is this host's view of the cluster.
type Cluster interface {
	follow.Timed
	Log
}

// Manager makes the provider's machines match the state.
type Manager struct {
	Host string
	// Fingerprint identifies this host's hardware. It may be empty.
	Fingerprint string
	Cluster     Cluster
	// Log never forwards proposals, so a commit proves that this host still leads.
	Log Log
	// Open returns the provider of a revision's pool. It is called before each call to the provider.
	// owner is the result of state.PoolStatus.Owner.
	Open func(spec state.Spec, owner string) (Provider, error)
	// UserData returns the script that makes a new machine join.
	UserData func(c state.Cluster, name string, token pki.Token) ([]byte, error)
	// HandOver saves the logs and images of a drained host. It can be repeated.
	HandOver func(ctx context.Context, host string) error
	// Probe calls a host, and reports whether it has committed Raft log entries that this host lacks.
	Probe func(ctx context.Context, h state.Host) (ahead bool, err error)
	// Check runs a check of a rehearsal on its machine, and describes what has passed.
	Check  func(ctx context.Context, c state.Cluster, machine state.Host, check state.MachineCheck) (detail string, err error)
	Logger *slog.Logger
}

func (m Manager) claim() state.ClaimPool {
	return state.ClaimPool{Host: m.Host, Fingerprint: m.Fingerprint}
}

// Claim keeps this host's fingerprint in the state. It runs on every host,
// because the clone of a follower can become a leader too.
func (m Manager) Claim(ctx context.Context, c state.Cluster) follow.Next {
	if m.claim().In(c) {
		return follow.Next{}
	}
	if err := m.Cluster.Propose(ctx, m.claim()); err != nil && ctx.Err() == nil {
		m.Logger.WarnContext(ctx, "cannot record this host's fingerprint, retrying", "err", err)
	}
	return follow.After(firstRetry)
}

// Lead runs until ctx is canceled, which happens when leadership is lost.
func (m Manager) Lead(ctx context.Context) error {
	for ctx.Err() == nil {
		c, changed := m.Cluster.Current()
		if c.PoolSpec().HostPool != nil && m.claim().In(c) {
			m.runTerm(ctx, c)
			continue
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
	return ctx.Err()
}

// runTerm manages the machines for as long as the results of its calls stay valid: until the
// pool or its provider changes, or the cluster time is corrected.
func (m Manager) runTerm(ctx context.Context, first state.Cluster) {
	t := &term{Manager: m, results: make(chan func()), machines: map[string]*progress{}}
	ctx, cancel := context.WithCancel(ctx)
	defer t.running.Wait()
	defer cancel()
	for ctx.Err() == nil {
		c, changed := m.Cluster.Current()
		p := c.PoolSpec().HostPool
		if p == nil || !p.SameProvider(*first.PoolSpec().HostPool) || c.Pool.ID != first.Pool.ID || c.Corrections != first.Corrections {
			return
		}
		if err := t.step(ctx, c); err != nil && ctx.Err() == nil {
			level := slog.LevelWarn
			if errors.Is(err, state.ErrRefused) {
				level = slog.LevelDebug // the state has changed since the step started
			}
			m.Logger.Log(ctx, level, "cannot record the status of the host pool, retrying", "err", err)
			changed = nil
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-ctxtime.NextTick(time.Second):
		case record := <-t.results:
			record()
		}
	}
}
