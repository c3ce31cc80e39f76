package server

import (
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestDataOfAFormerPrimaryIsNotUnused(t *testing.T) {
	for stage, want := range map[state.StandbyStage]string{state.StandbyAssigned: "former_primary", state.StandbyBuilt: "standby"} {
		c := state.New()
		c.Pairs = c.Pairs.Put("db", state.Pair{
			Service: "db", Primary: "a", Origin: state.PairOrigin{Source: "data"},
			Switch: state.Switch{From: "b", To: "a"}, Standby: state.Standby{Host: "b", Stage: stage},
		})
		all := api.Volumes{Volumes: []api.Volume{{Name: "data", Service: "db", Host: "a", InUse: true}, {Name: "data", Service: "db", Host: "b"}}}
		if got := (view{Cluster: c}).withCopies(all).Volumes; got[0].Role != "" || got[1].Role != want {
			t.Errorf("with a standby that is %s, the volumes are %+v", stage, got)
		}
	}
}
