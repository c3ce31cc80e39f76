package docker

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"testing"

	"github.com/docker/docker/api/types/container"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
)

func TestSideContainerInheritsNoReservedLabel(t *testing.T) {
	created := make(chan container.Config, 1)
	docker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if path.Base(r.URL.Path) == "create" {
			var config container.Config
			if err := json.NewDecoder(r.Body).Decode(&config); err != nil {
				t.Error(err)
			}
			created <- config
		}
		w.Header().Set("Api-Version", "1.44")
		fmt.Fprintf(w, `{"Id": "1", "Config": {"Labels": {%q: "a", %q: "db", "version": "1"}}}`, labelRelay, LabelService)
	}))
	defer docker.Close()
	host := "tcp://" + docker.Listener.Addr().String()
	e, err := Dial(t.Context(), Options{Host: host, Cluster: "c", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	spec := state.Container{Image: "localhost:1/web", Logging: &state.Logging{Driver: "none"}}
	l := agent.Launch{Cluster: "c", Service: "pr-1.web", SideProject: "pr-1", Spec: spec}
	c, err := translate(l)
	if err == nil {
		_, err = e.createOnce(t.Context(), "pr-1.web-1", c)
	}
	if err != nil {
		t.Fatal(err)
	}
	want := labels(l)
	want[labelRelay] = ""
	if got := wait.Receive(t, "a container is created", created).Labels; !maps.Equal(got, want) {
		t.Errorf("got labels %v, want %v", got, want)
	}
}
