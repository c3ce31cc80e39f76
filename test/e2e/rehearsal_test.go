package e2e_test

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestRehearsalChangesNothing(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startRehearsed(t)
	ci := r.asRehearser()
	before := r.production()
	r.rehearsesInIsolation()
	r.rehearsesWithToken(ci)

	command, awaitRemoval := r.hang()
	if err := command.cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if <-command.exited; command.cmd.ProcessState.Success() {
		t.Error("an interrupted rehearsal exited with 0")
	}
	awaitRemoval()
	if after := r.production(); after != before {
		t.Errorf("invariant: the rehearsals changed production from\n%s\nto\n%s", before, after)
	}

	command, awaitRemoval = r.hang()
	if err := r.Kill(); err != nil {
		t.Fatal(err)
	}
	command.exits(3, "the rehearsal ended without a report")
	r.startDaemon()
	awaitRemoval()

	r.query("CREATE TABLE obstacle ()")
	r.backUp()
	r.exits(1, "rehearsal: inconclusive", "deploy", "--rehearse")
	r.exits(2, "cannot be combined", "deploy", "--rehearse", "--dry-run")
}

// production describes the rows, the containers, the revision and the events.
func (r *rehearsed) production() string {
	r.t.Helper()
	status, err := r.Client.Status(r.ctx)
	if err != nil {
		r.t.Fatal(err)
	}
	events, err := r.Client.EventsAfter(r.ctx, 0, 1000)
	if err != nil {
		r.t.Fatal(err)
	}
	lines := []string{
		r.query("SELECT count(*), md5(string_agg(o::text, '' ORDER BY id)) FROM orders o"),
		r.container("ledger"), r.container("till"), fmt.Sprint("revision ", status.Spec.Revision),
	}
	for _, e := range events.Events {
		lines = append(lines, e.Message)
	}
	return strings.Join(lines, "\n")
}

// rehearsesInIsolation rehearses a migration that only the checkout has, and that fails if it finds production.
func (r *rehearsed) rehearsesInIsolation() {
	addresses := strings.Fields(r.docker("inspect", "-f",
		"{{range .NetworkSettings.Networks}}{{.IPAddress}} {{.Gateway}} {{end}}", r.container("ledger")))
	listener, err := net.Listen("tcp", addresses[1]+":0")
	if err != nil {
		r.t.Fatal(err)
	}
	var connections atomic.Int32
	outside := &httptest.Server{Listener: listener, Config: &http.Server{ConnState: func(c net.Conn, s http.ConnState) {
		if s == http.StateNew {
			connections.Add(1)
			_ = c.Close() // The client only has to arrive.
		}
	}}}
	outside.Start()
	defer outside.Close()
	probe := fmt.Sprintf("pg_isready -h %s -p %d || :", addresses[1], listener.Addr().(*net.TCPAddr).Port)
	r.docker("exec", r.container("till"), "sh", "-ec", probe+"; pg_isready -h books; pg_isready -h "+addresses[0])
	reached := connections.Load()
	if reached == 0 {
		r.t.Fatal("production does not reach the listener either")
	}

	r.propose("may_drop: [orders.legacy]", probe+`
if pg_isready -h `+addresses[0]+`; then exit 11; fi
if pg_isready -h /sockets; then exit 12; fi
if [ -e /production/PG_VERSION ]; then exit 13; fi
sql -h books -c "SELECT count(*) || ' rows of ' || min(note) FROM orders"
sql -c "ALTER TABLE orders ALTER id TYPE bigint, DROP legacy; DELETE FROM orders; SELECT pg_sleep(2)"
`)
	report, all := r.exits(0, "amend | 1000 rows of "+rowValue, "deploy", "--rehearse", "--json")
	if connections.Load() != reached || strings.Contains(report, rowValue) {
		r.t.Errorf("invariant: the job reached the outside, or the report has a row value:\n%s", all)
	}
	db, job := onlyJob(r.t, report)
	if db.Result != "passed" || len(db.ActiveFailed) > 0 || job.Seconds < 2 ||
		!slices.Equal(job.Withheld, []string{"/production", "/sockets"}) {
		r.t.Errorf("got %+v", db)
	}
	if len(job.Tables) != 1 || job.Tables[0].Name != "orders" || !job.Tables[0].Rewritten || job.Tables[0].ReadSeconds == 0 {
		r.t.Errorf("got the tables %+v, want orders locked and rewritten", job.Tables)
	}
	if len(job.Removed) != 1 || job.Removed[0].Name() != "orders.legacy" || !job.Removed[0].Allowed {
		r.t.Errorf("got the removals %+v, want orders.legacy", job.Removed)
	}
	if left := r.scratches(); len(left) > 0 {
		r.t.Errorf("the containers %v remain", left)
	}
}

// tokenImage builds an image for the job that runs a script after the mounted ones.
func (r *rehearsed) tokenImage(script string) string {
	r.t.Helper()
	dir, repository := r.t.TempDir(), "localhost:1/"+r.project()
	r.save(dir, "Dockerfile", "FROM "+dbtest.PostgresImage(r.t)+"\nCOPY 3.sh /built-in/\n")
	r.save(dir, "3.sh", script)
	r.docker("build", "--tag", repository, dir)
	return repository
}

// asRehearser returns a client that has a token with the rehearse role.
func (r *rehearsed) asRehearser() *rehearsed {
	r.t.Helper()
	token, err := api.Access{Client: r.Client}.CreateToken(r.ctx, api.CreateAccessToken{Name: "ci", Role: state.APIRehearse})
	if err != nil {
		r.t.Fatal(err)
	}
	return &rehearsed{laptop: &laptop{r.storageSite, r.dir, append(os.Environ(), "SUPERVISORD_TOKEN="+token.Token)}}
}

func (r *rehearsed) rehearsesWithToken(ci *rehearsed) {
	image := r.tokenImage(`sql -c "SELECT note FROM orders LIMIT 1"
sql -c 'ALTER TABLE orders RENAME legacy TO "` + rowValue + `"'
sql -c "ALTER TABLE orders ADD CHECK (note = '')" -c "SELECT note::int FROM orders"
`)
	r.t.Cleanup(func() { untagAll(r.t.(*testing.T), image) })
	job := "amend=" + image
	for _, c := range []struct {
		code int
		want string
		args []string
	}{
		{1, "column orders.legacy is renamed: ", []string{"deploy", "--rehearse", "--image", job, "--upload"}},
		{4, "role", []string{"deploy", "--image", job, "--upload"}},
		{4, "role", []string{"deploy", "--image", job}},
		{4, "role", []string{"deploy", "--rehearse", "-f", filepath.Join(r.dir, "docker-compose.prod.yml")}},
		{4, "role", []string{"logs", "ledger"}},
		{4, "cannot change the image of ledger", []string{"deploy", "--rehearse", "--image", "ledger=" + image}},
	} {
		if _, out := ci.exits(c.code, c.want, append(c.args, "--url", "http://"+r.API)...); strings.Contains(out, rowValue) ||
			strings.Contains(out, "amend | ") {
			r.t.Errorf("invariant: %v shows a row value or the job's output", c.args)
		}
	}
}
