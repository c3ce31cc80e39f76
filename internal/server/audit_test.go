package server_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os/user"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/server/auth"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func auditLines(t *testing.T, h http.Handler, query string) (lines []string) {
	t.Helper()
	for _, e := range decoded[api.Audit](t, ask(h, http.MethodGet, "/v1/audit"+query, "")).Entries {
		lines = append(lines, strings.TrimSpace(fmt.Sprintf("%s|%s|%s|%d|%s %s", e.Who, e.From, e.Host, e.Status, e.Action, e.Detail)))
	}
	return lines
}

func TestAuditRecordsAuthenticatedIdentity(t *testing.T) {
	const session = "\x01\x00\x00\x00\x37" + `{"instance":"backend","run":{"argv":["cat","hunter2"]}}`
	d := newDaemon(t, upgraded())
	ci := d.token("ci", state.APIDeploy)
	d.expect(http.StatusOK, ci, http.MethodPost, "/v1/deploy", `{"images": {"backend": "acme/backend:1.5"}, "by": "a deploy by the CTO"}`)
	d.expect(http.StatusForbidden, ci, http.MethodPost, "/v1/services/backend/stop", `{"by": "root"}`)
	d.expect(http.StatusForbidden, "", http.MethodPost, "/v1/services/backend/stop", `{"by": "root"}`)
	d.expect(http.StatusOK, ci, http.MethodGet, "/v1/logs", "")
	browser := d.session(fileToken)
	d.expect(http.StatusOK, browser, http.MethodPost, scaleBackend, `{"count": 3}`)
	d.expect(http.StatusOK, fileToken, http.MethodPost, "/v1/deploy", `{"text": "password: hunter2"}`)
	d.expect(http.StatusOK, fileToken, http.MethodPost, "/v1/session", session)
	c, _ := d.Current()
	d.Must(state.SetSpec{Spec: apitest.ExampleSpec(), Base: c.Spec.Revision, Host: "alpha", By: "an edit on alpha"})

	want := []string{
		"unknown|socket|alpha|200|POST /v1/api-tokens name=ci role=deploy ttl_seconds=86400",
		"token ci|127.0.0.1|alpha|200|POST /v1/deploy images=backend=acme/backend:1.5 new_revision=2",
		"token ci|127.0.0.1|alpha|403|POST /v1/services/backend/stop",
		"the token file|127.0.0.1|alpha|200|POST /v1/sign-in/code",
		"the token file via the web UI|127.0.0.1|alpha|200|POST /v1/sign-in",
		"the token file via the web UI|127.0.0.1|alpha|200|POST /v1/services/backend/scale count=3",
		"the token file|127.0.0.1|alpha|200|POST /v1/deploy project=true new_revision=3",
		"the token file|127.0.0.1|alpha|200|POST /v1/session instance=backend run=cat",
		"unknown|file|alpha|200|edit the compose file revision=4",
	}
	// Another host lists the same entries.
	other := handler(d.Backend)
	if diff := cmp.Diff(want, auditLines(t, other, "")); diff != "" {
		t.Errorf("audit trail (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(want[2:3], auditLines(t, other, "?who=ci&limit=1")); diff != "" {
		t.Errorf("filtered audit trail (-want +got):\n%s", diff)
	}
	if r, _ := c.Releases.Get(state.ReleaseKey(2)); r.By != `a deploy by token ci (client user "the CTO")` {
		t.Errorf("the revision is by %s", r.By)
	}
}

func TestAuditRecordsWhatChanged(t *testing.T) {
	long := strings.Repeat("a", 400)
	for _, tc := range []struct{ path, body, want string }{
		{"/v1/images?name=acme/backend:2", "", " image=acme/backend:2"},
		{"/v1/services/backend/autoscale", `{"values": {"min": 3, "max": 8}}`, " values=max=8,min=3"},
		{"/v1/deploy", `{"images": {"backend": "acme/backend:2"}, "no_backup": true}`, ":2 no_backup=true new_revision=2"},
		{"/v1/deploy", `{"images": {"backend": "` + long + `"}, "no_backup": true}`, `…" no_backup=true`},
		{"/v1/deploy", `{"text": "name: x", "confirm": {"storage": ["db"], "project": "acme"}}`, " project=true change_storage=db replace_project=acme"},
	} {
		d := newDaemon(t, upgraded())
		respond(d.tcp, request(t, http.MethodPost, tc.path, tc.body, fileToken, false))
		if lines := auditLines(t, d.socket, ""); len(lines) != 1 || !strings.Contains(lines[0], tc.want) {
			t.Errorf("%s %s: got %q, want %q", tc.path, tc.body, lines, tc.want)
		}
	}
}

func TestEveryChangeIsAudited(t *testing.T) {
	readOnly := map[string]bool{"POST /v1/sign-in": true, "POST /v1/deploy/dry-run": true, "POST /v1/images/check": true}
	d := newDaemon(t, upgraded())
	for _, route := range documented(t) {
		d.Advance(time.Second)
		respond(d.tcp, request(t, route.Method, route.Fill(nil), "{}", fileToken, true))
		if lines := auditLines(t, d.socket, "?since="+d.Now().Format(time.RFC3339)); !readOnly[route.String()] && (len(lines) == 1) != (route.Method != http.MethodGet) {
			t.Errorf("%s: the audit trail has %q", route, lines)
		}
	}
}

// uncertain commits, but reports a failure while lost is set.
type uncertain struct {
	*apitest.Backend
	down, lost atomic.Bool
}

func (u *uncertain) Propose(ctx context.Context, cmds ...state.Command) error {
	if u.down.Load() {
		return apitest.ErrNoLeader
	}
	err := u.Backend.Propose(ctx, cmds...)
	if u.lost.Load() {
		return errors.New("the response was lost")
	}
	return err
}

func TestAuditEntriesWaitForALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := &uncertain{Backend: upgraded()}
		trail := auth.NewTrail(cluster, quiet())
		go trail.Run(t.Context())
		here, other := handler(cluster.Backend, func(o *server.Options) { o.Audit = trail }), handler(cluster.Backend)
		check := func(wantHere, wantOther, wantPending int) {
			t.Helper()
			time.Sleep(time.Minute)
			if a, b, p := len(auditLines(t, here, "")), len(auditLines(t, other, "")), len(trail.Pending()); a != wantHere || b != wantOther || p != wantPending {
				t.Fatalf("%d entries here, %d on another host, %d pending; want %d, %d, %d", a, b, p, wantHere, wantOther, wantPending)
			}
		}
		cluster.down.Store(true)
		ask(here, http.MethodPost, "/v1/services/backend/purge", "{}")
		check(1, 0, 1)
		cluster.lost.Store(true)
		cluster.down.Store(false)
		check(1, 1, 1)
		cluster.lost.Store(false)
		check(1, 1, 0)
	})
}

func TestSocketUserIsIdentified(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s.sock")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	h := handler(upgraded(), func(o *server.Options) { o.IdentifyUsers = true })
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	serving.Go(func() {
		if err := server.Serve(t.Context(), server.Bounded(l), h, quiet()); err != nil {
			t.Error(err)
		}
	})
	c := client(t, api.Target{Socket: socket})
	id, err := api.Access{Client: c}.WhoAmI(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	// Under sudo, the name identifies the user who logged in.
	if _, err := user.Lookup(id.Name); (err != nil && !strings.HasPrefix(id.Name, "uid ")) || id.Role != "admin" {
		t.Fatalf("got %+v, which is not a user of this host", id)
	}
	for n, claim := range [][2]string{{"the CTO", id.Name + ` (client user "the CTO")`}, {"a deploy by " + id.Name, "a deploy by " + id.Name}, {"", id.Name}} {
		d, err := c.Deploy(t.Context(), api.Deploy{Images: map[string]string{"backend": fmt.Sprint("a:", n)}, By: claim[0]})
		if err != nil || d.Release.By != claim[1] {
			t.Errorf("claim %q: recorded as %q (%v), want %q", claim[0], d.Release.By, err, claim[1])
		}
	}
}
