package setup

import (
	"context"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/supervisor/exchange"
)

// fakeHost reports a status, which defect spoils from five seconds after an installation.
type fakeHost struct {
	status    api.Status
	installed time.Time
	defect    func(*view)
}

func (f *fakeHost) Run(_ context.Context, script string, _ io.Reader) (string, error) {
	v := view{Status: f.status, standbys: []api.Standby{{Service: "db", State: "synchronous"}}}
	v.Services = []api.Service{{Name: "web", Serving: 2, Desired: 2}, {Name: "broken", Desired: 1}}
	v.Databases = make([]api.Database, 1)
	if !f.installed.IsZero() && time.Since(f.installed) > 5*time.Second {
		f.defect(&v)
	}
	var out []byte
	var err error
	switch script[strings.LastIndex(script, "\n")+1:] {
	case "receive":
		out = []byte(`{"version": "` + current + `"}`)
	case "change install_daemon":
		f.installed = time.Now()
		f.status.Version = current
	case "report_status":
		out, err = json.Marshal(v.Status)
	case "report_databases":
		out, err = json.Marshal(api.Databases{Standbys: v.standbys})
	}
	return string(out), err
}

// upgrade returns the hosts that an upgrade has changed.
func upgrade(t *testing.T, hosts []*Host, defect func(*view)) (changed []string, err error) {
	synctest.Test(t, func(t *testing.T) {
		for _, h := range hosts {
			h.Shell = &fakeHost{status: *h.Status, defect: defect}
		}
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
		"db is disconnected":       func(v *view) { v.standbys[0].State = "disconnected" },
	} {
		changed, err := upgrade(t, form(bare(3), "0.9.0"), defect)
		if err == nil || !strings.Contains(err.Error(), want) || !slices.Equal(changed, []string{"h2"}) {
			t.Errorf("changed %v with error %v, want %q", changed, err, want)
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
