package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"testing"
)

func TestTally(t *testing.T) {
	for _, tc := range []struct {
		name      string
		unhealthy bool
		checks    string // + passed, - failed
		want      string // after each check: S unhealthy, . healthy
	}{
		{"well all the time", false, "+++", "..."},
		{"three in a row", false, "---", "..S"},
		{"never three in a row", false, "--+--+--+", "........."},
		{"healthy again after two", false, "---++", "..SS."},
		{"never two in a row", false, "---+-+-", "..SSSSS"},
		{"known to be unhealthy", true, "-+-++", "SSSS."},
	} {
		t.Run(tc.name, func(t *testing.T) {
			v := tally{fall: 3, rise: 2, unhealthy: tc.unhealthy}
			got := ""
			for _, c := range tc.checks {
				v.take(c == '+')
				got += map[bool]string{true: "S", false: "."}[v.unhealthy]
			}
			if got != tc.want {
				t.Errorf("%s gives %s, want %s", tc.checks, got, tc.want)
			}
		})
	}
}

func TestOnlyTimeoutCountsAsSlow(t *testing.T) {
	for err, want := range map[error]bool{
		fmt.Errorf("GET /health: %w", context.DeadlineExceeded): true,
		fmt.Errorf("GET /health: %w", os.ErrDeadlineExceeded):   true,
		fmt.Errorf("GET /health: %w", syscall.ECONNREFUSED):     false,
		errors.New("GET /health: status 503"):                   false,
	} {
		if got := timedOut(err); got != want {
			t.Errorf("%v: slow %t, want %t", err, got, want)
		}
	}
}
