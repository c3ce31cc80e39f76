package ui_test

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/server/ui"
)

func TestEveryProblemHasARunbook(t *testing.T) {
	kinds, _ := problems.Keys()
	for _, kind := range append(kinds, problems.NoLeader, problems.ServiceStopped, "nginx", "raft", "system", "certificates") {
		if !slices.Contains(ui.RunbookNames(), string(kind)) {
			t.Errorf("docs/runbooks.md has no section %q", kind)
		}
	}
}

func TestRunbooksArePages(t *testing.T) {
	mux := http.NewServeMux()
	ui.RegisterRunbooks(mux)
	for _, c := range []struct {
		path   string
		status int
		want   []string
	}{
		{"/runbooks", http.StatusOK, []string{`<section id="host_disk">`, `<a href="runbooks/host_disk">`, `<section id="latency">`}},
		{"/runbooks/host_disk", http.StatusOK, []string{"<h1>host_disk</h1>", "<pre>df -h\ndocker system df", `<a href="../runbooks">`}},
		{"/runbooks/imbalance", http.StatusOK, []string{"<ul><li>Clients are bound to their instance, by <code>balance: ip_hash</code> or"}},
		{"/runbooks", http.StatusOK, []string{`<nav><a href="#host_lost">`, `see <a href="#no_leader">no_leader</a>`}},
		{"/runbooks", http.StatusOK, []string{"add <code>--project NAME</code>"}},
		{"/runbooks/service_down", http.StatusOK, []string{"add <code>--project NAME</code>"}},
		{"/runbooks/raft", http.StatusOK, []string{`see <a href="no_leader">no_leader</a>`}},
		{"/runbooks/path_mtu", http.StatusOK, []string{"<pre>ping -M do"}},
		{"/runbooks/name_down", http.StatusOK, []string{"stable address (see <code>docs/traffic/service-names.md</code>)"}},
		{"/runbooks/host_lost", http.StatusOK, []string{"<ol><li><strong>Power the host off.</strong>"}},
		{"/runbooks/%3Cscript%3E", http.StatusNotFound, []string{"Runbook not found"}},
	} {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, c.path, nil))
		if w.Code != c.status {
			t.Errorf("%s: status %d, want %d", c.path, w.Code, c.status)
		}
		for _, text := range c.want {
			if !strings.Contains(w.Body.String(), text) {
				t.Errorf("%s has no %q in:\n%s", c.path, text, w.Body)
			}
		}
		if found := unrendered.FindString(w.Body.String()); found != "" {
			t.Errorf("%s has the unrendered or unescaped text %q", c.path, found)
		}
	}
}

// unrendered matches backticks, a script, and the Markdown of links, strong text, a code
// block's language, headings, tables and lists.
var unrendered = regexp.MustCompile("`|<script" + `|\]\(|\*\*|<pre>(sh|text|yaml)\n|<p>(#|\||- |\d+\. )`)
