package wording

import (
	"fmt"

	"github.com/supervisord/supervisord/internal/state"
)

func continuous(e state.Event) string {
	switch e.Kind {
	case state.EventChainClosed:
		return fmt.Sprintf("the WAL archive of %s was interrupted: %s", e.Service, e.Reason)
	case state.EventWALGap:
		return fmt.Sprintf("the archived WAL of %s from %s is missing or damaged", e.Service, e.Detail)
	case state.EventBaseBackup:
		return fmt.Sprintf("base backup %s of %s is done: %d bytes", e.Object, e.Service, e.Bytes)
	}
	return ""
}
