package compose

import (
	"errors"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// readAlerts reads x-supervisor.alerts, which sets when each kind of problem
// raises an alert:
//
//	service_down: {for: 1m}
//	host_disk: {above: 80%}
//	latency: {above: 2s, for: 5m}
//	host_cpu: false
func readAlerts(r *report, p place, v *value) map[string]state.AlertRule {
	if v == nil {
		return nil
	}
	kinds, rules := problems.Keys()
	all := map[string]state.AlertRule{}
	if v.kind == probeKind {
		readAlertRule(r, p.child("NAME"), v, problems.Rule{Unit: problems.Ratio})
		return nil
	}
	if !is(r, p, v, mapKind) {
		return nil
	}
	for _, name := range v.names {
		rule, known := rules[problems.Key(name)]
		if !known {
			var names []string
			for _, k := range kinds {
				names = append(names, string(k))
			}
			problem := "unknown kind of problem"
			want := "one of " + strings.Join(names, ", ")
			if near, ok := nearest(name, names); ok {
				problem = `unknown kind of problem, did you mean "` + near + `"?`
				want = ""
			}
			r.key(p.child(name), v.fields[name], problem, want)
			continue
		}
		all[name] = readAlertRule(r, p.child(name), v.fields[name], rule)
	}
	return all
}

func readAlertRule(r *report, p place, v *value, known problems.Rule) state.AlertRule {
	var a state.AlertRule
	const want = "false, or a mapping with for and above"
	forms{
		scalar: func(r *report, p place, v *value) {
			if a.Off = v.text == "false"; !a.Off {
				r.at(p, v, v.written(), want)
			}
		},
		mapping: rules{closed: true, known: table{
			"for": {
				doc: "how long the problem must last",
				read: func(r *report, p place, v *value) {
					d := readDuration(r, p, v)
					a.For = &d
				},
			},
			"above": {
				doc: "threshold, as a percentage or a duration",
				read: func(r *report, p place, v *value) {
					switch known.Unit {
					case problems.Ratio:
						a.Above = readPercent(r, p, v)
					case problems.Seconds:
						a.Above = readDuration(r, p, v).Seconds()
					default:
						r.key(p, v, "this kind of problem has no threshold", "only the for key")
					}
				},
			},
		}}.check,
		want: want,
	}.check(r, p, v)
	return a
}

// readNotify reads x-supervisor.notify:
//
//	heartbeat: {url_file: /etc/supervisord/heartbeat, every: 1m}
//	receivers:
//	  ops: {type: slack, url_file: /etc/supervisord/slack}
//	  night: {type: pagerduty, secret_file: /etc/supervisord/pagerduty, severity: error}
//
// Secrets are stored in files on the hosts.
func readNotify(r *report, p place, v *value) state.Notify {
	var n state.Notify
	if v == nil {
		return n
	}
	rules{closed: true, known: table{
		"heartbeat": {
			read: func(r *report, p place, v *value) {
				n.HeartbeatEvery = time.Minute
				rules{closed: true, known: table{
					"url_file": {
						read: into(&n.HeartbeatFile, readKeyFile),
						doc: "file on the hosts (mode 600) with a URL that is called " +
							"while the cluster is working, so that an external monitor can alert you when the calls stop",
					},
					"every": {read: into(&n.HeartbeatEvery, readDuration), doc: "heartbeat interval (default 1m)"},
				}}.check(r, p, v)
				if v.kind != mapKind {
					return
				}
				if n.HeartbeatFile == "" {
					r.path(p.child("url_file"), "missing", "the path of a file on the hosts that contains the URL (mode 600)")
				}
				if n.HeartbeatEvery < 10*time.Second {
					r.path(p.child("every"), "too frequent", "at least 10s")
				}
			},
		},
		"ui_url": {
			read: into(&n.UIURL, readUIURL),
			doc:  "URL of the web UI, for links in notifications (default: the leader's API address)",
		},
		"receivers": {
			read: func(r *report, p place, v *value) {
				every(func(r *report, p place, v *value) {
					if n.Receivers == nil {
						n.Receivers = map[string]state.Receiver{}
					}
					name := p[len(p)-1]
					if v.kind != probeKind && (!servicePattern.MatchString(name) || name == "heartbeat") {
						r.key(p, v, "name "+quote(name), "at most 63 letters, digits, hyphens, underscores and dots, and not heartbeat")
					}
					n.Receivers[name] = readReceiver(r, p, v)
				})(r, p, v)
			},
		},
	}}.check(r, p, v)
	return n
}

// receiverNeeds returns the required keys of each receiver type. Exactly one
// key of each group must be set.
func receiverNeeds() map[state.ReceiverType][][]string {
	address := []string{"url", "url_file"}
	return map[state.ReceiverType][][]string{
		state.ReceiverAlertmanager: {address},
		state.ReceiverWebhook:      {address},
		state.ReceiverSlack:        {{"url_file"}},
		state.ReceiverDiscord:      {{"url_file"}},
		state.ReceiverNtfy:         {address},
		state.ReceiverEmail:        {{"server"}, {"from"}, {"to"}},
		state.ReceiverPagerDuty:    {{"secret_file"}},
	}
}

func readReceiver(r *report, p place, v *value) state.Receiver {
	var n state.Receiver
	types := []string{"alertmanager", "webhook", "slack", "discord", "ntfy", "email", "pagerduty"}
	rules{closed: true, known: table{
		"type": {read: into(&n.Type, word[state.ReceiverType](types...)), doc: "receiver type. Required"},
		"url":  {read: into(&n.URL, readReceiverURL), doc: "URL to send notifications to"},
		"url_file": {
			read: into(&n.URLFile, readKeyFile),
			doc:  "file on the hosts (mode 600) with the URL, if the URL is a secret",
		},
		"token_file": {read: into(&n.TokenFile, readKeyFile), doc: "file on the hosts (mode 600) with a bearer token"},
		"secret_file": {
			read: into(&n.SecretFile, readKeyFile),
			doc: "file on the hosts (mode 600) with the webhook signing key, " +
				"PagerDuty integration key or mail server password",
		},
		"server": {read: into(&n.Server, readAddress), doc: "mail server"},
		"security": {
			read: into(&n.Security, word[string]("starttls", "tls", "none")),
			doc:  "encryption for the mail server connection (default starttls)",
		},
		"user": {read: into(&n.User, readText), doc: "mail server username (default: none)"},
		"from": {read: into(&n.From, readEmail), doc: "sender address"},
		"to": {
			read: each(func(r *report, p place, v *value) { n.To = append(n.To, readEmail(r, p, v)) }),
			doc:  "recipient addresses",
		},
		"events": {
			doc: "notifications to send (default: problems and deploys)",
			read: each(func(r *report, p place, v *value) {
				n.Events = append(n.Events, word[state.Topic]("problems", "deploys", "scaling", "backups")(r, p, v))
			}),
		},
		"severity": {
			read: into(&n.Severity, word[state.Severity]("info", "warning", "error")),
			doc:  "minimum severity to send (default info)",
		},
		"quiet_hours": {read: readQuietHours(&n.Quiet)},
	}}.check(r, p, v)
	if v.kind != mapKind || r.isBad(p.child("type")) {
		return n
	}
	if v.get("type") == nil {
		r.path(p.child("type"), "missing", alternatives(types))
		return n
	}
	checkReceiver(r, p, v, n)
	return n
}

// checkReceiver checks that a receiver's keys match its type.
func checkReceiver(r *report, p place, v *value, n state.Receiver) {
	for _, group := range receiverNeeds()[n.Type] {
		given := slices.DeleteFunc(slices.Clone(group), func(name string) bool { return v.get(name) == nil })
		if len(given) == 0 {
			hint := strings.Join(group, " or ")
			if strings.HasSuffix(hint, "_file") {
				hint += ", the path of a file on the hosts, mode 600"
			}
			r.path(p.child(group[len(group)-1]), "missing", hint)
		}
		if len(given) > 1 {
			r.path(p.child(given[1]), "cannot be combined with "+given[0], "only one of them")
		}
	}
	if events := v.get("events"); events != nil && n.Type.OnlyProblems() {
		for _, topic := range n.Events {
			if topic != state.TopicProblems {
				r.key(p.child("events"), events, string(n.Type)+" only accepts problems, which start and end", "another receiver for "+string(topic))
				return
			}
		}
	}
	if n.User != "" && n.Security == "none" {
		r.path(p.child("security"), "the password would be sent unencrypted", "starttls or tls")
	}
	if n.User != "" && n.SecretFile == "" {
		r.path(p.child("secret_file"), "missing", "the path of a password file on the hosts (mode 600)")
	}
}

// word returns a reader that accepts only the given words.
func word[T ~string](words ...string) func(*report, place, *value) T {
	return func(r *report, p place, v *value) T {
		oneOf(words...)(r, p, v)
		return T(v.text)
	}
}

// readReceiverURL rejects URLs that may contain a secret, because the file is
// copied to all hosts and is visible to every API client.
func readReceiverURL(r *report, p place, v *value) string {
	return readPlainURL(r, p, v, "a URL without a secret, such as http://alertmanager:9093; use url_file for any other URL")
}

func readUIURL(r *report, p place, v *value) string {
	return readPlainURL(r, p, v, "the URL of the web UI, such as https://ops.example.com")
}

// readPlainURL reads an HTTP or HTTPS URL without credentials, a query or a fragment.
func readPlainURL(r *report, p place, v *value, want string) string {
	str(r, p, v)
	u, err := url.Parse(v.text)
	invalid := err != nil || (u.Scheme != "https" && u.Scheme != "http") || u.Host == "" || u.User != nil || u.RawQuery != "" || u.Fragment != ""
	if !r.isBad(p) && invalid {
		r.at(p, v, v.written(), want)
	}
	return v.text
}

func readQuietHours(at **state.QuietHours) shape {
	return func(r *report, p place, v *value) {
		q := &state.QuietHours{}
		rules{closed: true, known: table{
			"from": {
				read: into(&q.From, readClock),
				doc: "start of quiet hours, " +
					"during which only errors are sent immediately and the rest is sent afterward",
			},
			"to":       {read: into(&q.To, readClock), doc: "end of quiet hours"},
			"timezone": {read: into(&q.Timezone, readTimezone), doc: "time zone of quiet hours (default UTC)"},
		}}.check(r, p, v)
		for _, name := range []string{"from", "to"} {
			if v.kind == mapKind && v.get(name) == nil {
				r.path(p.child(name), "missing", "both from and to")
			}
		}
		*at = q
	}
}

// readClock reads a time of day and returns the minutes since midnight.
func readClock(r *report, p place, v *value) int {
	const want = `a time of day such as "22:00"`
	if !isScalar(r, p, v, want) {
		return 0
	}
	t, err := time.Parse("15:04", v.text)
	if err != nil {
		r.at(p, v, v.written(), want)
	}
	return t.Hour()*60 + t.Minute()
}

// readStatusPage reads x-supervisor.status_page:
//
//	title: Acme
//	host: status.example.com
//	tls: auto
//	services: {backend: API, web: Website}
func readStatusPage(r *report, p place, v *value) *state.StatusPage {
	if v == nil {
		return nil
	}
	page := &state.StatusPage{}
	rules{closed: true, known: table{
		"title": {read: into(&page.Title, readText), doc: "title of the page (default Status)"},
		"host":  {read: into(&page.Host, readText), doc: "hostname of the status page. Required"},
		"path": {
			read: into(&page.Path, readText),
			doc:  "path of the page if the hostname belongs to a service (default: the page uses the entire hostname)",
		},
		"tls": {read: into(&page.TLS, readMode), doc: "TLS for a dedicated hostname, as in `x-ingress.tls` (default: none)"},
		"services": {
			doc: "services to show, each with its public name, such as `backend: API`. Required",
			read: every(func(r *report, p place, v *value) {
				page.Services = append(page.Services, state.PublicService{Service: p[len(p)-1], Name: readText(r, p, v)})
			}),
		},
	}}.check(r, p, v)
	if v.kind != mapKind {
		return nil
	}
	if page.Host == "" && !r.isBad(p.child("host")) {
		r.path(p.child("host"), "missing", "a dedicated hostname, or a service's hostname together with path")
	}
	if len(page.Services) == 0 && !r.isBad(p.child("services")) {
		r.path(p.child("services"), "missing", "the services to show, each with its public name")
	}
	return page
}

// checkStatusPage checks that the status page is consistent with the services.
func checkStatusPage(r *report, spec state.Spec, sites []lbconfig.Site) {
	p := place{"x-supervisor", "status_page"}
	page := spec.StatusPage
	if page == nil || r.isBad(p.child("host")) || page.Host == "" {
		return
	}
	called := map[string]bool{}
	for _, s := range page.Services {
		at := p.child("services", s.Service)
		if _, ok := spec.Services[s.Service]; !ok {
			r.path(at, "no such service: "+quote(s.Service), "")
		}
		if called[strings.ToLower(s.Name)] || s.Name == "" {
			r.path(at, quote(s.Name)+" is not a distinct name", "a unique name")
		}
		called[strings.ToLower(s.Name)] = true
	}
	owner := lbconfig.NewRouter(sites).Owner(page.Host)
	switch {
	case page.Path == "" && owner != "":
		r.path(p.child("host"), quote(page.Host)+" is already a hostname of service "+quote(owner), "another hostname, or a path for the page")
		return
	case page.Path != "" && owner == "":
		r.path(p.child("path"), "no service has the hostname "+quote(page.Host), "no path, so that the page uses the entire hostname")
		return
	case page.Path != "" && page.TLS != "":
		r.path(p.child("tls"), "has no effect together with path", "tls in x-ingress of "+owner)
	}
	site, _ := spec.StatusSite("127.0.0.1:1")
	for _, e := range lbconfig.FieldErrors(errors.Join(site.Ingress.Validate(), lbconfig.CheckParts(append(sites, site)))) {
		field := "host"
		if strings.HasPrefix(e.Field, "paths") {
			field = "path"
		}
		r.path(p.child(field), e.Problem, "")
	}
}
