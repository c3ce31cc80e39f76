package server

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/wording"
	"github.com/supervisord/supervisord/supervisor/api"
)

// alerts builds the response to GET /v1/alerts.
func (v view) alerts() api.Alerts {
	body := api.Alerts{At: v.now, Alerts: []api.Alert{}, Silences: []state.Silence{}, Receivers: []api.Receiver{}}
	now := v.problems()
	for a := range v.Alerts.Values() {
		if !v.includes(a.Project) {
			continue
		}
		a = wording.Alert(problems.Renewed(a, now))
		body.Alerts = append(body.Alerts, api.Alert{Alert: a, Silenced: problems.Silenced(v.Cluster, v.now, a.Subject, a.Key)})
	}
	slices.SortStableFunc(body.Alerts, func(a, b api.Alert) int { return b.Since.Compare(a.Since) })
	for s := range v.Silences.Values() {
		if _, name := splitSubject(s.Subject); s.Covers(v.now) && (v.project == "" || v.shows(name) || v.hasAlert(s.Subject)) {
			body.Silences = append(body.Silences, s)
		}
	}
	if v.limited {
		return body
	}
	known := map[string]api.Receiver{}
	for _, r := range v.local.Receivers {
		known[r.Name] = r
	}
	for name, r := range v.entire.Spec.Notify.Receivers {
		if _, here := known[name]; !here {
			known[name] = api.Receiver{Name: name, Type: r.Type}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(known)) {
		body.Receivers = append(body.Receivers, known[name])
	}
	return body
}

func (s *server) silence(r *http.Request) (any, error) {
	var body api.Silence
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	const longest = 30 * 24 * time.Hour
	d := time.Duration(body.Seconds * float64(time.Second))
	switch {
	case body.By == "":
		return nil, invalid(`body: "by" is required to record who made the request`)
	case d < 0 || body.Seconds > longest.Seconds():
		return nil, invalid("a silence can last at most 30 days")
	}
	subject, err := s.view(r).subject(body.Subject)
	if err != nil {
		return nil, err
	}
	s.Log.InfoContext(r.Context(), "silence requested", "subject", subject, "for", d, "by", body.By)
	if err := s.propose(r, state.SilenceAlerts{Subject: subject, For: d, By: body.By}); err != nil {
		return nil, err
	}
	return s.view(r).alerts(), nil
}

// splitSubject splits a subject such as "backups of db" before its last word.
func splitSubject(subject string) (kind, name string) {
	at := strings.LastIndex(subject, " ") + 1
	return subject[:at], subject[at:]
}

// hasAlert reports whether the view's project has an alert about a subject other than a host.
func (v view) hasAlert(subject string) bool {
	for a := range v.Alerts.Values() {
		if a.Subject == subject && a.Project == v.project {
			return !problems.AboutHost.Is(subject)
		}
	}
	return false
}

// subject resolves an operator's input, which may be a subject, the name in a
// subject, or a kind of problem.
func (v view) subject(text string) (string, error) {
	// A silence in a side project must not cover a host or a kind of problem, which all projects share.
	if kind, name := splitSubject(text); !v.hasAlert(text) {
		text = kind + v.qualify(name)
	}
	v = v.unfiltered()
	known := map[string]bool{}
	for name := range v.Services() {
		known[problems.AboutService.Subject(name)] = true
	}
	for name := range v.Hosts.All() {
		known[problems.AboutHost.Subject(name)] = true
	}
	for name := range v.Spec.Notify.Receivers {
		known[problems.AboutReceiver.Subject(name)] = true
	}
	for _, name := range v.backedUp() {
		known[problems.AboutBackups.Subject(name)] = true
	}
	for a := range v.Alerts.Values() {
		known[a.Subject], known[a.Key] = true, true
	}
	for s := range v.Silences.Values() {
		known[s.Subject] = true
	}
	kinds, _ := problems.Keys()
	if known[text] || slices.Contains(kinds, problems.Key(text)) {
		return text, nil
	}
	var meant []string
	for _, subject := range slices.Sorted(maps.Keys(known)) {
		if _, name, _ := strings.Cut(subject, " "); name == text && text != "" {
			meant = append(meant, subject)
		}
	}
	// Prefer a service over its backups.
	if len(meant) == 1 || (slices.Contains(meant, problems.AboutService.Subject(text)) && !slices.Contains(meant, problems.AboutHost.Subject(text))) {
		return meant[len(meant)-1], nil
	}
	if len(meant) > 1 {
		return "", invalid("%q is ambiguous: it can mean %s; specify one in quotes", text, strings.Join(meant, " or "))
	}
	return "", &api.Error{
		Status: http.StatusNotFound, Message: fmt.Sprintf("no service, host or kind of problem is named %q", text),
		Hint: "specify a service, a host, or a subject listed by supervisord alerts",
	}
}

func (s *server) testNotifications(r *http.Request) (any, error) {
	var body api.NotifyTest
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	c, _ := s.backend.Current()
	if len(c.Spec.Notify.Receivers) == 0 {
		return nil, &api.Error{Status: http.StatusNotFound, Message: "no receivers are configured", Hint: "add receivers to x-supervisor.notify in the compose file"}
	}
	results, err := s.backend.TestNotifications(r.Context(), body.Receiver)
	if err != nil {
		return nil, &api.Error{Status: http.StatusNotFound, Message: err.Error(), Hint: "configured receivers: " + strings.Join(slices.Sorted(maps.Keys(c.Spec.Notify.Receivers)), ", ")}
	}
	answer := api.NotifyResults{Host: s.backend.Local().Host}
	for _, name := range slices.Sorted(maps.Keys(results)) {
		result := api.NotifyResult{Receiver: name}
		if results[name] != nil {
			result.Error = results[name].Error()
		}
		answer.Results = append(answer.Results, result)
	}
	return answer, nil
}
