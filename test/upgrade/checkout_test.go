package upgrade_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/releases"
)

// TestUpgradeKeepsMountedDirectories deploys with the daemon's own client before and after it is
// upgraded from a release that stores no directories.
func TestUpgradeKeepsMountedDirectories(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	current, old := currentBinary(t), releases.Binary(t, releases.Format9)
	s, laptop := newStack(t, old), t.TempDir()
	s.services = "    volumes: [./conf.d:/conf.d:ro]\n"
	for _, dir := range []string{s.Dir, laptop} {
		must(t, os.Mkdir(filepath.Join(dir, "conf.d"), 0o755))
		must(t, os.WriteFile(filepath.Join(dir, "conf.d", "a.conf"), []byte("from "+dir), 0o644))
	}
	s.start()
	file := filepath.Join(laptop, "docker-compose.prod.yml")
	must(t, os.WriteFile(file, []byte(s.file("v2")), 0o644))
	deploy := func(want string, flags ...string) {
		t.Helper()
		args := append([]string{"--socket", s.Socket(), "deploy", "-f", file}, flags...)
		if out, err := exec.CommandContext(s.ctx, s.Binary, args...).CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
			t.Fatalf("deploy %v: %v, want %q in:\n%s", flags, err, want, out)
		}
	}
	mounts := func(dir string) {
		t.Helper()
		s.awaitRemoval()
		if got := s.docker("cp", s.containerIDs("web")[0]+":/conf.d/a.conf", "-"); !strings.Contains(got, "from "+dir) {
			t.Fatalf("the container lacks the file from %s", dir)
		}
	}
	deploy("revision 2")
	mounts(s.Dir)

	before := s.containers("web")
	s.upgrade(current)
	deploy("add --overwrite conf.d")
	s.wantRevision(2)
	if now := s.containers("web"); now != before {
		t.Fatalf("the upgrade changed containers from\n%s\nto\n%s", before, now)
	}
	deploy("revision 3", "--overwrite", "conf.d")
	mounts(laptop)

	must(t, s.Stop())
	s.Binary = old
	if err := s.Start(s.ctx); err == nil {
		t.Error("the earlier version started with a revision that it cannot read")
	}
	s.Binary = current
	must(t, s.Start(s.ctx))
	s.wantRevision(3)
	mounts(laptop)
}
