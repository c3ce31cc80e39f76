package notify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/suggest"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/redact"
	"github.com/supervisord/supervisord/internal/state/wording"
)

// message is one notification to a receiver.
type message struct {
	// id is the same whenever the same events are sent to the same receiver, so
	// that the receiver can detect duplicates.
	id      string
	cluster string
	// project is the cluster's user-facing name, and host is the sending host.
	project string
	host    string
	// ui is the URL of the web UI without a trailing slash, or "".
	ui string
	at time.Time
	// events have their messages filled in.
	events []state.Event
}

func newMessage(c state.Cluster, host, receiver string, at time.Time, events []state.Event) message {
	m := message{cluster: c.ID, project: cmp.Or(c.Spec.Project, c.ID), host: host, at: at.UTC()}
	secrets := redact.Of(c)
	for _, e := range events {
		m.events = append(m.events, secrets.Notification(wording.Told(e)))
	}
	m.id = fmt.Sprintf("%s-%s-%d-%d", c.ID, receiver, events[0].Seq, events[len(events)-1].Seq)
	return m
}

// projectOf returns the name of the project that an event belongs to.
func (m message) projectOf(e state.Event) string { return cmp.Or(e.Project, m.project) }

// severity returns the highest severity of the events, ignoring cleared
// problems.
func (m message) severity() state.Severity {
	worst := state.SeverityInfo
	for _, e := range m.events {
		if e.Kind != state.EventProblemCleared && e.Severity.AtLeast(worst) {
			worst = e.Severity
		}
	}
	return worst
}

// title returns the main event's message and the number of further events.
func (m message) title() string {
	title := m.projectOf(m.main()) + ": " + clean(strings.Join(strings.Fields(m.main().Message), " "), 150)
	if more := len(m.events) - 1; more > 0 {
		title += fmt.Sprintf(" (+%d)", more)
	}
	return title
}

// explains reports whether e is a symptom of the problem that cause raises or clears.
func explains(cause, e state.Event) bool {
	return cause.Alert != nil && e.Alert != nil && cause.Kind == e.Kind && cause.Alert.Cause == "" && e.Alert.Cause == cause.Alert.ID()
}

// isSymptom reports whether the message also has the cause of an event.
func (m message) isSymptom(e state.Event) bool {
	return slices.ContainsFunc(m.events, func(cause state.Event) bool { return explains(cause, e) })
}

// main returns the first of the worst events, or its cause if the message has that.
func (m message) main() state.Event {
	worst := slices.MaxFunc(m.events, func(a, b state.Event) int { return cmp.Compare(urgency(a), urgency(b)) })
	if at := slices.IndexFunc(m.events, func(cause state.Event) bool { return explains(cause, worst) }); at >= 0 {
		return m.events[at]
	}
	return worst
}

// urgency orders events by severity. A problem that has cleared comes last.
func urgency(e state.Event) int {
	if e.Kind == state.EventProblemCleared {
		return -1
	}
	return max(0, slices.Index([]state.Severity{state.SeverityInfo, state.SeverityWarning, state.SeverityError}, e.Severity))
}

// lines returns one entry per event, including its hint and its runbook. Symptoms follow
// their cause.
func (m message) lines() (all []string) {
	const indent = "\n    "
	listed := map[uint64]bool{}
	for _, e := range m.events {
		if m.isSymptom(e) {
			continue
		}
		line := e.At.UTC().Format(time.RFC3339) + " "
		if e.Severity != state.SeverityInfo {
			line += string(e.Severity) + ": "
		}
		if e.Project != m.main().Project || e.Project != "" {
			line += "[" + m.projectOf(e) + "] "
		}
		line += clean(e.Message, 600)
		if e.Alert != nil && e.Kind == state.EventProblemRaised && e.Alert.Cause != "" {
			key, subject, _ := strings.Cut(e.Alert.Cause, " ")
			line += indent + clean("likely cause: "+subject+" ("+key+")", 300)
		}
		if e.Alert != nil && e.Kind == state.EventProblemRaised && e.Alert.Hint != "" {
			line += indent + clean(e.Alert.Hint, 300)
		}
		if book := m.runbook(e); book != "" && e.Kind == state.EventProblemRaised {
			line += indent + "runbook: " + book
		}
		all = append(all, line)
		for _, symptom := range m.events {
			if explains(e, symptom) && !listed[symptom.Seq] {
				all = append(all, indent[1:]+"- "+clean(symptom.Message, 600))
				listed[symptom.Seq] = true
			}
		}
	}
	return all
}

// text joins the lines and the link to the web UI, truncated to at most the given number
// of bytes.
func (m message) text(most int) string {
	footer := ""
	if link := m.link(m.main()); link != "" && len(link) < most/2 {
		footer = "\n" + link
	}
	most -= len(footer)
	lines := m.lines()
	text := strings.Join(lines, "\n")
	for n := len(lines) - 1; len(text) > most && n > 0; n-- {
		events := suggest.Command{Project: m.main().Project, Args: "events"}
		text = strings.Join(lines[:n], "\n") + fmt.Sprintf("\n… and %d more: %s", len(lines)-n, events)
	}
	return clean(text, most) + footer
}

// clean removes control characters from text and truncates it to at most the
// given number of bytes. Parts of the text come from program output.
func clean(content string, most int) string {
	content = text.WithoutControls(strings.ToValidUTF8(content, "?"), ' ')
	return text.Head(content, most)
}
