package e2e_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestMainJobSurvivesTheLossOfTheLeader(t *testing.T) {
	testenv.MainJob(t)
	hosts := startThree(t)
	hosts["a"].scales(3, "")
	old := hosts["a"].leader(3, "")

	var survivor *site
	var loads []func() demo.Report
	for name, s := range hosts {
		if name != old {
			_, end := s.lightLoad(steady())
			survivor, loads = s, append(loads, end)
		}
	}
	if err := hosts[old].Kill(); err != nil {
		t.Fatal(err)
	}
	t.Logf("%s leads instead of %s", survivor.leader(2, old), old)
	survivor.scales(4, old)
	for _, end := range loads {
		lossless(t, end())
	}
}

// startThree starts the hosts a, b and c of one cluster, each with its own nginx.
func startThree(t *testing.T) map[string]*site {
	t.Helper()
	return startThreeAfter(t, func(*site) {})
}

// startThreeAfter is startThree with a past for host a. alone gets that host stopped, and must leave it stopped.
func startThreeAfter(t *testing.T, alone func(*site)) map[string]*site {
	t.Helper()
	binary, image := build(t)
	hosts := map[string]*site{}
	for _, name := range []string{"a", "b", "c"} {
		s := newSite(t, binary, "1s")
		s.Flags = []string{"--host", name, "--docker-host", s.ownEngine(name), "--host-grace", "6s"}
		hosts[name] = s
	}
	// No daemon may run while a site removes the cluster's containers.
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		for _, s := range hosts {
			if err := s.Kill(); err != nil {
				t.Error(err)
			}
			// A host's local proxies and load balancers keep the network in use, which the first site removes.
			for kind, dir := range map[string]string{"relay": "links", "vip": "names"} {
				ids, err := rig.Docker(ctx, "ps", "-aq", "--filter", "label=io.supervisord."+kind+"="+filepath.Join(s.Dir, "state", dir))
				if found := strings.Fields(ids); err == nil && len(found) > 0 {
					_, err = rig.Docker(ctx, append([]string{"rm", "-f"}, found...)...)
				}
				if err != nil {
					t.Error(err)
				}
			}
		}
	})
	enter := func(name string, args ...string) string {
		t.Helper()
		s := hosts[name]
		out, code := s.command("", append(args, "--host", name, "--state-dir", filepath.Join(s.Dir, "state"), "--advertise", testenv.FreeAddress(t), "--no-start", "--json")...)
		if code != 0 {
			t.Fatalf("%s exited with %d: %s", args[0], code, out)
		}
		if err := s.Start(s.ctx); err != nil {
			t.Fatal(err)
		}
		return out[max(0, strings.Index(out, "{")):]
	}
	a := hosts["a"]
	a.write(image, "    deploy: {replicas: 1}")
	alone(a)
	var invitation struct{ Address, Token string }
	if err := json.NewDecoder(strings.NewReader(enter("a", "init"))).Decode(&invitation); err != nil {
		t.Fatal(err)
	}
	// The hosts share the project's network, which only one of them may create.
	a.ready(1)
	enter("b", "join", invitation.Address, "--token", invitation.Token)
	second, err := api.Admissions{Client: a.Client}.CreateToken(a.ctx, api.CreateToken{})
	if err != nil {
		t.Fatal(err)
	}
	enter("c", "join", invitation.Address, "--token", second.Token)
	a.leader(3, "")
	return hosts
}

// leader waits until the given number of hosts, other than dead, are ready and vote, and
// returns the one that leads.
func (s *site) leader(voters int, dead string) (name string) {
	s.t.Helper()
	s.eventually(fmt.Sprintf("wait for a leader of %d voters", voters), func() string {
		status, err := s.Client.Status(s.ctx)
		if err != nil {
			return err.Error()
		}
		live := slices.DeleteFunc(slices.Clone(status.Hosts), func(h api.Host) bool {
			return h.Name == dead || h.State != "ready" || (h.Role != api.RoleVoter && h.Role != api.RoleLeader)
		})
		at := slices.IndexFunc(live, func(h api.Host) bool { return h.Leader })
		if len(live) != voters || at < 0 {
			return fmt.Sprintf("%+v", status.Hosts)
		}
		name = live[at].Name
		return ""
	})
	return name
}

// scales sets the service's count, and waits until the hosts other than dead run that
// many ready instances.
func (s *site) scales(n int, dead string) {
	s.t.Helper()
	s.eventually("wait for the leader to accept the count", func() string {
		if _, err := s.Client.Scale(s.ctx, s.name, &n); err != nil {
			return err.Error()
		}
		return ""
	})
	s.eventually(fmt.Sprintf("wait for %d ready instances", n), func() string {
		var places []string
		ready := 0
		for _, i := range s.instances() {
			places = append(places, fmt.Sprintf("%s is %s on %s", i.ID, i.Phase, i.Host))
			if i.Phase == state.Ready && i.Host != dead {
				ready++
			}
		}
		if ready != n {
			return fmt.Sprint(places)
		}
		return ""
	})
}

// ownEngine returns the address of a proxy to the machine's Docker that lists only the
// containers created through it. A daemon would otherwise remove other hosts' containers.
func (s *site) ownEngine(host string) string {
	s.t.Helper()
	socket := filepath.Join(s.Dir, "engine.sock")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		s.t.Fatal(err)
	}
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", testenv.DockerSocket())
	}}
	proxy := &httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", "docker" },
		Transport: transport, FlushInterval: -1, ErrorLog: log.New(s.log, "engine proxy: ", 0),
	}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := confine(r, host); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		proxy.ServeHTTP(w, r)
	})}}
	server.Start()
	s.t.Cleanup(func() {
		server.Close()
		transport.CloseIdleConnections()
	})
	return "unix://" + socket
}

// confine restricts a request for Docker to a host's containers.
func confine(r *http.Request, host string) error {
	const label = "test.host"
	query := r.URL.Query()
	switch path := r.URL.Path; {
	case strings.HasSuffix(path, "/containers/create"):
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return err
		}
		// The container's labels precede any others in the request.
		body = bytes.Replace(body, []byte(`"Labels":{`), fmt.Appendf(nil, `"Labels":{%q:%q,`, label, host), 1)
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
		if name := query.Get("name"); name != "" {
			query.Set("name", name+"-on-"+host)
		}
	case strings.HasSuffix(path, "/containers/json"), strings.HasSuffix(path, "/events"):
		var filters map[string]map[string]bool
		if err := json.Unmarshal([]byte(cmp.Or(query.Get("filters"), "{}")), &filters); err != nil {
			return err
		}
		labels := map[string]bool{label + "=" + host: true}
		maps.Copy(labels, filters["label"])
		filters["label"] = labels
		text, err := json.Marshal(filters)
		if err != nil {
			return err
		}
		query.Set("filters", string(text))
	}
	r.URL.RawQuery = query.Encode()
	return nil
}
