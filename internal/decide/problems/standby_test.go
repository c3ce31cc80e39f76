package problems_test

import (
	"slices"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

func TestSummaryOfAFailingStandbyHasTheError(t *testing.T) {
	const building = "db has no standby that can take over: it is being built on b"
	for cause, want := range map[string]string{"": building, "no space left": building + "; last error: no space left"} {
		v := healthy()
		db := v.Cluster.Spec.Services["db"]
		db.Database = &state.Database{Engine: "postgres", Standby: true}
		v.Cluster.Spec.Services["db"] = db
		pair := state.Pair{Service: "db", Primary: "a", Standby: state.Standby{Host: "b", Stage: state.StandbyOffered}, Error: cause}
		v.Cluster.Pairs = v.Cluster.Pairs.Put("db", pair)
		all := problems.Find(v)
		if !slices.ContainsFunc(all, func(p problems.Problem) bool { return p.Key == problems.StandbyNotReady && p.Summary == want }) {
			t.Errorf("got %+v, want %q", all, want)
		}
	}
}
