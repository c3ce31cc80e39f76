package wording

import (
	"github.com/supervisord/supervisord/internal/base/suggest"
	"github.com/supervisord/supervisord/internal/state"
)

func project(e state.Event) string {
	switch {
	case e.Kind == state.EventProjectRemoved:
		return "project " + e.Project + " was removed from all hosts"
	case e.Kind == state.EventProjectRemovalBlocked:
		return withReason("host "+e.Host+" cannot finish removing project "+e.Project, e.Reason)
	case e.Kind != state.EventProjectRemoving:
		return ""
	case !e.Expires.IsZero():
		return "project " + e.Project + " has expired and is being removed with its data"
	case e.By != "":
		return "project " + e.Project + " is being removed by " + e.By
	}
	return "project " + e.Project + " is being removed"
}

// withProject names the side project in a sentence about a revision, because each project
// numbers its own revisions.
func withProject(e state.Event, sentence string) string {
	if e.Project == "" || e.Revision == 0 {
		return sentence
	}
	return "project " + e.Project + ": " + sentence
}

// withCommands renders the commands that an event suggests. A container's log stays as it is.
func withCommands(e state.Event) state.Event {
	if e.Kind == state.EventInstanceLog {
		return e
	}
	e.Message = suggest.In(e.Project, e.Message)
	e.Reason = suggest.In(e.Project, e.Reason)
	e.Detail = suggest.In(e.Project, e.Detail)
	if e.Alert != nil {
		e.Alert = new(Alert(*e.Alert))
	}
	return e
}

// Alert returns an alert as shown to users, with its project in the commands that it suggests.
func Alert(a state.Alert) state.Alert {
	a.Summary = suggest.In(a.Project, a.Summary)
	a.Hint = suggest.In(a.Project, a.Hint)
	return a
}
