package standby

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
)

// The script deletes only copies that the primary supersedes.
func TestCloneScriptKeepsOtherData(t *testing.T) {
	db := dbtest.Postgres(t)
	bin := filepath.Dir(dbtest.Program(t, "/usr/lib/postgresql/*/bin/pg_controldata"))
	_, port, _ := net.SplitHostPort(db.Address)
	db.Must("", "psql", "-d", "shop", "-c", "SELECT pg_create_physical_replication_slot('supervisord_standby_1', true)")
	dir, kept := filepath.Join(t.TempDir(), "data"), t.TempDir()
	script := func(dir, lineage string, args ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "sh", append([]string{"-c", cloneScript, "sh"}, args...)...)
		cmd.Env = []string{
			"PATH=" + bin + ":" + os.Getenv("PATH"), "PGPASSWORD=" + dbtest.Password, "SOURCE=host=" + db.Dir + " port=" + port + " user=" + db.User,
			"DIR=" + dir, "KEPT=" + kept, "OWNER=" + strconv.Itoa(os.Getuid()), "SYSTEM=1", "LINEAGE=" + lineage, "CHECKPOINT=",
			"SLOT=supervisord_standby_1", "CONNINFO=host=127.0.0.1",
		}
		out, err := cmd.CombinedOutput()
		return strings.TrimSpace(string(out)), err
	}
	expect := func(what, lineage, want string, args ...string) {
		t.Helper()
		if out, err := script(dir, lineage, args...); err != nil || out != want {
			t.Fatalf("%s: got %q and %v, want %q", what, out, err, want)
		}
	}
	exists := func(parts ...string) bool {
		_, err := os.Stat(filepath.Join(parts...))
		return err == nil
	}
	mark := func() {
		if err := os.WriteFile(filepath.Join(dir, ".rows"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	expect("no directory", "a", "")
	if !exists(dir, "standby.signal") || !exists(dir, "PG_VERSION") || exists(dir, ".supervisord-clone") {
		t.Fatal("the directory is not a complete standby")
	}
	mark()
	expect("a standby from before a restore", "b", "occupied")
	if err := os.Rename(filepath.Join(dir, "standby.signal"), filepath.Join(dir, "promoted")); err != nil {
		t.Fatal(err)
	}
	expect("an old primary", "a", "occupied")
	prepared := func(want string) {
		t.Helper()
		out, err := script(dir, "a", "prepare")
		size, _ := strconv.Atoi(strings.TrimPrefix(out, want+" "))
		if err != nil || size < 10<<20 || exists(dir, "PG_VERSION") != (want == occupied) {
			t.Fatalf("got %q and %v, want %s with the size of a database", out, err, want)
		}
	}
	prepared(occupied)
	if err := os.WriteFile(filepath.Join(kept, "partial"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if expect("removing a partial copy", "a", "", "unkeep"); exists(kept, "partial") {
		t.Error("the partial copy remains")
	}
	expect("keeping it", "a", "", "keep")
	expect("the only copy is never removed", "a", "", "unkeep")
	prepared("empty")
	if !exists(kept, ".rows") || !exists(kept, "global", "pg_control") {
		t.Error("the old primary was not kept")
	}
	expect("after keeping it", "a", "")
	mark()
	expect("a standby of the same data", "a", "")
	if exists(dir, ".rows") || exists(dir, "promoted") {
		t.Error("files of the earlier copies remain")
	}

	live := filepath.Join(db.Dir, "data")
	for _, args := range [][]string{nil, {"keep"}, {"prepare"}} {
		if out, err := script(live, "a", args...); err == nil || !strings.Contains(out, "needs its own") || exists(live, ".supervisord-clone") {
			t.Errorf("on the primary's own storage: %q, %v", out, err)
		}
	}
}
