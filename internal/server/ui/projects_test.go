package ui_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/browsertest"
	"github.com/supervisord/supervisord/supervisor/api"
)

const switcher = `select[aria-label="Project"]`

func TestProjectSwitcher(t *testing.T) {
	d := serve(t, apitest.Example(), "/ops")
	tab := browsertest.Open(t, d.link("admin"))
	tab.Shows(".services", "backend")
	tab.Has(switcher, 0)

	d.AddProject("pr-1", state.ProjectOptions{Expire: new(72 * time.Hour), Idle: new(time.Minute)})
	tab.Shows(switcher, "acme (main)", "pr-1")
	tab.Loads(func() { tab.Fill(switcher, "pr-1") })
	tab.Shows("main", "pr-1 is a side project. It sleeps after 1m without requests. It expires in", "pr-1.web")
	tab.Has(".services tbody tr", 2)
	for _, view := range []string{"instances", "databases", "certificates", "revisions/1", "alerts", "events", "hosts/alpha/instances"} {
		tab.Go("#/" + view)
		tab.Settle()
	}
	tab.Go("#/logs")
	tab.Shows("main", "pr-1.web has started")

	d.Advance(2 * time.Minute)
	d.Report(api.HealthReport{At: d.Now(), Overall: api.Healthy})
	d.Must(state.SleepService{Service: "pr-1.web", Project: true, Why: "1m without requests"})
	tab.Go("#/services/pr-1.web")
	tab.Shows("#verdict", "Asleep")
	tab.Shows("main", "Fell asleep", "after 1m without requests")

	tab.Click(".page-header", "Deploy")
	tab.Fill(`dialog [name="image"]`, "pr-1/web:2")
	tab.Has(`dialog [name="canary"]`, 0)
	tab.Click("dialog", "Deploy")
	tab.Shows(".page-header", "pr-1/web:2")
	if c, _ := d.Current(); c.Spec.Revision != 1 {
		t.Errorf("the main project has revision %d", c.Spec.Revision)
	}

	tab.Expect("status of 404")
	tab.Go(d.url + "?project=expired")
	tab.Shows("main", `Project "expired" not found`)
	tab.Loads(func() { tab.Fill(switcher, "") })
	tab.Shows(".services", "backend")
}

func TestProjectTokenOpensItsProject(t *testing.T) {
	d := serve(t, apitest.Example(), "", func(o *server.Options) { o.Token, o.RequireToken = "the-admin-token", true })
	d.AddProject("pr-1", state.ProjectOptions{})
	d.AddProject("staging", state.ProjectOptions{})
	client, err := api.NewClient(api.Target{URL: d.url, Token: "the-admin-token"})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	token, err := api.Access{Client: client}.CreateToken(t.Context(), api.CreateAccessToken{
		Name: "ci", Role: state.APIDeploy, TTLSeconds: 3600, Projects: "pr-*",
	})
	if err != nil {
		t.Fatal(err)
	}
	tab := browsertest.Open(t, d.url)
	tab.Click("main", "Sign in")
	tab.Fill("dialog input", token.Token)
	tab.Loads(func() { tab.Click("dialog", "Sign in") })
	tab.Shows(".services", "pr-1.web")
	tab.Shows(switcher, "pr-1")
	tab.Has(switcher+" option", 1)
	for _, view := range []string{"services/pr-1.web", "instances", "jobs", "databases", "certificates", "revisions", "alerts", "events", "hosts/alpha"} {
		tab.Go("#/" + view)
		tab.Settle()
	}
}
