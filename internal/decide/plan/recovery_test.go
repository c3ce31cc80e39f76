package plan_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func TestRecoveryHosts(t *testing.T) {
	for _, tc := range []struct {
		name, service string
		change        func(*world)
		unready       string
		want          []string
		why           string
	}{
		{name: "the host with the most room comes first", service: "db", want: []string{"c", "b"}},
		{name: "a host that failed its check comes last", service: "db", unready: "c", want: []string{"b", "c"}},
		{name: "a newer backup outweighs both", service: "db", unready: "b", want: []string{"b", "c"}, change: func(w *world) {
			// The clock was behind.
			r := state.BackupRecord{Service: "db", Host: "b", Began: epoch.Add(-time.Hour), Copies: []string{"/backups"}}
			r.ID = state.BackupID("db", r.Began, w.Index)
			w.Backups = w.Backups.Put(state.BackupKey("db", r.ID), r)
		}},
		{name: "a rollout that waits for the lost host is no obstacle", service: "db", want: []string{"c", "b"}, change: func(w *world) {
			db := w.Spec.Services["db"]
			db.Hash = "v2"
			w.spec(db)
		}},
		{name: "shared data can start empty", service: "pool", want: []string{"c", "b"}},
		{name: "services that share a volume stay together", service: "pool", want: []string{"b"}, change: func(w *world) {
			w.must(state.BeginTask{Kind: state.TaskRecover, Service: "files", Host: "b", Empty: true})
		}},
		{name: "a constraint names the lost host", service: "db", why: "does not meet node.hostname == a", change: func(w *world) {
			db := w.Spec.Services["db"]
			db.Placement.Constraints = []state.Constraint{{Value: "a"}}
			w.Spec.Services["db"] = db
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := withData(t)
			w.must(state.RegisterHost{Name: "c", Address: "10.0.0.3", CPUs: 8, Memory: 8 << 30, Format: state.Format}, state.LoseHost{Name: "a"})
			if tc.change != nil {
				tc.change(w)
			}
			hosts, why := plan.RecoveryHosts(w.Cluster, tc.service, map[string]bool{tc.unready: true})
			if !slices.Equal(hosts, tc.want) || !strings.Contains(why, tc.why) {
				t.Errorf("the hosts are %q (%s), want %q (%s)", hosts, why, tc.want, tc.why)
			}
		})
	}
}

func TestDatabaseFilesStayOnTheirPlatform(t *testing.T) {
	w := withData(t)
	for name, platform := range map[string]string{"a": "linux/amd64", "b": "linux/arm64"} {
		h, _ := w.Hosts.Get(name)
		h.Platform = platform
		w.Hosts = w.Hosts.Put(name, h)
	}
	db := w.Spec.Services["db"]
	db.Database = &state.Database{Engine: "postgres"}
	w.Spec.Services["db"] = db
	expect := func(kind state.TaskKind, backup string, rejected bool) {
		t.Helper()
		_, _, err := plan.TaskHost(w.Cluster, plan.TaskOrder{Kind: kind, Service: "db", Backup: backup, To: "b"})
		if rejected != (err != nil) || (rejected && !strings.Contains(err.Error(), "architecture")) {
			t.Errorf("a %s of %q: %v", kind, backup, err)
		}
	}
	expect(state.TaskMove, "", true)
	w.must(state.LoseHost{Name: "a"})
	for id, engine := range map[string]string{"dump": "postgres", "files": state.EngineFiles} {
		record := state.BackupRecord{ID: id, Service: "db", Engine: engine, Host: "a", Began: epoch.Add(time.Hour), Copies: []string{"s3://b"}}
		w.Backups = w.Backups.Put(state.BackupKey("db", id), record)
	}
	expect(state.TaskRecover, "dump", false)
	expect(state.TaskRecover, "files", true)
	expect(state.TaskRecover, "", true)
	db.Container.Settings.Platform = "linux/amd64"
	w.Spec.Services["db"] = db
	expect(state.TaskRecover, "files", false)
}
