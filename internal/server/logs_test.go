package server_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestLogsOfAllInstancesAreOneInTheOrderOfTime(t *testing.T) {
	h := handler(apitest.Example())
	for _, c := range []struct{ name, query, want string }{
		{"all", "", `backend-1 | listening
backend-2 | listening
backend-3 | listening
backend-1 | GET / 200
backend-2 | GET / 200
backend-3 | GET / 200
backend-1 | GET /x 500
backend-2 | GET /x 500
backend-3 | GET /x 500
`},
		{"the last line of each", "?tail=1", `backend-1 | GET /x 500
backend-2 | GET /x 500
backend-3 | GET /x 500
`},
		{"since, with times", "?timestamps=true&since=2026-03-01T12:00:21Z", `backend-2 | 2026-03-01T12:00:21Z GET /x 500
backend-3 | 2026-03-01T12:00:22Z GET /x 500
`},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := ask(h, http.MethodGet, "/v1/logs/backend"+c.query, "")
			if w.Code != http.StatusOK || w.Body.String() != c.want {
				t.Errorf("%d\n%s\nwant\n%s", w.Code, w.Body, c.want)
			}
		})
	}
}

// flushCounter counts the flushes of a response, each of which costs both sides a system call.
type flushCounter struct {
	*httptest.ResponseRecorder
	flushes int
}

func (w *flushCounter) Flush() { w.flushes++ }

func TestExistingLogLinesAreSentTogether(t *testing.T) {
	w := &flushCounter{ResponseRecorder: httptest.NewRecorder()}
	handler(apitest.Example()).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://127.0.0.1:9370/v1/logs/backend", nil))
	if lines := strings.Count(w.Body.String(), "\n"); lines != 9 || w.flushes != 2 {
		t.Errorf("%d lines in %d flushes, want 9 lines after the headers:\n%s", lines, w.flushes, w.Body)
	}
}

func TestAServiceWithoutContainersHasAnEmptyLog(t *testing.T) {
	w := ask(handler(apitest.Example()), http.MethodGet, "/v1/logs/worker", "")
	if w.Code != http.StatusOK || w.Body.Len() != 0 {
		t.Errorf("%d %q", w.Code, w.Body)
	}
}

func TestLogsReportStreamError(t *testing.T) {
	for _, query := range []string{"", "?follow=true"} {
		b := apitest.Example()
		b.FailLogs(errors.New("the engine is gone"))
		stopping := make(chan struct{})
		s := serve(t, handler(b, func(o *server.Options) { o.Stopping = stopping }))
		out := &testenv.Log{}
		done := make(chan error, 1)
		go func() {
			done <- client(t, api.Target{URL: s.URL}).Logs(t.Context(), "postgres", api.LogsQuery{Follow: query != ""}, out)
		}()
		awaitText(t, out, "the engine is gone\n", 1)
		close(stopping)
		if err := wait.Receive(t, "the stream ends", done); err != nil {
			t.Error(err)
		}
		if want := "supervisord | the log of postgres-1 is incomplete: the engine is gone\n"; out.String() != want {
			t.Errorf("%q: got %q, want %q", query, out.String(), want)
		}
	}
}

// A host reports a log error once, even though its nginx has several logs.
func TestNginxLogsReportErrorOncePerHost(t *testing.T) {
	b := apitest.Example()
	b.FailLogs(errors.New("connection refused"))
	w := ask(handler(b), http.MethodGet, "/v1/logs?nginx=true", "")
	if strings.Count(w.Body.String(), "supervisord | the log of alpha is incomplete: connection refused\n") != 1 {
		t.Errorf("got %s", w.Body)
	}
}

// awaitText waits until out has a text the given number of times.
func awaitText(t *testing.T, out *testenv.Log, text string, times int) {
	t.Helper()
	wait.Until(t, fmt.Sprintf("%q is logged %d times", text, times), func(context.Context) error {
		got := out.String()
		return wait.Expect(strings.Count(got, text) >= times, "got\n%s", got)
	})
}

func TestFollowedLogsTakeInInstancesThatComeLater(t *testing.T) {
	b := apitest.Example()
	s := serve(t, handler(b))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	out := &testenv.Log{}
	done := make(chan error, 1)
	c := client(t, api.Target{URL: s.URL})
	go func() { done <- c.Logs(ctx, "backend", api.LogsQuery{Follow: true}, out) }()

	// Wait for the last line of each of the three existing instances.
	awaitText(t, out, "/x 500", 3)
	cluster, _ := b.Current()
	for i := range cluster.Of("backend") {
		if i.Slot == 4 {
			b.Say(i.ID, "2026-03-01T12:01:10Z fresh")
			b.Must(state.Observe{ID: i.ID, Phase: state.Ready, Container: "c4", Address: "10.0.0.1:4003"})
		}
	}
	awaitText(t, out, "backend-4 | fresh\n", 1)
	cancel()
	if err := wait.Receive(t, "the stream ends", done); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}
