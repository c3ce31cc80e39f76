package wording

import (
	"fmt"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// lifecycle returns the sentence for a slow start, an exit, a kill, a failed hook or a delayed job.
func lifecycle(e state.Event) string {
	switch e.Kind {
	case state.EventInstanceSlow:
		return fmt.Sprintf("%s is still starting after %s and is left running: %s; x-deploy.ready_within sets that timeout",
			e.Instance, state.Brief(e.Duration), e.Reason)
	case state.EventProcessKilled:
		return "a process in " + e.Instance + " ran out of memory and was killed; the instance keeps running"
	case state.EventInstanceExited:
		return fmt.Sprintf("%s exited with code 0 after %s and is being replaced", e.Instance, state.Brief(e.Duration))
	case state.EventWorkInterrupted:
		return interrupted(e)
	case state.EventStatementCanceled:
		return e.Instance + ": " + e.Reason +
			"; if the tool rejects the next run, undo what the migration has committed and clear its record: " +
			"migrate force PREVIOUS_VERSION (golang-migrate), or prisma migrate resolve --rolled-back NAME"
	case state.EventHookFailed:
		return e.Instance + ": " + e.Reason + "; " + e.Detail
	case state.EventInstanceKilled:
		sentence := withReason(e.Instance+" was killed", e.Reason)
		if e.Severity == state.SeverityError {
			sentence += ". Data that it had not saved is lost"
		}
		return sentence
	}
	return e.Service + " is " + e.Reason
}

// interrupted names the work that the stop of an instance has cut off.
func interrupted(e state.Event) string {
	var lost []string
	if len(e.Names) > 0 {
		lost = append(lost, "unfinished jobs ("+strings.Join(e.Names, ", ")+")")
	}
	if e.Count > 0 {
		lost = append(lost, count(e.Count, "open connection", "open connections")+" at the end of its drain time (x-ingress.drain)")
	}
	return withReason(e.Instance+" was stopped with "+strings.Join(lost, " and "), e.Reason)
}
