package ui_test

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/browsertest"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestServicesAreShownInFull(t *testing.T) {
	b, spec := apitest.Example(), apitest.ExampleSpec()
	backend, db := spec.Services["backend"], spec.Services["postgres"]
	backend.Container.Image = "acme/backend:latest-0123456789ab"
	backend.Ingress.Hosts = []string{"projects.shop.example.com"}
	db.Backup = &state.Backup{Engine: "postgres", To: []string{"/var/backups"}}
	spec.Hash, spec.Services["backend"], spec.Services["postgres"] = "long", backend, db
	b.Must(state.SetSpec{Host: "alpha", Base: 1, Spec: spec})
	b.SetLocal(func(l *api.Local) {
		decision := l.Decisions["backend"]
		decision.TimeToServe = 13130 * time.Millisecond
		l.Decisions["backend"] = decision
	})
	tab := browsertest.Open(t, serve(t, b, "").link("read"))
	tab.Resize(1440)
	tab.Shows("[data-row=backend] [data-column=Memory]", "%")
	tab.Shows("[data-row=postgres] [data-column=Memory]", "MiB")
	tab.Settle()
	const truncated = `() => [...document.querySelectorAll(".services td")]
		.filter((cell) => cell.scrollWidth > cell.clientWidth).map((cell) => cell.innerText).join()`
	if cells := browsertest.Call[string](tab, truncated); cells != "" {
		t.Errorf("truncated cells: %s", cells)
	}

	const warning = "its backups are stored only on the same host"
	tab.Go("#/services/postgres")
	tab.Shows("main", warning, "MiB mean, no limit")
	tab.Shows("[data-chart=Memory]", "total of all instances", "MiB")
	tab.Go("#/databases/postgres")
	tab.Shows("main", warning, "Slow queries")
	tab.Go("#/services/backend/scaling")
	tab.Shows("main", "Startup time About 13s until a new instance")
}

func TestFailedLoadOffersRetry(t *testing.T) {
	target, err := url.Parse(serve(t, apitest.Example(), "").url)
	if err != nil {
		t.Fatal(err)
	}
	var missing atomic.Value
	var loads atomic.Int64
	proxy := httputil.NewSingleHostReverseProxy(target)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if suffix, _ := missing.Load().(string); suffix != "" && strings.HasSuffix(r.URL.Path, suffix) {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		if r.URL.Path == "/ui/load.js" {
			loads.Add(1)
		}
		// This proxy only injects faults. A forwarding header would make the daemon require a token.
		r.Header["X-Forwarded-For"] = nil
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	tab := browsertest.Open(t, front.URL)
	tab.Settle()
	tab.Expect("status of 502", "MIME type")
	for _, file := range []string{"/views/jobs.js", ".js"} {
		missing.Store(file)
		tab.Go(front.URL + "/?without=" + file)
		tab.Shows("body", "The web UI could not be loaded")
		missing.Store("")
		before := loads.Load()
		tab.Click("#load-error", "try again")
		// A script cannot be evaluated while the page is being replaced.
		tab.Until(func() string {
			if loads.Load() == before {
				return "the page was not reloaded"
			}
			return ""
		})
		tab.Shows("main", "worker is down")
		tab.Has("#load-error", 0)
	}
}
