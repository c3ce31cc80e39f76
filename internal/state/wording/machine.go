package wording

import (
	"fmt"

	"github.com/supervisord/supervisord/internal/state"
)

func machine(e state.Event) string {
	subject := "machine " + e.Host
	switch e.Kind {
	case state.EventMachineRequested:
		return withReason(subject+" was requested", e.Reason)
	case state.EventMachineCreated:
		return subject + " was created"
	case state.EventMachineJoined:
		return fmt.Sprintf("%s joined %s after it was ordered", subject, state.Brief(e.Duration))
	case state.EventMachineDraining:
		return withReason(subject+" is being drained", e.Reason)
	case state.EventMachineResumed:
		return withReason(subject+" accepts instances again", e.Reason)
	case state.EventMachineChecked:
		return withReason(subject+" passed the "+e.Object+" check", e.Detail)
	case state.EventMachineKept:
		return fmt.Sprintf("%s is kept for inspection, and billed, for %s", subject, state.Brief(e.Duration))
	case state.EventMachineFailed:
		sentence := withReason(subject+" failed", e.Reason)
		if e.RetryIn > 0 {
			sentence += "; the pool adds no machine for " + state.Brief(e.RetryIn)
		}
		return sentence
	case state.EventMachineDeleting:
		return withReason(subject+" is being deleted", e.Reason)
	case state.EventMachineDeleted:
		if e.Duration == 0 {
			return withReason(subject+" is gone", e.Reason)
		}
		return withReason(fmt.Sprintf("%s is gone after %s of billed time", subject, state.Brief(e.Duration)), e.Reason)
	}
	return ""
}
