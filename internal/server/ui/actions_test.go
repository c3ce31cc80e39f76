package ui_test

import (
	"testing"

	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/browsertest"
)

func TestSignInHoldsAcrossTabsAndFollowsRoles(t *testing.T) {
	d := serve(t, withReleases(t, apitest.Example()), "/ops")
	first := browsertest.Open(t, d.url+"#/services/backend/logs")
	first.Shows("main", "Sign in to read logs")
	const buttons = ".page-header button"
	first.Has(buttons, 0)

	link := d.link("deploy")
	second := first.NewTab(link)
	second.Shows(".account", "Role: deploy")
	first.Shows("main", "backend-1 listening")
	if got := first.Text(buttons); got != "Deploy" {
		t.Errorf("the deploy role has the buttons %q", got)
	}
	second.Go("#/revisions/2")
	second.Shows("main", "You need the admin role to see the compose file")

	// A request that is in flight during the sign-out is rejected.
	first.Expect("status of 403")
	second.Expect("status of 403")
	second.Click(".account", "Sign out")
	second.Click("dialog", "Sign out")
	first.Shows("main", "Sign in to read logs")
	second.Shows(".account", "Not signed in")
	second.Go(link[len(d.url):])
	second.Shows("main", "This link has been used or has expired")
}

func TestRequiredTokenLocksTheWebUI(t *testing.T) {
	d := serve(t, apitest.Example(), "", func(o *server.Options) { o.Token, o.RequireToken = "right", true })
	tab := browsertest.Open(t, d.url)
	tab.Click("main", "Sign in")
	tab.Fill("dialog input", "wrong")
	tab.Click("dialog", "Sign in")
	tab.Shows("dialog [role=alert]", "invalid")
	tab.Fill("dialog input", "right")
	tab.Click("dialog", "Sign in")
	tab.Shows("main", "worker is down")
}

func TestAnOperatorSignsInAndActs(t *testing.T) {
	d := serve(t, apitest.Example(), "/ops")
	d.Certify()
	d.Alert()
	d.Must(state.RegisterHost{Name: "beta", Server: "s2", Address: "10.0.0.2", CPUs: 8, Memory: 16 << 30, Format: state.Format})
	tab := browsertest.Open(t, d.link("admin"))
	tab.Shows(".account", "Role: admin")

	// The fake backend starts no instances, so the action must stay in progress.
	tab.Go("#/services/backend")
	tab.Click("main", "Scale")
	tab.Fill("dialog [name=count]", "5")
	tab.Click("dialog", "Scale")
	tab.Shows("main", "held at 5 by an operator")
	tab.Shows(".operation[data-state=running]", "3 of 5 ready")
	d.Must(state.Hold{Service: "backend"})
	tab.Shows(".operation[data-state=failed]", "The count was changed again")

	tab.Click("nav", "Alerts")
	tab.Shows("main", "worker is down: exited with code 1", "Nothing is silenced", "ops webhook")
	tab.Click(`[aria-label="Active alerts"]`, "Silence")
	tab.Act("Silence", "Silenced for 2h")
	tab.Shows("table[aria-label=Silences]", "service worker", "tester")
	tab.Click("main", "End silence")
	tab.Act("End silence", "The silence has ended")
	tab.Shows("main", "Nothing is silenced")

	tab.Go("#/hosts/alpha")
	tab.Click("main", "Drain")
	tab.Click("dialog", "Drain")
	tab.Shows(".operation[data-state=running]", "4 instances left to move")
	c, _ := d.Current()
	for i := range c.Of("backend") {
		d.Must(state.Fail{ID: i.ID, Reason: "moved"}, state.Gone{ID: i.ID})
	}
	tab.Shows(".operation[data-state=done]", "alpha is drained. Stateful services stay on it: postgres")
	tab.Click("main", "Resume")
	tab.Act("Resume", "alpha accepts instances again")

	tab.Click("nav", "Certificates")
	tab.Click(`[data-row="www.example.com shop"]`, "Renew")
	tab.Click("dialog", "Renew")
	tab.Has(".operation[data-state=running]", 1)
	if err := d.ImportCertificate(t.Context(), "www.example.com", []byte("chain"), []byte("key")); err != nil {
		t.Fatal(err)
	}
	tab.Shows(".operation[data-state=done]", "The new certificate expires on Mar 1, 2027")
}
