package plan_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func TestBackupOfMissingStorageNamesTheCause(t *testing.T) {
	for _, engine := range []string{"files", "postgres"} {
		for fault, want := range map[state.StorageFault]string{state.StorageAbsent: "does not exist", state.StorageEmpty: "is empty"} {
			c := state.New()
			c.Hosts, c.Homes = c.Hosts.Put("a", state.Host{Name: "a"}), c.Homes.Put("db", state.Home{Service: "db", Host: "a"})
			c.Spec.Services = map[string]state.Service{"db": {Name: "db", Stateful: true, Backup: &state.Backup{Engine: engine}}}
			c.Scales = c.Scales.Put("db", state.Scale{Service: "db", Desired: 1, Asleep: true})
			lost := state.Storage{Service: "db", Host: "a", Type: "volume", Source: "shop_data", Target: "/data", Missing: fault}
			c.Storage = c.Storage.Put(lost.Key(), lost)
			_, _, err := plan.TaskHost(c, plan.TaskOrder{Kind: state.TaskBackup, Service: "db"})
			if want = "volume shop_data of db " + want + " on a"; err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %q", engine, err, want)
			}
		}
	}
}

func TestTaskHostForBackupAndRestore(t *testing.T) {
	database := func(name string) state.Service {
		return state.Service{Name: name, Hash: name, Stateful: true, Replicas: 1, Backup: &state.Backup{Engine: "postgres"}}
	}
	c := state.New()
	hosts := state.Table[state.Host]{}
	for _, h := range []state.Host{{Name: "a"}, {Name: "b"}, {Name: "lost", Lost: epoch}} {
		h.Format = state.Format
		hosts = hosts.Put(h.Name, h)
	}
	c.Hosts = hosts
	c.Spec = state.Spec{
		Services: map[string]state.Service{"db": database("db"), "other": database("other"), "idle": database("idle"), "web": {Name: "web"}},
		Databases: []state.Database{
			{Name: "crm", Engine: "postgres", Backup: &state.Backup{Engine: "postgres"}, Login: state.Login{Host: "b"}},
			{Name: "cache", Engine: "redis", Backup: &state.Backup{Engine: "redis"}},
		},
	}
	for _, i := range []state.Instance{
		{ID: "db-1.1", Service: "db", Host: "a", Phase: state.Ready},
		{ID: "other-1.1", Service: "other", Host: "b", Phase: state.Ready},
	} {
		c.Instances = c.Instances.Put(i.ID, i)
	}
	for _, b := range []state.BackupRecord{
		{ID: "db-here", Service: "db", Host: "a", Copies: []string{"/backups"}},
		{ID: "db-bucket", Service: "db", Host: "a", Copies: []string{"s3://bucket/db"}},
		{ID: "db-lost", Service: "db", Host: "lost", Copies: []string{"/backups"}},
		{ID: "crm-1", Service: "crm", Host: "b", Copies: []string{"/backups"}},
		{ID: "cache-1", Service: "cache", Host: "a", Copies: []string{"/backups"}},
	} {
		c.Backups = c.Backups.Put(state.BackupKey(b.Service, b.ID), b)
	}
	backup, restoreTest, restore := state.TaskBackup, state.TaskRestoreTest, state.TaskRestore
	for _, tc := range []struct {
		name          string
		order         plan.TaskOrder
		service, host string
		reason        plan.RefusalReason
	}{
		{"a backup is taken where the database runs", plan.TaskOrder{Kind: backup, Service: "db"}, "db", "a", ""},
		{"of an external one where the file says", plan.TaskOrder{Kind: backup, Service: "crm"}, "crm", "b", ""},
		{"nothing runs", plan.TaskOrder{Kind: backup, Service: "idle"}, "", "", plan.RefusalUnavailable},
		{"no backups", plan.TaskOrder{Kind: backup, Service: "web"}, "", "", plan.RefusalUnavailable},
		{"no service", plan.TaskOrder{Kind: backup, Service: "none"}, "", "", plan.RefusalUnknown},
		{"a drill is done where the backup is", plan.TaskOrder{Kind: restoreTest, Backup: "db-here"}, "db", "a", ""},
		{"the backup's host is lost", plan.TaskOrder{Kind: restoreTest, Backup: "db-lost"}, "", "", plan.RefusalUnavailable},
		{"a drill without an image", plan.TaskOrder{Kind: restoreTest, Backup: "crm-1"}, "", "", plan.RefusalUnavailable},
		{"not found", plan.TaskOrder{Kind: restoreTest, Backup: "none"}, "", "", plan.RefusalUnknown},
		{"a restore is done at its database", plan.TaskOrder{Kind: restore, Backup: "db-here"}, "db", "a", ""},
		{"from a bucket to another host", plan.TaskOrder{Kind: restore, Backup: "db-bucket", To: "service:other"}, "db", "b", ""},
		{"from a directory to another host", plan.TaskOrder{Kind: restore, Backup: "db-here", To: "service:other"}, "db", "b", ""},
		{"from the directory of a lost host", plan.TaskOrder{Kind: restore, Backup: "db-lost"}, "", "", plan.RefusalUnavailable},
		{"to a file", plan.TaskOrder{Kind: restore, Backup: "db-here", To: "file:/tmp/dump"}, "db", "a", ""},
		{"to a relative file", plan.TaskOrder{Kind: restore, Backup: "db-here", To: "file:dump"}, "", "", plan.RefusalInvalid},
		{"an external Redis in place", plan.TaskOrder{Kind: restore, Backup: "cache-1"}, "", "", plan.RefusalUnavailable},
		{"clean-ups are nobody's to order", plan.TaskOrder{Kind: state.TaskPrune, Service: "db"}, "", "", plan.RefusalInvalid},
	} {
		t.Run(tc.name, func(t *testing.T) {
			service, host, err := plan.TaskHost(c, tc.order)
			var refusal *plan.Refusal
			errors.As(err, &refusal)
			if (tc.reason == "") != (err == nil) || (err != nil && refusal.Reason != tc.reason) {
				t.Fatalf("error %v, want reason %q", err, tc.reason)
			}
			if err == nil && (service != tc.service || host != tc.host) {
				t.Errorf("%s on %s, want %s on %s", service, host, tc.service, tc.host)
			}
		})
	}
}
