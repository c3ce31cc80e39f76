package statuspage_test

import (
	"context"
	"flag"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/server/statuspage"
	"github.com/supervisord/supervisord/internal/state"
)

var update = flag.Bool("update", false, "write the golden files")

var now = time.Date(2026, 3, 30, 12, 0, 0, 0, time.UTC)

type fixed state.Cluster

func (f fixed) Current() (state.Cluster, <-chan struct{}) { return state.Cluster(f), nil }

// past is a history that started a week ago. Shop was down for an hour three
// days ago.
type past struct{ events []state.Event }

func (p past) Recorded(_ context.Context, q exchange.RecordedQuery) (exchange.Recorded, error) {
	out := exchange.Recorded{Events: p.events}
	for _, s := range q.Subjects {
		ready, wanted := make([]exchange.Figure, q.Steps), make([]exchange.Figure, q.Steps)
		for n := range ready {
			at := q.From.Add(time.Duration(n) * q.Step)
			switch age := now.Sub(at); {
			case age < 0 || age > 7*24*time.Hour:
				ready[n] = exchange.Unknown()
			case s.Name == "shop-backend" && age > 72*time.Hour && age <= 73*time.Hour:
			case age > 7*24*time.Hour-10*time.Minute: // its first start
			default:
				ready[n] = 2
			}
			wanted[n] = 2
		}
		out.Subjects = append(out.Subjects, exchange.Recording{Columns: map[exchange.Column][]exchange.Figure{exchange.ColumnReady: ready, exchange.ColumnWanted: wanted}})
	}
	return out, nil
}

// example returns a cluster with one working, one slow and one failed service.
// Everything that must stay private contains the word "secret".
func example() (state.Cluster, past) {
	c := state.New()
	c.Spec = state.Spec{
		Revision: 3, Services: map[string]state.Service{"shop-backend": {Name: "shop-backend"}, "search": {Name: "search"}, "mail": {Name: "mail"}},
		StatusPage: &state.StatusPage{Title: `Acme <script>alert(1)</script>`, Host: "status.example.com", Services: []state.PublicService{
			{Service: "shop-backend", Name: "Shop & API"}, {Service: "search", Name: "Search"}, {Service: "mail", Name: `"Mail"`},
		}},
	}
	for _, name := range []string{"shop-backend", "search", "mail"} {
		c.Scales = c.Scales.Put(name, state.Scale{Service: name, Desired: 1})
		i := state.Instance{ID: state.InstanceID(name, 1, 1), Name: name + "-1", Service: name, Slot: 1, Host: "secret-host", Address: "10.9.8.7:4000", Phase: state.Ready}
		if name == "mail" {
			i.Unhealthy = "secret reason"
		}
		c.Instances = c.Instances.Put(i.ID, i)
	}
	down := func(service string, since time.Time) state.Alert {
		return state.Alert{Key: "service_down", Subject: "service " + service, Since: since, Summary: "secret summary"}
	}
	slow := state.Alert{Key: "latency", Subject: "service search", Since: now.Add(-time.Hour), Summary: "secret"}
	over, lasts := down("shop-backend", now.Add(-73*time.Hour)), down("mail", now.Add(-10*time.Minute))
	c.Alerts = c.Alerts.Put(slow.ID(), slow).Put(lasts.ID(), lasts)
	other := down("secret-service", now.Add(-time.Hour))
	return c, past{[]state.Event{
		{Kind: state.EventProblemCleared, At: now.Add(-72 * time.Hour), Alert: &over},
		{Kind: state.EventProblemCleared, At: now, Alert: &other},
	}}
}

func get(p http.Handler, path string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	p.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return w
}

func TestStatusPageShowsServiceStatus(t *testing.T) {
	c, history := example()
	p := &statuspage.Page{Cluster: fixed(c), History: history, Now: func() time.Time { return now }, Log: slog.New(slog.DiscardHandler)}
	for path, golden := range map[string]string{"/": "page.html", "/badge/shop-api.svg": "operational.svg", "/badge/search.svg": "degraded.svg", "/badge/mail.svg": "down.svg"} {
		w := get(p, path)
		got, file := w.Body.String(), filepath.Join("testdata", golden)
		if *update {
			if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(string(want), got); w.Code != http.StatusOK || diff != "" {
			t.Errorf("%s: %d (-want +got):\n%s", path, w.Code, diff)
		}
		for _, inside := range []string{"secret", "10.9.8.7", "shop-backend", "<script"} {
			if strings.Contains(got, inside) {
				t.Errorf("%s shows %q", path, inside)
			}
		}
	}
	for _, path := range []string{"/badge/shop-backend.svg", "/badge/", "/v1/status", "/metrics"} {
		if w := get(p, path); w.Code != http.StatusNotFound {
			t.Errorf("%s: %d", path, w.Code)
		}
	}
	// The crash-looping instance has just restarted.
	again, _ := c.Instances.Get(state.InstanceID("mail", 1, 1))
	again.Unhealthy = ""
	c.Instances = c.Instances.Put(again.ID, again)
	c.Time, c.Failures = now, c.Failures.Put("mail", state.FailureStreak{Service: "mail", Count: 3, Last: now})
	if w := get(&statuspage.Page{Cluster: fixed(c)}, "/badge/mail.svg"); !strings.Contains(w.Body.String(), "down") {
		t.Errorf("a service that ends again and again is %s", w.Body)
	}
	c.Spec.StatusPage = nil
	if w := get(&statuspage.Page{Cluster: fixed(c)}, "/"); w.Code != http.StatusNotFound {
		t.Errorf("without a page in the file: %d", w.Code)
	}
}

// perfect is a history in which two instances have always been ready, and have served for
// the given fraction of each minute.
type perfect struct{ up exchange.Figure }

func (p perfect) Recorded(_ context.Context, q exchange.RecordedQuery) (out exchange.Recorded, err error) {
	all := func(f exchange.Figure) []exchange.Figure { return slices.Repeat([]exchange.Figure{f}, q.Steps) }
	for range q.Subjects {
		out.Subjects = append(out.Subjects, exchange.Recording{Columns: map[exchange.Column][]exchange.Figure{
			exchange.ColumnReady: all(2), exchange.ColumnWanted: all(2), traffic.ColumnServing: all(2 * p.up), traffic.ColumnUp: all(p.up),
		}})
	}
	return out, nil
}

func TestUptimeAgreesWithIncidents(t *testing.T) {
	for name, tc := range map[string]struct {
		up    exchange.Figure
		alert state.Alert
		want  []string
	}{
		"an outage":           {1, state.Alert{Key: "service_down"}, []string{"<small>99.99%", "for 4 minutes"}},
		"the first start":     {1, state.Alert{Key: "service_down", FirstStart: true}, []string{"<small>100.00%", "No incidents"}},
		"unhealthy instances": {.5, state.Alert{Key: "latency"}, []string{"<small>50.00%"}},
	} {
		c, _ := example()
		c.Spec.StatusPage.Services, c.Alerts = c.Spec.StatusPage.Services[:1], state.Table[state.Alert]{}
		tc.alert.Subject, tc.alert.Since = "service shop-backend", now.Add(-5*time.Minute)
		c.Events = c.Events.Put("1", state.Event{Seq: 1, Kind: state.EventProblemCleared, At: now, Alert: &tc.alert, Duration: 4 * time.Minute})
		page := get(&statuspage.Page{Cluster: fixed(c), History: perfect{tc.up}, Now: func() time.Time { return now }}, "/").Body.String()
		for _, want := range tc.want {
			if !strings.Contains(page, want) {
				t.Errorf("%s: the page lacks %q", name, want)
			}
		}
	}
}

func TestEachServiceHasItsOwnBadge(t *testing.T) {
	c, _ := example()
	c.Spec.StatusPage.Services = []state.PublicService{
		{Service: "search", Name: "Поиск"}, {Service: "mail", Name: "邮件"}, {Service: "search", Name: "C++"}, {Service: "mail", Name: "C#"}, {Service: "mail", Name: "Café"},
	}
	for slug, want := range map[string]string{"поиск": "Поиск: degraded", "邮件": "邮件: down", "c": ": degraded", "c-2": "C#: down", "café": "Café", "caf": "Café"} {
		if w := get(&statuspage.Page{Cluster: fixed(c)}, "/badge/"+url.PathEscape(slug)+".svg"); !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: %d %s", slug, w.Code, w.Body)
		}
	}
}

func TestSleepingServiceIsOperational(t *testing.T) {
	for scale, want := range map[*state.Scale]string{
		{Desired: 1, Asleep: true}:                                   "operational",
		{Desired: 1, Sleep: state.Sleep{Waking: true}}:               "operational",
		{Desired: 1, Asleep: true, Sleep: state.Sleep{Failed: true}}: "down",
	} {
		c, history := example()
		c.Instances, c.Scales = state.Table[state.Instance]{}, c.Scales.Put("shop-backend", *scale)
		p := &statuspage.Page{Cluster: fixed(c), History: history, Now: func() time.Time { return now }, Log: slog.New(slog.DiscardHandler)}
		if got := get(p, "/badge/shop-api.svg").Body.String(); !strings.Contains(got, want) {
			t.Errorf("%+v: got %s, want %s", *scale, got, want)
		}
	}
}
