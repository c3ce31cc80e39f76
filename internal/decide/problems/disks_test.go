package problems_test

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// filling returns the summary and the hint of a subject's disk_filling problem once it has lasted, or "".
func filling(v problems.View, subject string) string {
	raise(&v, state.Alert{Key: string(problems.DiskFilling), Subject: subject})
	for _, p := range problems.Find(v) {
		if p.Key == problems.DiskFilling && p.Summary != "" {
			return p.Summary + ": " + p.Hint
		}
	}
	return ""
}

func TestFillingDiskNamesItsCause(t *testing.T) {
	kept := []problems.KeptCopy{{Volume: "shop_db_before_7", Service: "db"}}
	for want, d := range map[string]problems.Disk{
		"full in about 5 days; the largest growth is 2.0 GiB per day in volume db": {FullIn: 130 * time.Hour, Grower: "volume db", PerDay: 2 << 30},
		"full in about 40 minutes; the largest growth is 1.0 GiB per hour":         {FullIn: 40 * time.Minute, Grower: "x", PerDay: 24 << 30},
		"out of inodes in about 3 hours":                                           {FullIn: 3 * time.Hour, Inodes: true},
		"docker volume rm shop_db_before_7":                                        {FullIn: time.Hour, Kept: kept},
	} {
		v := healthy()
		v.Facts = map[string]problems.Facts{"b": {Disk: d}}
		if got := filling(v, "host b"); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q in it", got, want)
		}
	}
}

func TestSecondCopyThatDoesNotFit(t *testing.T) {
	const restore, test = "a restore of db needs a second copy of its 700 B, and a has 600 B to spare", "the restore tests of db are suspended"
	for name, c := range map[string]struct {
		own, other            int64
		testing, restore, all bool
	}{
		"fits":            {own: 700},
		"fits elsewhere":  {own: 600, other: 700, restore: true},
		"fits nowhere":    {own: 600, other: 600, restore: true, all: true},
		"during its test": {own: 600, other: 600, testing: true},
	} {
		v := healthy()
		db := v.Cluster.Spec.Services["db"]
		db.Container.Mounts = []state.Mount{{Type: "volume", Source: "db", Target: "/data"}}
		v.Cluster.Spec.Services["db"] = db
		v.Cluster.Homes = v.Cluster.Homes.Put("db", state.Home{Service: "db", Host: "a"})
		v.Cluster.Storage = v.Cluster.Storage.Put("db", state.Storage{
			Service: "db", Host: "a", Type: "volume", Source: "db", Target: "/data", Size: new(int64(700)),
		})
		b := state.BackupRecord{ID: "db-2", Service: "db", Host: "a", Began: now, Copies: []string{"s3://b"}}
		v.Cluster.Backups = v.Cluster.Backups.Put(state.BackupKey("db", b.ID), b)
		if c.testing {
			v.Cluster.Tasks = v.Cluster.Tasks.Put("db", state.Task{Kind: state.TaskRestoreTest, Service: "db", Host: "a"})
		}
		v.Facts = map[string]problems.Facts{"a": {Disk: problems.Disk{Spare: &c.own}}, "b": {Disk: problems.Disk{Spare: &c.other}}}
		if got := filling(v, "backups of db"); strings.Contains(got, restore) != c.restore || strings.Contains(got, test) != c.all {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
