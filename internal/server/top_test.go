package server_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestTopMergesHostsAndNamesTheMissing(t *testing.T) {
	b := apitest.Example()
	for n, host := range []string{"one", "two", "old"} {
		b.Must(state.RegisterHost{Name: host, Server: host, Address: fmt.Sprint("10.0.1.", n+1), Format: state.Format})
	}
	for _, host := range []string{"one", "two"} {
		for _, line := range []string{
			`{"total":{"requests":20,"seconds":10}}`, `{"name":"` + host + `","requests":9,"seconds":4}`, `{"name":"bot","requests":1,"seconds":3}`,
		} {
			b.Say(host+"top-agentbackend", b.Now().Format(time.RFC3339)+" "+line)
		}
	}
	h := handler(b)
	var top api.Top
	if err := json.Unmarshal(ask(h, http.MethodGet, "/v1/services/backend/top?by=agent", "").Body.Bytes(), &top); err != nil {
		t.Fatal(err)
	}
	if fmt.Sprint(top.Rows) != "[{bot 2 6 0.3} {one 9 4 0.2} {two 9 4 0.2}]" || !strings.Contains(top.Missing["old"], "version") {
		t.Errorf("got %+v", top)
	}
	for path, want := range map[string]int{"backend/top?by=color": 400, "nobody/top": 404, "postgres/top": 409} {
		if w := ask(h, http.MethodGet, "/v1/services/"+path, ""); w.Code != want {
			t.Errorf("%s: got %d, want %d", path, w.Code, want)
		}
	}
}
