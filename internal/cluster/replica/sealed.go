package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// Keys lets a Replica encrypt specs in the Raft log and in snapshots.
type Keys struct {
	Cipher state.Cipher
	// Fetch ensures that this host has a key, which it may request from the hosts in c. It
	// blocks the application of further entries. It may be nil.
	Fetch func(c state.Cluster, id string) error
	// Shared returns the ID of a key that the other hosts have too. If it is nil, proposals
	// are not sealed.
	Shared func(ctx context.Context) (id string, err error)
}

// UseKeys sets the replica's keys. It must be called before the Raft log is opened.
func (r *Replica) UseKeys(k Keys) { r.keys = &k }

// UseCipher is UseKeys for a replica that only reads a stored state.
func (r *Replica) UseCipher(c state.Cipher) { r.UseKeys(Keys{Cipher: c}) }

// cipher returns a cipher that has the given key.
func (r *Replica) cipher(c state.Cluster, id string) (state.Cipher, error) {
	switch {
	case r.keys == nil:
		return nil, errors.New("the revisions are encrypted, and this replica has no keys")
	case r.keys.Fetch != nil:
		return r.keys.Cipher, r.keys.Fetch(c, id)
	}
	return r.keys.Cipher, nil
}

// open decrypts the sealed commands in place.
func (r *Replica) open(cmds []state.Command) error {
	for n, cmd := range cmds {
		sealed, ok := cmd.(state.SealedCommand)
		if !ok {
			continue
		}
		if err := r.Err(); err != nil {
			return err
		}
		c, _ := r.Current()
		cipher, err := r.cipher(c, sealed.Sealed.Key)
		if err != nil {
			return err
		}
		if cmds[n], err = sealed.Open(cipher); err != nil {
			return err
		}
	}
	return nil
}

// seal encrypts the commands that contain a spec, if all hosts can open them.
func (r *Replica) seal(ctx context.Context, c state.Cluster, cmds []state.Command) ([]state.Command, error) {
	if r.keys == nil || r.keys.Shared == nil || !slices.ContainsFunc(cmds, state.NeedsSealing) {
		return cmds, nil
	}
	key, err := r.keys.Shared(ctx)
	if err != nil {
		return nil, fmt.Errorf("encrypt the revision: %w", err)
	}
	cmds = slices.Clone(cmds)
	for n, cmd := range cmds {
		if !state.NeedsSealing(cmd) {
			continue
		}
		if cmds[n], err = state.SealCommand(c.OmitKnown(cmd), r.keys.Cipher, key); err != nil {
			return nil, fmt.Errorf("encrypt the revision: %w", err)
		}
	}
	return cmds, nil
}

// sealedSnapshot writes a state with its specs encrypted.
type sealedSnapshot struct {
	cluster state.Cluster
	replica *Replica
}

// WriteTo implements io.WriterTo.
func (s sealedSnapshot) WriteTo(w io.Writer) (int64, error) {
	cipher, err := s.replica.cipher(s.cluster, s.cluster.SealKey)
	if err != nil {
		return 0, fmt.Errorf("write snapshot: %w", err)
	}
	return s.cluster.WriteSealed(w, cipher)
}
