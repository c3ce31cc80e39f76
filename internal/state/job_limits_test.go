package state_test

import (
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

func withMigration(update state.Update, limits *state.RehearsalLimits) state.SetSpec {
	s := spec("1")
	s.Services["migrate"] = state.Service{
		Name: "migrate", Hash: "m", Replicas: 1, Job: &state.Job{Attempts: 1}, Update: update, Rehearsal: limits,
	}
	return state.SetSpec{Spec: s, By: "root"}
}

func rehearseToken() state.Command {
	return state.AddAPIToken{Name: "ci", Role: state.APIRehearse, Hash: "h", TTL: time.Hour}
}

func commitMigrations(commit func(...state.Command), _ *state.Cluster) {
	commit(state.CreateCluster{ID: "c1"}, poolRegistration("a", "a"), rehearseToken())
	commit(withMigration(state.Update{LockWait: time.Second}, &state.RehearsalLimits{MaxLock: time.Second, MaxGrowth: 1, MayDrop: []string{}}))
}
