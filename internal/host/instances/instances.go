// Package instances reads the recorded usage and logs of instances, and runs
// operators' sessions in them, on any host.
package instances

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/cluster/session"
	"github.com/supervisord/supervisord/internal/state"
)

// Peers calls other hosts by address.
type Peers interface {
	Points(ctx context.Context, address string, q exchange.PointsQuery) ([]exchange.Point, error)
	Logs(ctx context.Context, address string, q exchange.LogQuery, stdout, stderr io.Writer) error
	Session(ctx context.Context, address string, o session.Order, in <-chan session.Frame, out *session.Writer) (code int, err error)
}

// Local provides access to this host's instances.
type Local struct {
	Cluster follow.Cluster
	// Use returns the recorded usage of an instance.
	Use func(ctx context.Context, q exchange.PointsQuery) ([]exchange.Point, error)
	// Tail writes the log of a container.
	Tail func(ctx context.Context, container string, q exchange.LogQuery, stdout, stderr io.Writer) error
	// Saved has the logs of removed instances.
	Saved *SavedLogs
	// Nginx writes one of this host's nginx logs.
	Nginx func(ctx context.Context, q exchange.LogQuery, out io.Writer) error
	// Serve runs a session in a container.
	Serve func(ctx context.Context, container string, o session.Order, in <-chan session.Frame, out *session.Writer) (code int, err error)
	// Declare makes a session count as a job of its container until done is called. It may be nil.
	Declare func(container string) (done func())
	// RunOnce runs a one-off container.
	RunOnce func(ctx context.Context, o OneOff, in <-chan session.Frame, out *session.Writer) (code int, err error)
	// Propose commits the commands that keep a service awake during a session. Nil disables that.
	Propose func(ctx context.Context, cmds ...state.Command) error
	Log     *slog.Logger
}

// Points returns the recorded usage of an instance on this host, oldest first.
func (l Local) Points(ctx context.Context, q exchange.PointsQuery) ([]exchange.Point, error) {
	return l.Use(ctx, q)
}

// Logs writes the log of an instance on this host, or one of this host's nginx
// logs.
func (l Local) Logs(ctx context.Context, q exchange.LogQuery, stdout, stderr io.Writer) error {
	if q.Nginx != "" {
		return l.Nginx(ctx, q, stdout)
	}
	if q.Failed != "" || q.Stopped != "" {
		return l.Saved.write(ctx, l.importPrefix(q.Host), q, stdout)
	}
	c, _ := l.Cluster.Current()
	i, ok := c.Instances.Get(q.Instance)
	if !ok || i.Container == "" {
		return fmt.Errorf("instance %s has no container", q.Instance)
	}
	return l.Tail(ctx, i.Container, q, stdout, stderr)
}

// Session runs an operator's session in the local instance with the given ID.
func (l Local) Session(ctx context.Context, o session.Order, in <-chan session.Frame, out *session.Writer) (code int, err error) {
	if o.Once != nil {
		defer l.keepAwake(ctx, o.Once.Service, o.By)()
		if err := l.awaitWake(ctx, o.Once.Service); err != nil {
			return 0, err
		}
		return l.runOnce(ctx, o, in, out)
	}
	c, _ := l.Cluster.Current()
	i, ok := c.Instances.Get(o.Instance)
	if !ok || i.Container == "" {
		return 0, fmt.Errorf("instance %s has no container", o.Instance)
	}
	// Do not log the arguments, which may be secret.
	what := []any{"instance", i.Name, "by", o.By}
	if o.Run != nil && len(o.Run.Argv) > 0 {
		what = append(what, "command", o.Run.Argv[0])
	} else {
		what = append(what, "read", o.Read, "write", o.Write)
	}
	l.Log.InfoContext(ctx, "instance session requested", what...)
	defer l.keepAwake(ctx, i.Service, o.By)()
	if l.Declare != nil {
		defer l.Declare(i.Container)()
	}
	code, err = l.Serve(ctx, i.Container, o, in, out)
	if code != exitKilled && err == nil {
		return code, nil
	}
	return code, l.explainEnd(i, err, out)
}

// exitKilled is the exit code of a command whose container stops.
const exitKilled = 137

// explainEnd adds the reason to the end of a session whose instance has left meanwhile.
func (l Local) explainEnd(before state.Instance, err error, out *session.Writer) error {
	c, _ := l.Cluster.Current()
	i, exists := c.Instances.Get(before.ID)
	if exists && i.Phase != state.Draining && i.Phase != state.Failed {
		return err
	}
	why := before.Name + " was stopped"
	if i.Reason != "" {
		why += ": " + i.Reason
	}
	if err != nil {
		return fmt.Errorf("%s: %w", why, err)
	}
	// An error would replace the exit code.
	_, err = fmt.Fprintf(out.As(session.FrameErrors), "the command ended because %s\r\n", why)
	return err
}

// All provides access to the instances on all hosts.
type All struct {
	Local
	Host string
	// Peers is nil in a single-host cluster.
	Peers Peers
}

// remoteHostOf returns an instance's host if it is a remote host with a peer
// address.
func (a All) remoteHostOf(instance string) (state.Host, bool) {
	c, _ := a.Cluster.Current()
	i, ok := c.Instances.Get(instance)
	if !ok {
		return state.Host{}, false
	}
	return a.remoteHost(i.Host)
}

// remoteHost returns the named host if it is a remote host with a peer address.
func (a All) remoteHost(name string) (state.Host, bool) {
	if name == a.Host || a.Peers == nil {
		return state.Host{}, false
	}
	c, _ := a.Cluster.Current()
	h, ok := c.Hosts.Get(name)
	return h, ok && h.Peer != ""
}

// pointsTimeout is the timeout for another host's response.
const pointsTimeout = time.Second

// Points returns the recorded usage of an instance, oldest first.
func (a All) Points(ctx context.Context, q exchange.PointsQuery) ([]exchange.Point, error) {
	h, ok := a.remoteHostOf(q.Instance)
	if !ok {
		return a.Local.Points(ctx, q)
	}
	ctx, cancel := context.WithTimeout(ctx, pointsTimeout)
	defer cancel()
	return a.Peers.Points(ctx, h.Peer, q)
}

// Logs writes the log of an instance, or one of a host's nginx logs.
func (a All) Logs(ctx context.Context, q exchange.LogQuery, stdout, stderr io.Writer) error {
	if c, _ := a.Cluster.Current(); departed(c, q.Host) {
		return a.importedLog(ctx, c, q, stdout)
	}
	h, ok := a.remoteHostOf(q.Instance)
	if q.Nginx != "" || q.Failed != "" || q.Stopped != "" {
		h, ok = a.remoteHost(q.Host)
	}
	if ok {
		return a.Peers.Logs(ctx, h.Peer, q, stdout, stderr)
	}
	return a.Local.Logs(ctx, q, stdout, stderr)
}

// Session runs an operator's session in the instance with the given ID.
func (a All) Session(ctx context.Context, o session.Order, in <-chan session.Frame, out *session.Writer) (code int, err error) {
	h, remote := a.remoteHostOf(o.Instance)
	if o.Once != nil {
		h, remote = a.remoteHost(o.Once.Host)
	}
	if remote {
		return a.Peers.Session(ctx, h.Peer, o, in, out)
	}
	return a.Local.Session(ctx, o, in, out)
}
