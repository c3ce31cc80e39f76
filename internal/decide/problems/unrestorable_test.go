package problems_test

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

func TestUnrestorableBackupIsAProblemEvenIfVerified(t *testing.T) {
	b := &state.Backup{Engine: "postgres", Verify: "@weekly"}
	for want, spec := range map[state.Severity]state.Spec{
		state.SeverityWarning: {Services: map[string]state.Service{"db": {Name: "db", Backup: b}}},
		state.SeverityInfo:    {Databases: []state.Database{{Name: "db", Address: "db.example:5432", Backup: b}}},
	} {
		v := problems.View{Cluster: state.New()}
		v.Cluster.Spec = spec
		r := state.BackupRecord{ID: "db-1", Service: "db", Copies: []string{"s3://b"}, Verified: time.Unix(1, 0), Unrestorable: "grant it CREATEDB"}
		v.Cluster.Backups = v.Cluster.Backups.Put(state.BackupKey("db", r.ID), r)
		if p, _ := v.Backup("db"); p.Key != problems.BackupUnrestorable || p.Severity != want || !strings.Contains(p.Summary, r.Unrestorable) {
			t.Errorf("problem %+v, want severity %s", p, want)
		}
	}
}
