package server_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// say appends lines to the log of the backend instance in a slot.
func say(b *apitest.Backend, slot int, lines ...string) {
	c, _ := b.Current()
	for i := range c.Of("backend") {
		for _, line := range lines {
			if i.Slot == slot {
				b.Say(i.ID, line)
			}
		}
	}
}

func TestLogFilters(t *testing.T) {
	b := apitest.Example()
	say(b, 2, "2026-03-01T12:00:30Z \x1b[31mERROR\x1b[0m no table", "2026-03-01T12:00:31Z   at query", `2026-03-01T12:00:32Z {"level":"info"}`)
	h := handler(b)
	for query, want := range map[string]string{
		"grep=5[0-9]{2}$&instance=backend-1,backend-3": "backend-1 | GET /x 500\nbackend-3 | GET /x 500\n",
		"level=error": "backend-2 | \x1b[31mERROR\x1b[0m no table\nbackend-2 |   at query\n",
		"since=2026-03-01T12:00:11Z&until=2026-03-01T12:00:20Z": "backend-2 | GET / 200\nbackend-3 | GET / 200\nbackend-1 | GET /x 500\n",
		"grep=listening&limit=2":                                "backend-2 | listening\nbackend-3 | listening\n",
		"format=json&level=info&limit=2": `{"at":"2026-03-01T12:00:31Z","source":"backend-2","text":"  at query"}
{"at":"2026-03-01T12:00:32Z","source":"backend-2","level":"info","text":"{\"level\":\"info\"}"}
{"caught_up":true,"omitted":1}
`,
	} {
		if w := ask(h, http.MethodGet, "/v1/logs/backend?"+query, ""); w.Code != http.StatusOK || w.Body.String() != want {
			t.Errorf("%s: %d\n%s\nwant\n%s", query, w.Code, w.Body, want)
		}
	}
	for query, want := range map[string]string{
		"grep=(":                                 "missing closing )",
		"level=loud":                             "expected debug, info",
		"format=xml":                             "expected text or json",
		"limit=0":                                "at least 1",
		"limit=5001":                             "at most 5000",
		"until=2026-03-01T12:00:20Z&follow=true": "cannot be combined",
		"since=2026-03-02T00:00:00Z&until=2026-03-01T00:00:00Z": "is after until",
	} {
		if w := ask(h, http.MethodGet, "/v1/logs/backend?"+query, ""); w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: %d %s", query, w.Code, w.Body)
		}
	}
}

func TestFollowedLogsStartInOrderAndRepeatNothing(t *testing.T) {
	b := apitest.Example()
	say(b, 3, "2026-03-01T12:00:22Z same time")
	h := handler(b)
	want := ask(h, http.MethodGet, "/v1/logs/backend", "").Body.String()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	out := &testenv.Log{}
	c := client(t, api.Target{URL: serve(t, h).URL})
	done := make(chan error, 1)
	go func() { done <- c.Logs(ctx, "backend", api.LogsQuery{Follow: true}, out) }()
	awaitText(t, out, "same time\n", 1)
	say(b, 4, "2026-03-01T12:01:10Z fresh")
	cluster, _ := b.Current()
	for i := range cluster.Of("backend") {
		if i.Slot == 4 {
			b.Must(state.Observe{ID: i.ID, Phase: state.Ready, Container: "c4", Address: "10.0.0.1:4003"})
		}
	}
	awaitText(t, out, "fresh\n", 1)
	cancel()
	if err := wait.Receive(t, "the stream ends", done); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	if want += "backend-4 | fresh\n"; out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", out.String(), want)
	}
}
