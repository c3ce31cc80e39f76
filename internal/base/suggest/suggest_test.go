package suggest

import (
	"strings"
	"testing"
)

func TestIn(t *testing.T) {
	// @ marks the places of the flag.
	for _, pattern := range []string{
		"",
		"run supervisord @rollback, or fix it (supervisord @deploy --resume)",
		"run supervisord @down, docker network rm a and supervisord @up",
		"supervisord @backup now db; supervisord backup reconcile",
		"supervisord @why hosts-api; supervisord why hosts",
		"supervisord starts it; see supervisord hosts",
		"supervisord --project other events",
	} {
		stored := strings.ReplaceAll(pattern, "@", "")
		want := strings.ReplaceAll(pattern, "@", "--project stg ")
		if got := In("stg", stored); got != want || In("stg", got) != want {
			t.Errorf("got %q and then %q, want %q", got, In("stg", got), want)
		}
		if got := In("", stored); got != stored {
			t.Errorf("the main project gets %q", got)
		}
	}
}
