package supervisor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/cluster/pool"
	"github.com/supervisord/supervisord/internal/cluster/pool/hetzner"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/docker/relays"
	"github.com/supervisord/supervisord/internal/state"
)

// runningBinary remains the running build even if an upgrade has replaced the file.
const runningBinary = "/proc/self/exe"

// poolHandoverTimeout is the timeout for copying a pool host's logs and images.
const poolHandoverTimeout = 5 * time.Minute

func (s *Daemon) bootstrapSource() pool.BootSource {
	o := s.options
	return pool.BootSource{Host: o.Host, Binary: s.binary, Settings: pool.BootSettings{
		WAN: o.WAN, HostGrace: o.HostGrace, ProjectSubnets: o.ProjectSubnets,
		NginxReload: o.Nginx.AlwaysReload, NginxListen: o.Nginx.Listen, NginxListenTLS: o.Nginx.ListenTLS,
	}}
}

// newChecks returns this host's part in a rehearsal. It needs the cluster port.
func (s *Daemon) newChecks(own *relays.Engine) *pool.Checker {
	return &pool.Checker{
		Name: s.options.Host, Engine: relays.Checks{Relays: own}, Ping: s.engine.Ping, Fetch: s.engine.Fetch,
		Dial: func(ctx context.Context, address string) error {
			c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
			if err != nil {
				return err
			}
			return c.Close()
		},
		Call: func(ctx context.Context, address string, step peer.CheckStep) error {
			client := s.wire.Client()
			defer client.CloseIdleConnections()
			_, err := peer.Check.Call(ctx, peer.NewClient(client), address, step)
			// The message names the host that failed, which need not be the host that responded.
			if remote, ok := errors.AsType[*exchange.RemoteError](err); ok {
				return errors.New(remote.Message)
			}
			return err
		},
	}
}

// handOverPoolHost copies a drained pool host's logs and images to this host. It can be repeated.
func (s *Daemon) handOverPoolHost(ctx context.Context, name string) error {
	c, _ := s.replica.Current()
	h, known := c.Hosts.Get(name)
	if !known || s.wire == nil {
		return fmt.Errorf("host %s is not part of the cluster", name)
	}
	ctx, cancel := context.WithTimeout(ctx, poolHandoverTimeout)
	defer cancel()
	return errors.Join(s.copySavedLogs(ctx, h), s.fetcher.CopyRetained(ctx, h, docker.HasPinned(s.engine)))
}

func (s *Daemon) copySavedLogs(ctx context.Context, h state.Host) error {
	client := s.wire.Client()
	defer client.CloseIdleConnections()
	from, to := io.Pipe()
	var sender sync.WaitGroup
	var sendErr error
	sender.Go(func() {
		sendErr = peer.SavedLogs.Call(ctx, peer.NewClient(client), h.Peer, peer.None{}, to, io.Discard)
		to.CloseWithError(sendErr)
	})
	err := s.logs.Import(h.Name, from)
	from.CloseWithError(err)
	sender.Wait()
	if err = cmp.Or(err, sendErr); err != nil {
		return fmt.Errorf("copy the saved logs of %s: %w", h.Name, err)
	}
	return nil
}

// openProvider implements pool.Manager.Open.
func (s *Daemon) openProvider(spec state.Spec, owner string) (pool.Provider, error) {
	if spec.HostPool.Hetzner != nil {
		return hetzner.Open(spec, owner)
	}
	return pool.ProgramProvider{Command: spec.HostPool.Exec, Log: s.options.Log.With("part", "pool")}, nil
}
