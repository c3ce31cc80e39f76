package wording

import (
	"fmt"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

func maintenance(e state.Event) string {
	switch e.Kind {
	case state.EventMaintenanceStarted:
		sentence := fmt.Sprintf("%s started the maintenance of %s", e.By, strings.Join(e.Names, ", "))
		if e.Detail != "" {
			sentence += "; down during a reboot: " + e.Detail
		}
		return sentence
	case state.EventHostRebooting:
		return "host " + e.Host + " is rebooting"
	case state.EventHostMaintained:
		return "host " + e.Host + " serves again after its maintenance"
	case state.EventMaintenanceFinished:
		return "the maintenance of " + strings.Join(e.Names, ", ") + " is finished"
	case state.EventMaintenanceStopped:
		if e.Reason == "" {
			return fmt.Sprintf("%s canceled the maintenance at host %s", e.By, e.Host)
		}
		return fmt.Sprintf("the maintenance failed at host %s: %s", e.Host, e.Reason)
	}
	return ""
}
