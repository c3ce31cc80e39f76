package notify

import (
	"net/url"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// testKey is the problem key of a test notification.
const testKey = "test"

// link returns the URL of the page in the web UI that an event is about, or "" if the
// address of the web UI is unknown.
func (m message) link(e state.Event) string {
	if m.ui == "" {
		return ""
	}
	page := m.ui + "/"
	subject := ""
	if e.Project != "" {
		page += "?project=" + url.QueryEscape(e.Project)
	}
	switch {
	case e.Alert != nil:
		subject = e.Alert.Subject
	case e.Service != "":
		subject = problems.AboutService.Subject(e.Service)
	}
	if name, ok := problems.AboutService.Name(subject); ok {
		return page + "#/services/" + url.PathEscape(name)
	}
	if name, ok := problems.AboutHost.Name(subject); ok {
		return page + "#/hosts/" + url.PathEscape(name)
	}
	return page
}

// runbook returns the URL of the runbook for an event's problem, or "" if there is none.
func (m message) runbook(e state.Event) string {
	if m.ui == "" || e.Alert == nil || e.Alert.Key == testKey {
		return ""
	}
	return m.ui + "/runbooks/" + url.PathEscape(e.Alert.Key)
}
