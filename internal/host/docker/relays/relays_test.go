package relays

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/host/helpers"
	"github.com/supervisord/supervisord/internal/host/names"
	"github.com/supervisord/supervisord/internal/host/network"
	"github.com/supervisord/supervisord/internal/state"
)

// The test hosts have neither SELinux nor, by default, Docker 28, so this test checks the requests.
func TestHelpersRequestAccessToTheDaemonsFilesAndAStableRoute(t *testing.T) {
	created := make(chan container.CreateRequest, 4)
	docker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", "1.48")
		switch path := strings.TrimPrefix(r.URL.Path, "/v1.48"); path {
		case "/containers/json", "/images/json":
			fmt.Fprint(w, "[]")
		case "/containers/gateway/json", "/containers/proxy/json":
			http.NotFound(w, r)
		case "/containers/create":
			var request container.CreateRequest
			if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
				t.Error(err)
			}
			created <- request
			fallthrough
		default:
			fmt.Fprint(w, `{"Id": "1"}`)
		}
	}))
	defer docker.Close()
	e := &Engine{Host: "tcp://" + docker.Listener.Addr().String(), Dirs: relay.Dirs(t.TempDir())}
	ctx, networks := t.Context(), []state.Attachment{{Network: "shop"}}
	err := errors.Join(
		e.Start(ctx, network.Relay{Name: "gateway", Definition: "a", Publish: "127.0.0.1:7947", Networks: networks}),
		e.Start(ctx, network.Relay{Name: "proxy", Definition: "b", Service: "db", Networks: networks}),
		e.Balancers(t.TempDir()).Start(ctx, names.Balancer{Service: "web", Definition: "c", Networks: networks}),
		e.Sidecars(t.TempDir()).Start(ctx, helpers.Spec{Name: "lease", Inside: "1"}),
	)
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range []string{"gateway", "proxy", "load balancer", "lease keeper"} {
		request := wait.Receive(t, "a container is created", created)
		host := request.HostConfig
		if kind == "gateway" && host.Sysctls["net.ipv4.ip_forward"] != "0" {
			t.Errorf("the gateway routes between the networks of projects: %v", host.Sysctls)
		}
		if !slices.Contains(host.SecurityOpt, "label=disable") || !host.UsernsMode.IsHost() {
			t.Errorf("the %s cannot open the daemon's files: %q, user namespace %q", kind, host.SecurityOpt, host.UsernsMode)
		}
		if !slices.Contains(host.CapDrop, "ALL") || !host.ReadonlyRootfs {
			t.Errorf("the %s is not confined: %+v", kind, host)
		}
		if (kind == "gateway" || kind == "proxy") && request.NetworkingConfig.EndpointsConfig[externalNetwork].GwPriority <= 0 {
			t.Errorf("a network with IPv6 would take the default route of the %s", kind)
		}
	}
}
