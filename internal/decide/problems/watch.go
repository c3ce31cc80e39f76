package problems

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

const (
	// clearAfter is how long a problem must be absent before its alert is cleared.
	// A problem that returns immediately is the same problem, and a new leader
	// needs time to receive all hosts' reports.
	clearAfter = 10 * time.Second
	// slowClear replaces clearAfter for an alert that was already cleared once within
	// flapWindow before it was raised, and for a metric that a new leader has not
	// measured yet.
	slowClear  = time.Minute
	flapWindow = 15 * time.Minute
	// recordAfter is how long a problem must last before its start is replicated.
	recordAfter = 10 * time.Second
	// updateEvery limits how often the description of an alert is replicated. Many
	// descriptions contain a number that changes every second.
	updateEvery = 30 * time.Second
)

// Watch tracks problems over time to determine when to raise and clear their
// alerts.
type Watch struct {
	seen map[string]sighting
	// updated maps an alert's ID to when its description was last replicated.
	updated map[string]time.Time
	// corrections is the count of cluster time corrections that the sightings
	// belong to.
	corrections int
}

// sighting is the period during which a problem has been observed.
type sighting struct {
	from, last time.Time
	// inherited is set if only an earlier leader has observed the problem.
	inherited bool
}

// Changes holds the alerts that Look found to raise and to clear.
type Changes struct {
	Raised, Cleared []state.Alert

	commands []state.Command
}

// Commands returns the commands that raise and clear the alerts, update the raised ones,
// and record when the other problems started.
func (c Changes) Commands() []state.Command { return c.commands }

// Look evaluates the next view. Raised alerts and the start times of other problems are
// read from the state, so a new leader's Watch continues to track them.
func (w *Watch) Look(v View) Changes {
	v.Cluster = v.Cluster.Main()
	if w.seen == nil || w.corrections != v.Cluster.Corrections {
		w.seen = map[string]sighting{}
		w.updated = map[string]time.Time{}
		w.corrections = v.Cluster.Corrections
	}
	var c Changes
	for _, p := range conditions(v) {
		rule := RuleOf(v.Cluster.Spec, p.Key)
		// A link to a service that is down adds nothing to the alert for its cause.
		if p.Severity == state.SeverityInfo || rule.Off || (p.Key == LinkDown && p.Cause != "") {
			continue
		}
		s, known := w.seen[p.ID()]
		if known && !s.inherited && s.last.Equal(v.Now) {
			continue // a more severe one has the same ID
		}
		if !known {
			s.from = start(v, p, rule)
		}
		w.seen[p.ID()] = sighting{from: s.from, last: v.Now}
		w.track(&c, v, p, max(rule.For, p.minDuration))
	}
	w.inherit(v)
	w.expire(&c, v)
	return c
}

// start returns when a problem started that this Watch has not observed before.
func start(v View, p Problem, rule Rule) time.Time {
	if since, ok := recordedSince(v.Cluster, p.ID()); ok {
		return since
	}
	if !rule.Measured && !p.Since.IsZero() && p.Since.Before(v.Now) {
		return p.Since
	}
	return v.Now
}

// track raises a current problem if it has lasted for hold, or updates its record.
func (w *Watch) track(c *Changes, v View, p Problem, hold time.Duration) {
	id := p.ID()
	a := state.Alert{Key: string(p.Key), Subject: p.Subject, Severity: p.Severity, Summary: p.Summary, Hint: p.Hint, Since: w.seen[id].from}
	a.Cause, a.FirstStart = p.Cause, p.firstStart
	a.Project, a.Muted = p.Project, v.isPreview(p.Project)
	old, raised := v.Cluster.Alerts.Get(id)
	_, recorded := v.Cluster.Onsets.Get(id)
	switch age := v.Now.Sub(a.Since); {
	case !raised && age >= hold:
		c.Raised, c.commands = append(c.Raised, a), append(c.commands, state.RaiseAlert{Alert: a})
		w.updated[id] = v.Now
	case !raised && !recorded && age >= recordAfter:
		c.commands = append(c.commands, state.RecordOnset{ID: id, Since: a.Since})
	case raised && (!old.Severity.AtLeast(a.Severity) || (described(old) != described(a) && v.Now.Sub(w.updated[id]) >= updateEvery)):
		c.commands = append(c.commands, state.UpdateAlert{Alert: a})
		w.updated[id] = v.Now
	}
}

// described returns the description of an alert without its other fields.
func described(a state.Alert) state.Alert {
	return state.Alert{Summary: a.Summary, Hint: a.Hint, Cause: a.Cause, FirstStart: a.FirstStart}
}

// inherit starts to track the problems that an earlier leader recorded.
func (w *Watch) inherit(v View) {
	add := func(id string, since time.Time) {
		if _, known := w.seen[id]; !known {
			w.seen[id] = sighting{from: since, last: v.Now, inherited: true}
		}
	}
	for id, a := range v.Cluster.Alerts.All() {
		add(id, a.Since)
	}
	for id, o := range v.Cluster.Onsets.All() {
		add(id, o.Since)
	}
}

// expire clears the alerts and drops the records of problems that are gone.
func (w *Watch) expire(c *Changes, v View) {
	for _, id := range slices.Sorted(maps.Keys(w.seen)) {
		if !w.gone(v, id) {
			continue
		}
		if a, raised := v.Cluster.Alerts.Get(id); raised {
			cmd := state.ClearAlert{Key: a.Key, Subject: a.Subject}
			cmd.Ended = w.seen[id].last
			c.Cleared, c.commands = append(c.Cleared, a), append(c.commands, cmd)
		} else if _, recorded := v.Cluster.Onsets.Get(id); recorded {
			c.commands = append(c.commands, state.RecordOnset{ID: id})
		}
		delete(w.seen, id)
		delete(w.updated, id)
	}
}

// gone reports whether a problem has been absent for long enough to count as resolved.
func (w *Watch) gone(v View, id string) bool {
	s := w.seen[id]
	absent := v.Now.Sub(s.last)
	if absent < clearAfter {
		return false
	}
	key, subject, _ := strings.Cut(id, " ")
	// A service that keeps crashing is ready for a moment after each start.
	if name, ok := AboutService.Name(subject); ok && (Key(key) == ServiceDown || Key(key) == ServiceIncomplete) {
		if f, failing := state.Failing(v.Cluster, name, v.Now); failing && f.Count >= crashes && v.wanted(name) && v.recovered(name, f.Last) {
			return false
		}
	}
	if absent >= slowClear {
		return true
	}
	a, raised := v.Cluster.Alerts.Get(id)
	// A database's next sample can reach a new leader later than clearAfter.
	measured := RuleOf(v.Cluster.Spec, Key(key)).Measured || Key(key) == CollationChanged
	_, sampled := v.currentRates(a)
	awaitsSample := s.inherited && measured && !sampled
	slow := awaitsSample || (raised && v.flapped(a))
	return !slow
}

// flapped reports whether an alert had been cleared shortly before it was raised.
func (v View) flapped(a state.Alert) bool {
	cleared := v.since(state.EventProblemCleared, func(e state.Event) bool { return e.Alert != nil && e.Alert.ID() == a.ID() })
	return !cleared.IsZero() && a.Raised.Sub(cleared) < flapWindow
}

// Renewed returns an alert updated with its problem's current summary and hint.
// The cause can change while a problem lasts, which triggers no new
// notification.
func Renewed(a state.Alert, now []Problem) state.Alert {
	for _, p := range now {
		if string(p.Key) == a.Key && p.Subject == a.Subject {
			a.Summary = p.Summary
			a.Hint = p.Hint
			a.Cause = p.Cause
			break // the first is the most severe
		}
	}
	return a
}

// Silenced returns the end of the silence that covers a subject or a kind of
// problem at the given time, or the zero time if there is none.
func Silenced(c state.Cluster, at time.Time, names ...string) (until time.Time) {
	for s := range c.Silences.Values() {
		includes := func(name string) bool { return name == s.Subject || isDatabaseOf(name, s.Subject) }
		if s.Covers(at) && slices.ContainsFunc(names, includes) && s.Until.After(until) {
			until = s.Until
		}
	}
	return until
}

// isDatabaseOf reports whether a subject such as "database db-1" is an instance of a
// subject such as "service db".
func isDatabaseOf(database, service string) bool {
	name, isService := AboutService.Name(service)
	slot, isInstance := strings.CutPrefix(database, AboutDatabase.Subject(name)+"-")
	return isService && isInstance && slot != "" && strings.Trim(slot, "0123456789") == ""
}
