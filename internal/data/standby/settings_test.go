package standby

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
)

// thisMachine runs a container's commands on this machine, with the given environment.
type thisMachine []string

func (env thisMachine) Run(ctx context.Context, _ string, c dump.Command) (int, error) {
	cmd := exec.CommandContext(ctx, c.Argv[0], c.Argv[1:]...)
	cmd.Env = env
	cmd.Stdin = c.Stdin
	cmd.Stdout = c.Stdout
	cmd.Stderr = c.Stderr
	err := cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode(), nil
	}
	return 0, err
}

func runSQL(db *dbtest.DB, sql string) string {
	return strings.TrimSpace(db.Must(sql, "psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-d", "postgres"))
}

// restartAfter runs a script in the data directory of a stopped server.
func restartAfter(t *testing.T, db *dbtest.DB, script string) {
	db.End(syscall.SIGINT)
	db.Run("sh", "-ec", "cd "+db.Dir+"/data; "+script)
	db.Start()
	dbtest.Until(t, "PostgreSQL", func() error { _, err := db.Shell("", "psql", "-d", "postgres", "-c", ""); return err })
}

// followingPair starts two servers. follow copies the settings once, and checks the error and the standby's values.
func followingPair(t *testing.T) (primary, standby *dbtest.DB, follow func(failure string, want map[string]string)) {
	const trust = `printf 'local all all trust\nhost all all 127.0.0.1/32 trust\n' >pg_hba.conf`
	primary = dbtest.Postgres(t)
	standby = dbtest.Postgres(t)
	restartAfter(t, primary, trust)
	restartAfter(t, standby, trust+"; touch standby.signal")
	bin := filepath.Dir(dbtest.Program(t, "/usr/lib/postgresql/*/bin/psql"))
	s := settingsCopier{
		containers:  thisMachine{"PATH=" + bin + ":" + os.Getenv("PATH"), "POSTGRES_USER=" + primary.User},
		primaryPort: int(netip.MustParseAddrPort(primary.Address).Port()),
		standbyPort: int(netip.MustParseAddrPort(standby.Address).Port()),
		dataDir:     standby.Dir + "/data", log: slog.New(slog.DiscardHandler),
	}
	t.Cleanup(s.disconnect)
	return primary, standby, func(failure string, want map[string]string) {
		t.Helper()
		if err := s.follow(t.Context()); (err != nil) != (failure != "") || !strings.Contains(fmt.Sprint(err), failure) {
			t.Fatalf("got the error %v, want %q", err, failure)
		}
		for name, value := range want {
			dbtest.Until(t, name, func() error {
				if got := runSQL(standby, "SELECT current_setting('"+name+"', true)"); got != value {
					return fmt.Errorf("got %q, want %q", got, value)
				}
				return nil
			})
		}
	}
}

func TestSettingsFollowThePrimary(t *testing.T) {
	primary, standby, follow := followingPair(t)
	runSQL(standby, `ALTER SYSTEM SET primary_slot_name = 'own'; ALTER SYSTEM SET lock_timeout = '7s'; SELECT pg_reload_conf();`)
	runSQL(primary, `ALTER SYSTEM SET work_mem = '9MB'; ALTER SYSTEM SET search_path = '$user', 'a, "b', public;
		ALTER SYSTEM SET shared_preload_libraries = auto_explain, pg_stat_statements; ALTER SYSTEM SET "TimeZone" = 'Asia/Tokyo';
		SET app.key = ''; ALTER SYSTEM SET app.key = 'it''s \ :x'; ALTER SYSTEM SET synchronous_standby_names = 'other';`)
	follow("", map[string]string{
		"work_mem": "9MB", "search_path": `"$user", "a, ""b", public`, "app.key": `it's \ :x`, "timezone": "Asia/Tokyo",
		"lock_timeout": "0", "primary_slot_name": "own", "synchronous_standby_names": "",
	})
	restartAfter(t, standby, "true")
	runSQL(primary, "ALTER SYSTEM RESET work_mem")
	follow("", map[string]string{"work_mem": "4MB", "shared_preload_libraries": "auto_explain, pg_stat_statements"})
	standby.Run("grep", "-q", "lock_timeout", standby.Dir+"/data/postgresql.auto.conf.before-supervisord")

	// Only the standby has loaded the library that validates this value.
	runSQL(primary, `SET auto_explain.log_format = ''; ALTER SYSTEM SET auto_explain.log_format = 'none'; ALTER SYSTEM SET work_mem = '5MB';`)
	follow("set auto_explain.log_format", map[string]string{"work_mem": "5MB"})
	follow(`log_format": (hidden)`, nil)
	primary.Run("sh", "-c", "echo '= =' >>"+primary.Dir+"/data/postgresql.conf")
	follow("cannot be parsed", map[string]string{"work_mem": "5MB"})
}

func TestSettingsFollowAfterAResetThatNeedsARestart(t *testing.T) {
	primary, standby, follow := followingPair(t)
	restartAfter(t, standby, "echo 'max_files_per_process = 500' >>postgresql.auto.conf")
	follow("", nil)
	runSQL(primary, "ALTER SYSTEM SET work_mem = '9MB'")
	follow("", map[string]string{"work_mem": "9MB"})
}

func TestSettingsWaitForTheirFiles(t *testing.T) {
	primary, standby, follow := followingPair(t)
	rules := standby.Dir + "/data/rules.conf"
	runSQL(primary, `ALTER SYSTEM SET ssl = on; ALTER SYSTEM SET ssl_cert_file = 'new.crt'; ALTER SYSTEM SET work_mem = '9MB';
		ALTER SYSTEM SET hba_file = '`+rules+`';`)
	follow("new.crt", map[string]string{"work_mem": "9MB"})
	restartAfter(t, standby, "cp pg_hba.conf rules.conf; touch new.crt")
	follow("server.key", map[string]string{"ssl": "off"})
	restartAfter(t, standby, "touch server.key")
	follow("", map[string]string{"ssl": "on", "ssl_cert_file": "new.crt", "hba_file": rules})
	runSQL(primary, "ALTER SYSTEM RESET ALL")
	follow("", map[string]string{"ssl": "off", "ssl_cert_file": "server.crt"})
}

func TestSettingsWaitForMemory(t *testing.T) {
	primary, standby, follow := followingPair(t)
	runSQL(primary, "ALTER SYSTEM SET shared_buffers = '7TB'")
	follow("lacks the memory", nil)
	restartAfter(t, standby, "true")
	runSQL(primary, "ALTER SYSTEM SET shared_buffers = 2560; ALTER SYSTEM SET huge_pages = off;")
	follow("", nil)
	restartAfter(t, standby, "true")
	follow("", map[string]string{"shared_buffers": "20MB", "huge_pages": "off"})
}
