package state_test

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"errors"
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/seal"
	"github.com/supervisord/supervisord/internal/state"
)

var writeSealedLog = flag.Bool("write-sealed-log", false, "write testdata/v8-sealed.*")

const marker = "marker-7f3a"

// fixtureKey returns a ring with the key of testdata/v8-sealed.*.
func fixtureKey(t *testing.T) (*seal.Ring, string) {
	ring := seal.New(t.TempDir())
	id, err := ring.Add(bytes.Repeat([]byte{7}, seal.Size))
	if err != nil {
		t.Fatal(err)
	}
	return ring, id
}

func secretSpec(hash string) state.Spec {
	file := state.InputFile{Name: "token", Data: []byte(marker), Mode: 0o644, Kind: state.InputSecret, ID: "f1"}
	return state.Spec{
		Hash: hash, Source: "# " + marker, Project: "shop",
		Inputs: &state.Inputs{Dir: "/etc/supervisord", Files: []state.InputFile{file}, Variables: []state.Variable{{Name: "A", Value: marker, ID: "v1", Origin: state.OriginFile}}},
		Services: map[string]state.Service{"web": {Name: "web", Hash: hash, Replicas: 1, Container: state.Container{
			Environment: []string{"A=" + marker},
			Mounts:      []state.Mount{{Type: "bind", Source: "/etc/supervisord/token", Target: "/token", ReadOnly: true, Copy: state.FileCopy{ID: "f1", Mode: 0o644}}},
		}}},
	}
}

// sealedLog returns a Raft log with two sealed revisions.
func sealedLog(t *testing.T) []byte {
	ring, id := fixtureKey(t)
	cmds := []state.Command{state.CreateCluster{ID: "c1"}, state.RegisterHost{Name: "a", Address: "127.0.0.1", Format: 8}, state.SetSealKey{ID: id}}
	for n, hash := range []string{"1", "2"} {
		sealed, err := state.SealCommand(state.SetSpec{Spec: secretSpec(hash), Base: uint64(n), By: "a deploy"}, ring, id)
		if err != nil {
			t.Fatal(err)
		}
		cmds = append(cmds, sealed)
	}
	var log []byte
	for _, cmd := range cmds {
		entry, err := state.Encode(state.Proposal{At: epoch, Commands: []state.Command{cmd}})
		if err != nil {
			t.Fatal(err)
		}
		log = append(append(log, entry...), '\n')
	}
	return log
}

// replaySealed applies a log. If ring is nil, sealed commands stay closed.
func replaySealed(t *testing.T, log []byte, ring *seal.Ring) state.Cluster {
	c := state.New()
	for lines := bufio.NewScanner(bytes.NewReader(log)); lines.Scan(); {
		p, err := state.Decode(lines.Bytes())
		if err != nil {
			t.Fatal(err)
		}
		if sealed, ok := p.Commands[0].(state.SealedCommand); ok && ring != nil {
			if p.Commands[0], err = sealed.Open(ring); err != nil {
				t.Fatal(err)
			}
		}
		c, _ = state.Apply(c, c.Index+1, p)
	}
	return c
}

func TestRevisionsAreSealedInLogAndSnapshot(t *testing.T) {
	ring, _ := fixtureKey(t)
	log := sealedLog(t)
	c := replaySealed(t, log, ring)
	var snapshot bytes.Buffer
	if _, err := c.WriteSealed(&snapshot, ring); err != nil || c.Spec.Revision != 2 || !c.Spec.Same(secretSpec("2")) {
		t.Fatalf("revision %d: %v", c.Spec.Revision, err)
	}
	for _, stored := range []string{string(log), snapshot.String()} {
		if strings.Contains(stored, marker) || strings.Contains(stored, base64.StdEncoding.EncodeToString([]byte(marker))) {
			t.Errorf("the marker is in %s", stored)
		}
	}
	if _, err := state.Read(bytes.NewReader(snapshot.Bytes())); err == nil {
		t.Error("the snapshot was read without its revisions")
	}
	if *writeSealedLog {
		err := errors.Join(os.WriteFile("testdata/v8-sealed.log", log, 0o644), os.WriteFile("testdata/v8-sealed.snapshot", snapshot.Bytes(), 0o644),
			os.WriteFile("testdata/v8-sealed.state.json", []byte(indented(t, bytesOf(t, replaySealed(t, log, nil)))+"\n"), 0o644))
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestStoredSealedStateOpens(t *testing.T) {
	ring, _ := fixtureKey(t)
	log, errLog := os.ReadFile("testdata/v8-sealed.log")
	snapshot, errSnapshot := os.ReadFile("testdata/v8-sealed.snapshot")
	restored, err := state.ReadSealed(bytes.NewReader(snapshot), func(state.Cluster) (state.Cipher, error) { return ring, nil })
	if err := errors.Join(errLog, errSnapshot, err); err != nil {
		t.Fatal(err)
	}
	replayed := replaySealed(t, log, ring)
	if a, b := withoutEvents(t, bytesOf(t, replayed)), withoutEvents(t, bytesOf(t, restored)); a != b {
		t.Errorf("the log gives %s, the snapshot %s", a, b)
	}
	first, _ := restored.Releases.Get(state.ReleaseKey(1))
	if f, _ := first.Spec.Inputs.File("token"); string(f.Data) != marker || !restored.Spec.Same(secretSpec("2")) {
		t.Errorf("revision 1 has %q, and the active one is %+v", f.Data, restored.Spec)
	}
}
