package notify

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

func TestOnlyPermanentProjectsNotify(t *testing.T) {
	for expire, want := range map[time.Duration]int{0: 1, time.Hour: 0} {
		c := notifying(t, state.Receiver{Type: state.ReceiverWebhook})
		expect := func(what string) {
			t.Helper()
			if got := c.told(time.Minute); min(len(got), 1) != want {
				t.Errorf("with --expire %s, the %s sent %q", expire, what, got)
			}
		}
		deploy := state.SetSpec{Spec: state.Spec{Project: "side", Hash: "1"}, Options: state.ProjectOptions{Expire: &expire}}
		c.commit(state.RegisterHost{Name: "a", Format: state.Format}, state.InProject{Project: "side", Command: deploy})
		expect("deploy")
		a := state.Alert{Key: "down", Subject: "service side.web", Severity: state.SeverityError, Project: "side", Muted: expire > 0}
		c.commit(state.RaiseAlert{Alert: a})
		expect("alert")
		c.commit(state.RemoveProject{Project: "side"})
		c.commit(state.ConfirmRemoval{Project: "side", Host: "a", Index: c.Index}, state.ClearAlert{Key: a.Key, Subject: a.Subject})
		expect("resolution after the removal")
	}
}

func TestMessageNamesEachProject(t *testing.T) {
	m := message{project: "acme", ui: "https://ui.test", events: []state.Event{
		{Project: "staging", Service: "staging.web", Message: "revision 3 failed"}, {Message: "revision 3 is healthy"},
	}}
	got := m.title() + "\n" + m.text(1000)
	for _, want := range []string{"staging: revision 3 failed", "[acme] revision 3 is healthy", "/?project=staging#/services/staging.web"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
}

func TestMessageSuggestsCommandsWithTheirProject(t *testing.T) {
	const stored = "to confirm, run supervisord rollback --change-storage stg.db"
	alert := &state.Alert{Project: "stg", Summary: stored, Hint: stored}
	m := newMessage(state.New(), "a", "slack", time.Time{}, []state.Event{
		{Kind: state.EventReleasePaused, Project: "stg", Revision: 2, Reason: stored},
		{Kind: state.EventProblemRaised, Project: "stg", Alert: alert},
		{Kind: state.EventReleasePaused, Revision: 7, Reason: "run supervisord deploy --resume"},
	})
	text := m.text(4000)
	if strings.Count(text, "supervisord --project stg rollback") != 3 || !strings.Contains(text, "supervisord deploy --resume") {
		t.Errorf("a command has the wrong project:\n%s", text)
	}
	if alert.Hint != stored {
		t.Errorf("the state's alert was changed to %+v", alert)
	}
}
