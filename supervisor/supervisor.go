package supervisor

import (
	"context"
	"errors"
	"time"

	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/supervisor/internal/daemon"
)

// Supervisor is the daemon of one host. New opens everything that can fail, and
// Run runs until its context is done.
type Supervisor struct{ daemon *daemon.Daemon }

// New opens the state, creates a cluster if there is none, and binds all
// addresses. It starts nothing and touches no containers. The caller must Close
// the Supervisor.
func New(ctx context.Context, o Options) (*Supervisor, error) {
	d, err := daemon.New(ctx, o.internal())
	if err != nil {
		return nil, err
	}
	return &Supervisor{d}, nil
}

// Run runs until the context is done or a component fails, and returns the
// cause. Containers and nginx keep running afterward.
func (s *Supervisor) Run(ctx context.Context) error { return s.daemon.Run(ctx) }

// Close closes everything that New opened.
func (s *Supervisor) Close(ctx context.Context) error { return s.daemon.Close(ctx) }

// Local implements api.HostBackend.
func (s *Supervisor) Local() api.Local { return s.daemon.Local() }

// Reports implements api.HostBackend.
func (s *Supervisor) Reports() []api.HealthReport { return s.daemon.Reports() }

// NewToken implements api.TokenBackend.
func (s *Supervisor) NewToken(ctx context.Context, ttl time.Duration, hosts int) (api.NewToken, error) {
	return s.daemon.NewToken(ctx, ttl, hosts)
}

// Run opens a Supervisor and runs it until the context is done.
func Run(ctx context.Context, o Options) error {
	s, err := New(ctx, o)
	if err != nil {
		return err
	}
	err = s.Run(ctx)
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		err = nil
	}
	return errors.Join(err, s.Close(context.WithoutCancel(ctx)))
}
