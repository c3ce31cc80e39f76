package wording

import (
	"fmt"

	"github.com/supervisord/supervisord/supervisor/state"
)

// lifecycle returns the sentence for a slow start, a kill or a delayed job.
func lifecycle(e state.Event) string {
	switch e.Kind {
	case state.EventInstanceSlow:
		return fmt.Sprintf("%s is still starting after %s and is left running because it is stateful: %s", e.Instance, state.Brief(e.Duration), e.Reason)
	case state.EventProcessKilled:
		return "a process in " + e.Instance + " ran out of memory and was killed; the instance keeps running"
	case state.EventInstanceKilled:
		sentence := withReason(e.Instance+" was killed", e.Reason)
		if e.Severity == state.SeverityError {
			sentence += ". Data that it had not saved is lost"
		}
		return sentence
	}
	return e.Service + " is " + e.Reason
}
