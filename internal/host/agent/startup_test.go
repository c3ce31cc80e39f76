package agent

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

func TestStartTimeoutFollowsEffectiveHealthCheck(t *testing.T) {
	const minute = time.Minute
	inFile := state.Service{Container: state.Container{Healthcheck: &state.Healthcheck{StartPeriod: 3 * minute}}}
	for name, tc := range map[string]struct {
		service   state.Service
		container Container
		want      time.Duration
	}{
		"no check":          {state.Service{}, Container{}, minute},
		"from the image":    {state.Service{}, Container{StartPeriod: 3 * minute}, 4 * minute},
		"from the file":     {inFile, Container{StartPeriod: 3 * minute}, 4 * minute},
		"a long interval":   {state.Service{}, Container{RetryPeriod: 15 * minute}, 15 * minute},
		"ready_within":      {state.Service{Update: state.Update{ReadyWithin: minute / 2}}, Container{RetryPeriod: 15 * minute}, minute / 2},
		"x-ingress decides": {state.Service{Ingress: &lbconfig.Ingress{}}, Container{StartPeriod: minute, RetryPeriod: 15 * minute}, 2 * minute},
	} {
		if got := startTimeout(tc.service, tc.container); got != tc.want {
			t.Errorf("%s: got %s, want %s", name, got, tc.want)
		}
	}
}

func TestHeadlinesKeepErrorAboveStackTrace(t *testing.T) {
	log := "starting\nError: connect ECONNREFUSED\n" + strings.Repeat("    at connect (net.js:1)\n", 10) + "  code: 1\n}\n\nNode.js v20"
	want := []string{"Error: connect ECONNREFUSED", "}", "Node.js v20"}
	if got := headlines(strings.Split(log, "\n"), 3); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
	if got := headlines([]string{" a", " b", " c"}, 2); !slices.Equal(got, []string{" b", " c"}) {
		t.Errorf("all lines are indented: got %q", got)
	}
}

func TestHeadlinesSkipUnindentedFrames(t *testing.T) {
	for message, trace := range map[string]string{
		"PHP Fatal error:  Uncaught Exception: no key in /app/a.php:3": "Stack trace:\n" + strings.Repeat("#11 /app/a.php(9): f(5)\n", 15) + "#15 {main}\n  thrown in /app/a.php on line 3",
		"panic: no key":      "\ngoroutine 1 [running]:\n" + strings.Repeat("net/http.(*conn).serve(0xc000, {0x1, 0x2})\n\t/a.go:3 +0x25\nmain.main()\n\t/a.go:9\n", 5) + "created by main.run",
		"exit(1) was called": "\n\n",
	} {
		log := strings.Split("starting\n"+message+"\n"+trace, "\n")
		if got := headlines(log, 1); !slices.Equal(got, []string{message}) {
			t.Errorf("got %q, want %q", got, message)
		}
	}
}
