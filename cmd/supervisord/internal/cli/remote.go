package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/remote"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Remote reports whether the daemon may be on another machine.
func (c *Connection) Remote() bool { return c.url != "" || c.context != "" }

// OverSSH reports whether the connection uses SSH.
func (c *Connection) OverSSH() bool { return c.context != "" || remote.IsSSH(c.url) }

// Socket returns the path of the daemon's socket on this host.
func (c *Connection) Socket() string { return c.socket }

// Context returns the name of the selected context, or "" if there is none.
func (c *Connection) Context() string { return c.context }

// UseContext selects a context.
func (c *Connection) UseContext(name string) { c.context = name }

// DefaultContext is the context of a machine that has no daemon, unless the user selects another.
const DefaultContext = "default"

// ImplyContext selects DefaultContext if it exists and there is no other daemon to use.
func (e Env) ImplyContext() error {
	if _, err := os.Stat(e.To.socket); !e.To.Local() || !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	all, err := e.Contexts()
	if _, found := all.Get(DefaultContext); found {
		e.To.context = DefaultContext
		e.To.implied = true
	}
	return err
}

// Implied reports whether ImplyContext has selected the context.
func (c *Connection) Implied() bool { return c.implied }

// DropImpliedContext undoes ImplyContext.
func (c *Connection) DropImpliedContext() {
	if c.implied {
		c.context = ""
		c.implied = false
	}
}

// Contexts returns the user's contexts.
func (e Env) Contexts() (remote.Contexts, error) {
	return remote.ReadContexts(remote.ContextsFile(e.Lookup))
}

// NoContext returns the error for a context that the user has not created.
func NoContext(name string) error {
	return &api.Error{
		Status: http.StatusNotFound, Message: fmt.Sprintf("context %q not found", name),
		Hint: "create it with supervisord context create " + name + " ssh://USER@HOST",
	}
}

// Dialer returns a dialer for the hosts of a context, which the caller must close.
func (e Env) Dialer(c remote.Context) (*remote.Dialer, error) {
	d, err := remote.NewDialer(c, e.Environ, e.Err, func(err error) { fmt.Fprintln(e.Err, "warning: skipped", err) })
	if err != nil {
		return nil, Usage(err)
	}
	return d, nil
}

// sshClient returns a client for the selected context or the ssh URL.
func (e Env) sshClient() (*api.Client, error) {
	target := remote.Context{Hosts: []string{e.To.url}}
	where := e.To.url
	if name := e.To.context; name != "" {
		if e.To.url != "" || e.To.socket != defaultSocket {
			return nil, Usage(errors.New("--context cannot be combined with --url or --socket, or with their variables"))
		}
		all, err := e.Contexts()
		if err != nil {
			return nil, err
		}
		var found bool
		if target, found = all.Get(name); !found {
			return nil, NoContext(name)
		}
		where = "context " + name
	}
	d, err := e.Dialer(target)
	if err != nil {
		return nil, err
	}
	e.To.dialer = d
	return api.NewClientWithDialer(where, d).WithToken(e.To.token).InProject(e.To.project), nil
}

// Hostname returns the name under which this machine reaches the daemon's host.
func (c *Connection) Hostname() string {
	if c.dialer != nil {
		_, name := c.dialer.Current()
		return name
	}
	if u, err := url.Parse(c.url); err == nil && u.Hostname() != "" {
		return u.Hostname()
	}
	return "localhost"
}

// Login returns the argument with which ssh reaches the daemon's host, or "" without SSH.
func (c *Connection) Login() string {
	if c.dialer == nil {
		return ""
	}
	a, _ := c.dialer.Current()
	a.Socket = ""
	return a.String()
}

// explainOlderDaemon adds both versions to the error of a daemon that lacks an endpoint or a field.
func (e Env) explainOlderDaemon(client *api.Client, err error) error {
	rejected, ok := errors.AsType[*api.Error](err)
	unknown := []string{"no such endpoint: ", "there is nothing at /", "body: json: unknown field "}
	if !ok || !slices.ContainsFunc(unknown, func(prefix string) bool { return strings.HasPrefix(rejected.Message, prefix) }) {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	daemon, failed := client.Liveness(ctx)
	own := e.ReadVersion().Version
	if failed != nil || daemon.Version == own {
		return err
	}
	return &api.Error{
		Status:  rejected.Status,
		Message: fmt.Sprintf("%s runs version %s, which does not support this request (%v)", daemon.Host, daemon.Version, err),
		Hint:    "upgrade the hosts to " + own + ", the version of this client",
	}
}
