package redact

import (
	"cmp"
	"maps"
	"slices"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
)

// Commands returns commands without the cluster's secrets in the text that reports a
// failure, so that the secrets reach neither the Raft log nor anything derived from it.
//
// It omits the commands whose proposers compare their text with the state, and would
// therefore repeat a changed command forever. Those proposers call Of themselves.
func Commands(c state.Cluster, cmds []state.Command) []state.Command {
	// Most commands have no such text, and need not collect the secrets.
	secrets := map[string]Secrets{}
	cmds = slices.Clone(cmds)
	for i, cmd := range cmds {
		cmds[i] = command(cmd, func(text string) string {
			if text == "" {
				return ""
			}
			project := projectOf(c, cmd)
			if _, ok := secrets[project]; !ok {
				secrets[project] = forTextOf(c, project)
			}
			return secrets[project].Truncated(text)
		})
	}
	return cmds
}

// Rejections redacts the reasons why nginx rejected sites. The keys are service names.
func Rejections(c state.Cluster, reasons map[string]string) map[string]string {
	reasons = maps.Clone(reasons)
	for service, why := range reasons {
		reasons[service] = forTextOf(c, c.ProjectOf(service)).Truncated(why)
	}
	return reasons
}

// forTextOf returns the secrets to remove from text that comes from a project.
func forTextOf(c state.Cluster, project string) Secrets {
	if project == "" {
		return Of(c)
	}
	return OfProject(c, project)
}

// projectOf returns the side project that a command's text comes from, or "".
func projectOf(c state.Cluster, cmd state.Command) string {
	switch cmd := cmd.(type) {
	case state.InProject:
		return cmd.Project
	case state.Fail:
		return c.ProjectOf(cmd.ID)
	case state.ReportHealth:
		return c.ProjectOf(cmd.ID)
	case state.ReportSlowStart:
		return c.ProjectOf(cmd.ID)
	case state.InstanceResized:
		return c.ProjectOf(cmd.ID)
	case state.FinishTask:
		return c.ProjectOf(cmd.Service)
	case state.Note:
		return cmp.Or(cmd.Event.Project, c.ProjectOf(cmd.Event.Service), c.ProjectOf(cmd.Event.Instance))
	case state.RaiseAlert:
		return cmd.Alert.Project
	case state.UpdateAlert:
		return cmd.Alert.Project
	}
	return ""
}

func command(cmd state.Command, clean func(string) string) state.Command {
	switch c := cmd.(type) {
	case state.InProject:
		c.Command = command(c.Command, clean)
		return c
	case state.Fail:
		c.Reason = clean(c.Reason)
		return c
	case state.ReportHealth:
		c.Unhealthy = clean(c.Unhealthy)
		return c
	case state.ReportSlowStart:
		c.Reason = clean(c.Reason)
		return c
	case state.InstanceResized:
		c.Problem = clean(c.Problem)
		return c
	case state.Note:
		c.Event = event(c.Event, clean)
		return c
	case state.FailCertOrder:
		c.Error = clean(c.Error)
		return c
	case state.OrderDomain:
		if c.Fail != nil {
			c.Fail = new(*c.Fail)
			c.Fail.Error = clean(c.Fail.Error)
		}
		return c
	case state.DeleteMachine:
		c.Reason = clean(c.Reason)
		return c
	case state.KeepMachine:
		c.Failure = clean(c.Failure)
		return c
	case state.ReportPool:
		c.Error = clean(c.Error)
		return c
	case state.FinishTask:
		c.Error, c.Detail = clean(c.Error), clean(c.Detail)
		if c.Record != nil {
			c.Record = new(*c.Record)
			c.Record.Missing = values(c.Record.Missing, clean)
		}
		return c
	case state.RaiseAlert:
		c.Alert = alert(c.Alert, clean)
		return c
	case state.UpdateAlert:
		c.Alert = alert(c.Alert, clean)
		return c
	case state.RecordAudit:
		c.Entries = slices.Clone(c.Entries)
		for i := range c.Entries {
			c.Entries[i].Detail = withoutURLPasswords(c.Entries[i].Detail)
		}
		return c
	}
	return cmd
}

// Notification returns an event without secrets and without container output, for
// recipients outside the cluster.
func (s Secrets) Notification(e state.Event) state.Event {
	return event(e, func(content string) string { return s.Text(text.StripQuotes(content)) })
}

func event(e state.Event, clean func(string) string) state.Event {
	e.Reason, e.Detail, e.Message, e.Missing = clean(e.Reason), clean(e.Detail), clean(e.Message), values(e.Missing, clean)
	if e.Alert != nil {
		e.Alert = new(alert(*e.Alert, clean))
	}
	return e
}

func alert(a state.Alert, clean func(string) string) state.Alert {
	a.Summary, a.Hint = clean(a.Summary), clean(a.Hint)
	return a
}

func values(m map[string]string, clean func(string) string) map[string]string {
	m = maps.Clone(m)
	for key, text := range m {
		m[key] = clean(text)
	}
	return m
}
