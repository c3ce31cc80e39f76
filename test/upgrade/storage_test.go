package upgrade_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/releases"
)

// The earlier release did not record the volume, and would have deleted it.
func TestUpgradeKeepsAnonymousVolume(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	current := currentBinary(t)
	s := newStack(t, releases.Binary(t, releases.Baseline))
	s.services = fmt.Sprintf(`  uploads: {image: %s, command: [sleep, "1000"], init: true, restart: always, deploy: {update_config: {monitor: 1s}}}`+"\n", dbtest.Image(t))
	s.start()
	s.run("exec", "uploads", "--", "touch", "/data/photo")
	before := s.containers("uploads")

	s.upgrade(current)
	s.eventually("the volume is recorded", func() error {
		if all, err := s.Client.Volumes(s.ctx); err != nil || len(all.Volumes) != 1 {
			return fmt.Errorf("volumes: %+v, %v", all, err)
		}
		return nil
	})
	s.wantRevision(1)
	if now := s.containers("uploads"); now != before {
		t.Fatalf("the upgrade replaced container %s with %s", before, now)
	}

	s.services = strings.Replace(s.services, `"1000"`, `"2000"`, 1)
	s.deploy("v1")
	if files := s.run("exec", "uploads", "--", "ls", "/data"); !strings.Contains(files, "photo") || s.containers("uploads") == before {
		t.Errorf("after a deploy, container %s (before: %s) has the files %q", s.containers("uploads"), before, files)
	}
}
