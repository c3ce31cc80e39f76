package cli

import (
	"fmt"
	"io"
	"os"
	"os/user"
	"strings"

	"github.com/spf13/pflag"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/remote"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Env is the process environment available to a command.
type Env struct {
	// Version is the version set at build time, or empty if none was set.
	Version string
	// Environ is the environment as "NAME=value".
	Environ []string
	In      io.Reader
	Out     io.Writer
	Err     io.Writer
	// To locates the daemon. The global flags fill it in.
	To *Connection
}

// Connection holds the global flags that specify how to reach the daemon.
type Connection struct {
	socket, url, token, ca, context string
	project                         string
	// implied is set if the context is DefaultContext because the user selected no daemon.
	implied bool
	// check must accept the daemon before a command uses it. It may be nil.
	check func(*api.Client) error
	// dialer belongs to the latest client over SSH. It may be nil.
	dialer *remote.Dialer
}

const defaultSocket = "/run/supervisord/supervisord.sock"

// Register adds the global flags.
func (c *Connection) Register(fs *pflag.FlagSet) {
	Settings(fs, func(fs *pflag.FlagSet) {
		fs.StringVar(&c.socket, "socket", defaultSocket, "unix socket of the daemon")
		fs.StringVar(&c.url, "url", "", "URL of a daemon (ssh://user@host, http://host:port or https://host:port) to use instead of the socket")
		fs.StringVar(&c.context, "context", "", "name of a cluster to reach over SSH; see supervisord context")
		fs.StringVar(&c.project, "project", "", "side project to use instead of the main project; see supervisord projects")
		fs.StringVar(&c.token, "token", "", "token that authorizes changes over --url")
		fs.StringVar(&c.ca, "ca", "", "CA certificate for an https --url: api-ca.pem in the state directory of any host")
	})
}

// Local reports whether the connection is to the daemon installed on this host.
func (c *Connection) Local() bool { return !c.Remote() && c.socket == defaultSocket }

// Client returns a client for the daemon, which the caller must close.
func (e Env) Client() (*api.Client, error) {
	if e.To.OverSSH() {
		return e.sshClient()
	}
	c, err := api.NewClient(api.Target{Socket: e.To.socket, URL: e.To.url, Token: e.To.token, CA: e.To.ca})
	if err != nil {
		return nil, Usage(err)
	}
	return c.InProject(e.To.project), nil
}

// WithClient calls f with a client for the daemon and then closes the client.
func (e Env) WithClient(f func(*api.Client) error) error {
	client, err := e.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	if e.To.check != nil {
		if err := e.To.check(client); err != nil {
			return err
		}
	}
	return e.explainOlderDaemon(client, f(client))
}

// Lookup returns the value of an environment variable. If it is set more than
// once, the last value wins.
func (e Env) Lookup(name string) (value string, ok bool) {
	for _, v := range e.Environ {
		if n, text, found := strings.Cut(v, "="); found && n == name {
			value = text
			ok = true
		}
	}
	return value, ok
}

// Screen returns a Screen for human-readable output on standard output.
func (e Env) Screen() console.Screen {
	return console.NewScreen(e.Out, e.Lookup).WithHints(e.ScopeHints)
}

// User returns the name of the invoking user, even under sudo.
func (e Env) User() string {
	for _, name := range []string{"SUDO_USER", "USER", "LOGNAME"} {
		if v, ok := e.Lookup(name); ok && v != "" {
			return v
		}
	}
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	return fmt.Sprintf("user %d", os.Getuid())
}
