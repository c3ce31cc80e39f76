package state_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// The archive has stalled, so a later dump has the newest data.
func TestRecoverySelectsNewestDataAfterWrongClock(t *testing.T) {
	const year = 365 * 24 * time.Hour
	p := newPruned(t, state.Format)
	p.deploy(&state.Backup{Engine: "postgres", To: []string{"s3://b"}, Continuous: &state.Continuous{Keep: time.Hour, BaseEvery: time.Hour, Buffer: 1 << 30}})
	archive := func() {
		p.wait(time.Hour)
		p.commit(state.RecordWAL{Service: "db", Chain: "one", Copy: state.ChainCopy{Target: "s3://b", Start: 10, End: state.LSN(20 + p.index), Until: p.now}})
	}
	wantFirst := func(want string) {
		t.Helper()
		if all := p.RecoveryBackups("db", "a"); len(all) == 0 || all[0].ID != want {
			t.Errorf("a recovery would use %+v, want %s first", all, want)
		}
	}
	chain := state.Chain{ID: "one", Receiver: "a", Source: state.ChainSource{System: "1", Timeline: 1, SegmentSize: 10}, Copies: []state.ChainCopy{{Target: "s3://b"}}}
	p.commit(state.BeginChain{Service: "db", Host: "a", Chain: chain})
	p.commit(state.RecordBase{Service: "db", Chain: "one", Base: &state.BaseBackup{ID: "b1", Start: 14, End: 15, Ended: p.now, Copies: []string{"s3://b"}}})
	archive()
	p.wait(time.Hour)
	p.backUp(0)
	dump := state.BackupID("db", p.now.Add(-time.Second), p.index-1)
	p.commit(state.CorrectTime{By: -year})
	p.commit(state.CorrectTime{By: year})
	wantFirst(dump)

	p.commit(state.CorrectTime{By: year})
	p.backUp(0)
	p.commit(state.CorrectTime{By: -year})
	archive()
	wantFirst("db@latest")
}
