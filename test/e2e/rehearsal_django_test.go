package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/stacks"
)

// The operations of the rehearsed migrations.
const (
	widenWords  = `migrations.AlterField("note", "words", models.BigIntegerField(null=True))`
	narrowWords = `migrations.AlterField("note", "words", models.IntegerField(null=True))`
	indexText   = `migrations.AddIndex("note", models.Index(fields=["text"], name="by_text"))`
	removeWords = `migrations.RemoveField("note", "words")`
)

// millionNotes is the Django example with a million rows and their backup.
type millionNotes struct {
	*rehearsed
	stack exampleStack
}

func startMillionNotes(t *testing.T) *millionNotes {
	t.Helper()
	e := exampleStacks[slices.IndexFunc(exampleStacks, func(e exampleStack) bool { return e.name == "django" })]
	m := &millionNotes{&rehearsed{laptop: newCheckout(t, map[string]string{".env": "DB_PASSWORD=" + dbPassword + "\n"})}, e}
	if err := os.CopyFS(m.dir, os.DirFS(e.dir())); err != nil {
		t.Fatal(err)
	}
	rewriteFile(t, filepath.Join(m.dir, "docker-compose.prod.yml"), func(text string) string {
		m.text = strings.NewReplacer(
			e.image, versionImage(t, e), "nginx:1.28", stacks.StandIn(t, "nginx"), "postgres:15", dbtest.PostgresImage(t),
			"redis:7", dbtest.RedisImage(t), "\nname: django", "\nname: "+m.project(),
			"[/var/backups/supervisord]", "["+filepath.Join(m.Dir, "backups")+"]\n      verify: never\n      before_deploy: false",
			"  migrate:\n", "  migrate:\n    x-deploy: {rehearsal: {}}\n",
		).Replace(text)
		return m.text
	})
	m.environ = os.Environ()
	m.startDaemon()
	m.exits(0, "", "deploy", "-f", "docker-compose.prod.yml", "--detach")
	m.event(state.EventJobCompleted, "")
	// The worker has not counted the words of every thousandth note.
	m.docker("exec", m.container("db"), "psql", "-U", "notes", "-c",
		"INSERT INTO notes_note (text, words) SELECT md5(n::text) || ' "+rowValue+"', nullif(n % 1000, 0) FROM generate_series(1, 1000000) n",
		"-c", "VACUUM ANALYZE")
	m.awaitBackup("db")
	m.awaitHealthy(1)
	return m
}

// migrating returns the flags that give the job an image with one further migration for each operation.
func (m *millionNotes) migrating(operations ...string) []string {
	var edits []sourceEdit
	previous := "0001_initial"
	for n, operation := range operations {
		name := fmt.Sprintf("%04d_change", n+2)
		atomic := "True"
		if strings.Contains(operation, "CONCURRENTLY") {
			atomic = "False"
		}
		edits = append(edits, sourceEdit{"notes/migrations/" + name + ".py", "", fmt.Sprintf(`from django.db import migrations, models


class Migration(migrations.Migration):
    atomic = %s
    dependencies = [("notes", %q)]
    operations = [%s]
`, atomic, previous, operation)})
		previous = name
	}
	return []string{"--only", "--image", "migrate=" + versionImage(m.t.(*testing.T), m.stack, edits...)}
}

// rehearse returns the outcome of a job with the given migrations and max_lock.
func (m *millionNotes) rehearse(code int, maxLock time.Duration, operations ...string) api.MigrationJob {
	m.t.Helper()
	m.edit("rehearsal: {}", fmt.Sprintf("rehearsal: {max_lock: %s, may_drop: []}", maxLock))
	report, _ := m.exits(code, "",
		append([]string{"deploy", "--rehearse", "--json", "-f", "docker-compose.prod.yml"}, m.migrating(operations...)...)...)
	if strings.Contains(report, rowValue) {
		m.t.Error("invariant: the report has a row value")
	}
	db, job := onlyJob(m.t, report)
	if len(db.ActiveFailed) > 0 {
		m.t.Errorf("the active job failed on the copy: %+v", db)
	}
	return job
}

func exceedsOnly(j api.MigrationJob, key string) bool {
	return j.ExitCode == 0 && len(j.Exceeded) == 1 && j.Exceeded[0].Key == key
}

func TestRehearsalCatchesUnsafeDjangoMigrations(t *testing.T) {
	testenv.Full(t)
	m := startMillionNotes(t)
	// No machine processes a million rows within this time.
	const brief = 100 * time.Millisecond
	rewrite := m.rehearse(1, brief, widenWords)
	if !exceedsOnly(rewrite, "max_lock") || !rewrite.Tables[0].Rewritten || rewrite.Tables[0].ReadSeconds < brief.Seconds() {
		t.Fatalf("a rewrite: got %+v", rewrite)
	}
	m.exits(1, "migrate exceeds x-deploy.rehearsal.max_lock (100ms)",
		append([]string{"deploy", "--rehearse", "-f", "docker-compose.prod.yml"}, m.migrating(widenWords)...)...)
	index := m.rehearse(1, brief, indexText)
	if !exceedsOnly(index, "max_lock") || index.Tables[0].Rewritten || index.Tables[0].ReadSeconds != 0 || index.Growth < 10<<20 {
		t.Fatalf("a plain index: got %+v", index)
	}
	// The limit for the other migrations follows the machine's speed, and both of the above exceed it.
	limit := time.Duration(0.9 * min(rewrite.Tables[0].WriteSeconds, index.Tables[0].WriteSeconds) * float64(time.Second)).
		Round(time.Millisecond)
	if job := m.rehearse(1, limit, `migrations.AlterField("note", "words", models.IntegerField())`); job.Result != "failed" ||
		job.ExitCode != 1 {
		t.Errorf("a violated constraint: got %+v", job)
	}
	if job := m.rehearse(1, limit, removeWords); !exceedsOnly(job, "may_drop") || job.Removed[0].Name() != "notes_note.words" {
		t.Errorf("a dropped column: got %+v", job)
	}
	for _, safe := range []string{
		`migrations.AddField("note", "many_words", models.BigIntegerField(null=True))`,
		`migrations.RunSQL("CREATE INDEX CONCURRENTLY by_text ON notes_note (text)")`,
		`migrations.RunSQL("ALTER TABLE notes_note ADD CONSTRAINT counted CHECK (words IS NOT NULL) NOT VALID")`,
		`migrations.SeparateDatabaseAndState(state_operations=[` + removeWords + `])`,
	} {
		job := m.rehearse(0, limit, safe)
		if job.Result != "passed" || len(job.Removed) > 0 || (strings.Contains(safe, "INDEX") && job.Growth < 10<<20) {
			t.Errorf("%s: got %+v", safe, job)
		}
	}
}

// The backup predates all of the migrations, so each rehearsal depends on its control to apply the earlier ones.
// The durations depend on the machine's load, and are only logged.
func TestRehearsalPredictsDjangoMigrations(t *testing.T) {
	testenv.Full(t)
	m := startMillionNotes(t)
	operations := []string{widenWords, narrowWords, indexText, widenWords, narrowWords}
	file := func() string {
		return m.docker("exec", m.container("db"), "psql", "-U", "notes", "-Atc", "SELECT pg_relation_filenode('notes_note')")
	}
	for n, operation := range operations {
		before := file()
		job := m.rehearse(0, time.Hour, operations[:n+1]...)
		m.exits(0, "", append([]string{"deploy", "--detach"}, m.migrating(operations[:n+1]...)...)...)
		live := m.migrationTime(n + 2)
		if rewritten := file() != before; len(job.Tables) == 0 || job.Tables[0].Rewritten != rewritten {
			t.Errorf("%s: production's table was rewritten: %v, but the rehearsal reported %+v", operation, rewritten, job.Tables)
		}
		t.Logf("%s: rehearsed in %.2fs, deployed in %.2fs, ratio %.2f", operation, job.Seconds, live.Seconds(), job.Seconds/live.Seconds())
	}
}

// migrationTime waits for the job's nth run, and returns the running time of its container.
func (m *millionNotes) migrationTime(n int) time.Duration {
	m.t.Helper()
	var last api.Instance
	m.eventually("wait for the migration", func() string {
		runs := slices.DeleteFunc(m.instances(), func(i api.Instance) bool { return i.Service != "migrate" })
		if len(m.eventsAbout("migrate", state.EventJobCompleted)) < n || len(runs) != 1 {
			return fmt.Sprintf("%+v", runs)
		}
		last = runs[0]
		return ""
	})
	moment := func(field string) time.Time {
		at, err := time.Parse(time.RFC3339Nano, m.docker("inspect", "-f", "{{.State."+field+"}}", last.Container))
		if err != nil {
			m.t.Fatal(err)
		}
		return at
	}
	return moment("FinishedAt").Sub(moment("StartedAt"))
}

// The image has the layout of the official image of PostgreSQL 18, whose volume is one level higher.
func TestRehearsalOfMajorUpgrade(t *testing.T) {
	newer := os.Getenv("TEST_NEWER_POSTGRES_IMAGE")
	testenv.OnRequest(t, newer != "", "make test-databases")
	m := startMillionNotes(t)
	server := m.container("db")
	m.edit(dbtest.PostgresImage(t), newer, "db-data:/var/lib/postgresql/data", "db-data:/var/lib/postgresql")
	report, _ := m.exits(0, "",
		append([]string{"deploy", "--rehearse", "--json", "-f", "docker-compose.prod.yml"}, m.migrating(widenWords)...)...)
	db, job := onlyJob(t, report)
	if !strings.HasPrefix(db.BackupVersion, "15.") || !strings.HasPrefix(db.Version, "18") ||
		len(job.Tables) == 0 || !job.Tables[0].Rewritten {
		t.Errorf("got %+v, want a rewrite on 18 after a backup of 15", db)
	}

	// PostgreSQL 16 removed this setting.
	m.edit(dbtest.PostgresImage(t), newer+"\n    command: [postgres, -c, vacuum_defer_cleanup_age=1]",
		"db-data:/var/lib/postgresql/data", "db-data:/var/lib/postgresql")
	if _, out := m.exits(1, "did not restore", "deploy", "--rehearse"); !strings.Contains(out, "vacuum_defer_cleanup_age") {
		t.Error("the output lacks the cause")
	}
	if m.container("db") != server {
		t.Error("invariant: a rehearsal replaced production's database")
	}
}
