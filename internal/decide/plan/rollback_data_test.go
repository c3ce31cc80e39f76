package plan_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func TestRollbackBackups(t *testing.T) {
	// taken is a backup for a revision, which ended some time before that was committed.
	type taken struct {
		service string
		before  uint64
		age     time.Duration
	}
	const later = "db has no backup from just before revision 2"
	for name, tc := range map[string]struct {
		// code has a letter for each revision. Equal letters mean equal services.
		code    string
		backups []taken
		want    string
	}{
		"files come first":                         {"ABC", []taken{{"db", 2, 0}, {"web", 2, 0}, {"db", 3, 0}, {"web", 3, 0}}, "web-1 db-0"},
		"the last attempt":                         {"AB", []taken{{"db", 2, time.Minute}, {"db", 2, 0}, {"web", 2, 0}}, "web-2 db-1"},
		"only later ones":                          {"ABC", []taken{{"db", 3, 0}, {"web", 2, 0}}, later},
		"an abandoned attempt":                     {"AB", []taken{{"db", 2, 24 * time.Hour}, {"web", 2, 0}}, later},
		"after a revision that changed no service": {"AABC", []taken{{"db", 3, 0}, {"web", 3, 0}, {"db", 4, 0}}, "web-1 db-0"},
	} {
		t.Run(name, func(t *testing.T) {
			c, committed := state.New(), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
			for n, hash := range tc.code {
				c.Spec = state.Spec{Revision: uint64(n + 1), Services: map[string]state.Service{
					"db":  {Name: "db", Backup: &state.Backup{Engine: "postgres", BeforeDeploy: true}},
					"web": {Name: "web", Hash: string(hash), Backup: &state.Backup{Engine: state.EngineFiles, BeforeDeploy: true}},
				}}
				c.Releases = c.Releases.Put(state.ReleaseKey(c.Spec.Revision), state.Release{Revision: c.Spec.Revision, Spec: c.Spec, At: committed})
			}
			for n, b := range tc.backups {
				at, id := committed.Add(-b.age), fmt.Sprint(b.service, "-", n)
				record := state.BackupRecord{ID: id, Service: b.service, Engine: c.Spec.BackupOf(b.service).Engine, Before: b.before, Began: at, Ended: at}
				c.Backups = c.Backups.Put(state.BackupKey(b.service, id), record)
			}
			target, _ := c.Releases.Get(state.ReleaseKey(1))
			data, err := plan.RollbackBackups(c, target)
			var got []string
			for _, b := range data {
				got = append(got, b.ID)
			}
			if err != nil {
				got = append(got, err.Error())
			}
			if !strings.HasPrefix(strings.Join(got, " "), tc.want) {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}

func TestRollbackSkipsADamagedAttempt(t *testing.T) {
	w := migrated(t, database(func(b *state.Backup) { b.BeforeDeploy = true }), migration("v1", 1), app("v1"))
	target, _ := w.Releases.Get(state.ReleaseKey(w.Spec.Revision))
	for n, damage := range []string{"", "the checksum differs"} {
		at := w.now.Add(time.Duration(n) * time.Minute)
		b := state.BackupRecord{ID: fmt.Sprint("db-", n), Service: "db", Before: target.Revision + 1, Began: at, Ended: at, Damaged: damage}
		w.Backups = w.Backups.Put(state.BackupKey("db", b.ID), b)
	}
	if data, err := plan.RollbackBackups(w.Cluster, target); err != nil || len(data) != 1 || data[0].ID != "db-0" {
		t.Errorf("a rollback restores %+v (%v), want db-0", data, err)
	}
}

func TestEditAndPromotionTakeTheBackupForARollbackWithData(t *testing.T) {
	db := database(func(b *state.Backup) { b.BeforeDeploy = true })
	site := func(hash string) state.Service { s := app(hash); s.Ingress = public(hash, 2).Ingress; return s }
	for name, start := range map[string]func(*world){
		"edit": func(w *world) { w.release(db, migration("v2", 1), site("v2")) },
		"promotion": func(w *world) {
			w.startCanary(.1, db, migration("v2", 1), site("v2"))
			w.round()
			w.ready()
			w.must(state.Promote{Canary: w.Canary.ID, By: "a test"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := migrated(t, db, migration("v1", 1), site("v1"))
			target, _ := w.Releases.Get(state.ReleaseKey(w.Spec.Revision))
			start(w)
			w.round()
			w.gone()
			w.round()
			w.wantRunning("migrate", "")
			backup := w.task().Backup
			w.finish("")
			if data, err := plan.RollbackBackups(w.Cluster, target); err != nil || len(data) != 1 || data[0].ID != backup {
				t.Errorf("a rollback restores %+v (%v), want %s", data, err, backup)
			}
			w.round()
			w.wantRunning("migrate", "v2:1")
		})
	}
}

func TestRollbackWithoutDumpNamesTheContinuousBackup(t *testing.T) {
	const restores = "supervisord backup restore web-0, then supervisord backup restore db --at TIME"
	const olderDump = "pass --backup with an ID from supervisord backup list; the backups of the other services are web-0"
	committed := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for name, tc := range map[string]struct {
		// baseEnded is relative to the deploy of revision 2. back is the revision that revision 3 has returned to.
		baseEnded time.Duration
		back      uint64
		forgotten bool
		want      string
	}{
		"the archive has the time":     {baseEnded: -time.Hour, want: "run supervisord rollback 1, then " + restores},
		"the code is back already":     {baseEnded: -time.Hour, back: 1, want: "run " + restores},
		"the archive starts later":     {baseEnded: time.Minute, want: olderDump},
		"the deploy's time is unknown": {baseEnded: -time.Hour, forgotten: true, want: olderDump},
	} {
		t.Run(name, func(t *testing.T) {
			c := state.New()
			c.Spec = state.Spec{Revision: 3, Services: map[string]state.Service{
				"db":  {Name: "db", Backup: &state.Backup{Engine: "postgres", BeforeDeploy: true}},
				"web": {Name: "web", Backup: &state.Backup{Engine: state.EngineFiles, BeforeDeploy: true}},
			}}
			target := state.Release{Revision: 1, Spec: c.Spec, Backups: map[string]string{"web": "web-0"}}
			c.Releases = c.Releases.Put(state.ReleaseKey(1), target).Put(state.ReleaseKey(3), state.Release{Revision: 3, Back: tc.back})
			if !tc.forgotten {
				c.Releases = c.Releases.Put(state.ReleaseKey(2), state.Release{Revision: 2, At: committed})
			}
			c.Backups = c.Backups.Put(state.BackupKey("web", "web-0"), state.BackupRecord{ID: "web-0", Service: "web", Engine: state.EngineFiles})
			chain := state.Chain{
				ID: "1", Bases: []state.BaseBackup{{Ended: committed.Add(tc.baseEnded)}},
				Copies: []state.ChainCopy{{Target: "s3://b", End: 1, Until: committed.Add(time.Hour)}},
			}
			c.Archives = c.Archives.Put("db", state.Archive{Service: "db", Chains: []state.Chain{chain}})
			_, err := plan.RollbackBackups(c, target)
			if refusal, ok := errors.AsType[*plan.Refusal](err); !ok || !strings.Contains(refusal.Hint, tc.want) {
				t.Errorf("got %#v, want a hint with %q", err, tc.want)
			}
		})
	}
}
