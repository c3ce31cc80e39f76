package agent

import "testing"

func TestFirstErrorOfAServerLog(t *testing.T) {
	for log, want := range map[string]string{
		"LOG:  starting PostgreSQL\nFATAL:  database files are incompatible with server\nDETAIL:  more\n": "FATAL:  database files are incompatible with server",
		"0 [Warning] io_uring error 38\n0 [ERROR] InnoDB: Header page is corrupted\n0 [ERROR] Aborting\n": "0 [ERROR] InnoDB: Header page is corrupted",
		"# WARNING overcommit is off, so a save can't finish\n# Bad file format reading the append only":  "# Bad file format reading the append only",
		"* Ready to accept connections\n": "",
	} {
		if got := firstError(log); got != want {
			t.Errorf("%q: got %q, want %q", log, got, want)
		}
	}
}
