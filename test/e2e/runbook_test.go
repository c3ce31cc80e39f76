package e2e_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/docs"
)

// runbookReader follows the commands of one runbook in order.
type runbookReader struct {
	site storageSite
	left []string
}

var runbookCommand = regexp.MustCompile("(?m)(?:^|`)supervisord ([^`\n]+)")

func (s storageSite) openRunbook(key string) *runbookReader {
	_, section, _ := strings.Cut(docs.Runbooks, "\n## "+key+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	r := &runbookReader{site: s}
	for _, found := range runbookCommand.FindAllStringSubmatch(section, -1) {
		r.left = append(r.left, found[1])
	}
	return r
}

// next runs the next command, confirms any prompt, and expects success and the given output.
// placeholders holds pairs of a placeholder and its value.
func (r *runbookReader) next(output string, placeholders ...string) {
	r.site.t.Helper()
	if len(r.left) == 0 {
		r.site.t.Fatal("the runbook has no more commands")
	}
	command := strings.NewReplacer(placeholders...).Replace(r.left[0])
	r.left = r.left[1:]
	r.site.run("yes\n", 0, []string{output}, strings.Fields(command)...)
}

// finish checks that only the given commands have not been run.
func (r *runbookReader) finish(skipped ...string) {
	r.site.t.Helper()
	if !slices.Equal(r.left, skipped) {
		r.site.t.Errorf("the runbook's remaining commands are %q, want %q", r.left, skipped)
	}
}

func TestDatabaseRunbooks(t *testing.T) {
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
	book.finish()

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
	book.finish("data switch SERVICE")
}
