package relays

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/helper/portfilter"
	"github.com/supervisord/supervisord/internal/host/docker"
)

func TestOnlyOurUnroutedNetworksAreClosed(t *testing.T) {
	networks := fmt.Sprintf(`[
		{"Name": "created", "Id": "1", "Driver": "bridge", "Labels": {%[1]q: "c"}},
		{"Name": "joined", "Id": "2", "Driver": "bridge"},
		{"Name": "foreign", "Id": "3", "Driver": "bridge"},
		{"Name": "routed", "Id": "4", "Driver": "bridge", "Labels": {%[1]q: "c"}, "Options": {%[2]q: "routed"}}
	]`, docker.LabelCluster, bridgeOption+"gateway_mode_ipv4")
	docker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", "1.48")
		switch strings.TrimPrefix(r.URL.Path, "/v1.48") {
		case "/networks":
			fmt.Fprint(w, networks)
		case "/containers/json":
			fmt.Fprint(w, `[{"NetworkSettings": {"Networks": {"joined": {}}}}]`)
		}
	}))
	defer docker.Close()
	bridges, err := (&Engine{Host: "tcp://" + docker.Listener.Addr().String()}).Bridges(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{"created": true, "joined": true, "foreign": false, "routed": false} {
		if _, closed := bridges[portfilter.ClosedKey(name)]; closed != want || bridges[name] == "" {
			t.Errorf("%s: closed is %t, want %t, in %v", name, closed, want, bridges)
		}
	}
}
