package state_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/lbconfig"
)

// A daemon with format 9 supports version 1 of entries and schema 2 of snapshots.
func TestFormat9NeverGetsWhatItWouldDrop(t *testing.T) {
	ring, key := fixtureKey(t)
	for name, change := range map[string]func(*state.Spec){
		"nothing new": func(*state.Spec) {},
		"directory":   func(s *state.Spec) { s.Inputs.Directories = []state.InputFile{{ID: "d1"}} },
		"provenance":  func(s *state.Spec) { s.Inputs.Provenance = map[string]state.Provenance{"A=": {ID: "v1"}} },
		"users": func(s *state.Spec) {
			web := s.Services["web"]
			web.Ingress = &lbconfig.Ingress{Users: lbconfig.Text{Text: "u:hash"}}
			s.Services["web"] = web
		},
	} {
		spec, isNew := secretSpec("3"), name != "nothing new"
		change(&spec)
		c := replaySealed(t, sealedLog(t), ring)
		apply := func(cmds ...state.Command) {
			c, _ = state.Apply(c, c.Index+1, state.Proposal{At: epoch, Commands: cmds})
		}
		apply(state.RegisterHost{Name: "a", Format: 9})
		cmd := c.OmitKnown(state.SetSpec{Spec: spec, Base: 2, By: "a deploy"})
		entry, err := state.Encode(state.Proposal{Commands: []state.Command{cmd}})
		if err != nil || !bytes.HasPrefix(entry, []byte(`{"v":2,`)) {
			t.Errorf("%s: the entry starts with %.8s: %v", name, entry, err)
		}

		apply(state.RegisterHost{Name: "a", Format: stateformat.Checkouts}, cmd, state.RegisterHost{Name: "b", Format: 9})
		if _, joined := c.Hosts.Get("b"); joined == isNew || c.Spec.Revision != 3 {
			t.Errorf("%s: an older host joined at revision %d: %v", name, c.Spec.Revision, joined)
		}
		var snapshot strings.Builder
		if _, err := c.WriteSealed(&snapshot, ring); err != nil || strings.Contains(snapshot.String(), `"schema":3`) != isNew {
			t.Errorf("%s: the snapshot starts with %.12s: %v", name, snapshot.String(), err)
		}
		restored, err := state.ReadSealed(strings.NewReader(snapshot.String()), func(state.Cluster) (state.Cipher, error) { return ring, nil })
		if err != nil || restored.SealKey != key || !bytes.Equal(bytesOf(t, restored), bytesOf(t, c)) {
			t.Errorf("%s: the snapshot gives another state: %v", name, err)
		}
	}
}
