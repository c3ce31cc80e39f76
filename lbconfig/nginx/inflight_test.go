package nginx_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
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

func TestRequestsInFlightSurviveAReloadButNotTheirWorker(t *testing.T) {
	s := startSleepers(t)
	a := site("a", longLived(t, sync.NewCond(&sync.Mutex{})))
	// A custom log handler must not keep a finished request in the count.
	a.Ingress.Directives.Text = "location /own { proxy_pass http://service_b; log_by_lua_block { } }"
	a.Sleep.Timeout = time.Minute
	b := site("b", backend(t, "b"))
	b.Sleep = a.Sleep
	reload := func(maxBody int64) {
		a.Ingress.MaxBody = maxBody
		if out, err := s.applier.Apply(t.Context(), s.config(a, b)); err != nil || !out.Reloaded || len(out.Rejected) > 0 {
			t.Fatalf("%+v, %v", out, err)
		}
	}
	open := func(service string, want int) {
		t.Helper()
		s.until(fmt.Sprint(want, " open requests"), func() bool { return s.activity(service).Open == want })
	}
	for n := range 3 {
		reload(int64(n+1) << 20)
		s.webSocket("a.test")
		open("a", n+1)
	}
	if got := s.do("GET /own", "Host: a.test").body; got != "b" {
		t.Fatalf("got %q", got)
	}
	open("b", 0)

	for _, worker := range s.workers() {
		pid, err := strconv.Atoi(worker)
		if err == nil {
			err = syscall.Kill(pid, syscall.SIGKILL)
		}
		if err != nil && !errors.Is(err, syscall.ESRCH) {
			t.Fatal(err)
		}
	}
	s.until("new workers", func() bool { _, err := s.try("GET /", "Host: b.test"); return err == nil })
	open("a", 0)
}
