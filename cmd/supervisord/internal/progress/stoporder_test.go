package progress

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/supervisor/api"
)

func TestDependentsAreStoppedFirst(t *testing.T) {
	dependencies := map[string]string{"migrate": `"db"`, "worker": `"migrate", "redis"`, "api": `"db"`}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"definition": {"depends_on": [%s]}}`, dependencies[path.Base(r.URL.Path)])
	}))
	defer s.Close()
	client := api.NewClientWithDialer("a context", &hostList{addresses: []string{s.Listener.Addr().String()}})
	defer client.Close()
	for o, want := range map[api.Operation][]int{api.Stop: {3, 1, 0, 2}, api.Start: {0, 1, 2, 3}} {
		got, err := requestOrder(t.Context(), client, o, []string{"db", "api", "redis", "worker"})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %v, %v; want %v", o, got, err, want)
		}
	}
}
