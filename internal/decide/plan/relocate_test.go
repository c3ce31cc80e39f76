package plan_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// withData returns a world with a database on a, whose data may move to b.
func withData(t *testing.T) *world {
	db := state.Service{Name: "db", Hash: "v1", Replicas: 1, Stateful: true, Backup: &state.Backup{Engine: "postgres", To: []string{"s3://b"}}}
	db.Container.Mounts = []state.Mount{{Type: "volume", Source: "shop_db", Target: "/data"}}
	shared := db
	shared.Name, shared.Container.Mounts = "files", []state.Mount{{Type: "volume", Source: "shop_files", Target: "/data"}}
	reader := web("v1", 0)
	reader.Container.Mounts = []state.Mount{{Type: "volume", Source: "shop_files", Target: "/data", ReadOnly: true}}
	pool := shared
	pool.Name, pool.Stateful, pool.OneHost = "pool", false, true
	w := newWorld(t, db)
	w.wants(w.round(), "place db-1 v1 on a", "state.ArmBackup")
	w.ready()
	w.must(state.RegisterHost{Name: "b", Address: "10.0.0.2", CPUs: 4, Memory: 8 << 30, Format: state.Format})
	w.spec(db, shared, reader, pool)
	w.must(state.Place{Service: "files", Slot: 1, Host: "a", Revision: "v1"}, state.Place{Service: "pool", Slot: 1, Host: "a", Revision: "v1"})
	w.must(
		state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "a"},
	)
	task, _ := w.Tasks.Get("db")
	w.must(state.FinishTask{ID: task.ID, Service: "db", Record: &state.BackupRecord{Engine: "postgres", Copies: []string{"s3://b"}}})
	return w
}

func TestDataMoveEligibility(t *testing.T) {
	move, recover := state.TaskMove, state.TaskRecover
	for _, tc := range []struct {
		name   string
		before []state.Command
		order  plan.TaskOrder
		want   string
	}{
		{"a database", nil, plan.TaskOrder{Kind: move, Service: "db", To: "b"}, ""},
		{"of no service", nil, plan.TaskOrder{Kind: move, Service: "x", To: "b"}, `service "x" not found`},
		{"to no host", nil, plan.TaskOrder{Kind: move, Service: "db", To: "x"}, `host "x" is not part`},
		{"to where it is", nil, plan.TaskOrder{Kind: move, Service: "db", To: "a"}, "already on a"},
		{"to a host that is drained", []state.Command{state.DrainHost{Name: "b"}}, plan.TaskOrder{Kind: move, Service: "db", To: "b"}, "it is being drained"},
		{"to a lost host", []state.Command{state.LoseHost{Name: "b"}}, plan.TaskOrder{Kind: move, Service: "db", To: "b"}, "it is lost"},
		{"from a lost host", []state.Command{state.LoseHost{Name: "a"}}, plan.TaskOrder{Kind: move, Service: "db", To: "b"}, "host a, which has the data of db, is lost"},
		{"without data", nil, plan.TaskOrder{Kind: move, Service: "web", To: "b"}, "only reads the storage of other services"},
		{"that instances share", nil, plan.TaskOrder{Kind: move, Service: "pool", To: "b"}, ""},
		{"that others read", nil, plan.TaskOrder{Kind: move, Service: "files", To: "b"}, ""},
		{"recovered while it is there", nil, plan.TaskOrder{Kind: recover, Service: "db", To: "b", Backup: "ID"}, "host a, which has the data of db, is not lost"},
		{"recovered", []state.Command{state.LoseHost{Name: "a"}}, plan.TaskOrder{Kind: recover, Service: "db", To: "b", Backup: "ID"}, ""},
		{"recovered from nothing", []state.Command{state.LoseHost{Name: "a"}}, plan.TaskOrder{Kind: recover, Service: "db", To: "b", Backup: "x"}, `db has no backup "x"`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := withData(t)
			if len(tc.before) > 0 {
				w.must(tc.before...)
			}
			if tc.order.Backup == "ID" {
				_, b, _ := w.Backups.First()
				tc.order.Backup = b.ID
			}
			_, host, err := plan.TaskHost(w.Cluster, tc.order)
			var refusal *plan.Refusal
			if tc.want == "" {
				if err != nil || host != "b" {
					t.Errorf("got %q, %v", host, err)
				}
			} else if !errors.As(err, &refusal) || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got %v, want %q", err, tc.want)
			}
		})
	}
}

// A service stops only once its data can be copied, and then starts wherever
// the data ends up.
func TestStatefulServiceFollowsDataMove(t *testing.T) {
	for _, tc := range []struct {
		name, failed, next string
	}{
		{"moved", "", "place db-1 v1 on b"},
		{"not moved", "no space left", "place db-1 v1 on a"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			db := state.Service{Name: "db", Hash: "v1", Replicas: 1, Stateful: true}
			w := newWorld(t, db)
			w.must(state.RegisterHost{Name: "b", Address: "10.0.0.2", CPUs: 1, Memory: 1 << 30, Format: state.Format})
			w.wants(w.round(), "place db-1 v1 on a")
			w.ready()
			w.must(state.BeginTask{Kind: state.TaskMove, Service: "db", Host: "b"})
			w.wants(w.round())
			task, _ := w.Tasks.Get("db")
			w.must(state.VacateService{Task: task.ID, Service: "db"})
			const why = "pending db: its data is being moved to b"
			w.wants(w.round(), "drain db-1 v1", why)
			w.gone()
			w.wants(w.round(), why)
			w.must(state.FinishTask{ID: task.ID, Service: "db", Error: tc.failed})
			w.wants(w.round(), tc.next)
		})
	}
}

func TestARecoveryEndsWhenTheLostHostReturns(t *testing.T) {
	w := withData(t)
	w.must(state.LoseHost{Name: "a"})
	_, b, _ := w.Backups.First()
	w.must(state.BeginTask{Kind: state.TaskRecover, Service: "db", Host: "b", Backup: b.ID})
	w.must(state.HostReturned{Name: "a"})
	w.round()
	if task, under := w.Tasks.Get("db"); under {
		t.Errorf("it goes on: %+v", task)
	}
	if home, _ := w.Homes.Get("db"); home.Host != "a" {
		t.Errorf("the data is on %s", home.Host)
	}
}
