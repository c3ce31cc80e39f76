package agent_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

func TestInstancePausedByABackupStaysHealthy(t *testing.T) {
	onHost(t, agenttest.Options{}, agenttest.BalancerOptions{}, func(r *rig) {
		r.deploy("db", func(s *state.Service) { s.Backup = &state.Backup{Engine: state.EngineFiles} })
		i := r.ready("web", 1)
		r.state.must(t, state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: i.Host})
		if err := r.engine.PauseByHand(i.Container, true); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Minute)
		if why := r.instance(i.ID).Unhealthy; why != "" {
			t.Errorf("unhealthy during the backup: %s", why)
		}
		c, _ := r.state.Current()
		task, _ := c.Tasks.Get("db")
		r.state.must(t, state.FinishTask{ID: task.ID, Service: "db", Error: "interrupted"})
		r.until(2*time.Minute, "a pause that outlasts the backup is noticed", func() bool { return r.instance(i.ID).Unhealthy != "" })
	})
}
