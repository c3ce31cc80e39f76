package commands

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/supervisor/api"
)

func TestForceDoesNotOutlastTheWaitForASwitch(t *testing.T) {
	var forced []bool
	daemon := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response := api.Error{Message: "rejected"}
		var order api.SwitchOrder
		if json.NewDecoder(r.Body).Decode(&order) == nil {
			if forced = append(forced, order.Force); len(forced) == 1 {
				response.WaitsFor = "a backup"
			}
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusConflict)
		if err := json.NewEncoder(w).Encode(response); err != nil {
			t.Error(err)
		}
	}))
	Program{Args: []string{"--url", daemon.URL, "data", "switch", "db", "--force"}, Stdout: io.Discard, Stderr: io.Discard}.Run(t.Context())
	daemon.Close()
	if !slices.Equal(forced, []bool{true, false}) {
		t.Errorf("force was %v, want it only in the first of two requests", forced)
	}
}
