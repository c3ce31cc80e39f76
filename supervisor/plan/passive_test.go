package plan_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
	"github.com/supervisord/supervisord/supervisor/plan"
	"github.com/supervisord/supervisord/supervisor/state"
)

// requests returns n requests from the given number of clients. The first
// failing clients get status, and the others get 200.
func requests(n, clients, failing, status int) (c accesslog.Counts) {
	for i := range n {
		client := i % clients
		a := accesslog.Attempt{Status: 200, Client: accesslog.ClientOf(fmt.Appendf(nil, "10.0.0.%d", client))}
		if client < failing {
			a.Status = status
		}
		c.Add(a)
	}
	return c
}

func TestPassiveHealthCheck(t *testing.T) {
	good := requests(100, 10, 0, 200)
	const replaced, reported = "replaced", "reported"
	for _, tc := range []struct {
		name    string
		edit    func(*state.Service)
		traffic map[string]accesslog.Counts
		want    string
		says    string
	}{
		{"one instance does not answer several clients", nil, map[string]accesslog.Counts{"web-1": requests(30, 6, 4, 502), "web-2": good, "web-3": good},
			replaced, "20 of 30 requests within 10s failed, 0 of 200 at the others"},
		{"time-outs, too", nil, map[string]accesslog.Counts{"web-1": requests(30, 6, 4, 504), "web-2": good, "web-3": good}, replaced, "20 of 30"},
		{"it answers, with errors", nil, map[string]accesslog.Counts{"web-1": requests(30, 6, 6, 500), "web-2": good, "web-3": good},
			reported, "30 of 30 requests within 10s failed, 0 of 200 at the others; it is not replaced: it still responds, although with errors"},
		{"one client asks for a page that fails", nil, map[string]accesslog.Counts{"web-1": requests(90, 1, 1, 504), "web-2": good, "web-3": good},
			reported, "it is not replaced: too few clients are affected"},
		{"affinity by address", func(s *state.Service) { s.Ingress.Balance = lbconfig.BalanceIPHash },
			map[string]accesslog.Counts{"web-1": requests(30, 6, 6, 504), "web-2": good, "web-3": good}, reported, "its clients are sticky and may be the cause"},
		{"affinity by cookie", func(s *state.Service) { s.Ingress.Balance, s.Ingress.StickyCookie = "", "sid" },
			map[string]accesslog.Counts{"web-1": requests(30, 6, 6, 504), "web-2": good, "web-3": good}, reported, "its clients are sticky and may be the cause"},
		{"all fail", nil, map[string]accesslog.Counts{"web-1": requests(30, 6, 6, 502), "web-2": requests(30, 6, 6, 502), "web-3": good}, "", ""},
		{"too few requests", nil, map[string]accesslog.Counts{"web-1": requests(19, 6, 6, 502), "web-2": good, "web-3": good}, "", ""},
		{"nothing to compare with", nil, map[string]accesslog.Counts{"web-1": requests(30, 6, 6, 502)}, "", ""},
		{"less than half", nil, map[string]accesslog.Counts{"web-1": requests(100, 10, 4, 502), "web-2": good, "web-3": good}, "", ""},
		{"errors are to be ignored", func(s *state.Service) { s.Ingress.Health.IgnoreErrors = true },
			map[string]accesslog.Counts{"web-1": requests(30, 6, 6, 502), "web-2": good, "web-3": good}, "", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := public("v1", 3)
			if tc.edit != nil {
				tc.edit(&s)
			}
			w := serving(t, s)
			w.steps(plan.View{Traffic: w.traffic(tc.traffic)})
			got := ""
			said := w.last(state.EventInstanceDraining)
			if said != "" {
				got = replaced
			}
			if s := w.last(state.EventCheckSuspected); s != "" {
				got, said = reported, s
			}
			if got != tc.want || !strings.Contains(said, tc.says) {
				t.Errorf("%s: %q; want %s: %q", got, said, tc.want, tc.says)
			}
			if f, failed := w.Failures.Get("web"); failed {
				t.Errorf("evidence from clients counts as a failure of the service: %+v", f)
			}
		})
	}
}

// traffic rekeys counts from instance name to instance ID.
func (w *world) traffic(byName map[string]accesslog.Counts) map[string]accesslog.Counts {
	byID := map[string]accesslog.Counts{}
	for i := range w.Instances.Values() {
		if c, ok := byName[i.Name]; ok {
			byID[i.ID] = c
		}
	}
	return byID
}

// Client errors cause at most one replacement per minute.
func TestPassiveHealthCheckReplacesOneInstanceAtATime(t *testing.T) {
	w := serving(t, public("v1", 4))
	drained := 0
	for range 60 {
		byName := map[string]accesslog.Counts{}
		first := true
		for i := range w.Instances.Values() {
			byName[i.Name] = requests(60, 6, 0, 200)
			if first && i.Phase == state.Ready {
				byName[i.Name], first = requests(30, 6, 6, 502), false
			}
		}
		for _, step := range w.steps(plan.View{Traffic: w.traffic(byName)}) {
			if strings.HasPrefix(step, "drain") {
				drained++
			}
		}
		w.ready()
		w.gone()
		w.now = w.now.Add(5 * time.Second)
	}
	if drained < 2 || drained > 5 {
		t.Errorf("%d instances were replaced within 5 minutes, want one a minute", drained)
	}
}

func TestSuspicionOutlastsLowTraffic(t *testing.T) {
	good := requests(100, 10, 0, 200)
	w := serving(t, public("v1", 3))
	round := func(first accesslog.Counts) []string {
		return w.steps(plan.View{Traffic: w.traffic(map[string]accesslog.Counts{"web-1": first, "web-2": good, "web-3": good})})
	}
	w.wants(round(requests(20, 5, 5, 500)), "state.Suspect")
	w.wants(round(requests(19, 5, 5, 500)))
	w.wants(round(requests(1, 1, 0, 200)))
	w.now = w.now.Add(time.Hour)
	w.wants(round(accesslog.Counts{}))
	w.wants(round(requests(1, 1, 0, 200)), "state.Suspect")
	if got := w.last(state.EventCheckTrusted); got != "web-1 no longer fails requests, after 1h0m0s" {
		t.Errorf("the event is %q", got)
	}
}
