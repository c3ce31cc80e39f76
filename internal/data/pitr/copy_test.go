package pitr

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/state"
)

func TestCopyActsInPlaceOfNothing(t *testing.T) {
	dbtest.Program(t, "/usr/lib/postgresql/*/lib/pg_cron.so")
	s := newSite(t, "shared_preload_libraries = pg_cron", "archive_mode = on", "archive_command = 'true'")
	s.primary.sql(`CREATE EXTENSION pg_cron;
		CREATE SUBSCRIPTION feed CONNECTION 'host=` + s.primary.tools.Dir + ` port=1' PUBLICATION p WITH (connect = false);
		ALTER SUBSCRIPTION feed ENABLE;
		ALTER SYSTEM SET synchronous_standby_names = 'absent';`)
	s.primary.tools.Run("sh", "-c", `echo "synchronous_standby_names = 'absent'" >>"$1"/postgresql.conf`, "sh", s.primary.dir)
	s.base()
	at := time.Now()
	s.archive()
	const active = `SELECT subenabled, subslotname, current_setting('archive_mode'),
		EXISTS (SELECT FROM pg_stat_activity WHERE backend_type ~ 'cron|logical') FROM pg_subscription`

	restored, _, err := s.restore(at, state.Task{To: "service:db"})
	must(t, err)
	restored.await(active, "t|feed|on|t")
	if got := restored.sql("SHOW synchronous_standby_names"); got != "" {
		t.Errorf("the temporary server waits for %q, so it may never shut down", got)
	}

	copied, detail, err := s.restore(at, state.Task{To: "service:db-copy"})
	if must(t, err); !strings.HasSuffix(detail, "archive command are disabled") {
		t.Errorf("the result is %q", detail)
	}
	check := func(when string) {
		if got := copied.sql(active + "; SHOW synchronous_standby_names"); got != "f||off|f" {
			t.Errorf("%s, the copy has %q", when, got)
		}
	}
	check("after the replay")
	copied.stop("fast")
	copied.start()
	copied.await("SELECT 1", "1")
	check("after a restart")
	// This would fail if it contacted the publisher.
	copied.sql("DROP SUBSCRIPTION feed")
}

func TestRestoreByLocationIntoAnotherServiceIsACopy(t *testing.T) {
	s := newSite(t, "archive_mode = on", "archive_command = 'true'")
	s.base()
	s.archive()
	task := s.byLocation()
	s.restores(time.Time{}, task, "SHOW archive_mode", "on")
	task.Service = "other"
	s.restores(time.Time{}, task, "SHOW archive_mode", "off")
	// The service was renamed.
	delete(s.cluster.Spec.Services, "db")
	s.restores(time.Time{}, task, "SHOW archive_mode", "on")
}
