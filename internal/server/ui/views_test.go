package ui_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp/kb"

	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/browsertest"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestWebUIShowsCluster(t *testing.T) {
	b := withReleases(t, apitest.Example())
	b.Certify()
	b.Must(state.ReportSpecError{Host: "alpha", Problem: "docker-compose.prod.yml:7:5: services.backend.<img src=x onerror=alert(1)>: unknown key"})
	b.SetLocal(func(l *api.Local) {
		l.Links = []api.Link{{Service: "orders", Open: 3, Failed: 1, Sent: 5 << 20, Received: 9 << 20, ConnectP95: 0.0021}, {Problem: "no route"}}
	})
	tab := browsertest.Open(t, serve(t, b, "/ops").link("admin"))
	tab.Shows("main h1", "other hosts cannot reach the services on alpha")
	for _, view := range [][]string{
		{"", "worker is down", "api.example.com 1.4 3/4", "alpha Ready Leader"},
		{"alerts", "services.backend.<img src=x onerror=alert(1)>: unknown key", "cannot connect to queue", "Nothing is silenced"},
		{"services/backend", "Requests", "Latency", "p95", "backend-4 Assigned"},
		{"services/backend/scaling", "backend stays at 4", "backend scales from 2 to 4", "Try other settings"},
		{"services/backend/configuration", "2 cores", "DATABASE_URL"},
		{"services/worker/events", "cannot connect to queue"},
		{"services/nothing", "not in the active revision"},
		{"instances?q=postgres", "worker is down", "1 of 5"},
		{"instances/backend-1", "Throttled 13%", "512 MiB"},
		{"instances/backend-9", "No instance has this name"},
		{"hosts", "orders Healthy 3 1 5 MiB 9 MiB 2.1 ms", "Inbound from other hosts Down"},
		{"hosts/alpha", "CPU 25%", "Network"},
		{"jobs", "No jobs"},
		{"databases", "PostgreSQL 15.4 17 of 97"},
		{"databases/postgres", "backend-1 8 1 6 1", "streaming 250 ms", "has no backups"},
		{"certificates", "old.example.com Renewal overdue", "NXDOMAIN"},
		{"revisions", "#2", "Roll back"},
		{"revisions/3", "Changes from revision 2", "- name: first", "+ name: second"},
		{"logs", "backend-3 GET /x 500"},
		{"events?severity=error", "Instance failed"},
		{"audit", "No changes have been requested yet"},
		{"%zz/%", "Unknown page"},
	} {
		tab.Resize(browsertest.Laptop)
		tab.Go("#/" + view[0])
		tab.Shows("main", view[1:]...)
		tab.Settle()
		if strings.Contains(tab.Text("body"), apitest.Secret) {
			t.Errorf("%s shows a secret", view[0])
		}
		tab.Resize(browsertest.Phone)
		tab.Settle()
	}
}

func TestOverviewReportsMissingHistory(t *testing.T) {
	b := apitest.Example()
	b.Must(state.RegisterHost{Name: "gamma", Address: "10.0.0.9", Format: state.Format})
	b.Must(state.LoseHost{Name: "gamma"})
	browsertest.Open(t, serve(t, b, "").link("read")).Shows("main", "The charts are incomplete", "the host is lost")
}

func TestMetersAndChartsStayLive(t *testing.T) {
	d := serve(t, apitest.Example(), "")
	tab := browsertest.Open(t, d.url)
	for _, cpu := range []float64{.25, .75} {
		d.SetLocal(func(l *api.Local) { l.Machine.CPU = cpu })
		tab.Shows("[data-row=alpha] [data-column=CPU]", fmt.Sprint(100*cpu, "%"))
		const share = `() => { const fill = document.querySelector("[data-row=alpha] [data-column=CPU] .fill"); return fill.offsetWidth / fill.parentNode.offsetWidth; }`
		if got := browsertest.Call[float64](tab, share); got != cpu {
			t.Errorf("the bar is filled to %v, want %v", got, cpu)
		}
	}
	// The example's load is lowest at 11:45 and highest at 11:15.
	const legend = "[data-chart=Requests] [data-line=All] b"
	tab.Go("#/services/backend?from=2026-03-01T11:30:00Z&to=2026-03-01T11:45:00Z")
	tab.Shows(legend, "50/s")
	tab.Click("main", "Earlier")
	tab.Shows(legend, "57.")
	tab.Go("#/services/backend?from=2026-03-01T11:00:00Z&to=2026-03-01T12:00:00Z")
	tab.Shows(legend, "74.")
	tab.Drag("[data-chart=Requests] .u-over", .1, .25)
	tab.Until(func() string {
		if hash := browsertest.Call[string](tab, "() => decodeURIComponent(location.hash)"); !strings.Contains(hash, "from=2026-03-01T11:0") || !strings.Contains(hash, "to=2026-03-01T11:1") {
			return "the drag led to " + hash
		}
		return ""
	})
	tab.Click("main", "30d")
	tab.Shows(".period", "Live")
	tab.Click(".tabs", "Scaling")
	tab.Click("[aria-label=Changes]", "Explain")
	tab.Shows("main", "Decision at", "scales out at 71%, scales in below 29%")
}

func TestManyServicesStayUsable(t *testing.T) {
	b := apitest.Example()
	spec := apitest.ExampleSpec()
	for n := range 197 {
		name := fmt.Sprint("app", n)
		spec.Services[name] = state.Service{Name: name, Hash: name, Container: state.Container{Image: "acme/app:1"}, Ingress: &lbconfig.Ingress{Hosts: []string{name + ".example.com"}, Port: 80}}
	}
	spec.Hash = "many"
	b.Must(state.SetSpec{Host: "alpha", Base: 1, Spec: spec})
	tab := browsertest.Open(t, serve(t, b, "").url)
	const rows, first = "table[aria-label=Services] tbody tr", "table[aria-label=Services] tbody tr:first-child"
	tab.Shows(first, "worker Down")
	const twenty = `(rows) => document.querySelectorAll(rows)[19].getBoundingClientRect().bottom - (document.querySelector(".problems")?.offsetHeight ?? 0)`
	if bottom := browsertest.Call[float64](tab, twenty, rows); bottom > 790 {
		t.Errorf("without problems, 20 services would end at %v px", bottom)
	}
	tab.Click("main", "Show all 200")
	tab.Has(rows+" [data-column=Requests] .line[d^=M]", 198)
	tab.Click("thead", "CPU")
	tab.Shows(first, "postgres")
	tab.Click("thead", "Service")
	tab.Shows(rows+":nth-child(3)", "app2 ")

	// Unlike a keyboard, Type would insert the character even if a shortcut handles the key.
	const press = `(key, ctrlKey) => document.body.dispatchEvent(new KeyboardEvent("keydown", {key, ctrlKey, bubbles: true}))`
	browsertest.Call[bool](tab, press, "/", false)
	tab.Type("app19")
	tab.Has(rows, 8)
	browsertest.Call[bool](tab, press, "k", true)
	tab.Has("dialog[open]", 1)
	tab.Type("postgres")
	tab.Shows("dialog li:nth-child(2)", "postgres Database")
	tab.Type(kb.ArrowDown)
	tab.Shows("dialog [aria-selected=true]", "Database")
	tab.Type(kb.Enter)
	tab.Shows("main", "Slow queries")
}

func TestLogsAreOrderedAndSafe(t *testing.T) {
	b := apitest.Example()
	c, _ := b.Current()
	for i := range c.Of("backend") {
		b.Say(i.ID, fmt.Sprintf("2026-03-01T12:00:30.%dZ \x1b[31mERROR\x1b[0m <img src=x> \x1b]0;title\x07slot %d", 9-i.Slot, i.Slot))
		b.Say(i.ID, `2026-03-01T12:00:40Z {"level":"warn","msg":"<b>slow</b>","id":12345678901234567890,"user":{"name":"a b"}}`)
	}
	tab := browsertest.Open(t, serve(t, b, "").link("read"))
	tab.Click("nav", "Logs")
	tab.Shows(".log-text", "ERROR <img src=x> slot 3 ERROR <img src=x> slot 2 ERROR <img src=x> slot 1", `<b>slow</b> id=12345678901234567890 user={"name":"a b"}`)
	tab.Shows(".log time", ":30.800")
	tab.Has(".log .ansi-1", 3)
	tab.Has(".log :is(img, b)", 0)
	tab.Click(".log", "Show JSON")
	tab.Shows(".log pre", `"level": "warn"`)
	tab.Fill("select[aria-label=Level]", "warn")
	tab.Has(".log-line", 6)
	tab.Fill("select[aria-label=Instance]", "backend-2")
	tab.Has(".log-line", 2)
	tab.Fill("[data-search]", `SLOT \d`)
	tab.Shows(".log mark", "slot 2")
	tab.Expect("status of 400")
	tab.Fill("[data-search]", "(")
	tab.Shows("[role=alert]", "Invalid regular expression: missing closing )")
	tab.Go("#/logs/backend?from=2026-03-01T12:00:10Z&to=2026-03-01T12:00:15Z")
	tab.Has(".log-line", 3)
	tab.Shows(".log-text", "GET / 200 GET / 200 GET / 200")
}

func TestRequestsAreRankedForLogReaders(t *testing.T) {
	b := apitest.Example()
	for by, name := range map[string]string{"route": "GET /search", "agent": "<img src=x>"} {
		log := "alphatop-" + by + "backend"
		b.Say(log, `2027-01-01T00:00:00Z {"total":{"requests":9,"seconds":8},"truncated":true}`)
		b.Say(log, `2027-01-01T00:00:00Z {"name":"`+name+`","requests":3,"seconds":6}`)
	}
	d := serve(t, b, "")
	tab := browsertest.Open(t, d.url+"#/services/backend/requests")
	tab.Shows("main", "rank requests")
	tab = browsertest.Open(t, d.link("read"))
	tab.Settle()
	tab.Go("#/services/backend")
	tab.Click("main .tabs", "Requests")
	const panel = `[aria-label="Instance time"]`
	tab.Shows(panel, "GET /search", "75%", "only the latest requests")
	tab.Click(panel, "User agent")
	tab.Shows(panel, "<img src=x>")
	tab.Click(panel, "Client")
	tab.Shows(panel, "Requests through alpha are missing")
}
