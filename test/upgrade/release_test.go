package upgrade_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/releases"
	"github.com/supervisord/supervisord/test/internal/script"
)

// releasing is a stack of the latest release whose deploy of v2 waits for the test: first
// in its migration, and then at the start of each new instance.
type releasing struct {
	*stack
	control *script.Control
}

// startRelease returns when the migration of v2 runs and two instances of v1 serve.
func startRelease(t *testing.T) releasing {
	testenv.CI(t)
	t.Parallel()
	currentBinary(t)
	control := script.New(t)
	r := releasing{newStack(t, releases.Binary(t, releases.Format8)), control}
	r.control.Open("migrate-v1")
	r.control.Open("web-v1")
	r.prepare("v1")
	r.start()

	r.prepare("v2")
	file := filepath.Join(r.Dir, "next.yml")
	oneAtATime := strings.Replace(r.file("v2"), "parallelism: 2", "parallelism: 1", 1)
	must(t, os.WriteFile(file, []byte(oneAtATime), 0o644))
	r.run("deploy", "--detach", "-f", file)
	r.wantNotes("start v1, end v1, start v2")
	return r
}

// prepare sets the keys that follow those of the web service in the compose file. An
// instance waits for the gate of its version, or for the gate with its host name.
func (r releasing) prepare(version string) {
	wait := fmt.Sprintf("until %s || %s; do sleep 0.2; done", script.IsOpen("web-"+version), script.IsOpen("$$(uname -n)"))
	r.services = r.control.Keys(wait, "exec /backend") + `    x-deploy: {ready_within: 20m}
    depends_on: {migrate: {condition: service_completed_successfully}}
` + r.control.Migration("migrate", r.image, version)
}

// wantNotes waits until the migrations have written the given notes, and fails on any other.
func (r releasing) wantNotes(want string) {
	r.t.Helper()
	r.eventually("the notes are "+want, func() error {
		got := r.control.Notes()
		if !strings.HasPrefix(want, got) {
			r.t.Fatalf("the notes are %q, want %q", got, want)
		}
		if got != want {
			return fmt.Errorf("the notes are %q", got)
		}
		return nil
	})
}

// starting waits for an instance of web that waits at its gate and is not the given one.
func (r releasing) starting(except state.Instance) (found state.Instance) {
	r.t.Helper()
	r.eventually("a new instance starts", func() error {
		all, err := r.Client.Instances(r.ctx)
		must(r.t, err)
		for _, i := range all.Instances {
			if i.Service == "web" && i.Phase == state.Starting && i.ID != except.ID {
				found = i.Instance
				return nil
			}
		}
		return fmt.Errorf("instances: %+v", all.Instances)
	})
	return found
}

// finish opens the remaining gates and checks the result of the release.
func (r releasing) finish() {
	r.t.Helper()
	r.control.Open("migrate-v2")
	r.control.Open("web-v2")
	r.eventually("the release is healthy", func() error {
		all, err := r.Client.Releases(r.ctx)
		must(r.t, err)
		switch newest := all.Releases[0]; {
		case newest.Revision != 2 || (newest.State != state.ReleaseRolling && newest.State != state.ReleaseHealthy):
			r.t.Fatalf("revisions: %+v", all.Releases)
		case newest.State == state.ReleaseRolling:
			return fmt.Errorf("the release is %+v", newest)
		}
		return nil
	})
	r.eventually("the previous instances are gone", func() error {
		if n := len(r.containerIDs("web")); n != 2 {
			return fmt.Errorf("%d containers run", n)
		}
		return nil
	})
	for _, id := range r.containerIDs("web") {
		if env := r.docker("inspect", "--format", "{{.Config.Env}}", id); !strings.Contains(env, "INSTANCE=v2") {
			r.t.Errorf("container %s has the environment %s", id, env)
		}
	}
	r.wantNotes("start v1, end v1, start v2, end v2")
	r.wantDrainsAfterMigration()
}

// wantDrainsAfterMigration checks that only the two old instances were drained, and not
// before the second migration had completed.
func (r releasing) wantDrainsAfterMigration() {
	r.t.Helper()
	all, err := r.Client.EventsAfter(r.ctx, 0, 1000)
	must(r.t, err)
	var order []string
	for _, e := range all.Events {
		if e.Kind == state.EventInstanceReserved && len(order) < 2 {
			r.t.Errorf("%s left service before the migration had completed", e.Instance)
		}
		if e.Kind == state.EventJobCompleted || (e.Kind == state.EventInstanceDraining && e.Service == "web") {
			order = append(order, string(e.Kind))
		}
	}
	const want = "job_completed job_completed instance_draining instance_draining"
	if got := strings.Join(order, " "); got != want {
		r.t.Errorf("the events are %q, want %q", got, want)
	}
}

func TestUpgradeDuringMigration(t *testing.T) {
	testenv.Release(t)
	r := startRelease(t)
	before := r.containers("web", "migrate")
	endLoad := r.load()
	r.upgrade(currentBinary(t))
	r.serves("v1")
	if now := r.containers("web", "migrate"); now != before {
		t.Fatalf("the upgrade changed containers from\n%s\nto\n%s", before, now)
	}
	r.finish()
	endLoad()
}

// At the upgrade, one instance has been replaced and the second replacement is starting.
func TestUpgradeDuringReplacement(t *testing.T) {
	testenv.Release(t)
	r := startRelease(t)
	endLoad := r.load()
	r.control.Open("migrate-v2")
	first := r.starting(state.Instance{})
	r.control.Open(r.docker("inspect", "--format", "{{.Config.Hostname}}", first.Container))
	second := r.starting(first)

	r.upgrade(currentBinary(t))
	r.finish()
	endLoad()
	for _, i := range []state.Instance{first, second} {
		if ids := r.containerIDs("web"); !slices.Contains(ids, i.Container[:12]) {
			t.Errorf("%s had the new version and was replaced: the containers are %v", i.Name, ids)
		}
	}
}
