package problems_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

func TestConnectionsOfADatabase(t *testing.T) {
	// web has three instances and may have ten.
	pools := map[string]problems.Pool{"web": {Instances: 2, Connections: 20}, "gone": {Instances: 1, Connections: 5}}
	for _, c := range []struct {
		name     string
		db       problems.Database
		severity state.Severity
		summary  string
	}{
		{"few", problems.Database{Connections: 30, Limit: 101, Pools: pools}, "", ""},
		{"no limit is known", problems.Database{Connections: 3000, Pools: pools}, "", ""},
		{"enough now, too many with ten instances", problems.Database{Connections: 30, Limit: 99, Pools: pools}, state.SeverityWarning,
			"web may scale to 10 instances, and database db would then have 100 connections, more than its limit of 99 (each instance has 10 now)"},
		{"almost too many", problems.Database{Connections: 80, Limit: 100, Pools: pools}, state.SeverityWarning,
			"database db is using 80 of the 100 connections available to applications"},
		{"too many", problems.Database{Connections: 100, Limit: 100}, state.SeverityError,
			"database db is using 100 of the 100 connections available to applications"},
	} {
		t.Run(c.name, func(t *testing.T) {
			v := healthy()
			web := v.Cluster.Spec.Services["web"]
			web.Autoscale = &autoscale.Policy{Min: 1, Max: 10}
			v.Cluster.Spec.Services["web"] = web
			c.db.Name = "db"
			v.Databases = []problems.Database{c.db}
			var want []string
			if c.summary != "" {
				want = []string{string(c.severity) + " database db: " + c.summary}
			}
			var got []string
			for _, p := range problems.Find(v) {
				got = append(got, string(p.Severity)+" "+p.Subject+": "+p.Summary)
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestStaleCollationIsReportedOnceWithItsRemedy(t *testing.T) {
	for stale, want := range map[problems.StaleCollation][2]string{
		{Database: "shop", Recorded: "2.36", Actual: "2.41"}:                    {"from 2.36 to 2.41", "REFRESH COLLATION VERSION"},
		{Database: "shop", Actual: "2.41"}:                                      {"from none to 2.41", "as the runbook describes"},
		{Database: "shop", Collation: "public.own", Recorded: "1", Actual: "2"}: {"in shop: the version of public.own", "public.own REFRESH"},
	} {
		v := healthy()
		primary := problems.Database{Name: "db", StaleCollations: []problems.StaleCollation{stale}}
		v.Databases = []problems.Database{primary, primary}
		got := problems.Find(v)
		if len(got) != 1 || got[0].Key != problems.CollationChanged || !strings.Contains(got[0].Summary, want[0]) ||
			!strings.Contains(got[0].Hint, "REINDEX") || !strings.Contains(got[0].Hint, want[1]) {
			t.Errorf("got %+v, want one problem with %q", got, want)
		}
	}
}

func TestNewLeaderWaitsForTheNextSampleOfACollation(t *testing.T) {
	o := observe(t)
	stale := []problems.Database{{Name: "db", StaleCollations: []problems.StaleCollation{{Database: "shop", Recorded: "1", Actual: "2"}}}}
	o.view.Databases = stale
	if said := o.look(5 * time.Second); !strings.Contains(said, "raised database_collation") {
		t.Fatalf("got %q", said)
	}
	o.watch, o.view.Databases = &problems.Watch{}, nil
	o.wants(20*time.Second, "")
	o.view.Databases = stale
	o.wants(20*time.Second, "")
}

func TestLockedDatabaseNamesTheLongestQueue(t *testing.T) {
	alone := problems.LockWait{Job: "migrate", BlockerPID: 7, Summary: "alone"}
	queue := problems.LockWait{Job: "migrate", BlockerPID: 8, Waiting: 30, Summary: "queue"}
	v := healthy()
	v.Databases = []problems.Database{{Name: "db", LockWaits: []problems.LockWait{alone}}}
	if all := problems.Find(v); len(all) != 1 || all[0].Key != problems.DatabaseLocked || all[0].Severity != state.SeverityWarning {
		t.Errorf("without a queue: %+v", all)
	}
	v.Databases = []problems.Database{{Name: "db", Connections: 90, Limit: 100, LockWaits: []problems.LockWait{alone, queue}}}
	all := problems.Find(v)
	if len(all) != 2 || all[0].Summary != "queue" || all[0].Severity != state.SeverityError ||
		!strings.Contains(all[0].Hint, "pg_terminate_backend(8)") {
		t.Fatalf("with a queue: %+v", all)
	}
	if all[1].Cause != all[0].ID() {
		t.Errorf("the cause of %s is %q", all[1].Key, all[1].Cause)
	}
}
