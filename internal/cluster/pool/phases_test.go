package pool

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

// scene is what a leader knows about machine c.
type scene struct {
	*statetest.Scene
	term     term
	progress progress
}

func listedMachine() *scene {
	s := &scene{Scene: statetest.New()}
	s.Pooled("c")
	s.term.listed = map[string]time.Time{"c": s.Time}
	s.term.listedAt = s.Ago(time.Second)
	return s
}

// nextCommand describes the machine's next command. No call to the provider may be due.
func nextCommand(t *testing.T) func(*scene) string {
	return func(s *scene) string {
		s.term.c = s.Build()
		s.term.now = s.Time
		s.term.machines = map[string]*progress{"c": &s.progress}
		if cmd := s.term.advance(t.Context(), s.Machine); cmd != nil {
			return fmt.Sprintf("%T%+[1]v", cmd)
		}
		return ""
	}
}

func notListed(s *scene) { s.term.listed = nil }

func creating(s *scene) { s.progress.create.running = true }

func TestHostIsDeletedOnlyOnCurrentEvidence(t *testing.T) {
	expect := statetest.Rules(t, listedMachine, nextCommand(t))
	lost := func(s *scene) { s.C.Lost = s.Ago(2 * time.Second) }
	ahead := func(s *scene) { s.progress.ahead = true }
	copied := func(s *scene) { s.Ledgers = s.Ledgers.Put("db", state.Ledger{Found: s.Time}) }
	drained := func(s *scene) {
		s.Machine.Phase = state.MachineDraining
		s.Web1 = state.Instance{}
	}
	handedOver := func(s *scene) { s.progress = progress{handOver: call{attempts: 1}, drainAt: s.Machine.PhaseAt} }
	expect("lost and gone", "DeleteMachine", lost, notListed)
	expect("lost after the last list", "", notListed, func(s *scene) { s.C.Lost = s.Time })
	expect("lost to another copy of the cluster", "", lost, notListed, copied)
	expect("diverged", "DeleteMachine", ahead)
	expect("following another copy of the cluster", "", ahead, copied)
	expect("drained", "DeleteMachine", drained, handedOver)
	expect("not drained", "", handedOver)
	expect("the credentials may have changed", "", drained, handedOver, func(s *scene) { s.term.revisedAt = s.Time })
	expect("the handover is being repeated", "", drained, handedOver, func(s *scene) {
		s.progress.handOver = call{running: true, err: errors.New("timeout")}
	})
}

func TestMachineIsGivenUpOnlyIfItWillNotJoin(t *testing.T) {
	ordered := func(s *scene) {
		s.Machine = state.Machine{Name: "c", Phase: state.MachineRequested, Requested: s.Time, Ordered: s.Time, JoinBy: s.Time.Add(time.Hour)}
	}
	expect := statetest.Rules(t, statetest.With(listedMachine, ordered), nextCommand(t))
	unordered := func(s *scene) { s.Machine.Ordered = time.Time{} }
	failed := func(s *scene) { s.progress.create = call{attempts: 1, ended: s.Time, err: errors.New("timeout")} }
	unusable := func(s *scene) { s.progress.create.err = ErrUnusable }
	listsFail := func(attempts int, after time.Duration) func(*scene) {
		return func(s *scene) {
			notListed(s)
			s.term.listedAt = time.Time{}
			s.term.list = call{attempts: attempts, ended: s.Time.Add(after), err: errors.New("no list")}
		}
	}
	expect("listed", "ConfirmMachine")
	expect("listed during its creation", "", creating)
	expect("listed before its creation failed", "", failed)
	expect("a slow creation", "", notListed, creating, func(s *scene) { s.progress.create.attempts = 1 })
	expect("created, but unusable", "ConfirmMachine", notListed, failed, unusable)
	expect("confirmed, but unusable", "DeleteMachine", failed, unusable, func(s *scene) { s.Machine.Created = s.Time })
	expect("never ordered", "not ordered", notListed, unordered, func(s *scene) { s.Machine.Requested = s.Ago(time.Hour) })
	expect("one list fails before the order", "", unordered, listsFail(1, 0))
	expect("lists fail after the order", "", creating, listsFail(giveUpAfter, 0))
	expect("lists fail after a failed creation", "DeleteMachine", failed, listsFail(giveUpAfter, time.Second))
	expect("one list fails after it", "", failed, listsFail(1, time.Second))
	expect("lists failed before it", "", failed, listsFail(giveUpAfter, -time.Second))
}

func TestMachineIsForgottenOnlyOnceItIsGone(t *testing.T) {
	deleted := func(s *scene) {
		s.Machine.Phase = state.MachineDeleting
		s.progress.delete = call{attempts: giveUpAfter, ended: s.Ago(2 * time.Second)}
	}
	expect := statetest.Rules(t, statetest.With(listedMachine, deleted), nextCommand(t))
	young := func(s *scene) { s.Machine.Created = s.Time }
	expect("gone", "ForgetMachine", notListed)
	expect("still listed", "")
	expect("still being created", "", notListed, creating)
	expect("the deletion has failed", "", notListed, func(s *scene) { s.progress.delete.err = errors.New("timeout") })
	expect("it may yet appear", "", notListed, young)
	expect("no list would show it", "ForgetMachine", notListed, young, func(s *scene) { s.term.list.attempts = giveUpAfter })
}

func TestDeletionThatKeepsFailingIsReported(t *testing.T) {
	expect := statetest.Rules(t, listedMachine, func(s *scene) string {
		s.Machine.Phase = state.MachineDeleting
		return fmt.Sprint(nextCommand(t)(s), s.term.problem)
	})
	tried := func(attempts int, err error) func(*scene) {
		return func(s *scene) { s.progress.delete = call{attempts: attempts, ended: s.Time, err: err} }
	}
	expect("one failure", "<nil>", tried(1, errors.New("locked")))
	expect("repeated failures", "locked", tried(reportAfter, errors.New("locked")))
	expect("the deletions have no effect", "still lists", tried(giveUpAfter, nil))
	expect("the last one has worked", "<nil>", tried(giveUpAfter, nil), notListed)
}
