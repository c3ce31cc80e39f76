package tasks

import (
	"context"
	"errors"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"

	"github.com/supervisord/supervisord/internal/state"
)

// audit compares the bucket with the state, and returns the record of the newest backup.
func (o *outage) audit() (state.BackupRecord, error) {
	c, _ := o.Current()
	err := o.b.witness().Audit(o.Context(), c, "db", o.b.stores().target(c.Spec.Backup, "s3://bucket"))
	c, _ = o.Current()
	r, _ := c.FindBackup(o.backups["newest"])
	return r, err
}

func TestAuditFindsMissingArchive(t *testing.T) {
	o := newOutage(t)
	all, err := o.objects.ListBucket("bucket", nil, gofakes3.ListBucketPage{})
	o.check(errors.Join(err, o.objects.CreateBucket("aside")))
	var key string
	for _, object := range all.Contents {
		if strings.Contains(object.Key, o.backups["newest"]+".sql") {
			key = object.Key
		}
	}
	_, err = o.objects.CopyObject("bucket", key, "aside", key, map[string]string{})
	o.check(err)
	_, err = o.objects.DeleteObject("bucket", key)
	o.check(errors.Join(err, os.Rename(o.s3File, o.s3File+".away")))
	if r, err := o.audit(); err == nil || r.Unavailable() {
		t.Errorf("after a listing that failed with %v, the record is %+v", err, r)
	}
	o.check(os.Rename(o.s3File+".away", o.s3File))
	if r, err := o.audit(); err != nil || !r.Unavailable() || len(o.c.RecoveryBackups("db", "b")) != 2 {
		t.Errorf("without its archive, the record is %+v: %v", r, err)
	}
	_, err = o.objects.CopyObject("aside", key, "bucket", key, map[string]string{})
	o.check(err)
	if r, err := o.audit(); err != nil || !r.ReadableOn("b") || len(r.Absent) > 0 {
		t.Errorf("with its archive back, the record is %+v: %v", r, err)
	}
}

func TestUpgradeRepairsRewrittenTimes(t *testing.T) {
	o := newOutage(t)
	want, _ := o.c.FindBackup(o.backups["newest"])
	o.commit(state.RegisterHost{Name: "b", Format: 12}, state.CorrectTime{By: -240 * time.Hour})
	if r, _ := o.c.FindBackup(o.backups["newest"]); !r.Redated() {
		t.Fatalf("with an older host, the record is %+v", r)
	}
	o.commit(state.RegisterHost{Name: "b", Format: state.Format})
	if r, err := o.audit(); err != nil || !r.Began.Equal(want.Began) || !r.Ended.Equal(want.Ended) {
		t.Errorf("the record is %+v, want the times of %+v: %v", r, want, err)
	}
}

func TestBackupsAreFoundAtNewEndpointWithoutTheirHost(t *testing.T) {
	o := newOutage(t)
	replica := httptest.NewServer(gofakes3.New(o.objects, gofakes3.WithLogger(gofakes3.DiscardLog())).Server())
	defer replica.Close()
	spec := o.c.Spec
	spec.Hash, spec.Backup.S3Endpoint = "2", replica.URL
	o.commit(state.LoseHost{Name: "a"}, state.SetSpec{Spec: spec, Base: spec.Revision, BackedUp: true})
	if o.c.Recoverable("db") {
		t.Fatal("the backups count as available in a store that was never listed")
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); o.b.witness().Watch(ctx) }()
	defer func() { cancel(); <-done }()
	o.until(t, func(c state.Cluster) bool { return len(c.RecoveryBackups("db", "b")) == 3 })
}
