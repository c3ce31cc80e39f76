package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/supervisor/api"
)

func TestAnOlderDaemonIsExplained(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/health" {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, `{"host": "web1", "version": "v1", "error": "no such endpoint: /v1/hosts"}`)
	}))
	defer server.Close()
	err := Env{Version: "v2", To: &Connection{url: server.URL}}.WithClient(func(c *api.Client) error {
		_, err := c.Hosts(t.Context())
		return err
	})
	if ExitCode(err) != exitNotFound || !strings.Contains(err.Error(), "web1 runs version v1") || !strings.Contains(hintOf(nil, err), "to v2") {
		t.Error(err)
	}
}
