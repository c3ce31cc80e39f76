package pool

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

// recordingCluster has a fixed time, and records proposals without applying them.
type recordingCluster struct {
	Cluster
	now      time.Time
	proposed string
}

func (r *recordingCluster) Now() time.Time { return r.now }

func (r *recordingCluster) Propose(_ context.Context, cmds ...state.Command) error {
	for _, cmd := range cmds {
		r.proposed += fmt.Sprintf("%T%+[1]v ", cmd)
	}
	return nil
}

// nextStep describes what a step proposes while a list and a probe are in progress.
func nextStep(t *testing.T) func(*scene) string {
	return func(s *scene) string {
		r := &recordingCluster{now: s.Time}
		s.Authority.Cert = "certificate"
		s.term.Manager = Manager{Cluster: r, Log: r}
		s.term.c = s.Build()
		s.term.list.running = true
		s.progress.probe.running = true
		s.term.machines = map[string]*progress{"c": &s.progress}
		if err := s.term.step(t.Context(), s.term.c); err != nil {
			t.Error(err)
		}
		return r.proposed
	}
}

func noMachine(s *scene) { s.Machine = state.Machine{} }

func revised(s *scene) { s.term.revisedAt = s.Time }

func TestPoolIsClosedOnlyIfNoMachineIsLeft(t *testing.T) {
	expect := statetest.Rules(t, statetest.With(listedMachine, noMachine), nextStep(t))
	removed := func(s *scene) { s.Spec.HostPool = nil }
	expect("removed and empty", "ClosePool", removed, notListed)
	expect("only empty", "", notListed)
	expect("an unknown machine", "", removed)
	expect("no list since the removal", "", removed, notListed, revised)
	expect("no list succeeds", "ClosePool", removed, notListed, revised, func(s *scene) { s.term.list.attempts = giveUpAfter })
}

func TestCopyOfAClusterClaimsNoOrphan(t *testing.T) {
	listedTwice := func(s *scene) { s.term.listed["c"] = s.Ago(time.Minute) }
	expect := statetest.Rules(t, statetest.With(listedMachine, noMachine, listedTwice), nextStep(t))
	expect("the original", "RecordOrphan")
	expect("a suspended pool", "", func(s *scene) { s.Pool.Copied = "a" })
	expect("unknown backups", "another copy", func(s *scene) { s.Ledgers = s.Ledgers.Put("db", state.Ledger{Found: s.Time}) })
}

func TestProviderErrorIsReportedOnlyWhenItChanges(t *testing.T) {
	expect := statetest.Rules(t, listedMachine, nextStep(t))
	failing := func(s *scene) { s.term.list = call{attempts: reportAfter, err: errors.New("timeout")} }
	reported := func(s *scene) {
		s.term.reported = "timeout"
		s.Pool.ProviderError = "timeout"
	}
	expect("no error", "")
	expect("a new error", "Error:timeout", failing)
	expect("the same error", "", failing, reported)
	expect("already cleared", "", func(s *scene) { s.term.reported = "timeout" })
	expect("resolved", "Error:}", reported)
	expect("no list with the new credentials", "", reported, revised)
}

func TestCallIsNotRepeatedWhileItRuns(t *testing.T) {
	if now := time.Now(); (call{running: true}).due(now) || !(call{}).due(now) {
		t.Error("only the call that is not running must be due")
	}
}

func TestPermanentHostWithAMachineNameIsNoOrphan(t *testing.T) {
	s := listedMachine()
	s.B.Name = "pool-" + s.Pool.Owner(s.ID) + "-00000001"
	orphan := "pool-" + s.Pool.Owner(s.ID) + "-00000002"
	s.term.c = s.Build()
	s.term.results = make(chan func())
	s.term.Cluster = &recordingCluster{now: s.Time}
	s.term.Open = func(state.Spec, string) (Provider, error) {
		return fixedList{names: []string{"c", "foreign", s.B.Name, orphan}}, nil
	}
	s.term.startList(t.Context())
	record := <-s.term.results
	record()
	if got := s.term.unknown(); !slices.Equal(got, []string{orphan}) || !s.term.isListed("c") {
		t.Errorf("listed %v, want only c and %s", s.term.listed, orphan)
	}
}

type fixedList struct {
	Provider
	names []string
}

func (l fixedList) List(context.Context) ([]string, error) { return l.names, nil }
