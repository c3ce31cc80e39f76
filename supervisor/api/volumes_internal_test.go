package api

import (
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

func TestDataOfAFormerPrimaryIsNotUnused(t *testing.T) {
	for stage, want := range map[state.StandbyStage]string{state.StandbyAssigned: "former_primary", state.StandbyBuilt: "standby"} {
		c := state.New()
		c.Pairs = c.Pairs.Put("db", state.Pair{
			Service: "db", Primary: "a", Origin: state.PairOrigin{Source: "data"},
			Switch: state.Switch{From: "b", To: "a"}, Standby: state.Standby{Host: "b", Stage: stage},
		})
		all := Volumes{Volumes: []Volume{{Name: "data", Service: "db", Host: "a", InUse: true}, {Name: "data", Service: "db", Host: "b"}}}
		if got := all.withCopies(view{Cluster: c}).Volumes; got[0].Role != "" || got[1].Role != want {
			t.Errorf("with a standby that is %s, the volumes are %+v", stage, got)
		}
	}
}
