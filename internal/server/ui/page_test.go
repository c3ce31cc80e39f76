package ui_test

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/server/ui"
)

func TestWebUIHasNoExternalResources(t *testing.T) {
	elsewhere := regexp.MustCompile(`https?://|["'(]//[a-z]|@import|[iI]nnerHTML|\beval\b|style="|onclick|(href|src)="/`)
	err := fs.WalkDir(os.DirFS("files"), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		w := httptest.NewRecorder()
		ui.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/ui/"+name, nil))
		if w.Code != http.StatusOK {
			t.Errorf("%s: %d", name, w.Code)
		}
		// The libraries contain XML namespaces and links to their licenses.
		if found := elsewhere.FindString(w.Body.String()); found != "" && !strings.HasPrefix(name, "lib/") {
			t.Errorf("%s contains %q", name, found)
		}
		policy := w.Header().Get("Content-Security-Policy")
		if !strings.HasPrefix(policy, "default-src 'none'; script-src 'self';") || strings.Contains(policy, "unsafe") {
			t.Errorf("%s: policy %q", name, policy)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"/ui/nothing.js", "/ui/../page.go", "/ui/", "/ui/css", "/ui/css/"} {
		w := httptest.NewRecorder()
		ui.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		if w.Code == http.StatusOK {
			t.Errorf("%s is served: %.60s", path, w.Body)
		}
	}
}
