package tasks

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// rebuild replaces the cluster with a new one, and recovers db on its only host.
func (o *outage) rebuild(id string, source state.RebuildSource) state.TaskResult {
	spec := o.c.Spec
	o.shared = &shared{c: state.New(), changed: make(chan struct{})}
	o.b, o.db = o.newHost("n")
	o.commit(state.CreateCluster{ID: id}, state.RegisterHost{Name: "n", Format: state.Format}, state.BeginRebuild{RebuildSource: source}, state.SetSpec{Spec: spec, By: "root"})
	from := state.RestoreOptions{From: source.Location, SignedBy: source.SignedBy, Trust: true}
	o.commit(state.BeginTask{Kind: state.TaskRecover, Service: "db", Host: "n", RestoreOptions: from})
	task, _ := o.c.Tasks.Get("db")
	return o.finish(o.b, task.ID)
}

// addCluster lets a second cluster write a newer backup to the bucket.
func (o *outage) addCluster() {
	o.rebuild("second", state.RebuildSource{Location: "s3://bucket"})
	o.commit(state.FinishRebuild{}, state.Place{Service: "db", Slot: 1, Host: "n", Revision: "1"})
	instance, _, _ := o.c.Instances.First()
	o.commit(state.Observe{ID: instance, Phase: state.Ready, Container: "db"})
	o.db.disk.text = "of the second cluster"
	if result := o.order(o.b, exchange.TaskOrder{Kind: state.TaskBackup, Service: "db"}); result.Error != "" {
		o.Fatal(result.Error)
	}
}

// backUpOn takes a backup with host a's state on a machine.
func (o *outage) backUpOn(machine, text string) {
	a, source := o.newHost("a")
	a.Machine, source.disk.text = machine, text
	result := o.order(a, exchange.TaskOrder{Kind: state.TaskBackup, Service: "db"})
	if o.backups[text] = result.Backup; result.Error != "" {
		o.Fatal(result.Error)
	}
}

// wrongClock takes a backup while the cluster time is wrong, and optionally another after its correction.
func wrongClock(by time.Duration, another bool) func(*outage) {
	return func(o *outage) {
		a, source := o.newHost("a")
		o.c.Time, o.c.Corrections = o.c.Time.Add(by), o.c.Corrections+1
		source.disk.text = "misdated"
		o.backups["misdated"] = o.order(a, exchange.TaskOrder{Kind: state.TaskBackup, Service: "db"}).Backup
		o.commit(state.CorrectTime{By: -by})
		if another {
			o.backUpOn("", "latest")
		}
	}
}

// addClone lets a clone of host a write the newest backup.
func (o *outage) addClone() {
	o.backUpOn("original", "of the original")
	o.backUpOn("clone", "of the clone")
}

func (o *outage) reconcileClone() {
	o.addClone()
	o.commit(state.ReconcileBackups{By: "root"})
	o.backUpOn("clone", "reconciled")
}

func (o *outage) addCloneWithOwnTarget() {
	o.backUpOn("original", "of the original")
	o.c.Spec.Services["db"].Backup.To = []string{"s3://bucket/staging"}
	o.backUpOn("clone", "first of the clone")
	o.backUpOn("clone", "of the clone")
}

// addUnreadableArchive adds a second target, whose continuous backup has a damaged manifest.
func (o *outage) addUnreadableArchive() {
	o.c.Spec.Services["db"].Backup.To = []string{"s3://bucket", "s3://bucket/wal"}
	_, err := o.objects.PutObject("bucket", "wal/c/db.wal/base.json", map[string]string{}, strings.NewReader("noise"), 5, nil)
	o.check(err)
}

func publicKey(t *testing.T, seed byte) string {
	signer, err := backup.NewSigner(slices.Repeat([]byte{seed}, 32))
	if err != nil {
		t.Fatal(err)
	}
	return signer.String()
}

func TestRebuild(t *testing.T) {
	for _, tc := range []struct {
		name, location, signedBy string
		prepare                  func(*outage)
		// has is the restored data, and says is part of the task's error or detail.
		has, says string
	}{
		{name: "uses the newest backup", location: "s3://bucket", has: "newest"},
		{name: "ignores a time in the future", location: "s3://bucket", prepare: wrongClock(365*24*time.Hour, true), has: "latest", says: "future"},
		{name: "uses a last backup from the future", location: "s3://bucket", prepare: wrongClock(365*24*time.Hour, false), has: "misdated", says: "future"},
		{name: "uses a last backup from the past", location: "s3://bucket", prepare: wrongClock(-365*24*time.Hour, false), has: "misdated"},
		{name: "accepts the cluster's key", location: "s3://bucket/", signedBy: publicKey(t, 0), has: "newest"},
		{name: "rejects another key", location: "s3://bucket", signedBy: publicKey(t, 1), says: "no usable backups"},
		{name: "falls back from a damaged archive", location: "s3://bucket", prepare: func(o *outage) { o.damage("newest") }, has: "older", says: "skipped"},
		{name: "does not fall back if the bucket fails", location: "s3://bucket", prepare: func(o *outage) { o.denied.Store(o.backups["newest"]) }, says: "AccessDenied"},
		{name: "names a missing key file", location: "s3://bucket", prepare: func(o *outage) { o.check(os.Remove(o.s3File)) }, says: "no such file"},
		{name: "fails for a wrong prefix", location: "s3://bucket/typo", says: "no usable backups"},
		{name: "does not choose among clusters", location: "s3://bucket", prepare: (*outage).addCluster, says: "s3://bucket/second (data up to"},
		{name: "uses the named cluster", location: "s3://bucket/c", prepare: (*outage).addCluster, has: "newest"},
		{name: "does not prefer a clone", location: "s3://bucket", prepare: (*outage).addClone, says: "started on another machine"},
		{name: "trusts a reconciled state", location: "s3://bucket", prepare: (*outage).reconcileClone, has: "reconciled"},
		{
			name: "does not fall back to a clone", location: "s3://bucket", says: "damaged",
			prepare: func(o *outage) { o.reconcileClone(); o.damage("reconciled") },
		},
		{name: "uses a clone's own target", location: "s3://bucket/staging", prepare: (*outage).addCloneWithOwnTarget, has: "of the clone"},
		{name: "does not ignore another target's archive", location: "s3://bucket", prepare: (*outage).addUnreadableArchive, says: "to its end"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			o := newOutage(t)
			if tc.prepare != nil {
				tc.prepare(o)
			}
			result := o.rebuild("new", state.RebuildSource{Location: tc.location, SignedBy: tc.signedBy})
			if o.db.disk.text != tc.has || (result.Error == "") != (tc.has != "") || !strings.Contains(result.Error+result.Detail, tc.says) {
				t.Fatalf("the data is %q, want %q; the result must contain %q: %+v", o.db.disk.text, tc.has, tc.says, result)
			}
			if tc.has != "" && result.Backup != o.backups[tc.has] {
				t.Errorf("the result names %s instead of %s", result.Backup, o.backups[tc.has])
			}
			if failed := tc.has == ""; o.c.Rollout.Paused != failed || o.c.AwaitsRebuild("db") != failed {
				t.Errorf("rollout %+v, and %v are not restored", o.c.Rollout, o.c.Unrestored())
			}
		})
	}
}

func TestListLocation(t *testing.T) {
	o := newOutage(t)
	o.addCluster()
	for location, want := range map[string][]string{
		"s3://bucket":         {"s3://bucket/c/db", "s3://bucket/second/db"},
		"s3://bucket/c/":      {"s3://bucket/c/db"},
		"s3://bucket/c/db":    {"s3://bucket/c/db"},
		"s3://bucket/c/other": nil,
		t.TempDir() + "/none": nil,
	} {
		stored, err := Orders{Runner: o.b}.ListLocation(t.Context(), location)
		o.check(err)
		var got []string
		for _, s := range stored.Services {
			got = append(got, s.Location)
			if s.Cluster == "c" && (len(s.Backups) != 3 || s.Backups[0] != o.backups["newest"] || s.Newest.IsZero()) {
				t.Errorf("%s has %+v", location, s)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s has %v, want %v", location, got, want)
		}
	}
	for _, location := range []string{"", "/", "relative/path", "s3://key:hunter2@bucket", "s3://missing"} {
		if _, err := (Orders{Runner: o.b}).ListLocation(t.Context(), location); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v", location, err)
		}
	}
}

func TestRebuildNeverPrefersAnOlderDumpToTheArchive(t *testing.T) {
	noon := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	dumps := []string{state.BackupID("db", noon, 20), state.BackupID("db", noon.Add(-24*time.Hour), 9)}
	for until, want := range map[time.Time][]string{
		{}:                        dumps,
		noon.Add(-48 * time.Hour): dumps,
		noon.Add(-time.Second):    dumps[:1],
		noon.Add(time.Second):     nil,
	} {
		if got := (catalog{now: noon}).newerThanArchive(exchange.StoredService{Service: "db", Backups: dumps, Newest: noon, ContinuousUntil: until}); !slices.Equal(got, want) {
			t.Errorf("with an archive until %s: %v, want %v", until, got, want)
		}
	}
}

func TestOrderOfStoredBackups(t *testing.T) {
	noon := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	c, id := catalog{now: noon}, func(hours int, index uint64) string {
		return state.BackupID("db", noon.Add(time.Duration(hours)*time.Hour), index)
	}
	// The state was restored from a snapshot after index 900.
	want := []string{id(-1, 50), id(9000, 40), id(-3, 30), id(-9, 900)}
	if got := newestStored(slices.Sorted(slices.Values(want)), func(id string) bool { return c.inFuture(state.BackupTime(id)) }); !slices.Equal(got, want) {
		t.Errorf("the order is %v, want %v", got, want)
	}
	s := exchange.StoredService{Backups: want[1:], Newest: state.BackupTime(want[1]), ContinuousUntil: noon}
	if got := c.newerThanArchive(s); len(got) > 0 {
		t.Errorf("%v are preferred to a current archive", got)
	}
	if s.ContinuousUntil = noon.Add(-4 * time.Hour); !slices.Equal(c.newerThanArchive(s), want[1:3]) {
		t.Errorf("%v are preferred to a stalled archive, want %v", c.newerThanArchive(s), want[1:3])
	}
}
