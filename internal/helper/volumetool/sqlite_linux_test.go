package volumetool

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// TestCapturesOfSQLiteUnderWritesAreIntact stops a writer at arbitrary points of its transactions
// and checkpoints.
func TestCapturesOfSQLiteUnderWritesAreIntact(t *testing.T) {
	testenv.CI(t)
	sqlite, dir := testenv.Tool(t, "sqlite3"), t.TempDir()
	query := func(dir, sql string) string {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), sqlite, filepath.Join(dir, "db"), sql).CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return string(out)
	}
	query(dir, "PRAGMA journal_mode=WAL; CREATE TABLE t (id INTEGER PRIMARY KEY, note); CREATE INDEX notes ON t (note); CREATE TABLE total AS SELECT 0 AS n")
	writer := exec.CommandContext(t.Context(), sqlite, "-bail", "-cmd", "PRAGMA synchronous=OFF; PRAGMA wal_autocheckpoint=30", filepath.Join(dir, "db"))
	in, err := writer.StdinPipe()
	must(t, err, writer.Start())
	var feeder sync.WaitGroup
	feeder.Go(func() {
		const transaction = "BEGIN; UPDATE total SET n = n + 1; REPLACE INTO t SELECT n % 2000, randomblob(100) FROM total; COMMIT;\n"
		for err := error(nil); err == nil; {
			_, err = io.WriteString(in, transaction)
		}
	})
	defer func() {
		must(t, writer.Process.Kill())
		_ = writer.Wait() // It was killed.
		feeder.Wait()
	}()
	signal := func(s unix.Signal, wait int) {
		must(t, writer.Process.Signal(s), unix.Waitid(unix.P_PID, writer.Process.Pid, new(unix.Siginfo), wait|unix.WEXITED|unix.WNOWAIT, nil))
	}
	// Only a capture with new commits counts, so the writer is known to be active.
	for checked, last := 0, 0; checked < 50; {
		r := Request{Op: OpPrecopy, Roots: []Root{{Name: "tree", Dir: dir}}, Stage: t.TempDir()}
		r.Precopied = succeed(t, r, nil, nil).Began
		signal(unix.SIGSTOP, unix.WSTOPPED)
		r.Op = OpCapture
		succeed(t, r, nil, nil)
		signal(unix.SIGCONT, unix.WCONTINUED)
		var archive bytes.Buffer
		r.Op = OpPack
		packed := succeed(t, r, nil, &archive)
		out := query(restored(t, archive.Bytes(), packed), "PRAGMA integrity_check; SELECT count(*) FROM t; SELECT n FROM total")
		var rows, commits int
		if _, err := fmt.Fscanf(strings.NewReader(out), "ok\n%d\n%d\n", &rows, &commits); err != nil || rows != min(commits, 2000) || commits < last {
			t.Fatalf("after %d commits: %s", last, out)
		}
		must(t, writerRuns(writer.Process.Pid))
		if commits > last {
			checked, last = checked+1, commits
		}
	}
}

func writerRuns(pid int) error {
	var exit unix.Siginfo
	if err := unix.Waitid(unix.P_PID, pid, &exit, unix.WEXITED|unix.WNOWAIT|unix.WNOHANG, nil); err != nil || exit.Signo == 0 {
		return err
	}
	return errors.New("the writer has exited")
}
