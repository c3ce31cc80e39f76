package server_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/supervisor/api"
)

func TestClientTrimsTheLineBreakOfAToken(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("Authorization"); got != "Bearer secret" {
			t.Errorf("the header is %q", got)
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, "{}")
	}))
	defer server.Close()
	for _, token := range []string{"secret\n", "secret\r", "\ufeffsecret\r\n"} {
		c, err := api.NewClient(api.Target{URL: server.URL, Token: token})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Instances(t.Context()); err != nil {
			t.Errorf("%q: %v", token, err)
		}
		c.Close()
	}
	if _, err := api.NewClient(api.Target{URL: server.URL, Token: "# note\nsecret"}); err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("a token with several lines: %v", err)
	}
}
