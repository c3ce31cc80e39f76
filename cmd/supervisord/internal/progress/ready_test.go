package progress

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/supervisor/api"
)

func TestAwaitReady(t *testing.T) {
	for name, tc := range map[string]struct {
		service, failure string
		running          bool
	}{
		"ready":     {service: `"desired": 1, "phases": {"ready": 1}`, running: true},
		"stopped":   {service: `"desired": 0`},
		"a job":     {service: `"desired": 1, "job": {}, "phases": {"done": 1}`},
		"unhealthy": {service: `"desired": 1, "phases": {"ready": 1}, "unhealthy": 1`, failure: "it fails its health check"},
		"no host":   {service: `"desired": 1, "pending": "no host has capacity"`, failure: "no host has capacity"},
		"exited":    {service: `"desired": 1, "exited": true, "phases": {"done": 1}`, failure: "supervisord restart db"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "application/json")
				fmt.Fprintf(w, "{%s}", tc.service)
			}))
			defer s.Close()
			client := api.NewClientWithDialer("a context", &hostList{addresses: []string{s.Listener.Addr().String()}})
			defer client.Close()
			running, err := (&Task{ReadyTimeout: time.Millisecond}).AwaitReady(t.Context(), client, "db", time.Now())
			if running != tc.running || (err == nil) != (tc.failure == "") || !strings.Contains(fmt.Sprint(err), tc.failure) {
				t.Errorf("got %t, %v; want %t, %q", running, err, tc.running, tc.failure)
			}
		})
	}
}

func TestOnlyARestartedInstanceMustStayReady(t *testing.T) {
	const ready = `{"desired": 1, "phases": {"ready": 1}, "instances": [{"serving": true, "phase_at": %q}]}`
	end := api.TaskAnswer{Restored: []string{"db"}}
	end.Task.Began = time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	for readyAt, want := range map[string]string{"2027-01-01T11:00:00Z": "<nil>", "2027-01-01T12:00:01Z": "has exited"} {
		client := clientOf(t, fmt.Sprintf(ready, readyAt), `{"desired": 1, "exited": true}`)
		if err := (&Task{JSON: true}).AwaitRestored(t.Context(), client, end); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("ready at %s: got %v, want %s", readyAt, err, want)
		}
	}
}

// clientOf returns a client of the project pr-1, whose daemon sends the responses in turn and repeats the last one.
func clientOf(t *testing.T, responses ...string) *api.Client {
	var served atomic.Int64
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Supervisord-Projects", "1")
		fmt.Fprint(w, responses[min(int(served.Add(1)), len(responses))-1])
	}))
	t.Cleanup(s.Close)
	client := api.NewClientWithDialer("a context", &hostList{addresses: []string{s.Listener.Addr().String()}})
	t.Cleanup(func() { client.Close() })
	return client.InProject("pr-1")
}

func TestRestoreWaitsForMigrations(t *testing.T) {
	for outcome, failure := range map[string]string{
		`{"job": {"state": "completed"}}`:                 "<nil>",
		`{"job": {"state": "failed", "why": "exited 1"}}`: "migrate failed: exited 1",
	} {
		err := (&Task{JSON: true}).awaitJobs(t.Context(), clientOf(t, `{"job": {}}`, outcome), []string{"migrate"})
		if !strings.Contains(fmt.Sprint(err), failure) {
			t.Errorf("%s: got %v, want %s", outcome, err, failure)
		}
	}
}
