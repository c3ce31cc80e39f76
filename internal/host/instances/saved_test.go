package instances

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// savedIn returns logs in which each container prints padding and then its ID, without a final newline.
func savedIn(dir, padding string) *SavedLogs {
	return &SavedLogs{
		Dir: dir, Key: func(context.Context) ([]byte, error) { return make([]byte, 32), nil },
		Tail: func(_ context.Context, container string, _ exchange.LogQuery, out, _ io.Writer) error {
			_, err := io.WriteString(out, padding+"2026-03-01T12:00:00Z "+container)
			return err
		},
	}
}

func TestSavedLogsSurviveARestart(t *testing.T) {
	dir, ctx, always := t.TempDir(), t.Context(), time.Unix(0, 0)
	logs := savedIn(dir, "")
	err := errors.Join(logs.SaveStopped(ctx, "web-1", "older"), logs.SaveFailed(ctx, "web-1", "crashed"),
		logs.SaveStopped(ctx, "web-1", "newer"), logs.SaveStopped(ctx, "web-1", "newer"), logs.SaveStopped(ctx, "web-10", "other"))
	if err != nil {
		t.Fatal(err)
	}
	restarted := Local{Saved: savedIn(dir, "")}
	for q, want := range map[exchange.LogQuery]string{
		{Stopped: "web-1"}:                         "newer\n",
		{Stopped: "web-1", Since: always}:          "older\nnewer\n",
		{Stopped: "web-1", Since: always, Tail: 1}: "newer\n",
		{Failed: "web-1"}:                          "crashed\n",
		{Failed: "web-1", Timestamps: true}:        "2026-03-01T12:00:00Z crashed\n",
		{Stopped: "web-2"}:                         "",
	} {
		var got strings.Builder
		if err := restarted.Logs(ctx, q, &got, io.Discard); err != nil || got.String() != want {
			t.Errorf("%+v: %q, %v, want %q", q, &got, err, want)
		}
	}
	file := filepath.Join(dir, "web-1.stopped@older")
	if content, err := os.ReadFile(file); err != nil || strings.Contains(string(content), "older") {
		t.Errorf("the file is not encrypted: %q, %v", content, err)
	}
	if err := os.Truncate(file, 3); err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	err = restarted.Logs(ctx, exchange.LogQuery{Stopped: "web-1", Since: always}, &got, io.Discard)
	if err == nil || got.String() != "newer\n" {
		t.Errorf("with a damaged file: %q, %v", &got, err)
	}
}

func TestSavedLogsStayWithinTheirLimits(t *testing.T) {
	logs := savedIn(t.TempDir(), strings.Repeat(strings.Repeat("x", 999)+"\n", 1100))
	for n := range 80 {
		// The last instances all have one name, as in a crash loop.
		if err := logs.SaveFailed(t.Context(), fmt.Sprint("web-", min(n, 60)), fmt.Sprint(n)); err != nil {
			t.Fatal(err)
		}
	}
	for prefix, want := range map[string]int{"": 64, "web-0.": 0, "web-6.": 1, "web-60.": 10, "web-60.failed@79": 1} {
		files, err := logs.list(prefix)
		if files = slices.DeleteFunc(files, isGap); err != nil || len(files) != want {
			t.Errorf("%d files start with %q, want %d: %v", len(files), prefix, want, err)
		}
	}
}

func TestRemoveProjectDeletesOnlyItsLogs(t *testing.T) {
	logs := savedIn(t.TempDir(), "")
	for _, instance := range []string{"pr-1.web-1", "pool+pr-1.web-2", "pr-12.web-1", "pr-1"} {
		if err := logs.SaveStopped(t.Context(), instance, "c"); err != nil {
			t.Fatal(err)
		}
	}
	if err := logs.RemoveProject("pr-1"); err != nil {
		t.Fatal(err)
	}
	left, err := os.ReadDir(logs.Dir)
	if err != nil || len(left) != 2 || left[0].Name() != "pr-1.stopped@c" || left[1].Name() != "pr-12.web-1.stopped@c" {
		t.Errorf("the logs %v remain: %v", left, err)
	}
}

func TestSavedLogReportsDroppedLines(t *testing.T) {
	start := time.Date(2026, 3, 1, 11, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		lines   int
		query   exchange.LogQuery
		dropped bool
	}{
		{maxSavedLines, exchange.LogQuery{Since: start.Add(-time.Hour)}, true},
		{maxSavedLines, exchange.LogQuery{}, true},
		{maxSavedLines, exchange.LogQuery{Since: start.Add(time.Minute)}, false},
		{maxSavedLines, exchange.LogQuery{Tail: 100}, false},
		{100, exchange.LogQuery{Since: start.Add(-time.Hour)}, false},
	} {
		logs := savedIn(t.TempDir(), strings.Repeat("2026-03-01T11:00:00Z line\n", c.lines))
		c.query.Stopped = "web-1"
		var out strings.Builder
		err := errors.Join(logs.SaveStopped(t.Context(), "web-1", "last"), logs.write(t.Context(), "", c.query, &out))
		if strings.Contains(fmt.Sprint(err), "before 2026-03-01T11:00:00Z were dropped") != c.dropped || !strings.HasSuffix(out.String(), "last\n") {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestSmallLogsAreLimitedBySize(t *testing.T) {
	const room = maxSavedBytes / blockSize
	logs := savedIn(t.TempDir(), "")
	for n := 1; n <= room+2; n++ {
		if err := logs.SaveStopped(t.Context(), "job-1", fmt.Sprint(n)); err != nil {
			t.Fatal(err)
		}
		if n != 15 && n != room+2 {
			continue
		}
		var out strings.Builder
		err := logs.write(t.Context(), "", exchange.LogQuery{Stopped: "job-1", Since: time.Unix(0, 0)}, &out)
		if got := strings.Count(out.String(), "\n"); got != min(n, room) || (err != nil) != (n > room) {
			t.Errorf("after %d runs: %d logs, %v", n, got, err)
		}
	}
	for _, since := range []time.Time{{}, time.Now()} {
		if err := logs.write(t.Context(), "", exchange.LogQuery{Stopped: "job-1", Since: since}, io.Discard); err != nil {
			t.Errorf("since %s: %v", since, err)
		}
	}
}
