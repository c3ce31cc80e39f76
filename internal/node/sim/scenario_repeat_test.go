package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// This file repeats and cancels the commands that replace or move data, in every scenario that has one.
//
//   - repeat-destroys-nothing: data is restored no more often than an operator has meant it to be.

// orderModel counts an operator's destructive commands.
type orderModel struct {
	// commands excludes repetitions. intended and restored count restores.
	commands, intended, restored int
}

// longestRepeat is the longest time after which an operator repeats a command.
const longestRepeat = 2 * time.Minute

func (d *dataModel) intendRestores(n int) {
	defer d.lock()()
	d.orders.intended += n
}

// maybeRepeat calls repeat at a random moment after half of the commands, unless the operator has moved on by then.
func (d *dataModel) maybeRepeat(repeat func()) {
	unlock := d.lock()
	d.orders.commands++
	command, began := d.orders.commands, time.Now()
	unlock()
	if !d.w.scenario.repeats && !d.w.dice.Chance("repeat", 0.5) {
		return
	}
	limit := longestRepeat
	if d.w.dice.Chance("repeat/soon", 0.5) {
		limit /= 10
	}
	d.w.afterward(d.w.dice.Between("repeat/after", 0, limit), func() {
		unlock := d.lock()
		isLast := command == d.orders.commands
		unlock()
		d.w.locked(func() { isLast = isLast && d.w.of(d.w.latest).deployed.Before(began) })
		// A restore is wanted again if its storage has gone missing since.
		isMissing := slices.ContainsFunc(slices.Collect(d.w.state().Storage.Values()), func(s state.Storage) bool { return s.Missing != "" })
		if isLast && !isMissing {
			d.w.tracef("the operator repeats the last command")
			repeat()
		}
	})
}

// countRestore checks the invariant when a task ends. The caller must hold the model's lock.
func (d *dataModel) countRestore(before state.Cluster, cmd state.FinishTask) {
	t, _ := before.Tasks.Get(cmd.Service)
	if cmd.Error != "" || t.Kind != state.TaskRestore || t.To != "" || (t.By != operator && !isReleaseRestore(before, t)) {
		return
	}
	if d.orders.restored++; d.orders.restored > d.orders.intended {
		d.fail("repeat-destroys-nothing", "%s has restored %s again", t.ID, t.Backup)
	}
}

// cancel mirrors the command. The operator does not repeat what was canceled.
func (d *dataModel) cancel(st step) {
	unlock := d.lock()
	d.orders.commands++
	unlock()
	k, err := plan.ChooseCancellation(d.w.state(), st.service, operator)
	if err != nil {
		d.w.tracef("cancel: %v", err)
		return
	}
	d.w.command(k.Command)
}

func canceledRestore(action string) scenario {
	return disturbedRestore(action, step{action: "cancel", service: "db", during: string(state.TaskRestore), after: time.Second})
}

// repeatScenarios returns the directed scenarios in which every destructive command is repeated.
func repeatScenarios() map[string]scenario {
	all := map[string]scenario{"canceled restore": canceledRestore("restore")}
	election := step{action: "kill-leader", after: time.Second, lasts: 10 * time.Second}
	for name, sc := range map[string]scenario{
		"restore":                            disturbedRestore("restore"),
		"restore and an election":            disturbedRestore("restore", election),
		"rollback with data":                 disturbedRestore("rollback-with-data"),
		"rollback with data and an election": disturbedRestore("rollback-with-data", election),
	} {
		sc.repeats = true
		all["repeated "+name] = sc
		// Another seed gives the repetition another delay.
		sc.large, sc.seed = false, 2
		all["repeated quick "+name] = sc
	}
	return all
}

func TestSimCancel(t *testing.T) {
	move := withLargeData(inTurn(3, migratedProject(), step{action: "move", service: "db", after: time.Minute},
		step{action: "cancel", service: "db", during: string(state.TaskMove), after: time.Second}))
	for name, sc := range map[string]scenario{"restore": canceledRestore("restore"), "rollback": canceledRestore("rollback-with-data"), "move": move} {
		t.Run(name, func(t *testing.T) {
			inParallel(t)
			o := playFixed(t, sc)
			if !o.reached["cancel_task"] && !o.reached["cancel_rollback"] {
				t.Error("nothing was canceled")
			}
			for _, kind := range []state.EventKind{state.EventRestored, state.EventRolledBack, state.EventDataMoved} {
				if o.reached[eventReached(kind)] {
					t.Errorf("the event %s follows the cancellation", kind)
				}
			}
		})
	}
}
