package e2e_test

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// Move a tag while a service runs, and remove the image of a rollback target.
func TestARevisionKeepsItsImages(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	binary, base := build(t)
	name := "127.0.0.1:1/supervisord-rig-moving-" + strconv.Itoa(os.Getpid()) + ":latest"
	t.Cleanup(func() {
		ctx := context.WithoutCancel(t.Context())
		if out, _ := rig.Docker(ctx, "images", "-q", "--filter", "reference="+strings.TrimSuffix(name, ":latest")); out != "" {
			if _, err := rig.Docker(ctx, append([]string{"rmi", "-f"}, strings.Fields(out)...)...); err != nil {
				t.Error(err)
			}
		}
	})
	move := func(version string) {
		t.Helper()
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte("FROM "+base+"\nENV VERSION="+version+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := rig.Docker(t.Context(), "build", "-q", "-t", name, dir); err != nil {
			t.Fatal(err)
		}
	}
	move("1")
	s := startWith(t, binary, name, "    deploy: {replicas: 2, update_config: {monitor: 1s}}\n", "1s")
	s.serves(2, "VERSION=1")
	s.event(state.EventReleaseHealthy, "revision 1")

	// A replacement instance uses the same image as the others, wherever the
	// tag points now.
	move("2")
	// Remove the container by ID, because other tests have similar ones.
	gone := s.ready(2)[0]
	if _, err := rig.Docker(t.Context(), "rm", "-f", gone.Container); err != nil {
		t.Fatal(err)
	}
	s.eventually("it is replaced", func() string {
		for _, i := range s.instances() {
			if i.ID == gone.ID {
				return "it is still listed"
			}
		}
		return ""
	})
	s.serves(2, "VERSION=1")

	text, err := os.ReadFile(s.Compose())
	if err != nil {
		t.Fatal(err)
	}
	s.deploys(string(text), 0, "revision 2 is healthy")
	s.serves(2, "VERSION=2")

	before, err := rig.Docker(t.Context(), "images", "--format", "{{.Repository}}:{{.Tag}}", "--filter", "before="+name, "--filter", "reference="+strings.TrimSuffix(name, ":latest"))
	if err != nil || len(strings.Fields(before)) != 1 {
		t.Fatalf("the image of revision 1 is %q: %v", before, err)
	}
	if _, err := rig.Docker(t.Context(), "rmi", "-f", before); err != nil {
		t.Fatal(err)
	}
	if out, code := s.command("", "rollback"); code == 0 || !strings.Contains(out, "revision 1 cannot be restored") {
		t.Errorf("going back without the image ended with %d: %s", code, out)
	}
	s.serves(2, "VERSION=2")
}

// Until it has a leader, a restarted daemon has a snapshot in which the image of the rollback target was retired.
func TestRestartKeepsAnImageThatWasDeployedAgain(t *testing.T) {
	testenv.Full(t)
	_, base := build(t)
	repository := "127.0.0.1:1/supervisord-rig-again-" + strconv.Itoa(os.Getpid())
	docker := func(args ...string) string {
		t.Helper()
		out, err := rig.Docker(context.WithoutCancel(t.Context()), args...)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	tags := func() string { return docker("images", "--format", "{{.Repository}}:{{.Tag}}", repository) }
	t.Cleanup(func() {
		for tag := range strings.FieldsSeq(tags()) {
			docker("rmi", tag)
		}
	})
	const keys = "    deploy: {replicas: 1, update_config: {monitor: 1s}}\n"
	deploy := func(s *site, image, version string) {
		s.deploys(s.file(image, "VERSION: v"+version, keys), 0, "is healthy")
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	hosts := startThreeAfter(t, func(a *site) {
		a.write(base, keys)
		must(a.Start(a.ctx))
		a.event(state.EventReleaseHealthy, "revision 1")
		docker("tag", base, repository)
		deploy(a, repository, "first")
		for n := range 11 {
			deploy(a, base, strconv.Itoa(n))
		}
		a.eventually("the retired image is removed", tags)
		a.stopWithSnapshot()
	})
	a := hosts["a"]
	docker("tag", base, repository)
	deploy(a, repository, "again")
	deploy(a, base, "last")

	before := tags()
	for _, s := range hosts {
		must(s.Stop())
	}
	// Only a has a snapshot. Without one, a daemon does not count as started before an election.
	for _, name := range []string{"a", "b", "c"} {
		must(hosts[name].Start(a.ctx))
	}
	a.leader(3, "")
	if after := tags(); after != before {
		t.Errorf("invariant: the restart changed the tags from %q to %q", before, after)
	}
	if out, code := a.command("", "rollback"); code != 0 {
		t.Errorf("the rollback ended with %d: %s", code, out)
	}
}
