package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"
)

// Dialer connects to one of a cluster's hosts. It stays with a host until a connection
// to that host fails. It is safe for concurrent use.
type Dialer struct {
	hosts   []Address
	environ []string
	// skipped receives the reason why a host was passed over for another.
	skipped func(error)
	// notices receives what ssh prints while a login is waiting.
	notices io.Writer
	// controls is the directory of ssh's control sockets, or empty if sessions are not shared.
	controls string
	// alive is canceled by Close, which kills all processes.
	alive context.Context
	stop  context.CancelFunc

	// mu is held during a dial, so that ssh never prompts twice at the same time.
	mu      sync.Mutex
	current int
	cluster string
	// settled is when no host had a leader, or zero if the current one had.
	settled time.Time
	open    []*conn
	configs map[Address]sshConfig
}

// settleTime is how long a Dialer stays with a host after it has found that none has a
// leader, so that each dial does not try them all.
const settleTime = 15 * time.Second

// NewDialer returns a Dialer for the hosts of a context. ssh runs with the given
// environment. The caller must close the Dialer.
func NewDialer(c Context, environ []string, notices io.Writer, skipped func(error)) (*Dialer, error) {
	hosts, err := c.addresses()
	if err != nil {
		return nil, err
	}
	d := &Dialer{hosts: hosts, environ: environ, notices: notices, skipped: skipped, cluster: c.Cluster, controls: controlDir()}
	d.configs = map[Address]sshConfig{}
	d.alive, d.stop = context.WithCancel(context.Background())
	return d, nil
}

// controlDir creates a private directory for control sockets. It returns "" if ssh could
// not use one, in which case each connection logs in separately.
func controlDir() string {
	// A socket's path is limited to 104 bytes on macOS, and ssh appends 17 while it binds.
	const maxTemp = 58
	temp := filepath.Clean(os.TempDir())
	if len(temp) > maxTemp || !socketPattern.MatchString(temp) {
		return ""
	}
	dir, err := os.MkdirTemp(temp, "supervisord-")
	if err != nil {
		return ""
	}
	return dir
}

// Dial returns a connection to a daemon's socket. It prefers a host that has a leader.
func (d *Dialer) Dial(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(d.alive, cancel)()
	d.mu.Lock()
	defer d.mu.Unlock()
	var failures []error
	leaderless := -1
	for n := range d.hosts {
		at := (d.current + n) % len(d.hosts)
		c, g, err := d.dial(ctx, at)
		if err == nil && !g.Connected && time.Since(d.settled) > settleTime && len(d.hosts) > 1 {
			if leaderless < 0 {
				leaderless = at
			}
			err = errors.Join(errors.New("it cannot reach a leader"), c.Close())
		}
		switch {
		case err == nil:
			for _, failure := range failures {
				d.skipped(failure)
			}
			return d.use(at, c, g), nil
		case ctx.Err() != nil, len(d.hosts) == 1:
			return nil, err
		}
		failures = append(failures, fmt.Errorf("%s: %w", d.hosts[at], err))
	}
	if leaderless < 0 {
		return nil, fmt.Errorf("no host responds:\n%w", errors.Join(failures...))
	}
	// Without a leader, a host still reports its status.
	c, g, err := d.dial(ctx, leaderless)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", d.hosts[leaderless], err)
	}
	return d.use(leaderless, c, g), nil
}

// use makes a host the current one. Further hosts must belong to its cluster.
func (d *Dialer) use(at int, c *conn, g Greeting) net.Conn {
	d.current = at
	d.cluster = g.Cluster
	if g.Connected {
		d.settled = time.Time{}
	} else if time.Since(d.settled) > settleTime {
		d.settled = time.Now()
	}
	d.open = append(d.open, c)
	return c
}

func (d *Dialer) dial(ctx context.Context, at int) (*conn, Greeting, error) {
	control := ""
	if d.controls != "" {
		control = filepath.Join(d.controls, strconv.Itoa(at))
	}
	a := d.hosts[at]
	if d.configs[a] == nil {
		d.configs[a] = readConfig(ctx, a, d.environ)
	}
	c, err := start(d.alive, a, control, d.configs[a].options(), d.environ)
	if err != nil {
		return nil, Greeting{}, err
	}
	g, err := c.greet(ctx, d.notices)
	if err == nil && d.cluster != "" && g.Cluster != d.cluster {
		wrong := fmt.Errorf("it belongs to cluster %q, not to cluster %q", g.Cluster, d.cluster)
		err = errors.Join(&hintedError{wrong, "if the cluster was rebuilt, create the context again"}, c.Close())
	}
	return c, g, err
}

// Cluster connects to a host and returns the ID of its cluster.
func (d *Dialer) Cluster(ctx context.Context) (string, error) {
	c, err := d.Dial(ctx)
	if err != nil {
		return "", err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.cluster, c.Close()
}

// Close stops the ssh processes. A shared session ends a few seconds later.
func (d *Dialer) Close() error {
	d.stop()
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range d.open {
		// Most are closed already.
		_ = c.Close()
	}
	d.open = nil
	return os.RemoveAll(d.controls)
}
