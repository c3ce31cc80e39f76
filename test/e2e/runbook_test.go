package e2e_test

import (
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/script"
)

// runbookReader follows the commands of one runbook in order.
type runbookReader struct {
	*script.Runbook
	site storageSite
}

func (s storageSite) openRunbook(key string) *runbookReader {
	return &runbookReader{script.OpenRunbook(s.t, key), s}
}

// next runs the next command, confirms any prompt, and expects success and the given output.
// placeholders holds pairs of a placeholder and its value.
func (r *runbookReader) next(output string, placeholders ...string) {
	r.site.t.Helper()
	r.site.run("yes\n", 0, []string{output}, r.Next(placeholders...)...)
}

func TestDatabaseRunbooks(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	image := dbtest.PostgresImage(t)
	s := startStorageSite(t, func(project string) string {
		database := func(name, engine string) string {
			return postgresService(name, image, "1", `volumes: ["`+name+`:/var/lib/postgresql/data"]
    x-backup: {engine: `+engine+`, to: [DIR/backups], verify: never}`)
		}
		return "name: " + project + "\nservices:\n" + database("copied", "files") + database("dumped", "postgres") +
			"volumes: {copied: {}, dumped: {}}\n"
	})
	backupIDs := map[string]string{}
	for _, service := range []string{"copied", "dumped"} {
		s.addRow(service)
		backupIDs[service] = (&vault{site: s.site}).backUp(service)
		s.run("", 0, nil, "stop", service)
		s.docker("volume", "rm", s.project()+"_"+service)
		s.run("", 1, []string{"no longer exists"}, "start", service)
	}
	s.problem("storage_missing")

	book := s.openRunbook("storage_missing")
	book.next(s.project() + "_dumped")
	book.next(backupIDs["dumped"])
	book.next("restore", "ID", backupIDs["copied"])
	s.wantRows("copied", 1)
	book.next("", "VOLUME", s.project()+"_dumped")
	s.container("dumped")
	book.next("restore", "ID", backupIDs["dumped"])
	s.wantRows("dumped", 1)
	book.Finish()

	before := s.container("dumped")
	book = s.openRunbook("database_down")
	book.next("dumped")
	book.next("ready to accept connections", "SERVICE", "dumped")
	book.next("", "SERVICE", "dumped")
	if s.container("dumped") == before {
		t.Error("the database was not restarted")
	}
	s.wantRows("dumped", 1)
	// A switch needs a second host; TestFailover runs it.
	book.Finish("data switch SERVICE")
}
