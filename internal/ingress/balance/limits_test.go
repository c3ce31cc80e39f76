package balance_test

import (
	"os"
	"testing"
	"time"
)

func TestLimitReached(t *testing.T) {
	const (
		connections = "a worker has used all 768 worker_connections"
		files       = "a worker has reached its open file limit"
	)
	for _, tc := range []struct {
		name    string
		age     time.Duration
		message string
		want    string
	}{
		{"no connection for a client", time.Second, `[alert] 7#7: 768 worker_connections are not enough`, connections},
		{"no connection to an instance", time.Second, `[alert] 7#7: *91 768 worker_connections are not enough while connecting to upstream, client: 10.0.0.9`, connections},
		{"no file for a client", time.Second, `[crit] 7#7: accept4() failed (24: Too many open files)`, files},
		{"no file for an instance", time.Second, `[alert] 7#7: *91 socket() failed (24: No file descriptors available) while connecting to upstream`, files},
		{"only idle connections are closed", time.Second, `[warn] 7#7: 768 worker_connections are not enough, reusing connections`, ""},
		{"it has ended", time.Minute, `[alert] 7#7: 768 worker_connections are not enough`, ""},
		{"the clock was set back", -time.Hour, `[alert] 7#7: 768 worker_connections are not enough`, ""},
		{"a client quotes it", time.Second, `[error] 7#7: *3 access forbidden by rule, referrer: "a b [alert] 7#7: 768 worker_connections are not enough"`, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			const layout = "2006/01/02 15:04:05 "
			b := shop(t)
			write(t, b.ErrorLog, noon.Add(-tc.age).Local().Format(layout)+tc.message,
				noon.Local().Format(layout)+"[error] 7#7: *92 upstream timed out", "stack traceback:")
			if err := os.Chtimes(b.ErrorLog, noon, noon); err != nil {
				t.Fatal(err)
			}
			if got, err := b.LimitReached(noon); got != tc.want || err != nil {
				t.Errorf("got %q, %v; want %q", got, err, tc.want)
			}
		})
	}
	if got, err := shop(t).LimitReached(noon); got != "" || err != nil {
		t.Errorf("without a log: got %q, %v", got, err)
	}
}
