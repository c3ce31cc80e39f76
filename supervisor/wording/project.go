package wording

import "github.com/supervisord/supervisord/supervisor/state"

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
