package e2e_test

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/rig"
	"github.com/supervisord/supervisord/internal/testenv"
	"github.com/supervisord/supervisord/supervisor/state"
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
