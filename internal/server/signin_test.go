package server_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/server/auth"
	"github.com/supervisord/supervisord/supervisor/api"
)

// A browser can make changes with the key from its sign-in link, and is
// read-only without the key.
func TestSignInKeyAllowsBrowserChanges(t *testing.T) {
	var desk auth.SignInDesk
	b := apitest.Example()
	socket := handler(b, func(o *server.Options) { o.SignIns, o.Page = &desk, "http://127.0.0.1:9370/" })
	public := handler(b, func(o *server.Options) { o.SignIns, o.Trusted = &desk, false })
	const change = `{"count": 3}`
	if w := ask(public, http.MethodPost, "/v1/sign-in/code", "{}"); w.Code != http.StatusForbidden {
		t.Errorf("a stranger gets a code: %d %s", w.Code, w.Body)
	}
	var code api.SignInCode
	if err := json.Unmarshal(ask(socket, http.MethodPost, "/v1/sign-in/code", "{}").Body.Bytes(), &code); err != nil || code.Page == "" {
		t.Fatalf("no code: %+v, %v", code, err)
	}
	if w := ask(public, http.MethodPost, "/v1/sign-in", `{"code": "GUESSED"}`); w.Code != http.StatusForbidden {
		t.Errorf("a guessed code signs in: %d", w.Code)
	}
	var key api.SignedIn
	if err := json.Unmarshal(ask(public, http.MethodPost, "/v1/sign-in", `{"code": "`+code.Code+`"}`).Body.Bytes(), &key); err != nil || key.Key == "" {
		t.Fatalf("no key: %+v, %v", key, err)
	}
	for _, c := range []struct {
		name, key string
		want      int
	}{
		{"no key", "", http.StatusForbidden},
		{"the code", code.Code, http.StatusForbidden},
		{"the key", key.Key, http.StatusOK},
	} {
		if w := ask(public, http.MethodPost, "/v1/services/backend/scale", change, "Authorization", "Bearer "+c.key); w.Code != c.want {
			t.Errorf("%s: %d %s, want %d", c.name, w.Code, w.Body, c.want)
		}
	}
	if w := ask(public, http.MethodDelete, "/v1/sign-in", "{}", "Authorization", "Bearer "+key.Key); w.Code != http.StatusOK {
		t.Errorf("cannot sign out: %d %s", w.Code, w.Body)
	}
	if w := ask(public, http.MethodGet, "/v1/sign-in", "", "Authorization", "Bearer "+key.Key); w.Code != http.StatusForbidden {
		t.Errorf("the key works after signing out: %d", w.Code)
	}
}

// The server accepts only Host names that a third-party web page cannot have.
func TestHostHeaderValidation(t *testing.T) {
	h := handler(apitest.Example(), func(o *server.Options) { o.Trusted, o.Hosts = false, []string{"status.example.com"} })
	for host, want := range map[string]int{
		"127.0.0.1:9370": http.StatusOK, "[::1]:9370": http.StatusOK, "localhost": http.StatusOK,
		"alpha:9370": http.StatusOK, "Status.Example.com": http.StatusOK,
		"beta:9370": http.StatusMisdirectedRequest, "evil.example.com": http.StatusMisdirectedRequest,
	} {
		w := ask(h, http.MethodGet, "/v1/whoami", "", "Host", host)
		if w.Code != want {
			t.Errorf("%s: %d, want %d", host, w.Code, want)
		}
		if want != http.StatusOK && !strings.Contains(w.Body.String(), "--allow-host") {
			t.Errorf("%s: the answer does not say what to do: %s", host, w.Body)
		}
	}
}
