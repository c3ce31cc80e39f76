package e2e_test

import (
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/script"
)

// gated is a site whose containers wait for the test, so that a release stays in a stage
// for as long as the test needs.
type gated struct {
	*site
	control *script.Control
	image   string
	// job is the name of the migration, which is unique like that of the main service.
	job string
}

// newGated sets up a site whose main service has the given name. See launch.
func newGated(t *testing.T, name string) *gated {
	t.Helper()
	binary, image := build(t)
	control := script.New(t)
	g := &gated{site: newSite(t, binary, "1s"), control: control, image: image, job: name + "-migrate"}
	g.name = name
	return g
}

// launch starts the daemon and waits until the first revision is healthy.
func (g *gated) launch(file string) {
	g.t.Helper()
	if err := g.WriteCompose(file); err != nil {
		g.t.Fatal(err)
	}
	if err := g.Start(g.ctx); err != nil {
		g.t.Fatal(err)
	}
	g.event(state.EventReleaseHealthy, "revision 1")
}

// Keys of the main service.
const (
	shortMonitor = "    deploy: {update_config: {monitor: 1s}}\n"
	// byLoad runs as many instances as setLoad specifies, up to four.
	byLoad = `    x-autoscale:
      min: 1
      max: 4
      metric: {command: [/bin/cat, ` + script.Mount + `/load], every: 1s, per_instance: 10}
      warm_up: 1s
      scale_in: {window: 2s, stabilization: 2s, cooldown: 1s, max_step: 50%}
`
)

// backend returns a compose file whose main service runs the commands and then serves. Its
// timeouts are long, so that a busy machine fails no instance.
func (g *gated) backend(version, keys string, commands ...string) string {
	return fmt.Sprintf(`services:
  %s:
    image: %s
    environment: {INSTANCE: %s, WORK_MS: "1"}
    x-deploy: {ready_within: 20m}
    x-ingress: {hosts: [_], port: 4000, health: {path: /admin/monitoring/health, every: 30s, timeout: 25s}}
`, g.name, g.image, version) + keys + g.control.Keys(append(commands, "exec /backend")...)
}

// migrating is backend with a migration of the same version.
func (g *gated) migrating(version, keys string) string {
	return g.backend(version, keys) + g.migration(version)
}

// migration returns the last key of the main service, and the job that the key refers to.
func (g *gated) migration(version string) string {
	return "    depends_on: {" + g.job + ": {condition: service_completed_successfully}}\n" +
		g.control.Migration(g.job, g.image, version)
}

// setLoad sets the custom metric of byLoad to a value that is between the thresholds for n
// instances, and above them for fewer.
func (g *gated) setLoad(n int) {
	g.t.Helper()
	g.control.Write("load", strconv.Itoa(7*n))
}

// notes waits until the scripts have written the given notes, and fails on any other.
func (g *gated) notes(want string) {
	g.t.Helper()
	g.eventually("wait for the notes "+want, func() string {
		got := g.control.Notes()
		if !strings.HasPrefix(want, got) {
			g.t.Fatalf("the notes are %q, want %q", got, want)
		}
		if got != want {
			return fmt.Sprintf("the notes are %q", got)
		}
		return ""
	})
}

// replicas waits until the main service has exactly n instances, and all receive requests.
func (g *gated) replicas(n int) (found []state.Instance) {
	g.t.Helper()
	g.eventually(fmt.Sprintf("wait for %d instances of %s", n, g.name), func() string {
		found = nil
		total := 0
		for _, i := range g.instances() {
			if i.Service != g.name {
				continue
			}
			if total++; i.Serving && i.Routed {
				found = append(found, i.Instance)
			}
		}
		if len(found) != n || total != n {
			return fmt.Sprintf("%d of %d serve; pending: %q", len(found), total, g.service().Pending)
		}
		return ""
	})
	return found
}

// servedBy is replicas, and also checks the version of every instance.
func (g *gated) servedBy(n int, version string) []state.Instance {
	g.t.Helper()
	found := g.replicas(n)
	for _, i := range found {
		env := g.onContainer("inspect -f {{.Config.Env}}", i)
		if !slices.Contains(strings.Fields(strings.Trim(env, "[]")), "INSTANCE="+version) {
			g.t.Fatalf("%s has the environment %s, want version %s", i.Name, env, version)
		}
	}
	return found
}

// crash kills an instance's container and waits until the daemon has noticed.
func (g *gated) crash(victim state.Instance) {
	g.t.Helper()
	g.onContainer("kill", victim)
	g.eventually("wait for the failure of "+victim.ID, func() string {
		for _, i := range g.instances() {
			if i.ID == victim.ID && i.Active() {
				return "it is still " + string(i.Phase)
			}
		}
		return ""
	})
}

// running is a command that runs while the test continues.
type running struct {
	site   *site
	cmd    *exec.Cmd
	output testenv.Log
	exited chan struct{}
}

// background starts a command of supervisord.
func (s *site) background(stdin string, args ...string) *running {
	s.t.Helper()
	r := &running{site: s, exited: make(chan struct{})}
	r.cmd = exec.CommandContext(s.ctx, s.Binary, append(args, "--socket", s.Socket())...)
	r.cmd.Stdin, r.cmd.Stdout, r.cmd.Stderr = strings.NewReader(stdin), &r.output, &r.output
	if err := r.cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	go func() {
		defer close(r.exited)
		if err := r.cmd.Wait(); err != nil {
			fmt.Fprintln(&r.output, err)
		}
	}()
	s.t.Cleanup(func() {
		<-r.exited
		s.t.Logf("supervisord %s:\n%s", strings.Join(args, " "), &r.output)
	})
	return r
}

// startDeploy starts the deploy of a compose file.
func (s *site) startDeploy(file string) *running {
	s.t.Helper()
	return s.background(file, "deploy", "-f", "-")
}

func (r *running) hasEnded() bool {
	select {
	case <-r.exited:
		return true
	default:
		return false
	}
}

// waits checks that the command has not exited.
func (r *running) waits() {
	r.site.t.Helper()
	if r.hasEnded() {
		r.site.t.Fatalf("%v exited too early:\n%s", r.cmd.Args[1:], &r.output)
	}
}

// exits waits for the command, and checks its exit code and output.
func (r *running) exits(code int, text string) {
	r.site.t.Helper()
	<-r.exited
	if got := r.cmd.ProcessState.ExitCode(); got != code || !strings.Contains(r.output.String(), text) {
		r.site.t.Fatalf("%v exited with %d, want %d and %q:\n%s", r.cmd.Args[1:], got, code, text, &r.output)
	}
}
