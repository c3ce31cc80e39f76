package wording

import (
	"fmt"

	"github.com/supervisord/supervisord/internal/state"
)

func standby(e state.Event) string {
	switch e.Kind {
	case state.EventStandbyReady:
		return fmt.Sprintf("the standby of %s on %s is synchronous and can take over", e.Service, e.Host)
	case state.EventStandbyLeft:
		return withReason(fmt.Sprintf("commits of %s no longer wait for the standby on %s, so it cannot take over automatically", e.Service, e.Host), e.Reason)
	case state.EventStandbyDropped:
		return withReason(fmt.Sprintf("the standby of %s on %s was given up", e.Service, e.Host), e.Reason)
	case state.EventDataKept:
		return fmt.Sprintf("the earlier data of %s on %s was moved to volume %s to make room for a standby; remove the volume when you no longer need it", e.Service, e.Host, e.Object)
	case state.EventFailover:
		sentence := withReason(fmt.Sprintf("%s is promoting the standby of %s on %s", e.By, e.Service, e.Host), e.Reason)
		if e.Detail != "" {
			sentence += "; it may lack the last commits on " + e.From
		}
		return sentence
	case state.EventPrimarySwitched:
		return fmt.Sprintf("the primary of %s is %s on %s instead of %s; the change took %s", e.Service, e.Instance, e.Host, e.From, state.Brief(e.Duration))
	case state.EventSwitchFailed:
		return withReason(fmt.Sprintf("the primary of %s was not switched to %s", e.Service, e.Host), e.Reason)
	}
	return ""
}
