package server

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

func TestDeployReportsWhatItsBackupWaitsFor(t *testing.T) {
	next := statetest.New().Spec.Revision + 1
	for want, running := range map[string]state.Command{
		"migrate-1 to finish":        state.Place{Service: "migrate", Slot: 1, Host: "c", Revision: "1"},
		"the backup of db to finish": state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "a"},
		"":                           state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "a", Before: next},
	} {
		s := statetest.New()
		s.DB.Backup = &state.Backup{Engine: "postgres", BeforeDeploy: true}
		s.Spec.Services["migrate"] = state.Service{Name: "migrate", Hash: "1", Replicas: 1, Job: &state.Job{}}
		s.Scales = s.Scales.Put("migrate", state.Scale{Service: "migrate", Desired: 1})
		c, err := s.Apply(running)
		if err != nil {
			t.Fatal(err)
		}
		waits := backupWaits(c, plan.DeployTurn{}, c.Time)
		if got := strings.TrimPrefix(strings.Join(waits, "; "), "a backup of db before a deploy must wait for "); got != want {
			t.Errorf("the waits are %q, want %q", waits, want)
		}
	}
}
