package state_test

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

// pairLog is a cluster of three hosts with a database, and the entries that it has applied.
type pairLog struct {
	*testing.T
	log
	entries bytes.Buffer
}

func pairSpec(base uint64, standby bool, volume string) state.SetSpec {
	hash := volume + map[bool]string{true: "+"}[standby]
	return state.SetSpec{Base: base, Confirm: &state.Confirmation{Storage: []string{"db"}}, Spec: state.Spec{Hash: hash, Services: map[string]state.Service{"db": {
		Name: "db", Hash: hash, Replicas: 1, Stateful: true, Database: &state.Database{Engine: "postgres", Standby: standby},
		Container: state.Container{Mounts: []state.Mount{{Type: "volume", Source: volume, Target: "/data"}}},
	}}}}
}

func (l *pairLog) commit(cmd state.Command) {
	l.Helper()
	if err := errors.Join(l.apply(cmd)...); err != nil {
		l.Fatal(err)
	}
	entry, err := state.Encode(state.Proposal{At: l.now, Commands: []state.Command{cmd}})
	if err != nil {
		l.Fatal(err)
	}
	l.entries.Write(append(entry, '\n'))
}

func (l *pairLog) rejects(cmd state.Command, want string) {
	l.Helper()
	if err := errors.Join(l.apply(cmd)...); !errors.Is(err, state.ErrRefused) || !strings.Contains(err.Error(), want) {
		l.Fatalf("%+v: got %v, want a refusal with %q", cmd, err, want)
	}
}

func (l *pairLog) pair() state.Pair {
	p, _ := l.Pairs.Get("db")
	return p
}

func (l *pairLog) primary() state.Instance {
	i, _ := l.PrimaryOf("db")
	return i
}

func (l *pairLog) standby() state.Instance {
	i, _ := l.StandbyOf("db")
	return i
}

func (l *pairLog) step(step state.PairStep) state.AdvancePair {
	cmd := state.AdvancePair{Service: "db", Version: l.pair().Version, Step: step, Instance: l.primary().ID}
	switch step {
	case state.StepOffer:
		cmd.Origin = state.PairOrigin{System: "1", User: "postgres", Directory: "/data/pg", Source: "db"}
	case state.StepReport:
		cmd.Streaming = true
	case state.StepStop, state.StepHandOver:
		cmd.Position = 100
	case state.StepPromoted:
		cmd.Instance = l.standby().ID
	}
	return cmd
}

func (l *pairLog) steps(steps ...state.PairStep) {
	l.Helper()
	for _, step := range steps {
		l.commit(l.step(step))
	}
}

// synchronize brings an assigned standby to state.SyncOn.
func (l *pairLog) synchronize() {
	l.Helper()
	l.steps(state.StepOffer, state.StepBuilt)
	l.commit(state.PlaceStandby{Service: "db", Slot: 3 - l.primary().Slot, Revision: "db+"})
	l.commit(state.Observe{ID: l.standby().ID, Phase: state.Ready, Container: "standby"})
	l.steps(state.StepReport, state.StepJoin, state.StepSynced)
}

// newPair returns a primary on a with a synchronous standby on b.
func newPair(t *testing.T) *pairLog {
	l := &pairLog{T: t, Cluster: state.New(), now: epoch}
	l.commit(state.CreateCluster{ID: "c1"})
	for _, name := range []string{"a", "b", "c"} {
		l.commit(state.RegisterHost{Name: name, Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: 8})
	}
	l.commit(pairSpec(0, true, "db"))
	l.commit(state.Place{Service: "db", Slot: 1, Host: "a", Revision: "db+"})
	l.commit(state.Observe{ID: l.primary().ID, Phase: state.Ready, Container: "primary"})
	l.commit(state.AssignStandby{Service: "db", Host: "b"})
	l.synchronize()
	return l
}

func TestSwitchAndFailover(t *testing.T) {
	l := newPair(t)
	l.commit(state.SwitchPrimary{Service: "db", By: "an operator"})
	l.steps(state.StepStop)
	l.commit(state.Gone{ID: l.primary().ID})
	l.steps(state.StepHandOver, state.StepPromoted)
	if p := l.pair(); l.primary().Host != "b" || p.Standby.Host != "a" || p.Standby.Checkpoint != 100 {
		t.Fatalf("after the switch: %+v, %+v", l.primary(), p)
	}
	l.synchronize()
	l.commit(state.LoseHost{Name: "b"})
	l.steps(state.StepFailOver, state.StepPromoted)
	if home := l.HomeOf(l.Spec.Services["db"]); home != "a" || l.primary().Host != "a" || l.Instances.Len() != 1 || l.pair().Standby.Host != "" {
		t.Fatalf("after the failover, the data is on %s: %+v", home, l.pair())
	}
	if *writeOldLog {
		err := errors.Join(os.WriteFile("testdata/v8-standby.log", l.entries.Bytes(), 0o644),
			os.WriteFile("testdata/v8-standby.state.json", []byte(indented(t, bytesOf(t, l.Cluster))+"\n"), 0o644))
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestReleaseAndFailoverExcludeEachOther(t *testing.T) {
	for _, order := range [][2]state.PairStep{{state.StepLeave, state.StepFailOver}, {state.StepFailOver, state.StepLeave}} {
		l := newPair(t)
		l.commit(state.LoseHost{Name: "a"})
		first, second := l.step(order[0]), l.step(order[1])
		l.commit(first)
		l.rejects(second, "has changed")
		l.rejects(l.step(order[1]), "cannot take the step")
	}
}

func TestNoPrimaryStartsDuringASwitch(t *testing.T) {
	l := newPair(t)
	l.commit(state.SwitchPrimary{Service: "db"})
	l.steps(state.StepStop)
	l.rejects(l.step(state.StepHandOver), "cannot take the step")
	l.commit(state.Gone{ID: l.primary().ID})
	place := state.Place{Service: "db", Slot: 1, Host: "a", Revision: "db+"}
	l.rejects(place, "being switched")
	l.commit(state.LoseHost{Name: "b"})
	l.commit(place)
}

func TestOnlyAnOperatorPromotesAStandbyThatMayBeBehind(t *testing.T) {
	l := newPair(t)
	l.steps(state.StepLeave)
	l.commit(state.LoseHost{Name: "a"})
	l.rejects(state.SwitchPrimary{Service: "db"}, "--force")
	l.rejects(state.BeginTask{Kind: state.TaskRecover, Service: "db", Host: "c", Empty: true}, "data switch db")
	l.rejects(state.AssignStandby{Service: "db", Version: l.pair().Version, Host: "c"}, "not ready")
	lineage := l.pair().Lineage
	l.commit(state.SwitchPrimary{Service: "db", Force: true})
	if p := l.pair(); p.Primary != "b" || p.Lineage == lineage {
		t.Errorf("after --force: %+v", p)
	}
}

func TestCancelingAFailedPromotion(t *testing.T) {
	again := state.PlaceStandby{Service: "db", Slot: 2, Revision: "db+"}
	for name, fail := range map[string]func(*pairLog){
		"no data": func(l *pairLog) {
			for !l.pair().Broken() {
				l.commit(state.Fail{ID: l.standby().ID, Reason: "its volume is empty"})
				l.commit(state.Gone{ID: l.standby().ID})
				l.commit(again)
			}
		},
		"another database": func(l *pairLog) {
			report := l.step(state.StepError)
			report.Reason = state.OtherDatabase
			l.commit(report)
		},
	} {
		t.Run(name, func(t *testing.T) {
			l, cancel := newPair(t), state.SwitchPrimary{Service: "db", Cancel: true}
			l.rejects(cancel, "no standby of db is being promoted")
			l.commit(state.LoseHost{Name: "a"})
			l.steps(state.StepFailOver)
			l.commit(state.HostReturned{Name: "a"})
			l.rejects(cancel, "has not failed")
			fail(l)
			l.rejects(state.SwitchPrimary{Service: "db", Force: true}, "--cancel")
			l.rejects(state.SwitchPrimary{Service: "db", Force: true, Cancel: true}, "both forced and canceled")
			lineage := l.pair().Lineage
			l.commit(cancel)

			// Neither server may serve until the standby's container is gone.
			place := state.Place{Service: "db", Slot: 1, Host: "a", Revision: "db+"}
			l.rejects(place, "being switched")
			l.rejects(again, "being canceled")
			l.rejects(l.step(state.StepPromoted), "cannot take the step")
			l.commit(state.Gone{ID: l.standby().ID})
			if p := l.pair(); l.HomeOf(l.Spec.Services["db"]) != "a" || p.Primary != "a" || p.Standby.Host != "" || p.Lineage == lineage {
				t.Fatalf("after the cancellation: %+v", p)
			}
			l.commit(place)
		})
	}
}

func TestRemovingHostsDuringAPromotion(t *testing.T) {
	for removed, want := range map[string]string{"a": "b", "b": "a"} {
		l := newPair(t)
		l.commit(state.LoseHost{Name: "a"})
		l.steps(state.StepFailOver)
		report := l.step(state.StepError)
		report.Reason = state.OtherDatabase
		l.commit(report)
		l.commit(state.SwitchPrimary{Service: "db", Cancel: true})
		l.rejects(state.RemoveHost{Name: removed, Force: true}, "--abandon-data")
		l.commit(state.RemoveHost{Name: removed, Force: true, AbandonData: true})
		if standby, exists := l.StandbyOf("db"); exists {
			l.commit(state.Gone{ID: standby.ID})
		}
		if home := l.HomeOf(l.Spec.Services["db"]); home != want || l.pair().Primary != want || l.pair().Switch.Phase != "" {
			t.Errorf("without %s, the data is on %q: %+v", removed, home, l.pair())
		}
	}
}

func TestAbandoningThePrimaryPromotesTheStandby(t *testing.T) {
	l := newPair(t)
	l.commit(state.LoseHost{Name: "a"})
	l.commit(state.RemoveHost{Name: "a", AbandonData: true})
	if home := l.HomeOf(l.Spec.Services["db"]); home != "b" || l.pair().Switch.Phase != state.SwitchPromoting {
		t.Errorf("the data is on %q: %+v", home, l.pair())
	}
}

// Nothing may leave a primary waiting for a standby that is gone, or let a standby take over
// with data that the primary no longer has.
func TestChangesThatEndSynchronousReplication(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*pairLog)
		dropped bool
	}{
		"the key is removed":     {func(l *pairLog) { l.commit(pairSpec(1, false, "db")) }, true},
		"the service is removed": {func(l *pairLog) { l.commit(state.SetSpec{Base: 1, Spec: state.Spec{Hash: "none"}}) }, true},
		"the storage changes":    {func(l *pairLog) { l.commit(pairSpec(1, true, "other")) }, true},
		"its host is removed":    {func(l *pairLog) { l.commit(state.RemoveHost{Name: "b", Force: true}) }, true},
		"the primary stops":      {func(l *pairLog) { l.commit(state.Drain{ID: l.primary().ID}) }, false},
		"the data moves": {func(l *pairLog) {
			l.rejects(state.BeginTask{Kind: state.TaskMove, Service: "db", Host: "b"}, "data switch db")
			l.commit(state.BeginTask{Kind: state.TaskMove, Service: "db", Host: "c"})
			task, _ := l.Tasks.Get("db")
			l.commit(state.VacateService{Service: "db", Task: task.ID})
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			l := newPair(t)
			c.change(l)
			if p := l.pair(); p.Service == "" || p.Sync != state.SyncOff || (p.Standby.Host == "") != c.dropped || (l.standby().ID == "") != c.dropped {
				t.Errorf("%+v, %+v", p, l.standby())
			}
		})
	}
}

func TestAFailingStandbyDoesNotDelayThePrimary(t *testing.T) {
	l := newPair(t)
	l.commit(state.Fail{ID: l.standby().ID, Reason: "it exited"})
	if l.Failures.Len() != 0 || l.pair().Failures != 1 || l.Working("db") != 1 {
		t.Errorf("%d failure streaks: %+v", l.Failures.Len(), l.pair())
	}
}

// Only a new container can give up the service's names, or get them back.
func TestTheStandbyKeyReplacesTheInstance(t *testing.T) {
	with, without := pairSpec(0, true, "db").Spec.Services["db"], pairSpec(0, false, "db").Spec.Services["db"]
	if state.OnlyLimits(with, without) || state.OnlyLimits(without, with) {
		t.Error("the instance would be changed in place")
	}
}

func TestStandbyOutlivesAFailedMove(t *testing.T) {
	l := newPair(t)
	l.commit(state.BeginTask{Kind: state.TaskMove, Service: "db", Host: "c"})
	task, _ := l.Tasks.Get("db")
	l.commit(state.VacateService{Service: "db", Task: task.ID})
	l.commit(state.LoseHost{Name: "a"})
	l.rejects(state.SwitchPrimary{Service: "db", Force: true}, "is in progress")
	l.commit(state.FinishTask{ID: task.ID, Service: "db", Error: "host a is lost"})
	l.commit(state.SwitchPrimary{Service: "db", Force: true})
	if p := l.pair(); p.Primary != "b" {
		t.Errorf("after --force: %+v", p)
	}
}

func TestOnlyFiveHostsVote(t *testing.T) {
	l := newPair(t)
	for _, name := range []string{"d", "e", "f", "g"} {
		l.commit(state.RegisterHost{Name: name, Format: 8})
	}
	l.commit(state.LoseHost{Name: "d"})
	withOne := l.SurvivesHostLoss()
	l.commit(state.LoseHost{Name: "e"})
	if !withOne || l.SurvivesHostLoss() {
		t.Errorf("with one lost host: %v, with two: %v", withOne, l.SurvivesHostLoss())
	}
}
