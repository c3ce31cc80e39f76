package replica_test

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/replica"
	"github.com/supervisord/supervisord/internal/cluster/seal"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore"
)

// recordingLog commits every entry immediately.
type recordingLog struct {
	replica *replica.Replica
	entries []raftstore.Entry
}

func (l *recordingLog) Propose(_ context.Context, data []byte) (any, uint64, error) {
	e := raftstore.Entry{Index: uint64(len(l.entries) + 1), Data: data}
	l.entries = append(l.entries, e)
	return l.replica.Apply(e), e.Index, nil
}

func (*recordingLog) Stats() raftstore.Stats { return raftstore.Stats{} }

const secretSource = "password: marker"

// sealingLog returns the log of a host after one deploy.
func sealingLog(t *testing.T) (*recordingLog, *seal.Ring) {
	ring, log := seal.New(t.TempDir()), &recordingLog{replica: replica.New()}
	id, err := ring.Make()
	log.replica.UseKeys(replica.Keys{Cipher: ring, Shared: func(context.Context) (string, error) { return id, nil }})
	p := replica.NewProposer(log, log.replica)
	err = errors.Join(err, p.Propose(t.Context(), state.RegisterHost{Name: "a", Format: state.Format}, state.SetSealKey{ID: id}),
		p.Propose(t.Context(), state.SetSpec{Spec: state.Spec{Hash: "1", Source: secretSource}, By: "a deploy"}))
	if err != nil {
		t.Fatal(err)
	}
	return log, ring
}

func snapshotBytes(t *testing.T, r *replica.Replica) []byte {
	var b bytes.Buffer
	snapshot, err := r.Snapshot()
	if err == nil {
		_, err = snapshot.WriteTo(&b)
	}
	if err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestSpecsAreSealed(t *testing.T) {
	log, _ := sealingLog(t)
	for _, stored := range [][]byte{log.entries[1].Data, snapshotBytes(t, log.replica)} {
		if bytes.Contains(stored, []byte(secretSource)) {
			t.Errorf("the secret is stored in %s", stored)
		}
	}
}

func TestFollowerFetchesTheKeyForLogAndSnapshot(t *testing.T) {
	log, ring := sealingLog(t)
	for name, catchUp := range map[string]func(*replica.Replica) error{
		"snapshot": func(r *replica.Replica) error { return r.Restore(bytes.NewReader(snapshotBytes(t, log.replica))) },
		"log": func(r *replica.Replica) error {
			for _, e := range log.entries {
				r.Apply(e)
			}
			return r.Err()
		},
	} {
		own, follower := seal.New(t.TempDir()), replica.New()
		follower.UseKeys(replica.Keys{Cipher: own, Fetch: func(c state.Cluster, id string) error {
			key, err := ring.Key(id)
			if _, known := c.Hosts.Get("a"); known && err == nil {
				_, err = own.Add(key)
			}
			return err
		}})
		err := catchUp(follower)
		if c, _ := follower.Current(); err != nil || c.Spec.Source != secretSource {
			t.Errorf("%s: the source is %q: %v", name, c.Spec.Source, err)
		}

		// A host without the key must neither run nor store a state that lacks the revision.
		keyless := replica.New()
		keyless.UseCipher(seal.New(t.TempDir()))
		_, missing := errors.AsType[*seal.MissingKeyError](catchUp(keyless))
		if _, err := keyless.Snapshot(); !missing || err == nil {
			t.Errorf("%s without the key: missing %v, snapshot error %v", name, missing, err)
		}
	}
}

func TestOlderHostCannotJoinSealedCluster(t *testing.T) {
	log, _ := sealingLog(t)
	if err := replica.NewProposer(log, log.replica).Propose(t.Context(), state.RegisterHost{Name: "b", Format: 7}); !errors.Is(err, state.ErrRefused) {
		t.Errorf("got %v, want a refusal", err)
	}
}
