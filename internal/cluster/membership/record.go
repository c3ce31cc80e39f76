package membership

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/supervisord/supervisord/internal/base/durable"
	"github.com/supervisord/supervisord/internal/state"
)

// Record holds the cluster details that a host needs before the Raft log is
// open. It is written by Init, Join and the daemon.
type Record struct {
	// Cluster is the cluster ID, or "" until the first host has created it.
	Cluster string `json:"cluster,omitempty"`
	Host    string `json:"host"`
	// Address is the IP on which this host's instances are published.
	Address string `json:"address"`
	// Advertise is the "IP:port" at which other hosts reach this host.
	Advertise string `json:"advertise"`
	// Peers lists the hosts through which this host can enter the cluster. It
	// is empty on the first host.
	Peers []string `json:"peers,omitempty"`
	// Opening holds what the first host has yet to commit.
	Opening *opening `json:"opening,omitempty"`
}

// opening holds the data for the first commands of a joinable cluster.
type opening struct {
	Cert  string         `json:"cert"`
	Key   string         `json:"key"`
	Token state.AddToken `json:"token"`
}

const (
	membershipFile = "membership.json"
	identityDir    = "tls"
)

// Read returns the record in a state directory, or nil if the host is not in a
// joinable cluster.
func Read(stateDir string) (*Record, error) {
	path := filepath.Join(stateDir, membershipFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("membership: %w", err)
	}
	var m Record
	if err := json.Unmarshal(data, &m); err != nil {
		return nil, fmt.Errorf("membership: %s: %w", path, err)
	}
	return &m, nil
}

// First reports whether this host has yet to create its cluster. A host that has done so and then lost its Raft log
// must get the log from the leader, or it would lead a second cluster with the same ID.
func (m *Record) First() bool { return m == nil || (len(m.Peers) == 0 && m.Cluster == "") }

// Write replaces the record in a state directory.
func (m Record) Write(stateDir string) error {
	data, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return fmt.Errorf("membership: %w", err)
	}
	if err := durable.WriteFile(filepath.Join(stateDir, membershipFile), append(data, '\n'), 0o600); err != nil {
		return fmt.Errorf("membership: %w", err)
	}
	return nil
}

// IdentityPath returns the location of this host's certificate in a state
// directory.
func IdentityPath(stateDir string) string { return filepath.Join(stateDir, identityDir) }
