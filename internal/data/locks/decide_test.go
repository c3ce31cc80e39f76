package locks

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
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
		{
			"after a rollback", "migrate", "db", map[string]state.Service{"migrate": {Hash: "old"}},
			map[string]state.Service{"migrate": guarded}, 1,
		},
		{"shared network namespace", "migrate", "db", map[string]state.Service{"migrate": guarded, "proxy": sidecar}, nil, 0},
		{"side project", "staging.migrate", "staging.db", nil, nil, 1},
		{"database of another project", "staging.migrate", "db", nil, nil, 0},
	} {
		cluster := state.New()
		cluster.Spec.Services = c.active
		cluster.Releases = cluster.Releases.Put("1", state.Release{Spec: state.Spec{Services: c.earlier}})
		cluster.Projects = cluster.Projects.Put("staging", state.Project{
			Name: "staging", Spec: state.Spec{Services: map[string]state.Service{"staging.migrate": guarded}},
		})
		cluster.Instances = cluster.Instances.Put("run", state.Instance{
			ID: "run", Service: c.job, Revision: "new", Role: state.RoleJob, Phase: state.Ready,
		})
		v := scene{jobs: jobsOf(cluster, state.Instance{Service: c.database}), sessions: []Session{
			{PID: 2, Wait: "a", ForTable: true, Blockers: []int{1}, Complete: true, owner: "run", waited: time.Minute},
			{PID: 3, Wait: "b", ForTable: true, Blockers: []int{2}, Complete: true, waited: time.Minute},
		}}
		if got := v.overdue(); len(got) != c.want {
			t.Errorf("%s: %d statements are overdue, want %d", c.name, len(got), c.want)
		}
	}
}

// blockedJob returns a scene in which a project's job waits for the instance backend-1 of the main project.
func blockedJob(project string) scene {
	cluster := state.New()
	cluster.Projects = cluster.Projects.Put("staging", state.Project{Name: "staging"})
	cluster.Instances = cluster.Instances.Put("blocker", state.Instance{ID: "blocker", Name: "backend-1", Service: "backend"})
	run := job{ID: "run", Service: state.Qualify(project, "migrate")}
	return scene{cluster: cluster, database: state.Qualify(project, "db"), jobs: []job{run}, sessions: []Session{
		{PID: 1, owner: "blocker"},
		{PID: 2, Wait: "a", ForTable: true, Blockers: []int{1}, owner: "run", tableName: "patients"},
	}}
}

// Notifications and callers without a token get messages without the quoted parts.
func TestTableNamesAreQuoted(t *testing.T) {
	v := blockedJob("")
	for _, forTable := range []bool{true, false} {
		v.sessions[1].ForTable = forTable
		for _, content := range []string{v.report(v.queues()[0]).Summary, v.cancellation(v.sessions[1]).Reason} {
			if !strings.Contains(content, "patients") || strings.Contains(text.StripQuotes(content), "patients") {
				t.Errorf("%q must name the table only in quotation marks", content)
			}
		}
	}
}

func TestSideProjectLearnsNoNameOfAnotherProject(t *testing.T) {
	for project, want := range map[string]string{"": "backend-1", "staging": "an instance of another project"} {
		v := blockedJob(project)
		if got := v.report(v.queues()[0]).Blocker; got != want {
			t.Errorf("in project %q, the blocker is %q, want %q", project, got, want)
		}
	}
}

func TestConcurrentlyAfterAQuotedName(t *testing.T) {
	for statement, want := range map[string]bool{
		`ALTER TABLE t DETACH PARTITION "p"CONCURRENTLY`: true, `ALTER TABLE t DROP "concurrently"`: false,
	} {
		if got := (Session{Statement: statement, Complete: true}).concurrent(); got != want {
			t.Errorf("%s: got %v", statement, got)
		}
	}
}
