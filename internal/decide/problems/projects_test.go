package problems_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// withProject returns healthy with the preview "pr", whose only service has no instance.
func withProject(change func(*state.Project)) problems.View {
	v := healthy()
	web := state.Service{Name: "pr.web", Project: "pr", Container: state.Container{Image: "pr.web:1"}}
	web.Ingress = &lbconfig.Ingress{Hosts: []string{"pr.preview.test"}}
	p := state.Project{Name: "pr", Expire: time.Hour, Spec: state.Spec{Revision: 4, Services: map[string]state.Service{web.Name: web}}}
	change(&p)
	v.Cluster.Projects = v.Cluster.Projects.Put(p.Name, p)
	v.Cluster.Scales = v.Cluster.Scales.Put(web.Name, state.Scale{Service: web.Name, Desired: 1})
	return v
}

func wantInProject(t *testing.T, v problems.View, project string, want ...string) []problems.Problem {
	t.Helper()
	all := problems.In(problems.Find(v), project)
	if !slices.EqualFunc(all, want, func(p problems.Problem, id string) bool { return p.ID() == id }) {
		t.Fatalf("project %q has %+v, want %q", project, all, want)
	}
	return all
}

func useTLS(p *state.Project) { p.Spec.Services["pr.web"].Ingress.TLS = lbconfig.TLSAuto }

func TestProblemsBelongToTheirProject(t *testing.T) {
	paused := state.Rollout{Revision: 4, Good: 3, Paused: true}
	v := withProject(func(p *state.Project) { p.Rollout = paused; useTLS(p) })
	v.Cluster.Rollout = paused
	facts(&v, func(f *problems.Facts) { f.Links = map[string]string{"pr.web": "refused", "web": "refused"} })
	for _, name := range []string{"database:pr.web-1", "image:pr.web:1", "recovery:pr.web"} {
		check(&v, problems.Check{Name: name, Severity: state.SeverityWarning})
	}
	for v.Cluster = range v.Cluster.Views() {
		wantInProject(t, v, "", "link_down host a", "rollout_paused revision 4")
		all := wantInProject(t, v, "pr", "service_down service pr.web", "link_down service pr.web",
			"database_down database pr.web-1", "certificate_missing certificate pr.preview.test", "image_missing image pr.web:1",
			"recovery_not_ready recovery of pr.web on a", "rollout_paused revision 4 of pr")
		if hint := all[len(all)-1].Hint; strings.Count(hint, "supervisord --project pr ") != 2 {
			t.Errorf("the hint %q would change production", hint)
		}
	}
	raised := new(problems.Watch).Look(v).Raised
	if len(raised) != 2 || raised[0].Muted || !raised[1].Muted || raised[1].Project != "pr" {
		t.Errorf("got %+v, want production's paused rollout and the preview's muted one", raised)
	}
}

func TestSleepIsNoProblem(t *testing.T) {
	for name, tc := range map[string]struct {
		scale state.Scale
		down  bool
	}{
		"asleep":          {state.Scale{Asleep: true}, false},
		"waking":          {state.Scale{Sleep: state.Sleep{Waking: true, Since: now}}, false},
		"waking too long": {state.Scale{Sleep: state.Sleep{Waking: true, Since: now.Add(-time.Hour)}}, true},
		"broken":          {state.Scale{Asleep: true, Sleep: state.Sleep{Failed: true}}, true},
	} {
		t.Run(name, func(t *testing.T) {
			v := withProject(func(*state.Project) {})
			tc.scale.Service, tc.scale.Desired = "pr.web", 1
			v.Cluster.Scales = v.Cluster.Scales.Put("pr.web", tc.scale)
			facts(&v, func(f *problems.Facts) { f.Links = map[string]string{"pr.web": "refused"} })
			var want []string
			if tc.down {
				want = []string{"service_down service pr.web", "link_down service pr.web"}
			}
			wantInProject(t, v, "pr", want...)
		})
	}
}

func TestExpiringWildcardOfPreviewsIsProductionsProblem(t *testing.T) {
	v := withProject(useTLS)
	cert := state.Certificate{Name: "*.preview.test", NotBefore: now.AddDate(0, -3, 0), NotAfter: now.Add(time.Hour)}
	v.Cluster.Certificates = v.Cluster.Certificates.Put(cert.Name, cert)
	wantInProject(t, v, "", "certificate_expiring certificate *.preview.test")
	wantInProject(t, v, "pr", "service_down service pr.web")
}

func TestRemovalIsStuckOnlyOnLiveHosts(t *testing.T) {
	v := withProject(func(p *state.Project) { p.Removal = state.ProjectRemoval{Index: 1, Since: now.Add(-time.Hour)} })
	host(&v, func(h *state.Host) { h.Lost = now })
	wantInProject(t, v, "pr")
	wantInProject(t, v, "", "host_lost host b")
	var w problems.Watch
	raise(&v, w.Look(v).Raised...)
	v.Now = now.Add(5 * time.Minute)
	if raised := w.Look(v).Raised; len(raised) != 1 || raised[0].ID() != "removal_stuck host a" || raised[0].Muted {
		t.Errorf("got %+v, want removal_stuck for host a", raised)
	}
}

func TestClusterProblemSuggestsCommandOfSideProject(t *testing.T) {
	v := withProject(func(*state.Project) {})
	ledger := state.Ledger{Service: "pr.web", Found: v.Now, Unknown: []state.UnknownFile{{Target: "/backups", ID: "1"}}}
	v.Cluster.Ledgers = v.Cluster.Ledgers.Put(ledger.Service, ledger)
	hint := wantInProject(t, v, "", "backups_unreconciled backups of pr.web")[0].Hint
	if !strings.Contains(hint, "supervisord --project pr backup restore") || !strings.Contains(hint, "supervisord backup reconcile") {
		t.Errorf("got the hint %q", hint)
	}
}

func TestPausedReleaseSuggestsRollbackOnlyIfItHelps(t *testing.T) {
	for name, tc := range map[string]struct {
		rollout state.Rollout
		helps   bool
	}{
		"after a healthy revision":   {state.Rollout{Revision: 4, Good: 3, Paused: true}, true},
		"without a healthy revision": {state.Rollout{Revision: 4, Paused: true}, false},
		"a rollback":                 {state.Rollout{Revision: 4, Good: 2, Back: true, Paused: true}, false},
	} {
		v := withProject(func(*state.Project) {})
		v.Cluster.Rollout = tc.rollout
		hint := wantInProject(t, v, "", "rollout_paused revision 4")[0].Hint
		if strings.Contains(hint, "rollback") != tc.helps || !strings.Contains(hint, "deploy --resume") {
			t.Errorf("%s: the hint is %q", name, hint)
		}
	}
}
