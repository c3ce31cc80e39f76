package e2e_test

import (
	"context"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/browsertest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

var (
	screenshotDir  = flag.String("screenshots", "", "directory for screenshots of the web UI")
	screenshotLoad = flag.Duration("screenshots.load", 5*time.Minute, "duration of the load before the screenshots")
)

// workerScript logs in the styles that applications use: JSON, colors and a stack trace.
const workerScript = `trap 'exit 0' TERM; n=$$((4000 + $$(date +%N) % 900)); while :; do n=$$((n + 1))
printf '{"level":"info","msg":"order processed","order":%d,"items":%d,"took_ms":%d}\n' $$n $$((n % 4 + 1)) $$((n * 37 % 180 + 20))
[ $$((n % 3)) != 0 ] || printf '\033[32mINFO\033[0m \033[36mmailer\033[0m sent the receipt for order %d\n' $$n
[ $$((n % 7)) != 0 ] || printf '\033[33mWARN\033[0m \033[36mstock\033[0m product %d is almost sold out\n' $$((n % 97))
[ $$((n % 11)) != 0 ] || printf 'Error: card declined for order %d\n    at charge (payments.js:48:11)\n' $$n
sleep 2; done`

// shopFile returns a compose file that looks like a small online shop.
func (s *site) shopFile(version string) string {
	web := func(name, image, host, environment, keys string) string {
		return fmt.Sprintf(`  %s:
    image: acme-shop/%s
    environment: {%s}
    deploy: {resources: {limits: {cpus: "0.2", memory: 48M}}, update_config: {monitor: 1s}}
    x-ingress: {hosts: [%s], port: 4000, health: {path: /admin/monitoring/health}}
%s`, name, image, environment, host, keys)
	}
	const scaling = `    x-autoscale:
      min: 1
      max: 6
      requests: {per_instance: 20/s}
      scale_in: {window: 10s, stabilization: 10s, cooldown: 10s}
`
	worker := strings.Replace(scriptService("worker", "acme-shop/worker:2.14.0", workerScript), "deploy: {", "deploy: {replicas: 2, resources: {limits: {cpus: \"0.1\", memory: 32M}}, ", 1)
	return "name: shop\nservices:\n" +
		web("storefront", "storefront:"+version, "shop.example.com", `WORK_MS: "0.5", WAIT: 30ms`, scaling) +
		web("api", "api:3.2.1", "api.example.com", `WORK_MS: "0.5", WAIT: 12ms`, "") +
		web("checkout", "checkout:1.9.4", "pay.example.com", `WORK_MS: "2", WAIT: 120ms`, s.breakable("")) +
		web("search", "search:0.31.0", "search.example.com", `WORK_MS: "1", WAIT: 60ms`, "") +
		web("admin", "admin:2.14.0", "admin.example.com", `WORK_MS: "4", WAIT: 80ms`, "") + worker +
		scriptService("sitemap", "acme-shop/worker:2.14.0", "echo wrote 1284 URLs", `x-schedule: "*/2 * * * *"`) +
		s.backedUpPostgres("postgres", "acme-shop/postgres:15")
}

func startShopForScreenshots(t *testing.T) *site {
	binary, image := build(t)
	images := map[string]string{"postgres:15": dbtest.PostgresImage(t)}
	for _, name := range []string{"storefront:2.13.2", "storefront:2.14.0", "api:3.2.1", "checkout:1.9.4", "search:0.31.0", "admin:2.14.0", "worker:2.14.0"} {
		images[name] = image
	}
	t.Cleanup(func() { removeTags(t, "acme-shop/*") })
	s := newSite(t, binary, "")
	s.Flags = append(s.Flags, "--host", "web1")
	for name, base := range images {
		if _, err := rig.Docker(s.ctx, "tag", base, "acme-shop/"+name); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.WriteCompose(s.shopFile("2.13.2")); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	s.event(state.EventReleaseHealthy, "revision 1")
	s.deploys(s.shopFile("2.14.0"), 0, "revision 2 is healthy")
	s.psqlOn(s.soleInstance("postgres", state.Ready), "create table orders as select generate_series(1, 50000)")
	s.succeeds("backup", "now", "postgres")
	return s
}

// removeTags removes the tags that match a pattern, but not images that have other tags.
func removeTags(t *testing.T, pattern string) {
	ctx := context.WithoutCancel(t.Context())
	tags, err := rig.Docker(ctx, "images", "--format", "{{.Repository}}:{{.Tag}}", "--filter", "reference="+pattern)
	if err == nil && tags != "" {
		_, err = rig.Docker(ctx, append([]string{"rmi"}, strings.Fields(tags)...)...)
	}
	if err != nil {
		t.Error(err)
	}
}

// visitShop varies the request rates for a while, and leaves them at their last values.
func (s *site) visitShop(total time.Duration) {
	peaks := map[string]float64{"shop": 70, "api": 24, "pay": 6, "search": 10, "admin": 2}
	loads := map[string]*demo.Load{}
	for name := range peaks {
		load, err := demo.NewLoad(demo.LoadOptions{URL: "http://" + s.Public + "/", Host: name + ".example.com", Open: true, Rate: 1})
		if err != nil {
			s.t.Fatal(err)
		}
		done := make(chan demo.Report, 1)
		go func() { done <- load.Run(s.ctx) }()
		s.t.Cleanup(func() { <-done })
		loads[name] = load
	}
	for start := time.Now(); time.Since(start) < total && ctxtime.Sleep(s.ctx, time.Second) == nil; {
		at := time.Since(start).Seconds() / total.Seconds()
		for name, load := range loads {
			shift := float64(len(name) - len("shop"))
			wave := .58 - .36*math.Cos(8.2*at+shift) + .05*math.Sin(47*at+shift)
			if err := load.SetRate(peaks[name] * wave); err != nil {
				s.t.Fatal(err)
			}
		}
	}
}

// TestScreenshots takes a screenshot of every view on a laptop and on a phone, while all is
// well and during an outage. make screenshots runs it.
func TestScreenshots(t *testing.T) {
	testenv.Full(t)
	testenv.OnRequest(t, *screenshotDir != "", "-screenshots")
	if err := os.MkdirAll(*screenshotDir, 0o755); err != nil {
		t.Fatal(err)
	}
	s := startShopForScreenshots(t)
	s.visitShop(*screenshotLoad)
	tab := s.signedInTab()
	photograph(s, tab, "healthy", "storefront")
	s.breakService("checkout")
	tab.Go("#/")
	tab.Shows(`[data-row=checkout] [data-column=Errors]`, "100%")
	s.event(state.EventProblemRaised, "checkout is down", wait.Within(slowTimer))
	photograph(s, tab, "outage", "checkout")
}

func photograph(s *site, tab *browsertest.Tab, condition, service string) {
	instance := service + "-1"
	for _, i := range s.instances() {
		if i.Service == service {
			instance = i.Name
		}
	}
	shoot := func(name, theme string, width int) {
		browsertest.Call[bool](tab, `async (theme) => { (await import("./ui/core/theme.js")).setTheme(theme); return true; }`, theme)
		tab.Resize(width)
		tab.Settle()
		tab.Screenshot(filepath.Join(*screenshotDir, fmt.Sprintf("%s-%s-%d-%s.png", name, condition, width, theme)), false)
	}
	for _, view := range [][2]string{
		{"overview", ""}, {"service", "services/" + service + "?range=5m"}, {"scaling", "services/" + service + "/scaling?range=5m"},
		{"service-logs", "services/" + service + "/logs"}, {"configuration", "services/" + service + "/configuration"},
		{"instances", "instances"}, {"instance", "instances/" + instance + "?range=5m"}, {"hosts", "hosts"}, {"host", "hosts/web1?range=5m"},
		{"jobs", "jobs"}, {"job", "jobs/sitemap"}, {"databases", "databases"}, {"database", "databases/postgres"},
		{"certificates", "certificates"}, {"revisions", "revisions"}, {"revision", "revisions/2"}, {"alerts", "alerts"},
		{"logs", "logs/worker"}, {"events", "events"}, {"audit", "audit"},
	} {
		tab.Go("#/" + view[1])
		if view[0] == "overview" {
			tab.Has(`[data-row=api] [data-column=Requests] .line[d^=M]`, 1)
		}
		shoot(view[0], "light", browsertest.Phone)
		shoot(view[0], "light", browsertest.Laptop)
		if view[0] == "overview" || view[0] == "service" || view[0] == "logs" {
			shoot(view[0], "dark", browsertest.Laptop)
		}
	}
}
