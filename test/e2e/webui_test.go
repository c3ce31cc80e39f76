package e2e_test

import (
	"crypto/rand"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/browsertest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// signedInTab opens the web UI with a link from the daemon.
func (s *site) signedInTab() *browsertest.Tab {
	s.t.Helper()
	code, err := api.SignInCodeFrom(s.ctx, s.Client)
	if err != nil {
		s.t.Fatal(err)
	}
	tab := browsertest.Open(s.t, code.Page+"#sign-in="+code.Code)
	tab.Shows(".account", "Role: admin")
	return tab
}

// showsAbout waits until the first number in an element is within 15% of want. Durations
// count in milliseconds.
func showsAbout(tab *browsertest.Tab, selector string, want float64) {
	number := regexp.MustCompile(`([0-9.]+)([\s\pZ]s\b)?`)
	tab.Until(func() string {
		text := tab.Text(selector)
		match := number.FindStringSubmatch(text)
		if match == nil {
			return fmt.Sprintf("%s shows %q, want a number", selector, text)
		}
		got, err := strconv.ParseFloat(match[1], 64)
		if match[2] != "" {
			got *= 1000
		}
		if err != nil || math.Abs(got-want) > .15*want {
			return fmt.Sprintf("%s shows %q, want about %v", selector, text, want)
		}
		return ""
	})
}

// breakable returns the keys of a backend that runs script first, and cannot start while
// breakService is in effect.
func (s *site) breakable(script string) string {
	s.t.Helper()
	dir := filepath.Join(s.Dir, "switch")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		s.t.Fatal(err)
	}
	script = `if [ -e /switch/broken ]; then echo "FATAL: cannot connect to the payment gateway: connection refused"; exit 1; fi; ` + script + "exec /backend"
	return fmt.Sprintf("    entrypoint: [/bin/sh, -c, %q]\n    volumes: [%s:/switch:ro, /bin:/bin:ro, /lib:/lib:ro, /lib64:/lib64:ro, /usr:/usr:ro]\n", script, dir)
}

// breakService kills the instances of a breakable service.
func (s *site) breakService(name string) {
	s.t.Helper()
	if err := os.WriteFile(filepath.Join(s.Dir, "switch", "broken"), nil, 0o644); err != nil {
		s.t.Fatal(err)
	}
	s.eventually("kill the instances", func() string {
		for _, i := range s.instances() {
			if i.Service == name && i.Phase == state.Ready {
				_, err := rig.Docker(s.ctx, "kill", i.Container)
				return fmt.Sprintf("%s is ready: %v", i.Name, err)
			}
		}
		return ""
	})
}

// The load generator sets the rate, and the backend the latency and the fraction of
// errors. The open page must follow them without a reload.
func TestWebUIFollowsTheLoad(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	binary, image := build(t)
	s := newSite(t, binary, "1s")
	s.name = "watched"
	keys := s.breakable(`printf '\033[33mWARN\033[0m <b>cache</b> is cold\n'; `) + `    deploy: {resources: {limits: {cpus: "0.5", memory: 64M}}, update_config: {monitor: 1s}}
    x-autoscale: {min: 1, max: 2, requests: {per_instance: 30/s}, warm_up: 1s, scale_in: {stabilization: 30m}}`
	tab := s.operate(s.file(image, `FAIL: "0.25"`, keys))
	load, _ := s.loadPath("/?ms=0&wait_ms=760", demo.LoadOptions{Open: true, Rate: 12})
	const row = `[data-row=watched] `
	showsAbout(tab, row+`[data-column=Requests]`, 12)
	showsAbout(tab, row+`[data-column=Errors]`, 25)
	showsAbout(tab, row+`[data-column=p95]`, 760)

	tab.Click(row, "watched")
	const legend = `[data-chart=Requests] [data-line=All] b`
	showsAbout(tab, legend, 12)
	if err := load.SetRate(50); err != nil {
		t.Fatal(err)
	}
	showsAbout(tab, legend, 50)
	showsAbout(tab, `[data-stat=Requests] .value`, 50)
	tab.Shows(`[data-stat=Instances] .value`, "2/2")
	tab.Click("main", "By instance")
	tab.Has(`[data-chart=Requests] [data-line^=watched-]`, 2)
	showsAbout(tab, `[data-chart=Requests] [data-line^=watched-]:last-child b`, 25)

	tab.Click(".tabs", "Scaling")
	tab.Shows(`[aria-label=Changes]`, "watched scales from 1 to 2")
	showsAbout(tab, `[data-chart=Requests] b`, 25)
	previewsAndApplies(s, tab)
	filtersLogs(tab)

	s.breakService("watched")
	tab.Go("#/")
	tab.Shows("main h1", "watched is down")
	tab.Shows(row, "Down", "0/2")
	tab.Shows(row+`[data-column=Errors]`, "100%")
	showsAbout(tab, row+`[data-column=Requests]`, 50)
	tab.Until(func() string {
		// A line is marked only if its instance had failed when the log was opened.
		tab.Go("#/jobs")
		tab.Shows("main", "No jobs")
		tab.Go("#/services/watched/logs?level=error")
		tab.Has(".log-panel .state", 1)
		if text := tab.Text(".log-panel"); !strings.Contains(text, "(failed) FATAL FATAL: cannot connect to the payment gateway") {
			return "no line of a failed instance in " + text
		}
		return ""
	})

	// Values that can no longer be updated must not look current.
	tab.Expect("net::ERR_", "status of 403")
	if err := s.Stop(); err != nil {
		t.Fatal(err)
	}
	tab.Shows("#verdict", "No connection")
	tab.Has(".view.stale", 1)
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	tab.Shows("main", "Your session has ended", "Sign in to read logs")
}

func previewsAndApplies(s *site, tab *browsertest.Tab) {
	tab.Fill(`input[name=min]`, "2")
	tab.Fill(`input[name="requests.per_instance"]`, "45")
	tab.Click("main", "Preview")
	tab.Shows(".preview-result", " 2–2 Changes", "min: 2", "requests: {per_instance: 45/s}")
	tab.Click("main", "Apply")
	tab.Shows("dialog", "Min instances: 1 → 2")
	tab.Act("Apply", "Revision 2 is healthy")
	s.eventually("wait for the compose file", func() string {
		text, err := os.ReadFile(s.Compose())
		if err != nil || !strings.Contains(string(text), "{min: 2, max: 2, requests: {per_instance: 45/s}, warm_up: 1s") {
			return fmt.Sprintf("%s, %v", text, err)
		}
		return ""
	})
}

func filtersLogs(tab *browsertest.Tab) {
	tab.Click(".tabs", "Logs")
	tab.Shows(".log", "WARN <b>cache</b> is cold", "listening address=")
	tab.Shows(".log .ansi-3", "WARN")
	tab.Fill("[data-search]", "^warn .*cold$")
	tab.Shows(".log-panel header", "among the last")
	tab.Shows(".log", "is cold")
	tab.Has(".log-line:not(:has(.ansi-3))", 0)
	tab.Fill(`select[aria-label=Source]`, "nginx")
	tab.Fill("[data-search]", "")
	tab.Fill(`select[aria-label=Level]`, "error")
	tab.Shows(".log", " 500 ")
	tab.Has(".log-line:not(.error)", 0)
}

// Each action must be in effect when the web UI reports that it is done.
func TestWebUIActions(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, image := build(t)
	repository := "supervisord-webui-" + strings.ToLower(rand.Text()[:8])
	removeRepository(t, repository)
	s := newSite(t, binary, "1s")
	s.name = "operated"
	for _, tag := range []string{"1", "2", "3"} {
		s.labeledImage(image, repository+":"+tag)
	}
	tab := s.operate(s.file(repository+":1", "", "    deploy: {replicas: 1, update_config: {monitor: 1s}}"))
	operatesService(s, tab)
	deploysAndRollsBack(s, tab, repository)
}

// operate starts the daemon with a compose file, and signs in once the release is healthy.
func (s *site) operate(file string) *browsertest.Tab {
	s.t.Helper()
	if err := s.WriteCompose(file); err != nil {
		s.t.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		s.t.Fatal(err)
	}
	s.event(state.EventReleaseHealthy, "revision 1")
	return s.signedInTab()
}

func TestWebUIJobsAndBackups(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, image := build(t)
	s := newSite(t, binary, "1s")
	tab := s.operate("services:\n" + scriptService("chore", image, "echo swept", `x-schedule: "0 3 1 1 *"`) + s.backedUpPostgres("books", dbtest.PostgresImage(t)))
	tab.Go("#/jobs/chore")
	tab.Shows(`[data-stat="Last run"]`, "Never")
	tab.Click("main", "Run now")
	tab.Act("Run now", "chore has completed")
	tab.Click(".tabs", "Logs")
	tab.Shows(".log", "swept")

	db := s.soleInstance("books", state.Ready)
	s.psqlOn(db, "create database shop", `\c shop`, "create table t as select generate_series(1, 42)")
	tab.Go("#/databases/books")
	tab.Click("main", "Back up now")
	tab.Act("Back up now", "The backup is complete")
	// The first backup is tested automatically, and a database has one task at a time.
	tab.Shows(`[aria-label=Backups]`, "Verified")
	tab.Click("main", "Test")
	tab.Act("Run restore test", "The restore test passed")
	s.psqlOn(db, `\c shop`, "delete from t")
	tab.Click("main", "Restore")
	tab.Fill("dialog [name=only]", "shop")
	tab.Fill("dialog [name=name]", "copy")
	tab.Act("Restore a copy", "42 rows restored to database copy")
	if got := s.psqlOn(db, `\c copy`, "select count(*) from t", `\c shop`, "select count(*) from t"); !slices.Equal(strings.Fields(got), []string{"42", "0"}) {
		t.Errorf("the copy and the original have %q rows", got)
	}

	tab.Go("#/alerts")
	tab.Click("main", "New silence")
	tab.Fill("dialog [name=subject]", "books")
	tab.Act("Silence", "Silenced for 2h")
	if alerts, err := api.GetAlerts(s.ctx, s.Client); err != nil || len(alerts.Silences) != 1 || alerts.Silences[0].Subject != "service books" {
		t.Errorf("silences: %v, %v", alerts.Silences, err)
	}
	tab.Go("#/hosts/demo")
	tab.Expect("status of 409")
	tab.Click("main", "Drain")
	tab.Click("dialog", "Drain")
	tab.Shows("dialog", "is the only host")
}

// labeledImage creates a distinct image with the content of base.
func (s *site) labeledImage(base, name string) {
	s.t.Helper()
	dir := s.t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "Dockerfile"), fmt.Appendf(nil, "FROM %s\nLABEL name=%s\n", base, name), 0o644); err != nil {
		s.t.Fatal(err)
	}
	if _, err := rig.Docker(s.ctx, "build", "--quiet", "--tag", name, dir); err != nil {
		s.t.Fatal(err)
	}
}

// backedUpPostgres returns the last service of a compose file, and its volume.
func (s *site) backedUpPostgres(name, image string) string {
	return fmt.Sprintf(`  %s:
    image: %s
    command: [postgres, -c, fsync=off]
    environment: {POSTGRES_PASSWORD: %s}
    volumes: ["data:/var/lib/postgresql/data"]
    deploy: {update_config: {monitor: 1s}}
    x-database: {engine: postgres}
    x-backup: {engine: postgres, to: [%s]}
volumes: {data: {}}
`, name, image, dbPassword, filepath.Join(s.Dir, "backups"))
}

func operatesService(s *site, tab *browsertest.Tab) {
	serving := func(want int) {
		s.t.Helper()
		if got := s.service().Serving; got != want {
			s.t.Errorf("%d instances serve, want %d", got, want)
		}
	}
	tab.Go("#/services/operated")
	tab.Click("main", "Scale")
	tab.Fill("dialog [name=count]", "2")
	tab.Act("Scale", "operated has 2 instances")
	serving(2)
	tab.Click("main", "Release the count")
	tab.Act("Release the count", "The compose file sets the count")
	tab.Has(`[aria-label=Instances] [data-row]`, 1)
	before := s.soleInstance("operated", state.Ready)
	tab.Click("main", "Restart")
	tab.Act("Restart", "operated has restarted")
	if slices.ContainsFunc(s.instances(), func(i api.Instance) bool { return i.ID == before.ID && i.Phase == state.Ready }) {
		s.t.Errorf("%s was not replaced", before.ID)
	}
	tab.Click("main", "Stop")
	tab.Act("Stop", "operated is stopped")
	serving(0)
	tab.Click("main", "Start")
	tab.Act("Start", "operated has 1 instance")
	serving(1)
}

func deploysAndRollsBack(s *site, tab *browsertest.Tab, repository string) {
	runs := func(tag string) {
		s.t.Helper()
		if got := s.service(); got.Image != repository+":"+tag || got.Serving == 0 {
			s.t.Errorf("%d instances serve %s, want tag %s", got.Serving, got.Image, tag)
		}
	}
	deploy := func(tag, canary, outcome string) {
		tab.Go("#/services/operated")
		tab.Click("main", "Deploy")
		tab.Fill("dialog [name=image]", repository+":"+tag)
		tab.Fill("dialog [name=canary]", canary)
		tab.Act("Deploy", outcome)
	}
	deploy("2", "0", "Revision 2 is healthy")
	runs("2")
	tab.Go("#/revisions")
	tab.Click(`[data-row="1"]`, "Roll back")
	tab.Shows("dialog .diff .removed", "image: "+repository+":2")
	tab.Shows("dialog .diff .added", "image: "+repository+":1")
	tab.Shows("dialog .change", "operated", "replace 1")
	tab.Act("Roll back", "Revision 3 is healthy")
	runs("1")

	deploy("3", "0.25", "The canary receives 25% of the requests")
	tab.Click("main", "Review the canary")
	tab.Click("main", "Abort")
	tab.Act("Abort", "The canary was aborted")
	runs("1")
	deploy("3", "0.25", "The canary receives 25% of the requests")
	tab.Click("main", "Review the canary")
	tab.Click("main", "Promote")
	tab.Click("dialog", "Promote although there are too few requests for a verdict")
	tab.Act("Promote", "Revision 4 is healthy")
	runs("3")
}
