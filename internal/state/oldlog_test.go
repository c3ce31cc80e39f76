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

	"github.com/supervisord/supervisord/internal/state"
)

var writeOldLog = flag.Bool("write-old-log", false, "write the log of this version's format, which must never change again")

// TestOldLogsGiveTheStateTheyGave replays logs written by earlier versions and
// compares the result with the state recorded next to each. Commands and fields
// may be added, but the meaning of a committed command must never change, or
// hosts of different versions would diverge. Never edit a recorded log; add a
// new one instead.
func TestOldLogsGiveTheStateTheyGave(t *testing.T) {
	if *writeOldLog {
		keepOldLog(t, filepath.Join("testdata", "v12-pool"), commitPool)
		keepOldLog(t, filepath.Join("testdata", "v12-projects"), commitProjects)
		keepOldLog(t, filepath.Join("testdata", "v16-rehearsal"), commitRehearsal)
		keepOldLog(t, filepath.Join("testdata", "v17-migrations"), commitMigrations)
		keepOldLog(t, filepath.Join("testdata", "v17-domains"), commitDomains)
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
func keepOldLog(t *testing.T, path string, script func(func(...state.Command), *state.Cluster)) {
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
	script(commit, &c)
	if err := os.WriteFile(path+".log", log.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path+".state.json", []byte(indented(t, bytesOf(t, c))+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}

// commitPool commits the life of a machine, and ends with a failed machine in a second pool.
func commitPool(commit func(...state.Command), c *state.Cluster) {
	pool := state.Spec{Hash: "1", HostPool: poolSpec("pool").HostPool}
	commit(state.CreateCluster{ID: "c1"}, poolRegistration("a", "a"), state.OpenCluster{Authority: state.Authority{Cert: "c", Key: "k"}})
	commit(state.SetSpec{Spec: pool, By: "root"}, state.RequestMachine{Reason: "load"})
	name, _, _ := c.Machines.First()
	commit(state.OrderMachine{Name: name, Revision: 1, Token: "t", Hash: "h"}, state.ConfirmMachine{Name: name})
	commit(state.Admit{Token: "t", Server: "s", Host: name, Serial: "1", Expires: epoch.Add(time.Hour)}, poolRegistration(name, "s"))
	commit(state.DrainMachine{Name: name}, state.ResumeMachine{Name: name})
	commit(state.SetSpec{Spec: state.Spec{Hash: "2"}, Base: 1, By: "root"}, state.DrainMachine{Name: name})
	commit(state.DeleteMachine{Name: name}, state.ForgetMachine{Name: name}, state.ClosePool{})
	commit(state.RollBack{Revision: 2, To: 1, By: "root"}, state.RequestMachine{Rehearsal: true})
	name, _, _ = c.Machines.First()
	commit(state.DeleteMachine{Name: name, Reason: "no stock", Failed: true}, state.RecordOrphan{Name: c.MachinePrefix() + "00000000"})
	commit(state.ReportPool{Error: "timeout"}, state.ClaimPool{Host: "a", Fingerprint: "1"}, state.ClaimPool{Host: "a", Fingerprint: "2"})
}
