package e2e_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/stacks"
)

// exampleStack describes a directory of examples/.
type exampleStack struct {
	name string
	// image is the application's image in the compose files, and base the stand-in that it
	// is built on. services use the image, and the first of them serves the pages.
	image, base string
	services    []string
	// composeOnly lists the services that the production file does not have.
	composeOnly []string
	// install, if set, is sent once before the load starts.
	install exampleForm
	// pages are read by the load, and home is text that the page / contains.
	pages []string
	home  string
	// write stores a note, whose text is appended to the form.
	write exampleForm
	// notes is a shell command that lists the stored notes in the service db.
	notes string
	// good turns version 1 into version 2. bad turns that into a version whose health check
	// passes and whose pages return 500.
	good, bad []sourceEdit
}

type exampleForm struct {
	path, form string
	status     int
}

func (e exampleStack) dir() string { return filepath.Join("../../examples", e.name) }

const addColumn = `from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("notes", "0001_initial")]
    operations = [migrations.AddField("note", "title", models.TextField(null=True))]
`

var exampleStacks = []exampleStack{{
	name: "express", image: "express-notes:1", base: "node", services: []string{"web"},
	pages: []string{"/"}, home: `"visits":`, write: exampleForm{"/", "text=", http.StatusCreated},
	notes: `psql -U notes -Atc 'SELECT text FROM notes'`,
	good:  []sourceEdit{{"server.js", `VERSION = "1"`, `VERSION = "2"`}},
	bad: []sourceEdit{
		{"server.js", `VERSION = "2"`, `VERSION = "3"`},
		{"server.js", "FROM notes", "FROM missing"},
		{"server.js", "INTO notes", "INTO missing"},
	},
}, {
	name: "django", image: "django-notes:1", base: "python", services: []string{"web", "worker", "migrate"},
	pages: []string{"/"}, home: `"notes":`, write: exampleForm{"/", "text=", http.StatusCreated},
	// A note counts only after Celery has processed it.
	notes: `psql -U notes -Atc 'SELECT text FROM notes_note WHERE words = 1'`,
	// Version 2 fails every request unless its migration has run.
	good: []sourceEdit{
		{"notes/urls.py", `VERSION = "1"`, `VERSION = "2"`},
		{"notes/models.py", "    words =", "    title = models.TextField(null=True)\n    words ="},
		{"notes/migrations/0002_title.py", "", addColumn},
	},
	// Version 3 adds a field but lacks the migration.
	bad: []sourceEdit{
		{"notes/urls.py", `VERSION = "2"`, `VERSION = "3"`},
		{"notes/models.py", "    words =", "    author = models.TextField(null=True)\n    words ="},
	},
}, {
	name: "wordpress", image: "wordpress-site:1", base: "wordpress", services: []string{"wordpress"}, composeOnly: []string{"proxy"},
	install: exampleForm{"/wp-admin/install.php?step=2", "weblog_title=Example&user_name=admin&admin_email=admin@example.com&admin_password=test&admin_password2=test&pw_weak=1", http.StatusOK},
	pages:   []string{"/", "/wp-includes/css/classic-themes.css", "/wp-admin/images/spinner.gif"}, home: "Hello world!",
	write: exampleForm{"/wp-comments-post.php", "comment_post_ID=1&author=visitor&email=visitor@example.com&comment=", http.StatusFound},
	notes: `MYSQL_PWD=$MARIADB_PASSWORD mariadb -u wordpress -Ne 'SELECT comment_content FROM wp_comments WHERE comment_author = "visitor"' wordpress`,
	good:  []sourceEdit{{"plugins/site.php", `VERSION = "1"`, `VERSION = "2"`}},
	bad:   []sourceEdit{{"plugins/site.php", `VERSION = "2";`, `VERSION = "3"; add_action('init', fn() => missing_function());`}},
}}

// exampleSteps are the steps of TestExampleStacks. Requests may fail only while the database
// restarts or is swapped, and while the bad version runs.
var exampleSteps = []struct {
	name    string
	run     func(*exampleRun)
	mayFail bool
}{
	{"docker compose", func(r *exampleRun) { r.servedBy(1, "1") }, false},
	{"adopt", (*exampleRun).adopt, false},
	{"adopt finish", (*exampleRun).finishAdoption, true},
	{"scale out", func(r *exampleRun) { r.scale(4) }, false},
	{"scale in", func(r *exampleRun) { r.scale(2) }, false},
	{"good deploy", (*exampleRun).deployGood, false},
	{"bad deploy", (*exampleRun).deployBad, true},
	{"backup", (*exampleRun).backUp, false},
	{"restore", (*exampleRun).restore, true},
}

// TestExampleStacks takes the stacks in examples/ from docker compose through their life
// under supervisord, under load, and logs the failed requests of each step.
func TestExampleStacks(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	for _, stack := range exampleStacks {
		t.Run(stack.name, func(t *testing.T) {
			t.Parallel()
			r := composeExample(t, stack)
			stop := make(chan struct{})
			var load sync.WaitGroup
			defer r.report(t)
			defer load.Wait()
			defer close(stop)
			r.visitors.enter(exampleSteps[0].name)
			load.Go(func() { r.visitors.run(r.ctx, stop) })
			for _, step := range exampleSteps {
				t.Logf("%s: %s", time.Now().Format(time.TimeOnly), step.name)
				r.visitors.enter(step.name)
				// An earlier step's request must not fail because of this step.
				r.completed(len(r.visitors.all()))
				step.run(r)
			}
		})
	}
}

// exampleRun is one stack during TestExampleStacks.
type exampleRun struct {
	*project
	stack    exampleStack
	visitors *visitors
	// goodImage and badImage are versions 2 and 3.
	goodImage, badImage string
	// backup is the ID of a backup, and backedUp holds notes that it must contain. The
	// requests from afterBackup on were sent after it was complete.
	backup      string
	backedUp    []string
	afterBackup int
}

// copyExample copies a stack into a site's directory. Its compose files differ from the
// example's only in the images, the project name and the directories on the host.
func copyExample(s *site, e exampleStack, image string) *exampleRun {
	t := s.t
	images := []string{
		e.image, image, "nginx:1.28", stacks.StandIn(t, "nginx"),
		"postgres:15", dbtest.PostgresImage(t), "redis:7", dbtest.RedisImage(t), "mariadb:10.11", dbtest.MariaDBImage(t),
	}
	s.name = e.services[0]
	r := &exampleRun{stack: e}
	r.project = &project{s, strings.ReplaceAll(filepath.Base(s.Dir), "-", ""), filepath.Join(s.Dir, "docker-compose.yml")}
	if err := os.CopyFS(s.Dir, os.DirFS(e.dir())); err != nil {
		t.Fatal(err)
	}
	local := strings.NewReplacer(append(images, "\nname: "+e.name, "\nname: "+r.name,
		"/srv/${COMPOSE_PROJECT_NAME}", filepath.Join(s.Dir, "html"),
		"/var/backups/supervisord", filepath.Join(s.Dir, "backups"), "/srv/wordpress", filepath.Join(s.Dir, "html"))...)
	rewriteFile(t, r.file, local.Replace)
	rewriteFile(t, s.Compose(), local.Replace)
	r.visitors = &visitors{stack: e, address: testenv.FreeAddress(t)}
	rewriteFile(t, filepath.Join(s.Dir, ".env"), func(string) string {
		return "DB_PASSWORD=for-the-application\nDB_ROOT_PASSWORD=for-the-administrator\nLISTEN=" + r.visitors.address + "\n"
	})
	return r
}

// composeExample starts a stack with docker-compose.
func composeExample(t *testing.T, e exampleStack) *exampleRun {
	binary, _ := build(t)
	testenv.Tool(t, "docker-compose")
	s := newSite(t, binary, "")
	if deadline, ok := t.Deadline(); ok {
		// Fail in time to report the requests and remove the containers.
		var cancel context.CancelFunc
		s.ctx, cancel = context.WithDeadline(s.ctx, deadline.Add(-20*time.Second))
		t.Cleanup(cancel)
	}
	r := copyExample(s, e, versionImage(t, e))
	r.goodImage = versionImage(t, e, e.good...)
	r.badImage = versionImage(t, e, slices.Concat(e.good, e.bad)...)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
		defer cancel()
		// Stop the daemon first, or it would replace the removed containers.
		if err := s.Close(ctx); err != nil {
			t.Error(err)
		}
		r.clear(ctx)
	})
	r.compose("up", "-d", "--no-build")
	if e.install.path != "" {
		r.responds(r.visitors.address, e.install)
	}
	r.responds(r.visitors.address, exampleForm{"/health", "", http.StatusOK})
	return r
}

// responds repeats a request until it has the expected status.
func (r *exampleRun) responds(address string, f exampleForm) {
	r.t.Helper()
	r.eventually("wait for "+f.path, func() string {
		resp, body, err := r.stack.request(r.ctx, address, f.path, f.form)
		if err != nil {
			return err.Error()
		}
		if resp.StatusCode != f.status {
			return resp.Status + ": " + body
		}
		return ""
	})
}

// servedBy waits for a series of at least 40 new requests without a failure, in which n
// instances respond and all have the given version.
func (r *exampleRun) servedBy(n int, version string) {
	r.t.Helper()
	from := len(r.visitors.all())
	r.eventually(fmt.Sprintf("wait for %d instances of version %s to respond", n, version), func() string {
		instances, count := map[string]bool{}, 0
		for _, v := range r.visitors.all()[from:] {
			if !v.done {
				break
			}
			count++
			if v.instance != "" {
				instances[v.instance] = true
			}
			if v.failure != "" || (v.version != "" && v.version != version) || len(instances) > n {
				from += count
				return fmt.Sprintf("%+v among %v", v, instances)
			}
		}
		if count < 40 || len(instances) < n {
			return fmt.Sprintf("%d responses from %v", count, instances)
		}
		return ""
	})
}

// settled waits until the application has exactly n instances and all are ready.
func (r *exampleRun) settled(n int) {
	r.t.Helper()
	r.eventually(fmt.Sprintf("wait for %d ready instances", n), func() string {
		if got := r.service().Phases; got != (api.Phases{Ready: n}) {
			return fmt.Sprintf("%+v", got)
		}
		return ""
	})
}

// adopt adopts the containers and moves the load from docker compose's port to nginx.
func (r *exampleRun) adopt() {
	if err := r.Start(r.ctx); err != nil {
		r.t.Fatal(err)
	}
	r.pending(r.stack.services[0], "supervisord adopt")
	r.does(0, "adopted: ", "adopt", "--yes")
	// The hold keeps the counts independent of the machine's speed.
	r.does(0, "held at 2", "scale", r.stack.services[0], "2")
	r.responds(r.Public, exampleForm{"/", "", http.StatusOK})
	r.visitors.moveTo(r.Public)
	r.settled(2)
	r.stored(acknowledgedNotes(r.visitors.all()))
	r.completed(len(r.visitors.all()) + 40)
}

// completed waits until the first n requests have completed.
func (r *exampleRun) completed(n int) {
	r.t.Helper()
	r.eventually("wait for responses", func() string {
		if all := r.visitors.all(); len(all) < n || slices.ContainsFunc(all[:n], func(v visit) bool { return !v.done }) {
			return "requests are in flight"
		}
		return ""
	})
}

func (r *exampleRun) finishAdoption() {
	for _, service := range r.stack.composeOnly {
		r.compose("rm", "--stop", "--force", service)
	}
	r.does(0, "adopted containers are replaced", "adopt", "finish")
	if left := r.containers(); left != "" {
		r.t.Errorf("docker compose's containers are still running:\n%s", left)
	}
	r.settled(2)
	r.servedBy(2, "1")
}

func (r *exampleRun) scale(n int) {
	r.does(0, fmt.Sprint("held at ", n), "scale", r.stack.services[0], strconv.Itoa(n))
	r.settled(n)
	r.servedBy(n, "1")
}

// deploy deploys an image to all services of the application.
func (r *exampleRun) deploy(image string, code int, output string) {
	r.t.Helper()
	args := []string{"deploy"}
	for _, service := range r.stack.services {
		args = append(args, "--image", service+"="+image)
	}
	r.does(code, output, args...)
}

func (r *exampleRun) deployGood() {
	r.deploy(r.goodImage, 0, "healthy")
	r.settled(2)
	r.servedBy(2, "2")
	// No acknowledged write has been lost since docker compose started the stack.
	r.stored(acknowledgedNotes(r.visitors.all()))
}

func (r *exampleRun) deployBad() {
	from := len(r.visitors.all())
	r.deploy(r.badImage, 1, "")
	r.event(state.EventRolledBack, "")
	r.settled(2)
	r.servedBy(2, "2")
	if !slices.ContainsFunc(r.visitors.all()[from:], func(v visit) bool { return v.status == http.StatusInternalServerError }) {
		r.t.Error("the bad version returned no 500, so it was rolled back for another reason")
	}
}

func (r *exampleRun) backUp() {
	r.backedUp = r.notes()
	out, code := r.command("", "backup", "now", "db", "--json")
	var task api.TaskAnswer
	if err := json.Unmarshal([]byte(out[max(strings.Index(out, "{"), 0):]), &task); code != 0 || err != nil || task.Record == nil {
		r.t.Fatalf("backup now exited with %d: %v\n%s", code, err, out)
	}
	r.backup, r.afterBackup = task.Record.ID, len(r.visitors.all())
	r.servedBy(2, "2")
}

// restore checks that the notes from before the backup are back, that the later ones are
// gone, and that the application can write to the restored database.
func (r *exampleRun) restore() {
	later := acknowledgedNotes(r.visitors.all()[r.afterBackup:])
	r.stored(later)
	r.does(0, "restore: ", "backup", "restore", r.backup, "--yes")
	r.stored(r.backedUp)
	notes := r.notes()
	if i := slices.IndexFunc(later, func(note string) bool { return slices.Contains(notes, note) }); i >= 0 {
		r.t.Errorf("%s was written after the backup but survived the restore", later[i])
	}
	from := len(r.visitors.all())
	r.servedBy(2, "2")
	r.stored(acknowledgedNotes(r.visitors.all()[from:]))
}

// notes returns the notes in the database.
func (r *exampleRun) notes() []string {
	r.t.Helper()
	out, code := r.command("", "exec", "--socket", r.Socket(), "db", "--", "sh", "-c", r.stack.notes)
	if code != 0 {
		r.t.Fatalf("listing the notes exited with %d: %s", code, out)
	}
	return strings.Fields(out)
}

// stored waits until the database has each of the notes exactly once.
func (r *exampleRun) stored(want []string) {
	r.t.Helper()
	if len(want) == 0 {
		r.t.Fatal("no note was written")
	}
	r.eventually("wait for the notes", func() string {
		counts := map[string]int{}
		for _, note := range r.notes() {
			counts[note]++
		}
		if wrong := slices.DeleteFunc(slices.Clone(want), func(note string) bool { return counts[note] == 1 }); len(wrong) > 0 {
			time.Sleep(time.Second) // Each poll starts processes in the container.
			return fmt.Sprintf("missing or duplicated: %v", wrong)
		}
		return ""
	})
}

// report logs the failed requests of each step, and fails the test if a step must have none.
func (r *exampleRun) report(t *testing.T) {
	for _, step := range exampleSteps {
		visits := slices.DeleteFunc(r.visitors.all(), func(v visit) bool { return v.step != step.name })
		failed, causes := failedVisits(visits)
		t.Logf("%-14s %4d of %4d requests failed  %s", step.name, failed, len(visits), causes)
		if failed > 0 && !step.mayFail {
			t.Errorf("invariant: %s must lose no request", step.name)
		}
	}
}
