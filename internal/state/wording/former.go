package wording

import "github.com/supervisord/supervisord/internal/state"

// formerKind returns the name that a kind of event had before it was renamed, or ""
// if it never was.
func formerKind(k state.EventKind) state.EventKind {
	switch k {
	case state.EventInstanceUnhealthy:
		return "instance_sick"
	case state.EventInstanceHealthy:
		return "instance_well"
	case state.EventInstanceResized:
		return "instance_relimited"
	case state.EventAdoptionPending, state.EventForeignGone, state.EventForeignIgnored, state.EventContainerAdopted,
		state.EventAdoptionFinishing, state.EventAdoptionFinished, state.EventContainerReturning, state.EventContainerReturned:
		return "takeover"
	}
	return ""
}
