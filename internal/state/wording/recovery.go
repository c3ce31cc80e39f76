package wording

import (
	"fmt"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// superseded describes the old data that a lost host has returned with.
func superseded(e state.Event) string {
	missing := fmt.Sprintf("any rows written there after backup %s (%s ago) are missing from %s on %s", e.Object, state.Brief(e.Duration), e.Service, e.Target)
	if e.Empty {
		missing = fmt.Sprintf("%s started on %s without that data", e.Service, e.Target)
	}
	return fmt.Sprintf("host %s is back with the old data of %s in %s: %s; the old data is kept but not used, so copy what you need before you remove it",
		e.Host, e.Service, strings.Join(e.Names, ", "), missing)
}

// backedUp returns the clause that counts the content of a new backup. The event's detail is
// the engine, unless that is a database engine.
func backedUp(e state.Event) string {
	switch {
	case state.IsFilesEngine(e.Detail):
		return ", " + count(int(e.Rows), "file", "files")
	case e.Detail == state.EngineCommand:
		return ""
	}
	return ", " + count(int(e.Rows), "row", "rows")
}
