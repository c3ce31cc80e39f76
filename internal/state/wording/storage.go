package wording

import (
	"fmt"

	"github.com/supervisord/supervisord/internal/state"
)

func storage(e state.Event) string {
	switch e.Kind {
	case state.EventStorageRecorded:
		return fmt.Sprintf("%s is stateful: it stores %s in an anonymous volume on %s, which its next containers will get", e.Service, e.Target, e.Host)
	case state.EventStorageReplaced:
		return fmt.Sprintf("%s stops using %s with revision %d; the data stays on %s", e.Service, e.Object, e.Revision, e.Host)
	case state.EventStorageForgotten:
		return fmt.Sprintf("%s removed the record of %s, which %s used on %s", e.By, e.Object, e.Service, e.Host)
	}
	return ""
}
