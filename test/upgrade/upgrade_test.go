package upgrade_test

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/releases"
)

func TestUpgradeFromLatestRelease(t *testing.T) {
	testenv.CI(t)
	testUpgrade(t, releases.Latest(t), "")
}

func TestUpgradeFromEarlierReleases(t *testing.T) {
	testenv.Release(t)
	for _, release := range []string{releases.Format17, releases.Format19, releases.Floor} {
		t.Run(release, func(t *testing.T) { testUpgrade(t, release, "") })
	}
}

func TestUpgradeFromFormat12Release(t *testing.T) {
	testenv.Release(t)
	testUpgrade(t, releases.Format12, "")
}

func TestUpgradeFromBaselineRelease(t *testing.T) {
	testenv.Release(t)
	testUpgrade(t, releases.Baseline, "")
}

func TestUpgradeFromFormat8Release(t *testing.T) {
	testenv.Full(t)
	testUpgrade(t, releases.Format8, "")
}

func TestUpgradeFromFormat7Release(t *testing.T) {
	testenv.Full(t)
	testUpgrade(t, releases.Format7, "")
}

// The oldest release has other values for ${PWD}, no checksums of its backups, and
// accepts keys that later became extensions.
func TestUpgradeFromOldestRelease(t *testing.T) {
	testenv.Full(t)
	testUpgrade(t, releases.Oldest, "x-shared: {team: shop}\n")
}

func testUpgrade(t *testing.T, release, topLevelKeys string) {
	testenv.CI(t)
	t.Parallel()
	const db = "postgres"
	current := currentBinary(t)
	s := newStack(t, releases.Binary(t, release))
	s.top = topLevelKeys
	// The daemon would restore a missing key in the project directory from the revision.
	s.key = filepath.Join(t.TempDir(), "age.key")
	s.addSite()
	s.addDatabases(db)
	s.start()
	s.insert(db)
	s.deploy("v2")
	s.insert(db)
	var manual api.TaskAnswer
	must(t, json.Unmarshal([]byte(s.run("backup", "now", db, "--json")), &manual))
	s.deploy("v3")
	s.insert(db)
	serial, all, stable := s.certificate(), s.containers("web", "site", db), s.containers("site", db)

	endLoad := s.load()
	s.upgrade(current)
	s.wantRevision(3)
	s.run("backup", "verify", manual.Record.ID)
	s.run("backup", "now", db)
	s.wantRevision(3)
	if now := s.containers("web", "site", db); now != all {
		t.Fatalf("the upgrade changed containers from\n%s\nto\n%s", all, now)
	}

	s.run("rollback")
	s.serves("v2")
	s.wantRows(db, "300")
	s.rejectsRollbackWithoutKey()
	s.run("rollback", "1", "--with-data", "--yes")
	s.serves("v1")
	s.wantRows(db, "100")
	s.run("backup", "restore", manual.Record.ID, "--yes")
	s.wantRows(db, "200")
	endLoad()

	if now := s.containers("site", db); now != stable {
		t.Errorf("the rollbacks changed other services from\n%s\nto\n%s", stable, now)
	}
	if now := s.certificate(); now != serial {
		t.Errorf("certificate %s was replaced by %s", serial, now)
	}
}

// upgrade restarts the daemon with another binary and waits until that has processed
// the compose file. An unchanged file leaves no trace, so the earlier version first
// rejects an edit, which is undone while no daemon runs. The new version clears that
// error after it has compared the file with the active revision.
func (s *stack) upgrade(binary string) {
	s.t.Helper()
	text, err := os.ReadFile(s.Compose())
	must(s.t, err)
	must(s.t, s.WriteCompose("services: ["))
	var rejected string
	s.eventually("the earlier version has rejected the edit", func() error {
		if rejected = s.specError(); rejected == "" {
			return errors.New("no error is reported")
		}
		return nil
	})
	must(s.t, s.Stop())
	must(s.t, s.WriteCompose(string(text)))
	s.Binary = binary
	must(s.t, s.Start(s.ctx))
	s.eventually("the new version has read the compose file", func() error {
		switch now := s.specError(); now {
		case "":
		case rejected:
			return errors.New("the earlier error is still reported")
		default:
			s.t.Fatalf("the new version rejects the compose file: %s", now)
		}
		return nil
	})
}

// specError returns the reason that the host's compose file was rejected, if it was.
func (s *stack) specError() string {
	s.t.Helper()
	status, err := s.Client.Status(s.ctx)
	must(s.t, err)
	return status.Hosts[0].SpecError
}

func (s *stack) wantRevision(want uint64) {
	s.t.Helper()
	all, err := s.Client.Releases(s.ctx)
	must(s.t, err)
	if newest := all.Releases[0]; newest.Revision != want {
		s.t.Fatalf("the newest revision is %+v, want %d", newest, want)
	}
}

// rejectsRollbackWithoutKey checks that the code stays if the data cannot be restored.
func (s *stack) rejectsRollbackWithoutKey() {
	s.t.Helper()
	must(s.t, os.Rename(s.key, s.key+".away"))
	if _, err := s.try("rollback", "1", "--with-data", "--yes"); err == nil || !strings.Contains(err.Error(), "nothing was changed") {
		s.t.Errorf("rollback without the key of the backup: %v", err)
	}
	s.wantRevision(4)
	must(s.t, os.Rename(s.key+".away", s.key))
}

// load sends requests until end is called, which fails the test if one was lost. nginx
// before 1.27.4 closes idle connections at a reload; those are counted separately.
func (s *stack) load() (end func()) {
	s.t.Helper()
	l, err := demo.NewLoad(demo.LoadOptions{
		URL: "http://" + s.Public + "/", Open: true, Rate: 20, Fresh: 0.5, Timeout: time.Minute,
		Methods: []demo.Method{{Name: "GET", Weight: 3}, {Name: "POST", Weight: 1}},
	})
	must(s.t, err)
	ctx, cancel := context.WithCancel(s.ctx)
	var report demo.Report
	var running sync.WaitGroup
	running.Go(func() { report = l.Run(ctx) })
	s.t.Cleanup(func() { cancel(); running.Wait() })
	answered := func(n int64) {
		s.eventually("the load runs", func() error {
			if l.Snapshot().OK < n {
				return errors.New("too few responses")
			}
			return nil
		})
	}
	answered(10)
	return func() {
		s.t.Helper()
		answered(200)
		cancel()
		running.Wait()
		s.t.Logf("%d requests, %d on idle connections that nginx closed", report.Requests, report.ResetIdle)
		if lost := report.Failed() - report.ResetIdle; lost > 0 {
			s.t.Errorf("invariant: %d of %d requests were lost: statuses %v, %d timeouts, %d broken, %d failed on new connections",
				lost, report.Requests, report.NonOK, report.Timeouts, report.Broken, report.FailedFresh)
		}
	}
}
