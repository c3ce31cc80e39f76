package relay

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/supervisord/supervisord/internal/base/durable"
)

// Config is a relay's configuration. A gateway uses Instances and Denied. A
// local proxy uses Instances, Endpoints, Hold and RemoteFirst.
type Config struct {
	// Instances lists this host's instances that other hosts may reach, or that
	// a local proxy connects to directly.
	Instances []Instance `json:"instances,omitempty"`
	// Denied lists the IDs of removed servers and the serial numbers of revoked
	// certificates.
	Denied []string `json:"denied,omitempty"`
	// Endpoints lists the remote instances behind the local proxy.
	Endpoints []Endpoint `json:"endpoints,omitempty"`
	// Hold is how long a new connection waits while no instance is reachable.
	// Zero means a few seconds.
	Hold time.Duration `json:"hold,omitempty"`
	// RemoteFirst makes a local proxy use Instances only if no endpoint can be reached,
	// because those instances get their share of the connections directly.
	RemoteFirst bool `json:"remote_first,omitempty"`
	// Fallback is the ID of an instance that a local proxy uses only if no other can be reached.
	Fallback string `json:"fallback,omitempty"`
	// Exclusive makes a local proxy reset the connections to instances that others have replaced.
	Exclusive bool `json:"exclusive,omitempty"`
	// Direct makes the kernel forward a local proxy's connections if its only instance is on this
	// host. The proxy needs its own network namespace and CAP_NET_ADMIN for that.
	Direct bool `json:"direct,omitempty"`
	// Forwards lists the hops of a relay that runs with Options.Tunnel.
	Forwards []Forward `json:"forwards,omitempty"`
	// Lend is the Unix socket on which such a relay hands connections to Instances to this host's gateway.
	Lend string `json:"lend,omitempty"`
}

// Instance is an instance on this host.
type Instance struct {
	ID string `json:"id"`
	// IP is the instance's address on a network shared with the gateway, and
	// Ports lists the ports that it listens on.
	IP    string `json:"ip"`
	Ports []int  `json:"ports,omitempty"`
}

// Endpoint is an instance on another host.
type Endpoint struct {
	Instance string `json:"instance"`
	// Gateway is the "IP:port" of that host's gateway, and Server is the server
	// ID in the gateway's certificate.
	Gateway string `json:"gateway"`
	Server  string `json:"server"`
}

// Names of the files in a relay's directory.
const (
	configFile   = "config.json"
	statusSocket = "status.sock"
)

// Write stores a configuration in dir, where the relay picks it up within
// moments. It does nothing if the configuration is unchanged.
func Write(dir string, c Config) error {
	text, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return fmt.Errorf("configure a relay: %w", err)
	}
	path := filepath.Join(dir, configFile)
	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, text) {
		return nil
	}
	if err := durable.WriteFile(path, text, 0o600); err != nil {
		return fmt.Errorf("configure a relay: %w", err)
	}
	return nil
}

func read(dir string) (c Config, err error) {
	text, err := os.ReadFile(filepath.Join(dir, configFile))
	if err != nil {
		return c, err
	}
	if err := json.Unmarshal(text, &c); err != nil {
		return c, fmt.Errorf("read %s: %w", configFile, err)
	}
	return c, nil
}

// lookEvery is the polling interval for files. One poll costs a few
// microseconds.
const lookEvery = 100 * time.Millisecond

// follow calls apply with the configuration and with each new version, until
// ctx is canceled. If a version cannot be read, the previous one stays active.
func follow(ctx context.Context, dir string, log *slog.Logger, apply func(Config)) error {
	path := filepath.Join(dir, configFile)
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	var seen fs.FileInfo
	for {
		now, err := os.Stat(path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return fmt.Errorf("stat %s: %w", path, err)
		case seen == nil || !os.SameFile(seen, now) || !seen.ModTime().Equal(now.ModTime()):
			seen = now
			if c, err := read(dir); err != nil {
				log.ErrorContext(ctx, "cannot read the configuration; the previous one stays active", "err", err)
			} else {
				apply(c)
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

// Version is incremented by changes that are incompatible with running relays.
// Relays of another version are replaced, and an upgrade that keeps Version
// leaves them running.
const Version = 1
