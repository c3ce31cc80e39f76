package instances_test

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/host/instances"
)

func TestFailedLogs(t *testing.T) {
	failed := &instances.FailedLogs{Tail: func(_ context.Context, container string, _ exchange.LogQuery, out, _ io.Writer) error {
		_, err := fmt.Fprintf(out, "2026-03-01T12:00:00Z %s\n2026-03-01T12:00:01Z starting\n2026-03-01T12:00:02Z %s failed\n", strings.Repeat("x", 200<<10), container)
		return err
	}}
	save := func(instance, container string) {
		if err := failed.Save(t.Context(), instance, container); err != nil {
			t.Fatal(err)
		}
	}
	for n := range 30 {
		save(fmt.Sprint("web-", n), "a")
	}
	save("web-29", "b")
	for q, want := range map[exchange.LogQuery]string{
		{Failed: "web-29"}: "starting\nb failed\n",
		{Failed: "web-28", Tail: 1, Timestamps: true}:                           "2026-03-01T12:00:02Z a failed\n",
		{Failed: "web-28", Since: time.Date(2026, 3, 1, 12, 0, 2, 0, time.UTC)}: "a failed\n",
		{Failed: "web-1"}: "",
	} {
		var got strings.Builder
		if err := (instances.Local{Failed: failed}).Logs(t.Context(), q, &got, io.Discard); err != nil || got.String() != want {
			t.Errorf("%+v: got %.100q, %v, want %q", q, got.String(), err, want)
		}
	}
}
