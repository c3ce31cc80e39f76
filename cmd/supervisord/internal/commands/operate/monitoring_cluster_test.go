package operate

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestScrapeConfigFollowsTheListener(t *testing.T) {
	one, two := []api.Host{{Name: "a", Address: "127.0.0.1"}}, []api.Host{{Name: "b", Address: "10.0.0.2"}, {Name: "a", Address: "10.0.0.1"}}
	for _, tc := range []struct {
		url   string
		hosts []api.Host
		want  string
	}{
		{"http://127.0.0.1:9370/", one, "http://127.0.0.1:9370"},
		{"https://127.0.0.1:9443/", one, "https://127.0.0.1:9443"},
		{"https://10.0.0.1:9370/", one, "https://10.0.0.1:9370"},
		{"https://a:9400/", two, "https://10.0.0.1:9400"},
		{"http://10.0.0.1:9370/", two, "http://10.0.0.1:9370"},
		{"http://127.0.0.1:9370/", two, "https://10.0.0.1:9370"},
		{"", two, "https://10.0.0.1:9370"},
	} {
		status := api.Status{Host: "a", URL: tc.url, Hosts: tc.hosts}
		s := scrape{}.of(status)
		scheme, target, _ := strings.Cut(tc.want, "://")
		config := s.config(tc.hosts)
		if s.page(status) != tc.want || strings.Count(config, target) != 2 || strings.Contains(config, "scheme: https") != (scheme == "https") {
			t.Errorf("listening on %q, want %s: the link is %s, and the configuration is\n%s", tc.url, tc.want, s.page(status), config)
		}
	}
}

// A real Prometheus scrapes two hosts with the generated configuration.
func TestPrometheusScrapesACluster(t *testing.T) {
	testenv.CI(t)
	tool := testenv.Tool(t, "prometheus")
	hosts := []api.Host{{Name: "alpha", Address: "127.0.0.1"}, {Name: "beta", Address: "127.0.0.2"}}
	port := 0
	var servers []*httptest.Server
	for _, h := range hosts {
		b := apitest.Example()
		b.Must(state.RegisterHost{Name: "beta", Server: "s2", Address: "10.0.0.2", CPUs: 8, Memory: 16 << 30, Format: state.Format})
		b.SetLocal(func(l *api.Local) { l.Host = h.Name })
		handler, err := server.Handler(b.API(), server.Options{Log: slog.New(slog.DiscardHandler), Now: b.Now, Trusted: true})
		if err != nil {
			t.Fatal(err)
		}
		l, err := net.Listen("tcp", net.JoinHostPort(h.Address, strconv.Itoa(port)))
		if err != nil {
			t.Fatal(err)
		}
		s := &httptest.Server{Listener: l, Config: &http.Server{Handler: handler}}
		s.Start()
		defer s.Close()
		port, servers = l.Addr().(*net.TCPAddr).Port, append(servers, s)
	}
	await := startPrometheus(t, tool, "global: {scrape_interval: 2s}\n"+scrape{port: port}.config(hosts))

	await("up == 1", 4)
	await(`{exported_host!=""}`, 0)
	want := map[string]int{"Instances": 3, "Host CPU": 2, "Host memory and disk": 2, "Scale events": 6}
	for _, g := range graphs() {
		for _, line := range g.lines {
			series, known := want[g.title]
			if !known {
				series = anyCount
			}
			await(strings.ReplaceAll(line[0], "$service", ".*"), series)
		}
	}
	servers[0].Close()
	await(`up{job="supervisord", host="alpha"} == 0`, 1)
	await(`up{job="supervisord-cluster"} == 0`, 1)
	await(`supervisord_problem{key="service_down"}`, 1)
}

// anyCount stands for any number of series.
const anyCount = -1

// startPrometheus runs Prometheus until the test ends. It returns a function that waits
// until a query succeeds with the given number of series.
func startPrometheus(t *testing.T, tool, config string) func(query string, series int) {
	dir := t.TempDir()
	file := filepath.Join(dir, "prometheus.yml")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	address, err := wait.ReservePorts()
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	cmd := exec.CommandContext(ctx, tool, "--config.file="+file, "--storage.tsdb.path="+dir, "--web.listen-address="+address)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	t.Cleanup(func() {
		stop()
		_ = cmd.Wait() // it was killed
	})
	return func(query string, series int) {
		t.Helper()
		wait.Until(t, query, func(context.Context) error {
			var result struct {
				Status, Error string
				Data          struct{ Result []json.RawMessage }
			}
			r, err := client.PostForm("http://"+address+"/api/v1/query", url.Values{"query": {query}})
			if err == nil {
				err = json.NewDecoder(r.Body).Decode(&result)
				r.Body.Close()
			}
			err = wait.Expect(result.Status == "success" && (series == anyCount || len(result.Data.Result) == series),
				"want %d series, got %s: %s %v", series, result.Data.Result, result.Error, err)
			if result.Error != "" {
				return wait.Stop(err)
			}
			return err
		}, wait.Every(200*time.Millisecond))
	}
}
