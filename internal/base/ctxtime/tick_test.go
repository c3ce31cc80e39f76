package ctxtime_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
)

func TestUntil(t *testing.T) {
	const ms = time.Millisecond
	for _, tc := range []struct{ past, every, want time.Duration }{
		{0, time.Second, time.Second},
		{3 * ms, time.Second, 997 * ms},
		{999 * ms, time.Second, ms},
		{700 * ms, 30 * time.Second, 29300 * ms},
		{700 * ms, 500 * ms, 300 * ms},
		{700 * ms, 1500 * ms, 1500 * ms},
		{700 * ms, 300 * ms, 300 * ms},
		{700 * ms, 0, 0},
	} {
		if got := ctxtime.UntilTick(time.Unix(17, 0).Add(tc.past), tc.every); got != tc.want {
			t.Errorf("every %s, %s past a second: %s, want %s", tc.every, tc.past, got, tc.want)
		}
	}
}
