package tasks

import (
	"path"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// backUpOnAThenMove returns a backup in a directory of host a, and that host. The database then runs on b.
func (o *outage) backUpOnAThenMove(dir string) (state.BackupRecord, *Runner) {
	o.mu.Lock()
	o.c.Spec.Services["db"].Backup.To = []string{dir}
	o.mu.Unlock()
	a, db := o.newHost("a")
	db.disk.text = "only on a"
	taken := o.order(a, exchange.TaskOrder{Kind: state.TaskBackup, Service: "db"})
	o.mu.Lock()
	defer o.mu.Unlock()
	id, i, _ := o.c.Instances.First()
	i.Host = "b"
	o.c.Instances = o.c.Instances.Put(id, i)
	o.c.Homes = o.c.Homes.Put("db", state.Home{Service: "db", Host: "b"})
	b, _ := o.c.Hosts.Get("b")
	b.Server = "b"
	o.c.Hosts = o.c.Hosts.Put("b", b)
	record, _ := o.c.FindBackup(taken.Backup)
	return record, a
}

func TestRestoreFetchesFromTheHostThatHasTheBackup(t *testing.T) {
	o := newOutage(t)
	record, a := o.backUpOnAThenMove(t.TempDir())
	o.b.Peers = &source{Sender: Sender{a}}
	result := o.order(o.b, exchange.TaskOrder{Kind: state.TaskRestore, Backup: record.ID})
	if got := o.db.disk.has(); result.Error != "" || result.Host != "b" || got != "only on a" {
		t.Errorf("the restore on %s left %q: %s", result.Host, got, result.Error)
	}
}

func TestOnlyTheFilesOfARestoreAreSent(t *testing.T) {
	o, dir := newOutage(t), t.TempDir()
	record, a := o.backUpOnAThenMove(dir)
	task, err := Orders{Runner: o.b}.BeginTask(t.Context(), exchange.TaskOrder{Kind: state.TaskRestore, Backup: record.ID})
	o.check(err)
	c, _ := o.Current()
	own := path.Join(c.ID, "db", record.ID+".json")
	for _, tc := range []struct {
		name, caller, task, target, file string
		want                             bool
	}{
		{"its manifest", "b", task.ID, dir, own, true},
		{"another host", "a", task.ID, dir, own, false},
		{"another task", "b", "db.1", dir, own, false},
		{"another directory", "b", task.ID, t.TempDir(), own, false},
		{"another backup", "b", task.ID, dir, path.Join(c.ID, "db", o.backups["older"]+".json"), false},
		{"a path that leaves the directory", "b", task.ID, dir, own + "/../../key", false},
	} {
		order := exchange.BackupFileOrder{Task: tc.task, Service: "db", Target: tc.target, Name: tc.file}
		if got := (Sender{a}).mayFetch(c, tc.caller, order); got != tc.want {
			t.Errorf("%s: permitted is %t", tc.name, got)
		}
	}
}
