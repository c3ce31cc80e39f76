package problems_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// databaseHostLost has the database on host b, which is lost, and web failing on a.
func databaseHostLost() problems.View {
	v := healthy()
	c := &v.Cluster
	web, db := c.Spec.Services["web"], c.Spec.Services["db"]
	web.DependsOn, db.Database = []state.Dependency{{Service: "db"}}, &state.Database{Engine: "postgres"}
	c.Spec.Services["web"], c.Spec.Services["db"] = web, db
	put(c, state.Instance{Service: "db", Slot: 1, Host: "b", Phase: state.Ready})
	c.Homes = c.Homes.Put("db", state.Home{Service: "db", Host: "b"})
	c.Backups = c.Backups.Put(state.BackupKey("db", "db-2"), state.BackupRecord{ID: "db-2", Service: "db", Host: "b", Began: now, Copies: []string{"s3://bucket"}})
	host(&v, func(h *state.Host) { h.Lost = now.Add(-time.Minute) })
	unhealthy(&v, 3)
	facts(&v, func(f *problems.Facts) { f.Links = map[string]string{"db": "timeout"} })
	return v
}

func TestLostDatabaseHostComesFirstWithItsSymptoms(t *testing.T) {
	v := databaseHostLost()
	check(&v, problems.Check{Name: "nginx", Severity: state.SeverityError, Detail: "connection refused"})
	all := problems.Find(v)
	var got []string
	for _, p := range all {
		got = append(got, fmt.Sprint(p.Severity, " ", p.Key, " ", p.Subject, " ", p.Cause == all[0].ID()))
		if p.Key == problems.LinkDown && !strings.Contains(p.Hint, all[0].Command) {
			t.Errorf("the hint of the link is %q", p.Hint)
		}
	}
	want := []string{
		"error host_lost host b false", "error nginx_down host a false", "error database_down database db-1 true",
		"error link_down host a true", "error service_down service db true", "error service_down service web true",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("problems, and whether the first is their cause (-want +got):\n%s", diff)
	}
	var w problems.Watch
	w.Look(v)
	v.Now = v.Now.Add(time.Hour)
	raised := func(key problems.Key) bool {
		v.Now = v.Now.Add(time.Second)
		return slices.ContainsFunc(w.Look(v).Raised, func(a state.Alert) bool { return a.Key == string(key) })
	}
	if !raised(problems.HostLost) || !raised(problems.DatabaseDown) || raised(problems.LinkDown) {
		t.Error("want alerts for the host and the database, and none for the link")
	}
}

func TestLostHostCommand(t *testing.T) {
	for _, tc := range []struct {
		name     string
		change   func(*state.Cluster)
		severity state.Severity
		command  string
		hint     string
	}{
		{"with a backup", func(*state.Cluster) {}, state.SeverityError, "supervisord data recover --from b", "power it off"},
		{"without a backup", func(c *state.Cluster) { c.Backups = state.Table[state.BackupRecord]{} },
			state.SeverityError, "supervisord data recover --from b --empty", "db has no backup on another host"},
		{"during the recovery", func(c *state.Cluster) { c.Tasks = c.Tasks.Put("db", state.Task{Kind: state.TaskRecover, Host: "a"}) },
			state.SeverityError, "", "db is being recovered on a"},
		{"after the recovery", func(c *state.Cluster) { c.Homes = c.Homes.Put("db", state.Home{Service: "db", Host: "a"}) },
			state.SeverityWarning, "", "hosts remove b"},
		{"scaled to zero", func(c *state.Cluster) { c.Scales = c.Scales.Put("db", state.Scale{Service: "db"}) },
			state.SeverityWarning, "supervisord data recover --from b", "newest backup"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			v := databaseHostLost()
			v.Now = v.Now.Add(time.Hour)
			tc.change(&v.Cluster)
			p := problems.Of(problems.Find(v), "host b")[0]
			if p.Severity != tc.severity || p.Command != tc.command || !strings.Contains(p.Hint, tc.hint) {
				t.Errorf("the problem is %+v", p)
			}
		})
	}
}

func TestGivingUpDataIsNotTheFirstAdvice(t *testing.T) {
	v := databaseHostLost()
	h, _ := v.Cluster.Hosts.Get("b")
	v.Now, v.Cluster.Backups = h.Lost.Add(11*time.Second), state.Table[state.BackupRecord]{}
	if p := problems.Of(problems.Find(v), "host b")[0]; p.Command != "" || strings.Contains(p.Hint, "--empty") || !strings.Contains(p.Hint, "rebooting") {
		t.Errorf("the problem is %+v", p)
	}
}

func TestContainerIDsAreShortened(t *testing.T) {
	v, id := healthy(), strings.Repeat("0a", 32)
	check(&v, problems.Check{Name: "engine", Severity: state.SeverityError, Detail: "container " + id + " of sha256:" + id})
	if got := problems.Find(v)[0].Summary; !strings.HasSuffix(got, "container "+id[:12]+" of sha256:"+id) {
		t.Error(got)
	}
}

func TestRecoveryNotReady(t *testing.T) {
	v := healthy()
	check(&v, problems.Check{Name: "recovery:db", Severity: state.SeverityWarning, Detail: "no such file"})
	all := problems.Find(v)
	if len(all) != 1 || all[0].Key != problems.RecoveryNotReady || all[0].Summary != "db could not be recovered on a: no such file" {
		t.Errorf("the problems are %+v", all)
	}
}

func TestRemovedHostDoesNotBlameTheNetwork(t *testing.T) {
	v := databaseHostLost()
	v.Connected = false
	check(&v, problems.Check{Name: "host_removed", Severity: state.SeverityError, Detail: "this host was removed from the cluster"})
	if all := problems.Find(v); len(all) != 1 || all[0].Key != problems.HostRemoved {
		t.Errorf("the problems are %+v", all)
	}
}
