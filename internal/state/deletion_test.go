package state_test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// pruned is a cluster whose service db has backups.
type pruned struct {
	*log
	t *testing.T
	// recorded is the Raft log so far.
	recorded bytes.Buffer
}

// newPruned returns a cluster of hosts a and b, in which db has five backups and retains them.
func newPruned(t *testing.T, format int) *pruned {
	p := &pruned{log: &log{Cluster: state.New(), now: epoch}, t: t}
	a, b := host("a"), host("b")
	a.Format, b.Format = format, format
	p.commit(state.CreateCluster{ID: "c1"}, a, b)
	p.release(5)
	for range 5 {
		p.backUp(0)
	}
	return p
}

func (p *pruned) commit(cmds ...state.Command) {
	p.t.Helper()
	p.now = p.now.Add(time.Second)
	proposal := state.Proposal{At: p.now, Commands: cmds, Corrections: p.Corrections}
	entry, err := state.Encode(proposal)
	if err != nil {
		p.t.Fatal(err)
	}
	p.recorded.Write(append(entry, '\n'))
	p.index++
	var errs []error
	if p.Cluster, errs = state.Apply(p.Cluster, p.index, proposal); errors.Join(errs...) != nil {
		p.t.Fatal(errs)
	}
	p.now = p.Time
}

// deploy starts a release in which db has the given x-backup key.
func (p *pruned) deploy(b *state.Backup) {
	hash := fmt.Sprint(p.Spec.Revision + 1)
	db := state.Service{Name: "db", Hash: hash, Replicas: 1, Stateful: true, Backup: b}
	p.commit(state.SetSpec{By: "root", Base: p.Spec.Revision, BackedUp: true, Spec: state.Spec{Hash: hash, Services: map[string]state.Service{"db": db}}})
}

func keepLast(n int) *state.Backup {
	return &state.Backup{Engine: "postgres", Keep: backup.Retention{Last: n}}
}

// release completes a release that retains the last n backups.
func (p *pruned) release(n int) {
	p.deploy(keepLast(n))
	p.finish()
}

func (p *pruned) finish() { p.commit(state.FinishRollout{Revision: p.Spec.Revision}) }

func (p *pruned) backUp(before uint64) {
	p.commit(state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "a", By: "root", Before: before})
	task, _ := p.Tasks.Get("db")
	p.commit(state.FinishTask{ID: task.ID, Service: "db", Record: &state.BackupRecord{Began: p.now, Rows: 9, Copies: []string{"/b", "s3://b"}}})
}

func (p *pruned) pruneNow(giveUp uint64) {
	p.commit(state.PruneNow{Service: "db", Revision: p.Spec.Revision, GiveUp: giveUp, By: "root"})
}

func (p *pruned) wait(d time.Duration) { p.now = p.now.Add(d) }

// holds counts expired backups by their hold.
type holds map[state.DeletionHold]int

// due is the hold of a backup that is removed now.
const due state.DeletionHold = ""

func (p *pruned) wants(want holds) {
	p.t.Helper()
	got := holds{}
	for _, e := range p.Expired("db", p.now) {
		got[e.Hold]++
	}
	if !maps.Equal(got, want) {
		p.t.Errorf("the expired backups have the holds %v, want %v", got, want)
	}
}

func TestShorterKeepWaitsForADay(t *testing.T) {
	p := newPruned(t, state.Format)
	old := p.Spec
	p.release(1)
	if w := p.RetentionWarnings(old, p.now); len(w) != 1 || !strings.Contains(w[0], "removes 4 of its backups after 24 hours") {
		t.Errorf("warnings %q", w)
	}
	// The wait outlasts the revision that had the longer keep, and routine retention continues.
	for range 12 {
		old = p.Spec
		p.release(1)
	}
	if w := p.RetentionWarnings(old, p.now); len(w) > 0 {
		t.Errorf("a deploy with the same keep has the warnings %q", w)
	}
	p.backUp(0)
	p.wait(23 * time.Hour)
	p.wants(holds{state.HeldByRetention: 4, due: 1})
	p.wait(time.Hour)
	p.wants(holds{due: 5})
}

func TestChangesOfKeep(t *testing.T) {
	for name, c := range map[string]struct {
		steps func(*pruned)
		want  holds
	}{
		"revert":         {func(p *pruned) { p.release(1); p.release(5); p.wait(48 * time.Hour) }, holds{}},
		"partial revert": {func(p *pruned) { p.release(1); p.release(3) }, holds{state.HeldByRetention: 2}},
		"second change":  {func(p *pruned) { p.release(3); p.wait(20 * time.Hour); p.release(1); p.wait(20 * time.Hour) }, holds{state.HeldByRetention: 4}},
		"later change":   {func(p *pruned) { p.release(3); p.wait(25 * time.Hour); p.release(1) }, holds{state.HeldByRetention: 2, due: 2}},
		"first keep":     {func(p *pruned) { p.release(0); p.backUp(0); p.release(5) }, holds{state.HeldByRetention: 1}},
		"new x-backup":   {func(p *pruned) { p.deploy(nil); p.finish(); p.release(1) }, holds{state.HeldByRetention: 4}},
		"unfinished":     {func(p *pruned) { p.deploy(keepLast(1)); p.wait(48 * time.Hour) }, holds{state.HeldByRetention: 4}},
		"prune":          {func(p *pruned) { p.deploy(keepLast(1)); p.pruneNow(0) }, holds{due: 4}},
		"after a prune":  {func(p *pruned) { p.pruneNow(0); p.release(1) }, holds{state.HeldByRetention: 4}},
		"rollback": {func(p *pruned) {
			p.release(9)
			p.backUp(0)
			p.commit(state.RollBack{Revision: 2, To: 1, By: "root"})
		}, holds{state.HeldByRetention: 1}},
		"clock set ahead": {func(p *pruned) { p.release(1); p.commit(state.CorrectTime{By: 9000 * time.Hour}) }, holds{state.HeldByClock: 4}},
		"clock set back":  {func(p *pruned) { p.backUp(0); p.commit(state.CorrectTime{By: -9000 * time.Hour}) }, holds{state.HeldByClock: 1}},
		"day after": {func(p *pruned) {
			p.backUp(0)
			p.commit(state.CorrectTime{By: -9000 * time.Hour})
			p.wait(24 * time.Hour)
		}, holds{due: 1}},
		"clock adjusted": {func(p *pruned) { p.backUp(0); p.commit(state.CorrectTime{By: time.Minute}) }, holds{due: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPruned(t, state.Format)
			c.steps(p)
			p.wants(c.want)
		})
	}
}

// Whatever the order of changes, a backup is held while a keep of the last day retains it.
func TestEveryKeepAppliesForAnotherDay(t *testing.T) {
	policies := []*state.Backup{
		keepLast(1),
		keepLast(5),
		{Engine: "postgres", Keep: backup.Retention{Daily: 7}},
		{Engine: "postgres", Keep: backup.Retention{Daily: 7}, Timezone: "Asia/Tokyo"},
		{Engine: "postgres", Keep: backup.Retention{Last: 2, Daily: 2}, Timezone: "America/Denver"},
	}
	base := newPruned(t, state.Format)
	for range 12 {
		base.wait(5 * time.Hour)
		base.backUp(0)
	}
	rapid.Check(t, func(rt *rapid.T) {
		start := *base.log
		p := &pruned{log: &start, t: t}
		lastRetained := map[string]time.Time{}
		for _, policy := range rapid.SliceOfN(rapid.SampledFrom(policies), 6, 6).Draw(rt, "policies") {
			p.deploy(policy)
			p.finish()
			p.wait(rapid.SampledFrom([]time.Duration{0, 13 * time.Hour, 25 * time.Hour}).Draw(rt, "wait"))
			expired := map[string]bool{}
			for _, e := range p.Expired("db", p.now) {
				expired[e.ID] = true
				if since := p.now.Sub(lastRetained[e.ID]); e.Hold == due && since < 24*time.Hour {
					rt.Fatalf("%s is removed %s after a keep retained it", e.ID, since)
				}
			}
			for b := range p.BackupsOf("db") {
				if !expired[b.ID] {
					lastRetained[b.ID] = p.now
				}
			}
		}
		p.wait(24 * time.Hour)
		for _, e := range p.Expired("db", p.now) {
			if e.Hold != due {
				rt.Fatalf("%s has the hold %q a day after the last change", e.ID, e.Hold)
			}
		}
	})
}

func TestPreDeployBackupLastsAsLongAsItsRevision(t *testing.T) {
	p := newPruned(t, state.Format)
	// The first attempt to deploy fails after its backup.
	p.backUp(2)
	p.backUp(2)
	for range 5 {
		p.backUp(0)
	}
	for p.Spec.Revision < 10 {
		p.wants(holds{state.HeldByRevision: 1, due: 6})
		p.release(5)
	}
	forced := &pruned{log: &log{p.Cluster, p.index, p.now}, t: t}
	forced.pruneNow(0)
	forced.wants(holds{state.HeldByRevision: 1, due: 6})
	forced.pruneNow(2)
	forced.wants(holds{due: 7})
	p.wait(4 * 24 * time.Hour)
	p.wants(holds{state.HeldByRevision: 1, due: 6})
	p.release(5)
	p.wants(holds{due: 7})
}

func TestFailedDeploysDeleteNoBackupFromBeforeTheDamage(t *testing.T) {
	p := newPruned(t, state.Format)
	for range 12 {
		good := p.Spec.Revision
		p.backUp(good + 1)
		p.deploy(keepLast(5))
		p.commit(state.RollBack{Revision: good + 1, To: good, By: "supervisord", Failed: true})
		p.finish()
	}
	p.wait(3 * 24 * time.Hour)
	p.wants(holds{state.HeldByRevision: 1, due: 6})
	if all := p.Expired("db", p.now); all[len(all)-1].Hold != state.HeldByRevision {
		t.Errorf("the backup from before the first failure has no hold: %+v", all)
	}
	forced := &pruned{log: &log{p.Cluster, p.index, p.now}, t: t}
	forced.pruneNow(p.Spec.Revision)
	forced.wants(holds{due: 7})
	// The five backups from before the first deploy have not been displaced.
	p.wait(24 * time.Hour)
	p.wants(holds{due: 7})
}

func TestLostHostAndMoveHoldBackups(t *testing.T) {
	p := newPruned(t, state.Format)
	p.backUp(0)
	p.Homes = p.Homes.Put("db", state.Home{Service: "db", Host: "b"})
	for _, name := range []string{"a", "b"} {
		p.commit(state.LoseHost{Name: name})
		p.wants(holds{state.HeldByLostHost: 1})
		if err := p.apply(state.PruneNow{Service: "db", Revision: 1})[0]; (err != nil) != (name == "b") {
			t.Errorf("a prune while %s is lost: %v", name, err)
		}
		p.wants(holds{state.HeldByLostHost: 1})
		p.commit(state.HostReturned{Name: name})
		p.wants(holds{due: 1})
	}
	p.commit(state.BeginTask{Kind: state.TaskMove, Service: "db", Host: "a", By: "root"})
	p.wants(holds{state.HeldByMove: 1})

	move, _ := p.Tasks.Get("db")
	for _, step := range []struct {
		cmd  state.Command
		want state.DeletionHold
	}{
		{state.Note{}, state.HeldByMove},
		{state.FinishTask{ID: move.ID, Service: "db", Error: "cut"}, ""},
		{state.LoseHost{Name: "b"}, state.HeldByLostHost},
	} {
		if p.commit(step.cmd); p.HoldOnCopy(move) != step.want {
			t.Errorf("after %T, the copy has the hold %q, want %q", step.cmd, p.HoldOnCopy(move), step.want)
		}
	}
}

func TestMoveOfAStorageGroupHoldsBackups(t *testing.T) {
	p := newPruned(t, state.Format)
	p.backUp(0)
	move := state.Task{ID: "app.1", Kind: state.TaskMove, Service: "app", Host: "b", Source: "a"}
	p.Tasks = p.Tasks.Put("app", move)
	p.wants(holds{due: 1})
	move.Transfer.With = []string{"db"}
	p.Tasks = p.Tasks.Put("app", move)
	p.wants(holds{state.HeldByMove: 1})
}

func TestPruneNowIsRefused(t *testing.T) {
	p := newPruned(t, state.Format)
	p.Backups = p.Backups.Put("db/small", state.BackupRecord{ID: "small", Service: "db", Drop: &state.BackupDrop{}})
	for want, cmd := range map[string]state.PruneNow{
		"no x-backup": {Service: "web", Revision: 1}, "revision 1 is active": {Service: "db"}, "a drop": {Service: "db", Revision: 1},
	} {
		if err := p.apply(cmd)[0]; !errors.Is(err, state.ErrRefused) || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", cmd, err, want)
		}
	}
}

func TestHoldsOnBaseBackups(t *testing.T) {
	const day = 24 * time.Hour
	keep := func(p *pruned, window time.Duration) {
		p.deploy(&state.Backup{Engine: "postgres", Continuous: &state.Continuous{Keep: window, BaseEvery: day}})
		p.finish()
	}
	// archive takes a base backup after some time.
	archive := func(p *pruned, after time.Duration) {
		p.wait(after)
		end := state.LSN(p.index)
		p.commit(state.RecordBase{Service: "db", Chain: "1", Base: &state.BaseBackup{ID: fmt.Sprint(end), Start: end, End: end, Ended: p.now}},
			state.RecordWAL{Service: "db", Chain: "1", Copy: state.ChainCopy{Target: "s3://b", End: end, Until: p.now.Add(time.Second)}})
	}
	for name, c := range map[string]struct {
		steps func(*pruned)
		want  holds
	}{
		"routine":          {func(p *pruned) { archive(p, day) }, holds{due: 1}},
		"shorter keep":     {func(p *pruned) { keep(p, day/2) }, holds{state.HeldByRetention: 3}},
		"a day later":      {func(p *pruned) { keep(p, day/2); p.wait(day) }, holds{due: 3}},
		"nothing archived": {func(p *pruned) { p.wait(365 * day) }, holds{}},
		"jump":             {func(p *pruned) { archive(p, 365*day) }, holds{state.HeldByClock: 4}},
		"day after a jump": {func(p *pruned) { archive(p, 365*day); archive(p, day) }, holds{due: 4}},
		"prune":            {func(p *pruned) { archive(p, 365*day); p.pruneNow(0) }, holds{due: 4}},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPruned(t, state.Format)
			keep(p, 4*day-time.Hour)
			chain := state.Chain{ID: "1", Source: state.ChainSource{SegmentSize: 1}, Copies: []state.ChainCopy{{Target: "s3://b"}}}
			p.commit(state.BeginChain{Service: "db", Host: "a", Chain: chain})
			for range 5 {
				archive(p, day)
			}
			c.steps(p)
			p.wants(c.want)
		})
	}
}

var writePruningLog = flag.Bool("write-pruning-log", false, "write testdata/v9-pruning, which must never change again")

func TestWritePruningLog(t *testing.T) {
	testenv.OnRequest(t, *writePruningLog, "-write-pruning-log")
	p := newPruned(t, 9)
	p.backUp(2)
	p.release(4)
	p.pruneNow(2)
	p.release(2)
	p.commit(state.CorrectTime{By: 2 * time.Hour})
	err := errors.Join(
		os.WriteFile("testdata/v9-pruning.log", p.recorded.Bytes(), 0o644),
		os.WriteFile("testdata/v9-pruning.state.json", []byte(indented(t, bytesOf(t, p.Cluster))+"\n"), 0o644))
	if err != nil {
		t.Fatal(err)
	}
}
