package nginx_test

import (
	"context"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/wait"
	"github.com/supervisord/supervisord/lbconfig"
)

func TestBackgroundCacheUpdateLeavesNoRequestInFlight(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	p.change = append(p.change, withLua)
	s := site("a", backend(t, "one"), backend(t, "two"))
	s.Ingress.Static = []lbconfig.Static{{Path: "/static/", MaxAge: time.Second}}
	p.serve(s)
	wait.Until(t, "the cached response becomes stale", func(context.Context) error {
		got := p.do("GET /static/a", "Host: a.test").Header.Get("X-Cache-Status")
		return wait.Expect(got == "STALE", "it is %q", got)
	}, wait.Every(100*time.Millisecond))
	if got := p.shares(60, "a.test", nil); got["one"] < 15 || got["two"] < 15 {
		t.Errorf("got %v, want about 30 each", got)
	}
}
