package wording

import (
	"fmt"

	"github.com/supervisord/supervisord/internal/state"
)

func sleep(e state.Event) string {
	switch e.Kind {
	case state.EventServiceAsleep:
		return fmt.Sprintf("%s is asleep after %s", e.Service, e.Reason)
	case state.EventServiceWoken:
		return fmt.Sprintf("%s was woken by %s", e.Service, e.Reason)
	case state.EventProjectAsleep:
		return fmt.Sprintf("project %s is asleep after %s", e.Project, e.Reason)
	case state.EventProjectWoken:
		return fmt.Sprintf("project %s was woken by %s", e.Project, e.Reason)
	}
	return ""
}
