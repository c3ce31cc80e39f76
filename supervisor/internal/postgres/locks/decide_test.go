package locks

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/supervisor/state"
)

func TestWhichJobsMayBeCanceled(t *testing.T) {
	guarded := state.Service{Hash: "new", Job: &state.Job{}, Update: state.Update{LockWait: time.Second}}
	sidecar := state.Service{Container: state.Container{Networks: []state.Attachment{{Network: "service:migrate"}}}}
	for _, c := range []struct {
		name, job, database string
		// active holds the main project's services, and earlier holds its previous revision.
		active, earlier map[string]state.Service
		want            int
	}{
		{"main project", "migrate", "db", map[string]state.Service{"migrate": guarded}, nil, 1},
		{"no limit", "migrate", "db", map[string]state.Service{"migrate": {Hash: "new", Job: &state.Job{}}}, nil, 0},
		{"after a rollback", "migrate", "db", map[string]state.Service{"migrate": {Hash: "old"}}, map[string]state.Service{"migrate": guarded}, 1},
		{"shared network namespace", "migrate", "db", map[string]state.Service{"migrate": guarded, "proxy": sidecar}, nil, 0},
		{"side project", "staging.migrate", "staging.db", nil, nil, 1},
		{"database of another project", "staging.migrate", "db", nil, nil, 0},
	} {
		cluster := state.New()
		cluster.Spec.Services = c.active
		cluster.Releases = cluster.Releases.Put("1", state.Release{Spec: state.Spec{Services: c.earlier}})
		cluster.Projects = cluster.Projects.Put("staging", state.Project{Name: "staging", Spec: state.Spec{Services: map[string]state.Service{"staging.migrate": guarded}}})
		cluster.Instances = cluster.Instances.Put("run", state.Instance{ID: "run", Service: c.job, Revision: "new", Role: state.RoleJob, Phase: state.Ready})
		v := scene{jobs: jobsOf(cluster, state.Instance{Service: c.database}), sessions: []Session{
			{PID: 2, Wait: "a", ForTable: true, Blockers: []int{1}, Complete: true, owner: "run", waited: time.Minute},
			{PID: 3, Wait: "b", ForTable: true, Blockers: []int{2}, Complete: true, waited: time.Minute},
		}}
		if got := v.overdue(); len(got) != c.want {
			t.Errorf("%s: %d statements are overdue, want %d", c.name, len(got), c.want)
		}
	}
}
