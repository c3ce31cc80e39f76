package server_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// withStoredAdvice returns a daemon whose project stg has a sentence in each kind of record.
func withStoredAdvice(t *testing.T, sentence string) daemon {
	b, _ := exampleCluster(t)
	b.AddProject("stg", state.ProjectOptions{})
	spec := apitest.ProjectSpec("stg")
	spec.Hash = "next"
	db := spec.Services["stg.db"]
	db.Hash = "next"
	spec.Services["stg.db"] = db
	b.Must(
		state.InProject{Project: "stg", Command: state.SetSpec{Spec: spec, Base: 1, By: "ci"}},
		state.InProject{Project: "stg", Command: state.PauseRollout{Revision: 2, Why: sentence}},
		state.Note{Event: state.Event{Kind: state.EventSettingNotApplied, Project: "stg", Detail: sentence, Message: sentence}},
		state.RaiseAlert{Alert: state.Alert{
			Key: "job_failed", Subject: "service stg.web", Project: "stg", Severity: state.SeverityError, Summary: sentence, Hint: sentence,
		}},
	)
	c, _ := b.Current()
	for i := range c.Of("stg.web") {
		b.Must(state.Fail{ID: i.ID, Reason: sentence})
	}
	b.SetLocal(func(l *api.Local) { l.Pending = map[string]string{"stg.web": sentence, "stg.db": sentence} })
	return newDaemon(t, b)
}

func TestResponsesSuggestCommandsWithTheirProject(t *testing.T) {
	d := withStoredAdvice(t, "to confirm, run supervisord rollback --change-storage stg.db")
	for _, path := range []string{
		"status?project=stg", "revisions?project=stg", "revisions/2?project=stg", "services?project=*", "services/stg.web",
		"instances?project=*", "decisions?project=*", "alerts?project=*", "events?project=*", "events/stream?after=0&project=*",
	} {
		body := respond(d.socket, request(t, http.MethodGet, "/v1/"+path, "", "", strings.Contains(path, "stream"))).Body.String()
		if before, _, unsafe := strings.Cut(body, "supervisord rollback"); unsafe {
			t.Errorf("%s suggests a rollback of the main project after %s", path, before[max(0, len(before)-150):])
		} else if !strings.Contains(body, "supervisord --project stg rollback --change-storage stg.db") {
			t.Errorf("%s lacks the command: %.300s", path, body)
		}
	}
	for query, want := range map[string]string{"?project=stg": "supervisord --project stg revisions", "": "supervisord revisions"} {
		if body := ask(d.socket, http.MethodGet, "/v1/revisions/99"+query, "").Body.String(); !strings.Contains(body, want) {
			t.Errorf("the error %s lacks %q", body, want)
		}
	}
}

func TestConfirmationRejectsServiceOfAnotherProject(t *testing.T) {
	for _, c := range []struct {
		path, service string
		status        int
	}{
		{"rollback", "stg.db", 409},
		{"rollback", "removed.db", 409},
		{"deploy", "stg.db", 409},
		{"deploy/dry-run", "stg.db", 409},
		{"deploy?project=other", "stg.db", 409},
		{"rollback", "unknown", 200},
		{"deploy", "new.db", 200},
		{"rollback?project=stg", "stg.db", 200},
		{"rollback?project=stg", "db", 200},
	} {
		d := withStoredAdvice(t, "it failed")
		ask(d.socket, http.MethodPost, "/v1/deploy", deployImage)
		change := `"text": "a"`
		switch c.path {
		case "rollback":
			change = `"revision": 5`
		case "rollback?project=stg":
			change = `"revision": 1`
		}
		w := ask(d.socket, http.MethodPost, "/v1/"+c.path, `{`+change+`, "confirm": {"storage": ["`+c.service+`"]}}`)
		if w.Code != c.status || (w.Code == 409 && !strings.Contains(w.Body.String(), "--change-storage "+c.service)) {
			t.Errorf("%s with %s: got %d %.200s, want %d", c.path, c.service, w.Code, w.Body, c.status)
		}
	}
}
