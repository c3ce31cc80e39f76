package pitr

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/supervisor/internal/postgres/admin"
	"github.com/supervisord/supervisord/supervisor/internal/statetest"
	"github.com/supervisord/supervisord/supervisor/state"
)

func TestServerBehindItsArchive(t *testing.T) {
	type scene = statetest.Scene
	archived := statetest.With(statetest.New, func(s *scene) {
		s.Archive("c")
		s.Chain.Source = state.ChainSource{System: "1", Timeline: 2}
		s.Chain.Bases = []state.BaseBackup{{ID: "base"}}
		s.Chain.Copies[0].End = 200
	})
	expect := statetest.Rules(t, archived, func(s *scene) string {
		h, _ := chainAhead(s.Build(), "db", admin.Status{System: "1", Timeline: 2, Position: 100})
		return h.ID
	})
	expect("a snapshot", "chain")
	expect("a crash", "", func(s *scene) { s.Chain.Copies[0].End = 100 })
	expect("a restore to a point in time", "", func(s *scene) { s.Chain.Source.Timeline = 1 })
	expect("a new database", "", func(s *scene) { s.Chain.Source.System = "0" })
	expect("a closed chain", "", func(s *scene) { s.Chain.Closed = s.Time })
	expect("nothing to restore", "", func(s *scene) { s.Chain.Bases = nil })
	expect("another volume", "", func(s *scene) {
		s.Storage = s.Storage.Put("old", state.Storage{Service: "db", Replaced: s.Time.Add(time.Second)})
	})
}
