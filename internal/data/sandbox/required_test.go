package sandbox

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/decide/rehearsal"
)

func TestColumnsThatBreakOldInserts(t *testing.T) {
	t.Parallel()
	c := dbtest.StartContainer(t, "256m", "postgres", "-c", "fsync=off")
	catalogAfter := func(sql string) rehearsal.Catalog {
		var s rehearsal.Schema
		out := c.Must(sql+catalogSQL, "psql", "-qAt", "-v", "ON_ERROR_STOP=1", "-U", "postgres", "shop")
		if err := json.Unmarshal([]byte(out), &s); err != nil {
			t.Fatal(err)
		}
		return rehearsal.Catalog{s}
	}
	base := catalogAfter("CREATE TABLE notes (id int PRIMARY KEY, body text, title text NOT NULL);")
	// The first two statements are Django's AddField with a default.
	after := catalogAfter(`ALTER TABLE notes ADD stars int DEFAULT 0 NOT NULL; ALTER TABLE notes ALTER stars DROP DEFAULT;
ALTER TABLE notes ALTER body SET NOT NULL, ADD optional int, ADD preset int NOT NULL DEFAULT 0, ADD n int GENERATED ALWAYS AS IDENTITY;
ALTER TABLE notes RENAME title TO subject; CREATE TABLE tags (name text NOT NULL);`)
	seen := rehearsal.Observation{Locks: rehearsal.NewLocks(base), Base: base, Before: base, After: after}
	for _, tc := range []struct {
		private bool
		mayDrop []string
		added   string
		result  rehearsal.Result
	}{
		{false, nil, "stars true false", rehearsal.Passed},
		{true, []string{"notes.title"}, " true false", rehearsal.Failed},
		{false, []string{"notes.title", "notes.stars"}, "stars true true", rehearsal.Passed},
	} {
		var run rehearsal.Run
		run.Limits.MayDrop = tc.mayDrop
		j := rehearsal.Order{Private: tc.private}.Judge(run, seen, nil)
		if fmt.Sprint(j.Required) != "[{shop notes body false false} {shop notes "+tc.added+"}]" || j.Result != tc.result {
			t.Errorf("%+v: %s with %+v", tc, j.Result, j.Required)
		}
	}
}
