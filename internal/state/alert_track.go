package state

import "time"

// Onset is the start of a problem that has not lasted long enough to be raised. It is
// replicated so that a change of leader does not restart the wait.
type Onset struct {
	// ID is the ID that the problem's alert will have.
	ID    string    `json:"id"`
	Since time.Time `json:"since"`
}

// RecordOnset stores the start of a problem. A zero Since removes the record.
type RecordOnset struct {
	ID    string    `json:"id"`
	Since time.Time `json:"since,omitzero"`
}

// UpdateAlert replaces the description of a raised alert. The alert keeps its start and
// its highest severity. If the severity rises, the alert is raised again, because more
// receivers may subscribe to it.
type UpdateAlert struct {
	Alert Alert `json:"alert"`
}

func (cmd RecordOnset) apply(ch *change) error {
	_, raised := ch.Alerts.Get(cmd.ID)
	switch {
	case cmd.ID == "":
		return refuse("an onset needs the ID of a problem")
	case cmd.Since.IsZero():
		ch.Onsets = ch.Onsets.Delete(cmd.ID)
	case raised:
		return refuse("%s is already raised", cmd.ID)
	default:
		ch.Onsets = ch.Onsets.Put(cmd.ID, Onset(cmd))
	}
	return nil
}

func (cmd UpdateAlert) apply(ch *change) error {
	now := cmd.Alert
	a, raised := ch.Alerts.Get(now.ID())
	if !raised {
		return refuse("%s of %s is not raised", now.Key, now.Subject)
	}
	a.Summary = now.Summary
	a.Hint = now.Hint
	a.Cause = now.Cause
	a.FirstStart = now.FirstStart
	if !a.Severity.AtLeast(now.Severity) {
		a.Severity = now.Severity
		a.Event = ch.LastEvent + 1
		ch.event(Event{Kind: EventProblemRaised, Severity: a.Severity, Object: a.Subject, Project: a.Project, Alert: &a})
	}
	ch.Alerts = ch.Alerts.Put(a.ID(), a)
	return nil
}
