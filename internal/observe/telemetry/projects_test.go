package telemetry

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

func TestASiteIsQuietOnlyIfEveryHostReportsIt(t *testing.T) {
	began := time.Unix(1e9, 0)
	now, c := began, state.New()
	c.Hosts = c.Hosts.Put("a", state.Host{Name: "a", Format: state.Format}).Put("b", state.Host{Name: "b", Format: state.Format})
	k := NewCollector(func() time.Time { return now })
	report := func(host string, quiet map[string]time.Duration) map[string]time.Time {
		k.Report(exchange.Report{Host: host, At: now, Facts: problems.Facts{Quiet: quiet}})
		v, _ := k.View(c)
		return v.QuietSince
	}
	now = now.Add(time.Minute)
	all := map[string]time.Duration{"old": time.Hour, "recent": time.Hour, "busy": time.Hour}
	if got := report("a", all); len(got) > 0 {
		t.Errorf("without b's report: %v", got)
	}
	got := report("b", map[string]time.Duration{"old": time.Hour, "recent": time.Second})
	if len(got) != 2 || !got["old"].Equal(began) || !got["recent"].Equal(now.Add(-time.Second)) {
		t.Errorf("got %v", got)
	}
	now = now.Add(2 * time.Second)
	if got := report("a", all); len(got) > 0 {
		t.Errorf("after b missed a report: %v", got)
	}
}

func TestResponsesBelongToOneProject(t *testing.T) {
	now, c := time.Unix(1e9, 0), state.New()
	project := state.Project{Name: "pr", Created: now, Rollout: state.Rollout{Revision: 1, Began: now}}
	c.Projects = c.Projects.Put("pr", project)
	logged := map[string]accesslog.Counts{}
	for _, name := range []string{"web", "pr.web"} {
		c.Instances = c.Instances.Put(name+"-1.1", state.Instance{Service: name})
		logged[name+"-1.1"] = accesslog.Counts{Requests: 1}
		traffic.EncodeTotals(logged, traffic.Totals{name: {Requests: 1}})
	}
	var p responses
	var sums totals
	p.add(logged)
	sums.add(c, logged)
	if got := p.look(c, now, nil); len(got) != 1 || len(got["pr.web"]) != 1 || len(sums.by) != 2 {
		t.Errorf("got %v and %v", got, sums.by)
	}
	project.Created = now.Add(time.Second)
	c.Projects = c.Projects.Put("pr", project)
	sums.add(c, nil)
	if got := p.look(c, project.Created, nil); len(got["pr.web"]) > 0 || len(sums.by) != 1 {
		t.Errorf("a namesake inherits %v and %v", got, sums.by)
	}
}
