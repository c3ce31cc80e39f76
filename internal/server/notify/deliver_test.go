package notify

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// scripted is a receiver that responds as a function decides, and records the requests.
type scripted struct {
	url      string
	mu       sync.Mutex
	accepted []string
	ids      []string
	times    []time.Time
}

func newScripted(t *testing.T, respond func(n int, body string, h http.Header) int) *scripted {
	s := &scripted{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		s.mu.Lock()
		defer s.mu.Unlock()
		status := respond(len(s.times), string(body), w.Header())
		s.ids, s.times = append(s.ids, r.Header.Get("Webhook-Id")), append(s.times, time.Now())
		if status == http.StatusOK {
			s.accepted = append(s.accepted, string(body))
		}
		w.WriteHeader(status)
	}))
	t.Cleanup(server.Close)
	s.url = server.URL
	return s
}

// count returns the number of accepted requests that contain a text.
func (s *scripted) count(text string) (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, body := range s.accepted {
		if strings.Contains(body, text) {
			n++
		}
	}
	return n
}

func raiseAll(t *testing.T, c *replicated, summaries ...string) {
	t.Helper()
	var cmds []state.Command
	for _, summary := range summaries {
		cmds = append(cmds, state.RaiseAlert{Alert: state.Alert{Key: "service_down", Subject: "service " + summary, Severity: state.SeverityError, Summary: summary}})
	}
	if err := c.Propose(t.Context(), cmds...); err != nil {
		t.Fatal(err)
	}
}

func TestBurstWithFailuresIsDeliveredExactlyOnce(t *testing.T) {
	testenv.CI(t)
	for _, kind := range []state.ReceiverType{state.ReceiverPagerDuty, state.ReceiverWebhook} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			to := newScripted(t, func(n int, body string, _ http.Header) int {
				switch {
				case strings.Contains(body, "web-07"):
					return http.StatusBadRequest
				case n == 20:
					return http.StatusInternalServerError
				}
				return http.StatusOK
			})
			c := shared(t, state.Receiver{Type: kind, URL: to.url, SecretFile: secretFile(t, "routing-key")})
			var all []string
			for n := range 60 {
				all = append(all, fmt.Sprintf("web-%02d", n))
			}
			raiseAll(t, c, all...)
			s := host("a", c)
			end := leads(t, s)
			eventually(t, "the last alert is sent", func() bool { return to.count("web-59") > 0 })
			end()
			for _, name := range slices.Delete(all, 7, 8) {
				if n := to.count(name); n != 1 {
					t.Errorf("%s was sent %d times", name, n)
				}
			}
			if got := s.Receivers()[0]; got.Failed != 2 {
				t.Errorf("want one rejection and one retry: %+v", got)
			}
		})
	}
}

func TestRetryWaitsAsRequestedAndKeepsItsID(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	to := newScripted(t, func(n int, _ string, h http.Header) int {
		if n > 0 {
			return http.StatusOK
		}
		h.Set("Retry-After", "4")
		return http.StatusTooManyRequests
	})
	c := shared(t, state.Receiver{Type: state.ReceiverWebhook, URL: to.url})
	s := host("a", c)
	raiseAll(t, c, "first")
	end := leads(t, s)
	eventually(t, "the attempt fails", func() bool { return len(s.Receivers()) > 0 && s.Receivers()[0].Failed > 0 })
	raiseAll(t, c, "second")
	eventually(t, "both are sent", func() bool { return to.count("second") > 0 })
	end()
	to.mu.Lock()
	defer to.mu.Unlock()
	if waited := to.times[1].Sub(to.times[0]); waited < 4*time.Second || to.ids[0] != to.ids[1] {
		t.Errorf("retried after %s with the IDs %q", waited, to.ids)
	}
}

func TestRejectionIsReportedUntilAMessageIsAccepted(t *testing.T) {
	t.Parallel()
	to := newScripted(t, func(_ int, body string, _ http.Header) int {
		if strings.Contains(body, "poison") {
			return http.StatusBadRequest
		}
		return http.StatusOK
	})
	c := shared(t, state.Receiver{Type: state.ReceiverWebhook, URL: to.url})
	s := host("a", c)
	raiseAll(t, c, "poison")
	leads(t, s)
	eventually(t, "it is dropped", func() bool { return len(s.Receivers()) > 0 && s.Receivers()[0].Failed > 0 })
	eventually(t, "the sender is idle", func() (idle bool) { s.update("ops", func(st *standing) { idle = !st.busy }); return idle })
	if got := s.Receivers()[0]; !strings.Contains(got.Error, "400") {
		t.Errorf("the status is %+v", got)
	}
	if results, err := s.TestNotifications(context.Background(), "ops"); errors.Join(err, results["ops"]) != nil || s.Receivers()[0].Error != "" {
		t.Errorf("after a test: %v, %v, %+v", results, err, s.Receivers())
	}
}

func TestRetryAfter(t *testing.T) {
	for header, want := range map[string]time.Duration{
		"": 0, "soon": 0, "-1": 0, "NaN": 0, "1.5": 1500 * time.Millisecond, "1e30": time.Hour,
		epoch.Add(time.Minute).Format(http.TimeFormat): time.Minute, epoch.Add(-time.Minute).Format(http.TimeFormat): 0,
	} {
		r := &http.Response{StatusCode: http.StatusServiceUnavailable, Header: http.Header{"Retry-After": {header}}}
		if got := httpFailure(nil, r, epoch); got.wait != want || got.final {
			t.Errorf("%q: waits %s, want %s", header, got.wait, want)
		}
	}
}

func TestSymptomsFollowTheirCause(t *testing.T) {
	m := newMessage(state.Cluster{ID: "c1"}, "a", "ops", epoch, []state.Event{
		{Seq: 1, At: epoch, Kind: state.EventProblemRaised, Alert: &state.Alert{Key: "service_down", Subject: "service web", Summary: "web is down", Cause: "engine_down host a"}},
		{Seq: 2, At: epoch, Kind: state.EventProblemRaised, Alert: &state.Alert{Key: "engine_down", Subject: "host a", Summary: "Docker is down"}},
	})
	m.ui = "https://ops.test"
	want := "2026-01-02T12:00:00Z warning: Docker is down\n    runbook: https://ops.test/runbooks/engine_down\n    - web is down\nhttps://ops.test/#/hosts/a"
	if m.text(1000) != want || m.title() != "c1: Docker is down (+1)" {
		t.Errorf("%s\n%s", m.title(), m.text(1000))
	}
}

func TestLateSymptomNamesItsCause(t *testing.T) {
	m := newMessage(state.Cluster{ID: "c1"}, "a", "ops", epoch, []state.Event{
		{Seq: 9, At: epoch, Kind: state.EventProblemRaised, Alert: &state.Alert{Key: "service_down", Subject: "service web", Summary: "web is down", Cause: "host_lost host b"}},
	})
	if want := "2026-01-02T12:00:00Z warning: web is down\n    likely cause: host b (host_lost)"; m.text(1000) != want {
		t.Errorf("got %q, want %q", m.text(1000), want)
	}
}

func TestTheWorstEventIsTheTitle(t *testing.T) {
	event := func(kind state.EventKind, severity state.Severity, summary string) state.Event {
		return state.Event{At: epoch, Kind: kind, Severity: severity, Alert: &state.Alert{Key: "k", Subject: summary, Summary: summary, Severity: severity}}
	}
	events := []state.Event{
		event(state.EventProblemCleared, state.SeverityError, "over"),
		event(state.EventProblemRaised, state.SeverityWarning, "bad"),
		event(state.EventProblemRaised, state.SeverityError, "worse"),
	}
	for n, want := range map[int]string{2: "c1: bad (+1)", 3: "c1: worse (+2)"} {
		if got := newMessage(state.Cluster{ID: "c1"}, "a", "ops", epoch, events[:n]).title(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
