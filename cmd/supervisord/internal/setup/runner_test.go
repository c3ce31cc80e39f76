package setup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/supervisor/api"
)

// fakeHost reports a status, which defect spoils from five seconds after an installation.
type fakeHost struct {
	status    api.Status
	installed time.Time
	defect    func(*view)
	// earlier, if set, spoils the status until an installation.
	earlier func(*view)
	// baseline is the content of baselineFile.
	baseline string
}

// variableOf returns the value that a script assigns to a variable, or "".
func variableOf(script, name string) string {
	_, rest, _ := strings.Cut(script, "\n"+name+"='")
	value, _, _ := strings.Cut(rest, "'")
	return value
}

func (f *fakeHost) Run(_ context.Context, script string, _ io.Reader) (string, error) {
	v := view{Status: f.status}
	v.standbys = []api.Standby{{Service: "db", State: synchronous}, {Service: "blog.db", State: synchronous}}
	v.Services = []api.Service{
		{Name: "web", Serving: 2, Desired: 2, Traffic: &api.Traffic{Requests: 100, Errors: 1}},
		{Name: "broken", Desired: 1, Traffic: &api.Traffic{Requests: 1, Errors: 1}},
		{Name: "blog.web", Serving: 1, Desired: 1},
		{Name: "pr.web", Serving: 1, Desired: 1},
	}
	v.SideProjects = 2
	v.Databases = make([]api.Database, 1)
	if f.earlier != nil && f.installed.IsZero() {
		f.earlier(&v)
	}
	if !f.installed.IsZero() && time.Since(f.installed) > 5*time.Second {
		f.defect(&v)
	}
	hidden := func(name string) bool {
		return name[:max(0, strings.Index(name, "."))] != variableOf(script, "side_project")
	}
	v.Services = slices.DeleteFunc(v.Services, func(s api.Service) bool { return hidden(s.Name) })
	v.standbys = slices.DeleteFunc(v.standbys, func(s api.Standby) bool { return hidden(s.Service) })
	var out []byte
	var err error
	switch script[strings.LastIndex(script, "\n")+1:] {
	case "receive":
		out = []byte(`{"version": "` + current + `"}`)
	case "change install_daemon":
		f.installed = time.Now()
		f.status.Version = current
	case "change save_baseline":
		f.baseline = variableOf(script, "baseline")
	case "change remove_baseline":
		f.baseline = ""
	case "report_projects":
		out, err = json.Marshal(api.Projects{Projects: []api.Project{{Name: "shop", Main: true}, {Name: "blog"}, {Name: "pr", ExpireSeconds: 60}}})
	case "report_status":
		out, err = json.Marshal(v.Status)
	case "report_databases":
		out, err = json.Marshal(api.Databases{Standbys: v.standbys})
	}
	return string(out), err
}

// upgrade returns the hosts that an upgrade has changed.
func upgrade(t *testing.T, hosts []*Host, defect func(*view)) (changed []string, err error) {
	for _, h := range hosts {
		h.Shell = &fakeHost{status: *h.Status, defect: defect}
	}
	return runSetup(t, hosts)
}

// inspectAgain returns the hosts as the next run finds them, with the given defects before and after an installation.
func inspectAgain(t *testing.T, old []*Host, earlier, defect func(*view)) []*Host {
	hosts := form(bare(len(old)), current)
	for n, h := range hosts {
		f := old[n].Shell.(*fakeHost)
		h.Version = f.status.Version
		h.Status.Version = f.status.Version
		h.Shell = &fakeHost{status: f.status, baseline: f.baseline, earlier: earlier, defect: defect}
		if err := h.set("baseline", cmp.Or(f.baseline, "null"), time.Time{}); err != nil {
			t.Fatal(err)
		}
	}
	return hosts
}

func runSetup(t *testing.T, hosts []*Host) (changed []string, err error) {
	synctest.Test(t, func(t *testing.T) {
		r := Runner{
			Plan: Decide(hosts, Options{Version: current}), Timeout: time.Minute, Report: func(*Host, string) {},
			Renew: func(context.Context, *Host) (api.HelperRenewal, error) { return api.HelperRenewal{}, nil },
		}
		err = r.Run(t.Context())
	})
	for _, h := range hosts {
		if !h.Shell.(*fakeHost).installed.IsZero() {
			changed = append(changed, h.Name)
		}
	}
	return changed, err
}

func TestUpgradeToleratesAServiceThatWasDownBefore(t *testing.T) {
	if changed, err := upgrade(t, form(bare(3), "0.9.0"), func(*view) {}); err != nil || len(changed) != 3 {
		t.Errorf("changed %v: %v", changed, err)
	}
}

func TestUpgradeStopsAtFirstUnhealthyHost(t *testing.T) {
	for want, defect := range map[string]func(*view){
		"cannot reach a leader":    func(v *view) { v.Connected = false },
		"keeps restarting":         func(v *view) { v.StartedAt = time.Now().Truncate(8 * time.Second) },
		"still runs":               func(v *view) { v.Version = "0.9.0" },
		"nginx on h2 is unhealthy": func(v *view) { v.Health.Nginx = &api.Component{Name: "nginx", Status: exchange.Unhealthy} },
		"1 of 2 instances of web":  func(v *view) { v.Services[0].Serving = 1 },
		"rejects the site":         func(v *view) { v.Services[0].Rejected = map[string]string{"h2": "unknown directive"} },
		"10% of requests to web":   func(v *view) { v.Services[0].Traffic.Errors = 33 },
		"instances of blog.web":    func(v *view) { v.Services[2].Serving = 0 },
		"blog.db is building":      func(v *view) { v.standbys[1].State = "building" },
		"db is disconnected":       func(v *view) { v.standbys[0].State = "disconnected" },
	} {
		hosts := form(bare(3), "0.9.0")
		changed, err := upgrade(t, hosts, defect)
		if err == nil || !strings.Contains(err.Error(), want) || !slices.Equal(changed, []string{"h2"}) {
			t.Errorf("changed %v with error %v, want %q", changed, err, want)
		}
		changed, err = runSetup(t, inspectAgain(t, hosts, defect, defect))
		failure, failed := errors.AsType[*Failure](err)
		if !failed || !strings.Contains(err.Error(), want) || len(changed) > 0 {
			t.Fatalf("the repeat changed %v with error %v, want %q", changed, err, want)
		}
		if !strings.Contains(failure.Hint(), "delete "+baselineFile) {
			t.Errorf("%s: the hint is %q", want, failure.Hint())
		}
	}
}

func TestRepeatedUpgradeDoesNotPassAnUnhealthyHost(t *testing.T) {
	hosts := form(bare(3), "0.9.0")
	hosts[1].Version = current
	hosts[1].Status.Version = current
	hosts[1].Status.Connected = false
	if changed, err := upgrade(t, hosts, func(*view) {}); err == nil || len(changed) > 0 {
		t.Errorf("changed %v: %v", changed, err)
	}
}

func TestUpgradeIgnoresPreviews(t *testing.T) {
	if _, err := upgrade(t, form(bare(3), "0.9.0"), func(v *view) { v.Services[3].Serving = 0 }); err != nil {
		t.Error(err)
	}
}

func loseInstance(v *view) { v.Services[0].Serving = 1 }

// stoppedUpgrade returns hosts whose upgrade has stopped at h2, because web lost an instance.
func stoppedUpgrade(t *testing.T) []*Host {
	hosts := form(bare(3), "0.9.0")
	if _, err := upgrade(t, hosts, loseInstance); err == nil {
		t.Fatal("the upgrade succeeded")
	}
	return hosts
}

func TestRepeatedUpgradeContinuesWithoutTheRegression(t *testing.T) {
	for name, since := range map[string]func(*view){
		"recovered": func(*view) {},
		"removed":   func(v *view) { v.Services = v.Services[1:] },
		"scaled in": func(v *view) { v.Services[0] = api.Service{Name: "web", Serving: 1, Desired: 1} },
		"stopped": func(v *view) {
			v.Services = []api.Service{{Name: "web", Traffic: &api.Traffic{Requests: 1, Errors: 1}}, {Name: "db"}}
			v.standbys[0].State = "disconnected"
		},
	} {
		hosts := inspectAgain(t, stoppedUpgrade(t), since, since)
		if changed, err := runSetup(t, hosts); err != nil || !slices.Equal(changed, []string{"h1", "h3"}) {
			t.Errorf("%s: changed %v: %v", name, changed, err)
		}
		if slices.ContainsFunc(inspectAgain(t, hosts, nil, nil), (*Host).unverified) {
			t.Errorf("%s: a baseline remains", name)
		}
	}
}

func TestDeletingTheBaselineAcceptsARegression(t *testing.T) {
	hosts := stoppedUpgrade(t)
	hosts[1].Shell.(*fakeHost).baseline = ""
	if changed, err := runSetup(t, inspectAgain(t, hosts, loseInstance, loseInstance)); err != nil || len(changed) != 2 {
		t.Errorf("changed %v: %v", changed, err)
	}
}

func TestAnotherVersionMustCureTheRegression(t *testing.T) {
	hosts := stoppedUpgrade(t)
	hosts[1].Shell.(*fakeHost).status.Version = "0.20.0"
	changed, err := runSetup(t, inspectAgain(t, hosts, loseInstance, loseInstance))
	if err == nil || !slices.Equal(changed, []string{"h2"}) {
		t.Errorf("a version with the same defect changed %v: %v", changed, err)
	}
	changed, err = runSetup(t, inspectAgain(t, hosts, loseInstance, func(*view) {}))
	if err != nil || len(changed) != 3 {
		t.Errorf("a fixed version changed %v: %v", changed, err)
	}
}

func TestOccasionalErrorsOfAQuietSiteDoNotStopAnUpgrade(t *testing.T) {
	// Every tenth request fails, before and after the upgrade. A status covers four seconds.
	quiet := func(v *view) {
		v.Services[0].Traffic = &api.Traffic{Requests: 1}
		if time.Now().Unix()%10 >= 6 {
			v.Services[0].Traffic.Errors = 0.25
		}
	}
	hosts := form(bare(3), "0.9.0")
	for _, h := range hosts {
		h.Shell = &fakeHost{status: *h.Status, earlier: quiet, defect: quiet}
	}
	if changed, err := runSetup(t, hosts); err != nil || len(changed) != 3 {
		t.Errorf("changed %v: %v", changed, err)
	}
}

func TestDamagedBaselineNamesTheRemedy(t *testing.T) {
	for _, text := range []string{"", `{"web":`} {
		err := new(Facts).set("baseline", text, time.Time{})
		if err == nil || !strings.Contains(err.Error(), "delete "+baselineFile) {
			t.Errorf("%q: %v", text, err)
		}
	}
}
