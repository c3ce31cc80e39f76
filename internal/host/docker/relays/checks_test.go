package relays

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"

	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/host/network"
)

// fakeDocker has containers, of which only one at a time can publish the gateway's port.
type fakeDocker struct {
	mu         sync.Mutex
	containers map[string]container.CreateRequest
	portOwner  string
	// onCreate is called before the response to a creation. It may be nil.
	onCreate func()
}

func newFakeDocker(t *testing.T) (*fakeDocker, *Engine) {
	d := &fakeDocker{containers: map[string]container.CreateRequest{}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		d.mu.Lock()
		defer d.mu.Unlock()
		w.Header().Set("Api-Version", "1.48")
		if err := d.serve(w, r); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(server.Close)
	return d, &Engine{Host: "tcp://" + server.Listener.Addr().String(), Dirs: relay.Dirs(t.TempDir())}
}

func (d *fakeDocker) serve(w http.ResponseWriter, r *http.Request) error {
	path, ofContainers := strings.CutPrefix(r.URL.Path, "/v1.48/containers/")
	id, verb, _ := strings.Cut(path, "/")
	k, exists := d.containers[id]
	switch {
	case !ofContainers:
		fmt.Fprint(w, `{"Id": "1"}`)
	case id == "json":
		wanted, err := filters.FromJSON(r.URL.Query().Get("filters"))
		if err != nil {
			return err
		}
		list := []container.Summary{}
		for id, k := range d.containers {
			if wanted.MatchKVList("label", k.Labels) {
				list = append(list, container.Summary{ID: id, Labels: k.Labels})
			}
		}
		return json.NewEncoder(w).Encode(list)
	case id == "create":
		err := json.NewDecoder(r.Body).Decode(&k)
		id = r.URL.Query().Get("name")
		if d.containers[id] = k; d.onCreate != nil {
			d.onCreate()
		}
		fmt.Fprintf(w, `{"Id": %q}`, id)
		return err
	case !exists:
		http.NotFound(w, r)
	case r.Method == http.MethodDelete:
		delete(d.containers, id)
	case verb == "start" && len(k.HostConfig.PortBindings[gatewayPort+"/tcp"]) > 0:
		if _, taken := d.containers[d.portOwner]; taken {
			http.Error(w, "port is already allocated", http.StatusInternalServerError)
		} else {
			d.portOwner = id
		}
	case verb == "json":
		fmt.Fprint(w, `{"State": {"Running": true}, "NetworkSettings": {"Ports": {"4000/tcp": [{"HostPort": "32700"}]}}}`)
	}
	return nil
}

func (d *fakeDocker) count() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.containers)
}

var testGateway = netip.MustParseAddrPort("127.0.0.1:7947")

func TestGatewayTakesItsPortFromACheck(t *testing.T) {
	d, e := newFakeDocker(t)
	err := Checks{e}.Listen(t.Context(), testGateway, func(netip.AddrPort) {
		if err := e.Start(t.Context(), network.Relay{Name: "gateway", Definition: "a", Publish: testGateway.String()}); err != nil {
			t.Errorf("the gateway did not start: %v", err)
		}
	})
	if err == nil || d.count() != 1 {
		t.Errorf("%d containers remain, and the interrupted check returned %v", d.count(), err)
	}
}

func TestCheckThatIsCanceledDuringCreateLeavesNoContainer(t *testing.T) {
	d, e := newFakeDocker(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	d.onCreate = cancel
	if err := (Checks{e}).Listen(ctx, testGateway, func(netip.AddrPort) {}); err == nil || d.count() != 0 {
		t.Errorf("%d containers remain: %v", d.count(), err)
	}
}

func TestCheckRemovesTheContainerThatAKilledDaemonLeft(t *testing.T) {
	d, e := newFakeDocker(t)
	d.onCreate = func() {
		for _, k := range d.containers {
			d.containers["left"], d.onCreate = k, nil
		}
	}
	for range 2 {
		if err := (Checks{e}).Listen(t.Context(), testGateway, func(netip.AddrPort) {}); err != nil {
			t.Fatal(err)
		}
	}
	if d.count() != 0 {
		t.Errorf("%d containers remain", d.count())
	}
}
