package nginx_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
)

func TestBackgroundCacheUpdateLeavesNoRequestInFlight(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	p.change = append(p.change, withLua)
	s := site("a", backend(t, "one"), backend(t, "two"))
	s.Ingress.Static = []lbconfig.Static{{Path: "/static/", MaxAge: time.Second}}
	p.serve(s)
	for end := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		if p.do("GET /static/a", "Host: a.test").Header.Get("X-Cache-Status") == "STALE" {
			break
		}
		if time.Now().After(end) {
			t.Fatal("the cached response never became stale")
		}
	}
	if got := p.shares(60, "a.test", nil); got["one"] < 15 || got["two"] < 15 {
		t.Errorf("got %v, want about 30 each", got)
	}
}
