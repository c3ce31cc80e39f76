package server_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestStatementsAndTableNamesRequireTheReadRole(t *testing.T) {
	d := newDaemon(t, upgraded())
	c, _ := d.Current()
	c.Spec.Hash, c.Spec.Services = "job", map[string]state.Service{
		"postgres": c.Spec.Services["postgres"], "migrate": {Name: "migrate", Hash: "job", Job: &state.Job{}},
	}
	d.Must(state.SetSpec{Host: "alpha", Spec: c.Spec, Base: c.Spec.Revision})
	d.Must(state.Place{Service: "migrate", Slot: 1, Host: "alpha", Revision: "job"})
	d.SetLocal(func(l *api.Local) {
		l.Databases[0].SlowStatements = []exchange.SlowStatement{{PID: 7, Text: "SELECT * FROM invoices"}}
		l.Databases[0].LockWaits = []problems.LockWait{{Job: "migrate", Table: "patients", Summary: "migrate waits for «patients»"}}
	})
	read := d.token("read", state.APIRead)
	// The last caller shows that no request has changed the samples.
	for _, key := range []string{"", d.token("ci", state.APIRehearse), read} {
		for path, names := range map[string][]string{"/v1/databases": {"invoices", `"table":"patients"`}, "/v1/status": {"patients"}} {
			body := respond(d.tcp, request(t, http.MethodGet, path, "", key, false)).Body.String()
			for _, name := range names {
				if strings.Contains(body, name) != (key == read) {
					t.Errorf("%s with the token %q: %s must appear only with the read role", path, key, name)
				}
			}
		}
	}
}

func TestProjectTokenGetsNoStatementOfAnotherProject(t *testing.T) {
	d, _ := withProjects(t)
	d.SetLocal(func(l *api.Local) {
		l.Databases = append(l.Databases, api.Database{Name: "pr-1.db", Instance: "pr-1.db-1", SlowStatements: []exchange.SlowStatement{
			{Client: "pr-1.web-1"}, {Client: "vault.web-1"}, {Client: "backend-1"}, {Client: "10.0.0.9"}, {},
		}})
	})
	for key, want := range map[string]int{d.projectToken(state.APIRead, "pr-*"): 3, fileToken: 5} {
		all := decoded[api.Databases](t, respond(d.tcp, request(t, http.MethodGet, "/v1/databases?project=pr-1", "", key, false)))
		if got := all.Databases[0].SlowStatements; len(got) != want {
			t.Errorf("got %+v, want %d statements", got, want)
		}
	}
}
