package relays

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	dockernet "github.com/docker/docker/api/types/network"

	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/helpers"
)

func oldHelper(id, label, value string) container.Summary {
	c := neighbor(id)
	c.Command = "/supervisord relay"
	c.Labels = map[string]string{labelRelay: ""}
	c.Labels[label] = value
	return c
}

func neighbor(id string) container.Summary {
	networks := map[string]*dockernet.EndpointSettings{"shop": {}}
	return container.Summary{ID: id, ImageID: "old", NetworkSettings: &container.NetworkSettingsSummary{Networks: networks}}
}

// helpersAmong mocks a Docker whose containers started in 2020. Only the container "instance" has no restart policy.
// The image "no-space" does not exist, and no image can be created.
func helpersAmong(t *testing.T, running ...container.Summary) (h Helpers, removed chan string) {
	removed = make(chan string, len(running))
	docker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", "1.48")
		switch at := strings.TrimPrefix(r.URL.Path, "/v1.48"); {
		case r.Method == http.MethodDelete:
			removed <- path.Base(at)
		case at == "/containers/json":
			if err := json.NewEncoder(w).Encode(running); err != nil {
				t.Error(err)
			}
		case at == "/containers/instance/json":
			fmt.Fprint(w, `{"HostConfig": {"RestartPolicy": {"Name": "no"}}}`)
		case at == "/images/no-space/json":
			http.NotFound(w, r)
		case at == "/images/create":
			http.Error(w, "no space left on device", http.StatusInternalServerError)
		default:
			fmt.Fprint(w, `{"Id": "new", "State": {"StartedAt": "2020-06-01T00:00:00Z"}, "HostConfig": {"RestartPolicy": {"Name": "always"}}}`)
		}
	}))
	t.Cleanup(docker.Close)
	e := &Engine{Host: "tcp://" + docker.Listener.Addr().String(), Dirs: "/state/links"}
	return Helpers{Relays: e, Cluster: "ours", Tunnels: "/state/tunnels"}, removed
}

func TestOutdatedHelpersOfEveryKindAreFound(t *testing.T) {
	current := oldHelper("current", labelRelay, "/state/links")
	current.ImageID = "new"
	receiver := oldHelper("wal", labelSidecar, "/state/wal")
	receiver.Command = "sh -c"
	h, _ := helpersAmong(t, current, receiver, neighbor("instance"),
		oldHelper("gateway", labelRelay, "/state/links"), oldHelper("foreign gateway", labelRelay, "/other/links"),
		oldHelper("vip", labelBalancer, "/state/names"), oldHelper("foreign vip", labelBalancer, "/other/names"),
		oldHelper("volumes", docker.LabelHolder, "ours"), oldHelper("foreign volumes", docker.LabelHolder, "theirs"),
		oldHelper("tap", labelSidecar, "/state/tunnels"), oldHelper("lease", labelSidecar, "/state/leases"))
	of := func(id string, kind helpers.Kind) helpers.Outdated {
		return helpers.Outdated{ID: id, Name: id, Kind: kind}
	}
	want := []helpers.Outdated{
		of("gateway", helpers.Relay), of("vip", helpers.Attached), of("volumes", helpers.Holder),
		of("tap", helpers.Tunnel), of("lease", helpers.Attached),
	}
	if got, err := h.Outdated(t.Context()); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v (%v), want %v", got, err, want)
	}
}

func TestOnlyARebootRemovesHelpersAtTheStart(t *testing.T) {
	for name, test := range map[string]struct {
		neighbor        string
		installed, want int
	}{
		"reboot":                        {"foreign", 2019, 1},
		"upgrade without instances":     {"foreign", 2021, 0},
		"helper restarted while in use": {"instance", 2019, 0},
	} {
		h, removed := helpersAmong(t, neighbor(test.neighbor),
			oldHelper("gateway", labelRelay, "/state/links"), oldHelper("volumes", docker.LabelHolder, "ours"))
		holders, err := h.RemoveRestarted(t.Context(), time.Date(test.installed, 1, 1, 0, 0, 0, 0, time.UTC))
		if err != nil || len(removed) != test.want || len(holders) != test.want {
			t.Errorf("%s: removed %d containers and returned %v (%v), want %d of each", name, len(removed), holders, err, test.want)
		}
	}
}

func TestHelpersStayIfTheNewImageCannotBeCreated(t *testing.T) {
	h, removed := helpersAmong(t, oldHelper("gateway", labelRelay, "/state/links"))
	h.Relays.image.Store(new("no-space"))
	if _, err := h.RemoveRestarted(t.Context(), time.Time{}); err == nil || len(removed) > 0 {
		t.Errorf("removed %d containers (%v)", len(removed), err)
	}
}
