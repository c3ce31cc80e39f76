package problems_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

func TestRewindOffersBothHistories(t *testing.T) {
	type scene = statetest.Scene
	expect := statetest.Rules(t, statetest.New, func(s *scene) string {
		for _, p := range problems.Find(problems.View{Now: s.Time, Cluster: s.Build()}) {
			if p.Key == problems.DataRewound {
				return p.Hint
			}
		}
		return ""
	})
	held := func(s *scene) { s.DBScale.Rewind = state.Rewind{Host: "a", Held: true} }
	archived := func(s *scene) { s.Archive("c") }
	expect("no rewind", "")
	expect("a standby", "which lacks up to 1s of writes, run supervisord data switch db --force; to continue with the older data", held)
	expect("older data of unknown age", "which lacks all writes since it was copied, run supervisord data accept db", held)
	expect("older data", "which lacks up to 41s of writes, run supervisord data accept db", held, func(s *scene) {
		s.DBScale.Rewind.Since, s.DBScale.Rewind.DataTime = s.Time, s.Ago(40*time.Second)
	})
	expect("an archive", "backup restore db --at latest", held, archived)
	expect("a single host", "--at 2026-01-02T02:59:59Z", held, archived, func(s *scene) {
		s.Ledgers = s.Ledgers.Put("db", state.Ledger{Service: "db", Unknown: []state.UnknownFile{{Chain: "chain", At: s.Time}}})
	})
	expect("only backups", "backup list db", archived, func(s *scene) { s.DBScale.Rewind.Host = "a" })
}
