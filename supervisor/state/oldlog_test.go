package state_test

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/supervisor/state"
)

var writeOldLog = flag.Bool("write-old-log", false, "write the log of this version's format, which must never change again")

// TestOldLogsGiveTheStateTheyGave replays logs written by earlier versions and
// compares the result with the state recorded next to each. Commands and fields
// may be added, but the meaning of a committed command must never change, or
// hosts of different versions would diverge. Never edit a recorded log; add a
// new one instead.
func TestOldLogsGiveTheStateTheyGave(t *testing.T) {
	if *writeOldLog {
		keepOldLog(t, filepath.Join("testdata", "v11-capacity"))
	}
	logs, err := filepath.Glob("testdata/v*.log")
	if err != nil || len(logs) == 0 {
		t.Fatalf("logs %v: %v", logs, err)
	}
	for _, path := range logs {
		t.Run(filepath.Base(path), func(t *testing.T) {
			data, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			c, index := state.New(), uint64(0)
			for lines := bufio.NewScanner(bytes.NewReader(data)); lines.Scan(); {
				p, err := state.Decode(lines.Bytes())
				if err != nil {
					t.Fatal(err)
				}
				index++
				c, _ = state.Apply(c, index, p)
			}
			before := path[:len(path)-len(".log")] + ".state.json"
			want, err := os.ReadFile(before)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(withoutEvents(t, want), withoutEvents(t, bytesOf(t, c))); diff != "" {
				t.Errorf("the state is another one than it was (-was +is):\n%s", diff)
			}
			restored, err := state.Read(bytes.NewReader(want))
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(indented(t, want), indented(t, bytesOf(t, restored))); diff != "" {
				t.Errorf("a snapshot of then is read as another state (-was +is):\n%s", diff)
			}
		})
	}
}

// withoutEvents returns a snapshot without its events. They affect no decision,
// and versions differ in how much detail they record.
func withoutEvents(t *testing.T, snapshot []byte) string {
	t.Helper()
	var value map[string]any
	if err := json.Unmarshal(snapshot, &value); err != nil {
		t.Fatal(err)
	}
	delete(value, "events")
	rest, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return indented(t, rest)
}

// indented returns JSON with one value per line and sorted keys.
func indented(t *testing.T, data []byte) string {
	t.Helper()
	var value any
	if err := json.Unmarshal(data, &value); err != nil {
		t.Fatal(err)
	}
	out, err := json.MarshalIndent(value, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

// keepOldLog writes a log with every new command, and the resulting state.
func keepOldLog(t *testing.T, path string) {
	t.Helper()
	var log bytes.Buffer
	c, index, now := state.New(), uint64(0), epoch
	commit := func(cmds ...state.Command) {
		t.Helper()
		index++
		now = now.Add(time.Second)
		p := state.Proposal{At: now, Commands: cmds, Corrections: c.Corrections}
		entry, err := state.Encode(p)
		if err != nil {
			t.Fatal(err)
		}
		log.Write(append(entry, '\n'))
		var errs []error
		if c, errs = state.Apply(c, index, p); errors.Join(errs...) != nil {
			t.Fatal(errs)
		}
	}
	commitCapacity(commit)
	if err := os.WriteFile(path+".log", log.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path+".state.json", []byte(indented(t, bytesOf(t, c))+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}

// commitCapacity commits a capacity estimate, which the next revision inherits.
func commitCapacity(commit func(...state.Command)) {
	spec := func(hash string) state.Spec {
		return state.Spec{Hash: hash, Services: map[string]state.Service{"web": {Name: "web", Hash: hash, Replicas: 1}}}
	}
	record := state.RecordCapacity{Service: "web", Capacity: state.Capacity{Revision: "1"}}
	record.Capacity.Estimate.Cores = 0.4
	commit(state.CreateCluster{ID: "c1"}, state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Format: 11})
	commit(state.SetSpec{Spec: spec("1")}, record)
	record.Capacity.Revision, record.Capacity.Estimate.Inherited = "2", true
	commit(state.SetSpec{Spec: spec("2"), Base: 1}, record)
}
