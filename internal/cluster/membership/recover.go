package membership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/cluster/seal"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore"
)

// RecoverOptions identifies the host that will continue alone.
type RecoverOptions struct {
	StateDir string
	Log      *slog.Logger
}

// Recovered describes the state that Recover kept or would keep.
type Recovered struct {
	Host string
	// Index and Term identify this host's last Raft log entry. Among several
	// hosts, the one with the highest term, and then the highest index, has the
	// most data.
	Index, Term uint64
	// Lost lists the other hosts in the state.
	Lost []string
}

// Machine is a copy of the replicated state.
type Machine interface {
	follow.Cluster
	raftstore.Machine
	// Err returns the reason the state could not apply the entire Raft log.
	Err() error
	// UseCipher lets the state read encrypted entries.
	UseCipher(state.Cipher)
}

// Recoverable returns what Recover would keep, without changing anything.
func Recoverable(o RecoverOptions) (Recovered, error) {
	m, err := Read(o.StateDir)
	if err != nil {
		return Recovered{}, err
	}
	if m == nil {
		return Recovered{}, errAlone
	}
	if (state.Cluster{ID: m.Cluster}).OwnsMachine(m.Host) {
		return Recovered{}, errPoolHost
	}
	index, term, err := raftstore.Peek(raftstore.Config{Dir: o.StateDir, Logger: o.Log})
	return Recovered{Host: m.Host, Index: index, Term: term}, err
}

var errPoolHost = errors.New("this host belongs to the host pool and cannot lead; recover on a permanent host")

var errAlone = errors.New("this host is not in a multi-host cluster, so there is no quorum to recover")

// Recover makes this host the only voter of its cluster after a permanent loss
// of quorum. This host's Raft log becomes the state, and entries that only the
// lost hosts had are gone. The daemon must not be running. The other hosts must
// never return with their old state, because two of them could form a quorum of
// the old cluster.
//
// The machine r must be a new, empty state, to which the Raft log is applied.
func Recover(ctx context.Context, o RecoverOptions, r Machine) (Recovered, error) {
	out, err := Recoverable(o)
	if err != nil {
		return Recovered{}, err
	}
	m, err := Read(o.StateDir)
	if err != nil {
		return Recovered{}, err
	}
	id, err := raftstore.ServerID(o.StateDir)
	if err != nil {
		return Recovered{}, err
	}
	r.UseCipher(seal.New(o.StateDir))
	alone := []raftstore.Member{{ID: id, Address: m.Advertise, Voter: true}}
	if err := raftstore.Recover(ctx, raftstore.Config{Dir: o.StateDir, Logger: o.Log}, r, alone); err != nil {
		return Recovered{}, fmt.Errorf("recover: %w", err)
	}
	if err := r.Err(); err != nil {
		return Recovered{}, fmt.Errorf("recover: %w", err)
	}
	c, _ := r.Current()
	for h := range c.Hosts.Values() {
		if h.Name != m.Host {
			out.Lost = append(out.Lost, h.Name)
		}
	}
	return out, nil
}
