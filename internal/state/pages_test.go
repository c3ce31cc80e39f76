package state_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// keepPagesLog adds a status page and then removes it.
func keepPagesLog(commit func(...state.Command)) {
	spec := withStatusPage()
	commit(state.CreateCluster{ID: "c1"}, state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: 4})
	commit(state.SetSpec{By: "a deploy", Spec: spec})
	spec.Hash, spec.StatusPage = "2", nil
	commit(state.SetSpec{By: "a deploy", Base: 1, Spec: spec})
	commit(state.SetSpec{By: "a deploy", Base: 2, Spec: withStatusPage()})
}

func TestAStatusPageComesAndGoes(t *testing.T) {
	l := &log{Cluster: state.New(), now: epoch}
	var titles []string
	keepPagesLog(func(cmds ...state.Command) {
		if err := errors.Join(l.apply(cmds...)...); err != nil {
			t.Fatal(err)
		}
		title := "none"
		if p := l.Spec.StatusPage; p != nil {
			title = p.Title
		}
		titles = append(titles, title)
	})
	if !slices.Equal(titles, []string{"none", "Acme", "none", "Acme"}) {
		t.Errorf("the pages were %v", titles)
	}
}

func withStatusPage() state.Spec {
	return state.Spec{
		Hash:     "1",
		Services: map[string]state.Service{"web": {Name: "web", Hash: "1", Replicas: 1, Container: state.Container{Image: "web"}, Ingress: &lbconfig.Ingress{Hosts: []string{"example.com", "www.example.com"}, Port: 80}}},
		StatusPage: &state.StatusPage{
			Title: "Acme", Host: "status.example.com", TLS: lbconfig.TLSAuto, Services: []state.PublicService{{Service: "web", Name: "Website"}},
		},
	}
}

func TestTheStatusPageHasASiteOfItsOwnOrAPath(t *testing.T) {
	spec := withStatusPage()
	site, ok := spec.StatusSite("127.0.0.1:9372")
	if !ok || !slices.Equal(site.Ingress.Hosts, []string{"status.example.com"}) || site.Ingress.TLS != lbconfig.TLSAuto || site.Servers[0].Address != "127.0.0.1:9372" {
		t.Errorf("of its own: %+v", site)
	}
	var secure []string
	for h := range spec.SecureHosts() {
		secure = append(secure, h.Name)
	}
	if !slices.Equal(secure, []string{"status.example.com"}) {
		t.Errorf("host names with TLS: %v", secure)
	}
	spec.StatusPage.Host, spec.StatusPage.Path, spec.StatusPage.TLS = "WWW.example.com", "/status", ""
	site, _ = spec.StatusSite("127.0.0.1:9372")
	all := []lbconfig.Site{{Service: "web", Ingress: *spec.Services["web"].Ingress}, site}
	if lbconfig.Within(site, all) != "web" || lbconfig.CheckParts(all) != nil || !site.Ingress.StripPrefix {
		t.Errorf("below a service: %+v", site)
	}
	if _, ok := (state.Spec{}).StatusSite("127.0.0.1:9372"); ok {
		t.Error("there is a page that nobody asked for")
	}
}
